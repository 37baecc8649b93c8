"""A damaged message is set aside, and the server keeps serving (docs/operations/damaged-data.md). tests/unit/test_damage*.c cover the
engine."""
import json

import pytest

from lib import runbook
from lib.bad_disk import BadDisk
from lib.client import Client
from lib.server import Server, run
from lib.storage import SMALL, backup, compact_past, fill, flip, locate, restore, server_env
from lib.webhooks import eventually

FLAGS = ("--segment-bytes", "256K", "--payload-max", "100K")
LARGE = 2 * 1024 * 1024


def damage(server, text):
    """Flips a bit in the text, once the server no longer has it in its buffers. Returns the place."""
    other = Client(server).queue("other")
    for _ in range(20):
        other.enqueue("o" * 300)
    place = locate(server.data, text)
    flip(*place)
    return place


def metric(server, name):
    lines = Client(server).raw("GET", "/metrics").body.decode().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(name + " "))


def findings(server):
    return [f["severity"] for f in Client(server).get("/doctor").json["findings"] if f["code"] == "D113"]


def cli(server, *args):
    return run(*args, env=server_env(server))


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path / "data", *FLAGS, test_clock=False) as running:
        yield running


def test_compaction_does_not_read_consumed_data(server):
    q = Client(server).queue("q")
    q.put(retention={"succeeded_max": 0})
    q.enqueue("NEEDLE" + "x" * 100)
    q.succeed(q.claim())
    file, offset = damage(server, "NEEDLE")
    flip(file, file.read_bytes().index(b"NXFD", offset) + 40)
    compact_past(server, 1)
    assert server.stderr().count(f"damaged data in file {file.name}") == 0
    assert (metric(server, "nixie_damaged_messages"), metric(server, "nixie_damaged_records"), findings(server)) == (0, 0, [])
    server.restart()
    assert len(Client(server).queue("other").claim_many(30)) == 20


def test_a_large_payload_that_a_start_skips(server):
    q = Client(server).queue("q")
    damaged, intact = (q.enqueue(payload)["id"] for payload in ("NEEDLE" + "x" * 80000, "intact"))
    fill(server, "orders", 400)
    server.stop()
    flip(*locate(server.data, "NEEDLE"))
    server.start()
    for step in (lambda: None, server.restart, lambda: compact_past(server, 1), server.restart):
        step()
        q = Client(server).queue("q")
        for m in q.claim_many(2):
            q.succeed(m)
        assert q.read(intact)["status"] == "succeeded"
        letter = q.read(damaged)
        assert (letter["status"], letter["damaged"], letter["payload"], letter["error_class"]) == ("dead", True, None, "DamagedData")
        assert metric(server, "nixie_damaged_messages") == 1 and findings(server) == ["critical"]
        q.client.check_conservation()
    server.stop()
    check = run("log", "check", server.data)
    assert check.returncode == 0 and "set aside as DamagedData: 1" in check.stdout
    server.start()


def test_a_dead_letter_is_shown_but_neither_sent_nor_exported(server):
    q = Client(server).queue("q")
    damaged, intact = q.dead("NEEDLE and more"), q.dead("intact and more")
    damage(server, "NEEDLE")
    assert [m["id"] for m in q.letters("text:more")] == [intact["id"]]
    eventually(lambda: [m["id"] for m in q.letters("error:DamagedData")] == [damaged["id"]])
    assert cli(server, "show", damaged["id"]).returncode == 0
    assert q.client.get(f"{q.path}/messages/{damaged['id']}/payload").status == 404
    for refusal in (q.replay(damaged, expect=409), q.edit(damaged, payload="new", expect=422)):
        assert "damaged" in str(refusal)
    exported = cli(server, "export", "q")
    assert exported.returncode == 3 and "is not exported" in exported.stderr
    for text in (exported.stdout, q.client.raw("GET", q.path + "/export").body):
        assert [line["id"] for line in map(json.loads, text.splitlines()) if "id" in line] == [intact["id"]]
    assert json.loads(text.splitlines()[-1])["damaged"] == 1


def test_a_damaged_history_can_be_redriven(server):
    q = Client(server).queue("q")
    letter = q.dead("intact")
    q.replay(letter)
    q.fail(q.claim(worker="NEEDLE"), permanent=True)
    file, offset = damage(server, "NEEDLE")
    flip(file, offset - 1)
    assert "this entry is unreadable" in str(q.attempts(letter))
    eventually(lambda: q.letters("error:DamagedData"))
    q.replay(letter)
    assert q.claim()["payload"] == "intact"


def test_a_payload_that_is_read_in_parts(tmp_path):
    with Server(tmp_path / "data", "--segment-bytes", "8M", "--payload-max", "4M", test_clock=False) as server:
        q = Client(server).queue("q")
        shown, claimed, intact = (q.enqueue(name + "x" * LARGE)["id"] for name in ("SHOWN", "CLAIMED", "intact"))
        damage(server, "SHOWN")
        damage(server, "CLAIMED")
        assert q.client.get(f"{q.path}/messages/{shown}/payload").status in (503, 404)  # 404 if it is already known
        eventually(lambda: q.counts()["dead"] == 1)
        assert [m["id"] for m in q.claim_many(3)] == [intact]
        assert q.read(shown)["damaged"] and q.read(claimed)["damaged"]


def test_backup_and_restore_lose_only_that_message(server, tmp_path):
    fill(server, "q", 300)
    file, _ = damage(server, "q-00100-")
    assert file.name in backup(server, tmp_path / "backup")
    assert file.name in restore(tmp_path / "backup", expect=1)
    exported = run("export", "q", "--from", tmp_path / "backup")
    assert exported.returncode == 3 and file.name in exported.stderr and exported.stdout.count("x" * 1000) == 299
    restore(tmp_path / "backup", tmp_path / "restored", expect=3)
    with Server(tmp_path / "restored", *SMALL, test_clock=False) as restored:
        q = Client(restored).queue("q")
        assert len(q.claim_many(300)) == 299 and q.counts()["dead"] == 1


def test_a_read_error_does_not_stop_backups(tmp_path):
    disk = BadDisk(tmp_path)
    with Server(tmp_path / "data", *FLAGS, test_clock=False, env=disk.env) as server:
        q = Client(server).queue("q")
        q.enqueue("x" * 20000 + "NEEDLE" * 2 + "x" * 20000)
        fill(server, "q", 300)
        disk.lose("NEEDLE")
        assert "damaged data" in backup(server, tmp_path / "backup")
        assert "a backup cannot read it" in server.stderr()
    assert run("export", "q", "--from", tmp_path / "backup").stdout.count("q-00") == 300


def test_the_runbook(server):
    q = Client(server).queue("q")
    ids = [q.enqueue(payload)["id"] for payload in ("REPAIRED", "LOST")]
    repaired = damage(server, "REPAIRED")
    damage(server, "LOST")
    assert q.claim_many(2) == []
    listed = runbook.run("NixieDataDamaged", env=server_env(server))
    assert listed.count("DamagedData") >= len(ids)
    flip(*repaired)
    runbook.run("NixieDataDamaged", env=server_env(server), block=1, replace={"QUEUE": "q"})
    eventually(lambda: (q.read(ids[0])["status"], q.read(ids[1])["status"], q.read(ids[1]).get("redrive_count")) == ("pending", "dead", 1))
    assert q.succeed(q.claim())["id"] == ids[0]
    runbook.run("NixieDataDamaged", env=server_env(server), block=2, replace={"QUEUE": "q"})
    eventually(lambda: q.read(ids[1])["status"] == "discarded")
    assert findings(server) == ["warn"]
    compact_past(server, 1)
    assert findings(server) == []
