"""A queue that moves to another server through a backup keeps its keys parked, and parks no others."""
import json

import pytest

from lib.client import Client
from lib.server import run
from lib.storage import backup, server_env


@pytest.fixture
def servers(start):
    old, new = start(test_clock=False), start(test_clock=False)
    Client(new).queue("taken").batch([{"payload": "x"}] * 2)  # some of the ids
    return old, new


def move(servers, tmp_path, *queues, code=0):
    """Returns the exports' messages to the user."""
    (old, new), folder, said = servers, tmp_path / "backup", ""
    backup(old, folder)
    for queue in queues:
        exported = run("export", queue, "--from", folder, "--to", tmp_path / queue)
        imported = run("import", tmp_path / queue, "--yes", env=server_env(new))
        assert (exported.returncode, imported.returncode) == (code, 0), (exported, imported)
        said += exported.stderr
    return said


def drain(queue):
    return [queue.succeed(message)["payload"] for message in iter(queue.claim, None)]


@pytest.mark.parametrize("queues", [["ledger"], ["ledger", "dlq"], ["dlq", "ledger"]], ids="-".join)
def test_messages_wait_for_their_dead_letter(servers, tmp_path, queues):
    old, new = (Client(server).queue("ledger") for server in servers)
    for queue in old, new:
        queue.client.queue("dlq").put()
        queue.put(order="park", **({"dead_target": {"queue": "dlq"}} if "dlq" in queues else {}))
    old.enqueue("open", key="a")
    old.fail(old.claim(), permanent=True, error="boom")
    old.batch([{"payload": "pay", "key": "a"}, {"payload": "other", "key": "b"}, {"payload": "close", "key": "a"}])
    move(servers, tmp_path, *queues)
    assert json.loads((tmp_path / "ledger").read_text().splitlines()[1])["payload"] == "open"
    assert drain(new) == ["other"] and json.loads(new.client.raw("GET", new.path).body)["counts"]["parked"] == 2
    servers[1].stop()
    assert run("log", "check", servers[1].data).returncode == 0
    new = Client(servers[1].start()).queue("ledger")
    assert new.client.post("/redrives", {"queue": "ledger", "all": True, "sample": 0}).status == 202
    assert [new.succeed(new.claim(wait_seconds=20))["payload"] for _ in range(3)] == ["open", "pay", "close"]


def test_a_letter_that_parked_nothing_parks_nothing_afterwards(servers, tmp_path):
    old, new = (Client(server).queue("ledger") for server in servers)
    for queue in old, new:
        queue.put(order="park")
    elsewhere = old.client.queue("elsewhere")
    elsewhere.dead("imported", key="a")
    assert run("export", "elsewhere", "--to", tmp_path / "letters", env=server_env(servers[0])).returncode == 0
    elsewhere.delete(discard=True)
    assert run("import", tmp_path / "letters", "--queue", "ledger", "--yes", env=server_env(servers[0])).returncode == 0
    old.enqueue("healthy", key="a")
    assert "park" not in move(servers, tmp_path, "ledger").replace(str(tmp_path), "")
    assert drain(new) == ["healthy"] and len(new.letters()) == 1


def test_the_export_names_keys_that_were_parked_by_hand(servers, tmp_path):
    old, new = (Client(server).queue("ledger") for server in servers)
    for queue in old, new:
        queue.put()
        queue.park("a")
    old.enqueue("held", key="a")
    assert "nixie park (1)" in move(servers, tmp_path, "ledger", code=3) and drain(new) == []
