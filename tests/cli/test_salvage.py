"""nixie log salvage, end to end. tests/unit/test_salvage.c covers random damage to logs with every kind of record."""
import os
import random
import re
import shutil

import pytest

from lib.client import Client
from lib.server import refused, run
from lib.storage import assert_is_refused_and_holds_no_data, SMALL, backup, contents, fill, flip, locate, overwrite, small_server


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """Messages 1-400 in mails, of which the first has succeeded, and 401-800 in orders."""
    with small_server(tmp_path_factory.mktemp("salvage") / "data") as server:
        fill(server, "mails", 400)
        q = Client(server).queue("mails")
        q.succeed(q.claim(worker="the-worker"))
        fill(server, "orders", 400)
    return server.data


@pytest.fixture
def data(original, tmp_path):
    """Without a checkpoint, so that a start reads the whole log."""
    return shutil.copytree(original, tmp_path / "data", ignore=shutil.ignore_patterns("checkpoint"))


def salvage(data, name="new", expect=3):
    before = contents(data)
    done = run("log", "salvage", data, data.parent / name)
    assert done.returncode == expect, done
    assert contents(data) == before
    assert run("log", "check", data.parent / name).returncode == 0
    return done.stdout


def consume(data):
    """Serves the salvaged directory. Returns the queue of each delivered message by id."""
    delivered = {}
    with small_server(data.parent / "new") as server:
        client = Client(server)
        for name in [q["queue"] for q in client.get("/queues").json["queues"]]:
            while messages := client.queue(name).claim_many(100, lease_seconds=3600):
                delivered |= {m["id"]: name for m in messages}
                assert all(m["payload"].endswith(f"-{(m['id'] - 1) % 400:05}-" + "x" * 1000) for m in messages)
        assert client.queue("fresh").enqueue()["id"] > 800
        client.check_conservation()
    return delivered


def reported(report, label):
    ranges = " ".join(re.findall(rf"^{label}: .*: messages ([\d -]+)$", report, re.MULTILINE)).split()
    return {i for r in ranges for i in range(int(r.split("-")[0]), int(r.split("-")[-1]) + 1)}


def assert_refusal_points_to_salvage(data):
    code, _, error = refused(data, *SMALL)
    assert code == 1 and "nixie log salvage" in error, error


def test_flipped_bits_cost_nothing(data):
    rng = random.Random(1)
    segments = sorted(data.glob("segment-*"))
    places = [(segments[0], 9), (segments[1], 24), (segments[1], 68), locate(data, "mails"), locate(data, "NXFE")]
    places += [(rng.choice(segments[:-1]), rng.randrange(rng.choice([1024, 200000]))) for _ in range(10)]
    for i, place in enumerate(places):
        flip(*place, bit=i % 8)
        if "a server starts on this log" not in run("log", "check", data).stdout:
            assert_refusal_points_to_salvage(data)
        assert "recovered 800 messages in 2 queues; 0 known to be lost, 0 may be" in salvage(data, f"new{i}", expect=0), place
        flip(*place, bit=i % 8)


def test_a_damaged_payload_costs_one_message(data):
    overwrite(*locate(data, "mails-00110-"), b"garbage")
    report = salvage(data)
    assert "lost: queue mails: messages 111\n" in report and not reported(report, "may be delivered again")
    assert set(consume(data)) == set(range(2, 801)) - {111}


@pytest.mark.parametrize("damage", ["zeroed", "truncated", "missing"])
def test_lost_messages_are_listed(data, damage):
    file, offset = locate(data, "orders-00100-")
    if damage == "zeroed":
        overwrite(file, offset, bytes(4096))
    elif damage == "truncated":
        os.truncate(file, offset)
    else:
        file.unlink()
    assert_refusal_points_to_salvage(data)
    intact = len(re.findall(rb"-\d{5}-x{1000}", b"".join(contents(data).values())))
    report = salvage(data)
    lost = reported(report, "lost")
    assert file.name in report and len(lost) == 800 - intact > 0
    assert set(consume(data)) | {1} == set(range(1, 801)) - lost


@pytest.mark.parametrize("index", [0, -1])
def test_a_missing_first_or_last_segment_is_reported(data, index):
    file = sorted(data.glob("segment-*"))[index]
    file.unlink()
    assert_refusal_points_to_salvage(data)
    assert f"{file.name}, offset 0: the file is missing" in salvage(data)
    assert 450 in consume(data)


def test_a_lost_success_is_reported_as_a_redelivery(data):
    overwrite(*locate(data, "the-worker"), bytes(120))
    again = reported(salvage(data), "may be delivered again")
    assert 1 in again and 800 not in again and 1 in consume(data)


def test_a_misdirected_write_is_not_replayed(data):
    first, offset = locate(data, "the-worker")
    start = first.read_bytes().rindex(b"NXFD", 0, offset)
    claim_frame = first.read_bytes()[start:first.read_bytes().index(b"NXF", offset)]
    file, offset = locate(data, "orders-00310-")
    overwrite(file, offset // 8 * 8, bytes(1200) + claim_frame)
    assert reported(salvage(data), "lost") == {711, 712}
    with small_server(data.parent / "new") as server:
        assert Client(server).queue("mails").read(1)["status"] == "succeeded"


def test_messages_outlive_the_definition_of_their_queue(data):
    overwrite(*locate(data, "mails"), b"?????")
    assert "queue salvaged-1" in salvage(data)
    assert list(consume(data).values()).count("salvaged-1") == 399


def test_a_damaged_backup_can_be_salvaged_but_is_not_overwritten(data, tmp_path):
    folder = tmp_path / "backup"
    with small_server(data) as server:
        backup(server, folder)
    overwrite(*locate(folder, "orders-00399-"), b"garbage")
    assert reported(salvage(folder), "lost") == {800}
    with small_server(tmp_path / "new") as server:
        backup(server, folder, expect=5)


def test_refusals(data, tmp_path):
    def error(*paths):
        done = run("log", "salvage", *paths)
        assert done.returncode == 1, done
        return done.stderr

    before = contents(data)
    assert "not empty" in error(data, data) and contents(data) == before
    assert "no log" in error(tmp_path, tmp_path / "new")
    assert "No such file" in error(tmp_path / "nowhere", tmp_path / "new")
    with small_server(data):
        assert "stop it first" in error(data, tmp_path / "new")
    assert run("log", "salvage", data).returncode == 2


def test_a_full_disk_leaves_nothing_behind(data, mount_disk):
    disk = mount_disk(1)
    (disk / "filler").write_bytes(b"x" * 400000)
    done = run("log", "salvage", data, disk / "new")
    assert done.returncode == 1 and "No space left" in done.stderr, done
    assert_is_refused_and_holds_no_data(disk / "new")
