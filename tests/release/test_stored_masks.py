"""Messages that release 0.6 stored keep their masks when they move."""
from lib.masked_copies import check_that_a_fan_out_keeps_the_mask


def test_a_letter_that_the_release_redrove_stays_masked_in_a_fan_out(stored):
    client, _ = stored("redriven_masked_letter")
    check_that_a_fan_out_keeps_the_mask(client)
