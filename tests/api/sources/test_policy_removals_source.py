"""Policy changes on the queue of a source."""
from lib.observe import eventually
from lib.sqs_source import SqsSource


def test_collected_letters_are_restored_and_sent_ones_are_counted(start, tmp_path, live):
    nixie = SqsSource(start, tmp_path, live)
    nixie.fill(2)
    nixie.call("PATCH", "/queues/orders", {"retention": {"dead_seconds": 1}})
    eventually(lambda: nixie.call("GET", "/queues/orders")["counts"]["discarded"] == 2)
    nixie.call("PATCH", "/queues/orders", {"retention": {"dead_seconds": None}})
    assert nixie.call("POST", "/queues/orders/undiscard", {}) == {"undiscarded": 2}
    nixie.job(nixie.redrive())
    [removal] = nixie.call("PATCH", "/queues/orders?dry_run=true&removals=true", {"keep_sent_seconds": 0})["removals"]
    assert (removal["kind"], removal["at_once"], removal["restorable"]) == ("sent", 2, False)
