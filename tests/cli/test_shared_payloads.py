"""A payload that is stored once for several subscriptions: backup, export, log check and salvage."""
import shutil

import pytest

from lib.client import Client
from lib.server import run
from lib.storage import backup, compact_past, contents, flip, locate, overwrite, restore, server_env, small_server

QUEUES = ["a", "b", "c"]
PAYLOADS = [f"payload-{i}-".ljust(8000, "x") for i in range(3)]


def publish(server):
    client = Client(server)
    for name in QUEUES:
        assert client.put("/topics/orders", {}).status < 300 and client.put(f"/topics/orders/subscriptions/{name}", {}).status == 201
    for payload in PAYLOADS:
        assert client.post("/topics/orders/messages", {"payload": payload}).json["copies"] == len(QUEUES)
    assert b"".join(contents(server.data).values()).count(b"payload-1-") == 1
    return client


def deliveries(data):
    assert run("log", "check", data).returncode == 0
    with small_server(data) as server:
        client = Client(server)
        client.check_conservation()
        return {name: [m["payload"] for m in client.queue(name).claim_many(9)] for name in QUEUES}


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    with small_server(tmp_path_factory.mktemp("shared") / "data") as server:
        publish(server).queue("later").enqueue()
    return server.data


@pytest.fixture
def data(original, tmp_path):
    return shutil.copytree(original, tmp_path / "data")


def test_backups_before_and_after_compaction(tmp_path):
    with small_server(tmp_path / "data") as server:
        a = publish(server).queue("a")
        backup(server, tmp_path / "backup")
        restore(tmp_path / "backup", tmp_path / "before")
        a.succeed(a.claim())
        compact_past(server, 1)
        backup(server, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "after")
    assert deliveries(tmp_path / "before") == dict.fromkeys(QUEUES, PAYLOADS)
    assert deliveries(tmp_path / "after") == {"a": PAYLOADS[1:], "b": PAYLOADS, "c": PAYLOADS}


def test_an_export_has_the_payload_of_every_copy(data, tmp_path):
    with small_server(data) as source, small_server(tmp_path / "other") as target:
        for name in "a", "b":
            queue = Client(source).queue(name)
            queue.fail(queue.claim(), permanent=True)
            exported = run("export", name, env=server_env(source))
            imported = run("import", "-", "--yes", stdin=exported.stdout.encode(), env=server_env(target))
            assert (exported.returncode, imported.returncode) == (0, 0), (exported.stderr, imported.stderr)
            assert [letter["payload"] for letter in Client(target).queue(name).letters()] == PAYLOADS[:1]


def salvage(data, expect=3):
    checked = run("log", "check", data)
    assert checked.returncode == 1 and "segment-" in checked.stdout + checked.stderr, checked
    done = run("log", "salvage", data, data.parent / "new")
    assert done.returncode == expect, done
    return done.stdout


def test_a_flipped_bit_is_found_and_repaired(data):
    flip(*locate(data, "payload-1-"))
    assert "0 known to be lost" in salvage(data, expect=0)
    assert deliveries(data.parent / "new") == dict.fromkeys(QUEUES, PAYLOADS)


@pytest.mark.parametrize("before", [0, 24], ids=["payload", "record header"])
def test_damage_loses_and_reports_every_copy_of_one_payload(data, before):
    file, offset = locate(data, "payload-1-")
    overwrite(file, offset - before, b"garbage!" * 8)
    report = salvage(data)
    for name, lost in zip(QUEUES, (4, 5, 6), strict=True):
        assert f"lost: queue {name}: messages {lost}\n" in report, report
    assert deliveries(data.parent / "new") == dict.fromkeys(QUEUES, PAYLOADS[::2])
