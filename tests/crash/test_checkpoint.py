"""A start uses the checkpoint if it belongs to the log, and otherwise reads the whole log."""
import shutil
import time

import pytest

from lib.client import T0, Client
from lib.server import Server, refused, run

FLAGS = ("--segment-bytes", "256K", "--payload-max", "20000")
LETTERS = 300
USED = "and a checkpoint"
IGNORED = "the checkpoint was not used"


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def fill(server, payload):
    """Enough for a checkpoint: more than four segments."""
    q = Client(server, T0).queue("q")
    for first in range(0, LETTERS, 20):
        q.batch([{"payload": payload * 5000, "idempotency_key": f"k{first + i}"} for i in range(20)])
        q.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True, "error": f"error {payload}"}
                  for m in q.claim_many(20)])


def state(server):
    client = Client(server, T0)
    client.check_conservation()
    q = client.queue("q")
    return q.counts(), client.letters(), q.attempts(LETTERS), q.read(1)


@pytest.fixture(scope="module")
def originals(tmp_path_factory):
    """Two killed servers whose logs differ only in their texts and identities. Each got a message after its checkpoint."""
    servers = [Server(tmp_path_factory.mktemp("checkpoint") / "data", *FLAGS) for _ in "ab"]
    try:
        for server, payload in zip(servers, "ab", strict=True):
            fill(server.start(), payload)
        for server in servers:
            wait_until((server.data / "checkpoint").exists)
            Client(server, T0).queue("q").enqueue("late")
        return servers[0].data, state(servers[0]), servers[1].data
    finally:
        for server in servers:
            server.kill()


@pytest.fixture
def data(originals, tmp_path):
    return shutil.copytree(originals[0], tmp_path / "data")


def flip(path, offset):
    content = bytearray(path.read_bytes())
    content[offset] ^= 1
    path.write_bytes(content)


def test_a_start_after_a_kill_uses_the_checkpoint(data, originals):
    (data / "checkpoint.new").write_bytes(b"interrupted")
    assert "checkpoint: agrees with the log" in run("log", "check", data).stdout
    with Server(data, *FLAGS) as server:
        assert USED in server.stderr()
        assert not (data / "checkpoint.new").exists()
        assert state(server) == originals[1]
        assert Client(server, T0).queue("q").enqueue("again", idempotency_key="k0", expect=200)["id"] == 1


@pytest.mark.parametrize("fault, reason", [
    ("header", "it is damaged"), ("block", "it is damaged"), ("truncated", "it is damaged"), ("empty", "it is damaged"),
    ("version", "it has another format version"), ("foreign", "it does not match the log")])
def test_an_unusable_checkpoint_is_reported_and_the_log_decides(data, originals, fault, reason):
    file = data / "checkpoint"
    if fault in ("truncated", "empty"):
        file.write_bytes(file.read_bytes()[:-10] if fault == "truncated" else b"")
    elif fault == "foreign":
        shutil.copy(originals[2] / "checkpoint", file)
    else:
        flip(file, {"header": 30, "version": 9, "block": -100}[fault])
    check = run("log", "check", data)
    assert check.returncode == 0 and reason in check.stdout
    with Server(data, *FLAGS) as server:
        assert state(server) == originals[1]
        assert USED not in server.stderr()
        assert server.stderr().count(f"{IGNORED}, because {reason}") == 1


@pytest.mark.parametrize("number", [1, 2])
def test_a_missing_segment_is_still_refused(data, number):
    (data / f"segment-{number:016}").unlink()
    assert f"segment-{number:016} is missing" in refused(data, *FLAGS)[2]


def test_a_segment_that_was_copied_half_written_is_still_refused(data):
    segment = data / f"segment-{2:016}"
    segment.write_bytes(segment.read_bytes()[:128 * 1024] + bytes(128 * 1024))
    assert segment.name in refused(data, *FLAGS)[2]


def test_damage_that_a_start_skips_is_found_on_use(data):
    segment = data / f"segment-{1:016}"
    flip(segment, segment.read_bytes().index(b"a" * 5000))
    assert run("log", "check", data).returncode == 1
    with Server(data, *FLAGS) as server:
        assert USED in server.stderr()
        assert Client(server, T0).queue("q").read(1)["damaged"]
    assert segment.name in server.stderr() and (data / "checkpoint").exists()


def test_the_checkpoint_is_removed_when_space_is_short(data):
    with Server(data, *FLAGS, "--data-max-bytes", "3M") as server:
        wait_until(lambda: not (data / "checkpoint").exists())
        assert Client(server, T0).queue("q").counts()["dead"] == LETTERS
