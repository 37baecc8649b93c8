"""Messages that a release stored keep their masks when they move."""
import pytest

from lib.client import Client
from lib.masked_copies import check_that_a_fan_out_keeps_the_mask, redrive_out_of_a_masked_queue
from lib.server import Server

from .conftest import Released


@pytest.mark.parametrize("release", ["21e1b961"], indirect=True)
def test_a_letter_that_the_release_redrove_stays_masked_in_a_fan_out(release, tmp_path):
    with Released(release / "build/nixie", tmp_path / "data", test_clock=False) as old:
        redrive_out_of_a_masked_queue(Client(old))
    with Server(old.data, test_clock=False) as server:
        check_that_a_fan_out_keeps_the_mask(Client(server))
