"""Dead letters that a release moved to a dead-letter queue are assigned to their source queues."""
import time

import pytest

from lib.client import Client, at
from lib.server import Server, run

from .conftest import Released
from .storage import Plain, kill


@pytest.mark.parametrize("release", ["5a42c74"], indirect=True)  # earlier releases moved plain messages
def test_moved_letters_get_their_source(release, tmp_path):
    with Released(release / "build/nixie", tmp_path / "data") as old:
        client = Plain(old, now=at(0))
        client.ask("PUT", "/queues/dlq", {"max_retries": 9})
        for queue in ("orders", "mails"):
            client.ask("PUT", f"/queues/{queue}", {"max_retries": 2, "dead_target": {"queue": "dlq"}})
        first = kill(client, "orders", "one source")
        key = client.ask("GET", "/groups")["groups"][0]["key"]
        client.ask("PATCH", f"/groups/{key}", {"note": "known"})
        kill(client, "orders", "shared")
        client.ask("POST", f"/queues/dlq/messages/{kill(client, 'mails', 'shared')}/edit", {"payload": "y"})
    with Server(old.data) as server:
        client = Client(server, now=at(1))
        deadline = time.monotonic() + 30
        while not client.queue("mails").letters():
            assert time.monotonic() < deadline
        assert sorted((g["queue"], g["title"], g["count"], g["total"]) for g in client.groups()) == [
            ("mails", "shared", 1, 1), ("orders", "one source", 1, 1), ("orders", "shared", 1, 1)]
        assert client.group(key)["note"] == "known"
        assert client.queue("orders").replay(first)["max_retries"] == 2
        dlq = client.queue("dlq")
        assert len(dlq.claim_many(9)) == 1, "the edited original is not delivered"
        dlq.enqueue()
        assert "source_queue" not in dlq.fail(dlq.claim(), error="one source", permanent=True)
    assert run("log", "check", old.data).returncode == 0
