"""Letters that release 0.4 stored in dead-letter queues."""
import pytest

from lib.client import Client, at
from lib.guards import ids
from lib.server import Server

from .conftest import Released
from .storage import Plain, kill

pytestmark = pytest.mark.parametrize("release", ["22a81d51"], indirect=True)
RETENTION = {"retention": {"dead_seconds": 100}}


@pytest.fixture
def old(release, tmp_path):
    return Released(release / "build/nixie", tmp_path / "data")


@pytest.mark.parametrize("method, change", [("PATCH", RETENTION), ("PUT", {"retention": {"dead_seconds": 50}})])
def test_stored_letters_stay_until_the_retention_is_set_again(old, method, change):
    with old:
        client = Plain(old, now=at(0))
        client.ask("PUT", "/queues/dlq", RETENTION)
        client.ask("PUT", "/queues/orders", {"dead_target": {"queue": "dlq"}})
        stored = kill(client, "orders", "boom")
    with Server(old.data) as server:
        client = Client(server, now=at(1000))
        dlq = client.queue("dlq")
        dlq.put(**RETENTION, owner="ann")
        assert ids(dlq.letters()) == [stored] and dlq.info()["soonest_expiry"] is None
        kill(Plain(server, now=at(1000)), "orders", "boom")
        for is_crash in True, False:
            client.close()
            server.restart(kill=is_crash)
            assert dlq.info()["soonest_expiry"] == at(1100)
        client.now = at(1100)
        assert ids(dlq.letters()) == [stored]
        assert client.call(method, "/queues/dlq?dry_run=true", change).json == {"dry_run": True, "action": "change", "discards": 1}
        client.call(method, "/queues/dlq", change)
        assert dlq.letters() == []


def test_the_version_filter_finds_a_stored_expired_letter(old):
    with old:
        client = Plain(old, now=at(0))
        client.ask("PUT", "/queues/orders", {"ttl_seconds": 60})
        number = client.ask("POST", "/queues/orders/messages", {"payload": "x"})["id"]
        client.ask("POST", "/queues/orders/claim", {"worker_version": "1.4"})
        client.ask("POST", f"/queues/orders/messages/{number}/fail", {"error": "boom"})
        assert Plain(old, now=at(90)).ask("GET", "/dead")["count"] == 1
    with Server(old.data) as server:
        client = Client(server, now=at(90))
        assert (ids(client.letters("version:1.4")), client.letters("-version:1.4")) == ([number], [])
