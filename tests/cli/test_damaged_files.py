"""Missing segment files and damaged records: what the server survives, and what the offline commands report."""
import shutil
import struct

import pytest

from lib.client import Client
from lib.false_clock import FalseClock
from lib.observe import eventually, metric
from lib.server import Server, run
from lib.storage import SMALL, backup, compact_past, fill, flip, locate, overwrite, small_server

RECORD_RUN, RECORD_TOKEN_GONE = 22, 27


def last_record(file, record_type):
    """The offset of the last record of a type in a segment."""
    log, frame, found = file.read_bytes(), 64, None
    while log[frame:frame + 3] == b"NXF":
        record, frame = frame + 32, frame + 32 + struct.unpack_from("<I", log, frame + 4)[0]
        while record < frame:
            meta, data, kind = struct.unpack_from("<IIB", log, record)
            found = record if kind == record_type else found
            record += 32 + (meta + data + 7) // 8 * 8
    return found


def salvage_without(data, record_type):
    """Damages the checksum of the last such record's empty data part, and returns the report."""
    [file] = data.glob("segment-*")
    overwrite(file, last_record(file, record_type) + 24, b"damaged!")
    done = run("log", "salvage", data, data.parent / "new")
    assert done.returncode == 3, done
    return done.stdout


def test_salvage_lists_a_message_whose_success_is_lost(tmp_path):
    with small_server(tmp_path / "data") as server:
        queue = Client(server).queue("q")
        queue.enqueue()
        queue.succeed(queue.claim())
    assert "may be delivered again: queue q: messages 1\n" in salvage_without(server.data, RECORD_RUN)


def test_salvage_does_not_bring_back_a_revoked_token(tmp_path):
    with Server(tmp_path / "data", *SMALL, "--token", "secret") as server:
        address = ("--server", f"{server.host}:{server.port}", "--token", "secret")
        assert run("token", "create", "support", "--role", "read", *address).returncode == 0
        assert run("token", "revoke", "support", *address).returncode == 0
    assert "revoked" in salvage_without(server.data, RECORD_TOKEN_GONE)
    with small_server(tmp_path / "new") as server:
        assert Client(server).get("/tokens").json["tokens"] == []


def test_repair_reports_a_missing_first_or_last_segment(tmp_path):
    with small_server(tmp_path / "data") as server:
        fill(server, "q", 600)
        backup(server, tmp_path / "backup")
    first, *_, last = sorted(file.name for file in server.data.glob("segment-*"))
    for name in (first, last):
        data = shutil.copytree(server.data, tmp_path / name, ignore=shutil.ignore_patterns(name))
        done = run("log", "repair", data, tmp_path / "backup")
        assert done.returncode == 1 and f"still damaged: {name} is missing" in done.stdout, done


def test_compaction_passes_a_segment_that_was_deleted(tmp_path):
    with small_server(tmp_path / "data") as server:
        fill(server, "q", 300)
        min(server.data.glob("segment-*")).unlink()
        compact_past(server, 2)
        server.restart()
        assert [m["payload"][:8] for m in Client(server).queue("q").claim_many(300)] == [f"q-{i:05}-" for i in range(300)]


@pytest.fixture
def damaged(tmp_path):
    """A server whose second message is damaged and set aside."""
    with Server(tmp_path / "data", *SMALL, "--scrub-interval", "1", test_clock=False) as server:
        fill(server, "q", 3)
        server.stop()
        flip(*locate(server.data, "q-00001-"))
        server.start()
        eventually(lambda: metric(Client(server), "nixie_damaged_messages") == 1)
        yield server


def test_one_damaged_record_is_counted_once(damaged):
    eventually(lambda: "the scrub cannot verify it" in damaged.stderr())
    assert metric(Client(damaged), "nixie_damaged_records") == 1


def test_export_names_the_damaged_messages_of_a_backup(damaged, tmp_path):
    backup(damaged, tmp_path / "backup")
    done = run("export", "q", "--from", tmp_path / "backup")
    assert "message 2 is damaged in the backup and is not exported" in done.stderr and "2 messages exported" in done.stderr, done


def test_a_restore_under_a_clock_far_ahead_leaves_usable_ids(tmp_path):
    with small_server(tmp_path / "data") as server:
        fill(server, "q", 1)
        backup(server, tmp_path / "backup")
    clock = FalseClock(tmp_path / "clock")
    clock.shift("+300y")
    assert run("restore", tmp_path / "backup", tmp_path / "new", env=clock.env).returncode == 0
    with small_server(tmp_path / "new") as server:
        assert 2**40 < Client(server).queue("q").enqueue()["id"] < 2**52
