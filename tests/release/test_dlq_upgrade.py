"""Letters that releases up to 0.4 stored in dead-letter queues."""
import pytest

from lib.client import at
from lib.guards import ids
from lib.server import run

from .storage import kill

RETENTION = {"retention": {"dead_seconds": 100}}


def test_moved_letters_get_their_source(stored):
    client, answers = stored("moved_letters")
    assert sorted((g["queue"], g["title"], g["count"], g["note"]) for g in client.groups()) == [
        ("mails", "shared", 1, None), ("orders", "one source", 1, "known"), ("orders", "shared", 1, None)]
    assert client.group(answers["key"])["note"] == "known"
    assert client.queue("orders").replay(answers["first"])["max_retries"] == 2
    dlq = client.queue("dlq")
    assert len(dlq.claim_many(9)) == 1, "the edited original is not delivered"
    dlq.enqueue()
    assert "source_queue" not in dlq.fail(dlq.claim(), error="one source", permanent=True)
    client.server.stop()
    assert run("log", "check", client.server.data).returncode == 0


@pytest.mark.parametrize("method, change", [("PATCH", RETENTION), ("PUT", {"retention": {"dead_seconds": 50}})])
def test_stored_letters_stay_until_the_retention_is_set_again(stored, method, change):
    client, answers = stored("dlq_retention")
    client.now = at(1000)
    dlq = client.queue("dlq")
    dlq.put(**RETENTION, owner="ann")
    assert ids(dlq.letters()) == [answers["letter"]] and dlq.info()["soonest_expiry"] is None
    kill(client, "orders", "boom")
    for is_crash in True, False:
        client.close()
        client.server.restart(kill=is_crash)
        assert dlq.info()["soonest_expiry"] == at(1100)
    client.now = at(1100)
    assert ids(dlq.letters()) == [answers["letter"]]
    assert client.call(method, "/queues/dlq?dry_run=true", change).json == {"dry_run": True, "action": "change", "discards": 1}
    client.call(method, "/queues/dlq", change)
    assert dlq.letters() == []


def test_the_version_filter_finds_a_stored_expired_letter(stored):
    client, answers = stored("expired_letter")
    assert (ids(client.letters("version:1.4")), client.letters("-version:1.4")) == ([answers["letter"]], [])
