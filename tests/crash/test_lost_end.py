"""A log that has lost its last blocks is refused if another file shows that it was longer."""
import shutil

import pytest

from lib.client import Client
from lib.observe import eventually
from lib.server import StartFailed, run
from lib.storage import contents, fill, locate, overwrite, small_server

MARK_BYTES = 32


def lose_end(data):
    """Zeroes the log from the block of one of the last messages on."""
    file, offset = locate(data, "orders-01490-")
    start = offset // 4096 * 4096
    overwrite(file, start, bytes(file.stat().st_size - start))


def noted_end(data):
    file = data / "durable"
    return int.from_bytes(file.read_bytes()[:8], "little") if file.exists() else 0


@pytest.fixture(scope="module")
def intact(tmp_path_factory):
    """A stopped server's directory, with a checkpoint that covers all 1,500 messages."""
    server = small_server(tmp_path_factory.mktemp("intact") / "data").start()
    fill(server, "orders", 1500)
    server.stop()
    (server.data / "checkpoint").unlink(missing_ok=True)
    server.start()
    eventually(lambda: (server.data / "checkpoint").exists())
    server.stop()
    return server.data


@pytest.fixture
def data(intact, tmp_path):
    return shutil.copytree(intact, tmp_path / "data")


def check_refusal(data, evidence):
    before = {name: content for name, content in contents(data).items() if name != "lock"}
    with pytest.raises(StartFailed) as refusal:
        small_server(data).start()
    check = run("log", "check", data)
    assert check.returncode == 1 and "segments 0 to 0" not in check.stdout
    for text in (refusal.value.stderr, check.stdout):
        assert "acknowledged data is missing" in text and f"`{evidence}`" in text, text
    assert before.items() <= contents(data).items()


@pytest.mark.parametrize("evidence, removed", [("durable", "checkpoint"), ("checkpoint", "durable")])
def test_either_file_is_evidence(data, evidence, removed):
    (data / removed).unlink()
    lose_end(data)
    check_refusal(data, evidence)


def test_a_pause_in_the_traffic_leaves_evidence_before_a_crash(tmp_path):
    server = small_server(tmp_path / "data").start()
    fill(server, "orders", 1500)
    file, offset = locate(server.data, "orders-01499-")
    eventually(lambda: noted_end(server.data) > int(file.name[8:]) * 256 * 1024 + offset)
    server.kill()
    lose_end(server.data)
    check_refusal(server.data, "durable")


def test_a_checkpoint_that_ends_in_the_last_records_does_not_hide_the_loss(data):
    """The header of the last frame with records survives, and the checkpoint was written before the mark that follows it."""
    durable = (data / "durable").read_bytes()
    file, _ = locate(data, "orders-01499-")
    overwrite(file, noted_end(data) % (256 * 1024) - MARK_BYTES, bytes(MARK_BYTES))
    (data / "checkpoint").unlink()
    server = small_server(data).start()
    eventually(lambda: (data / "checkpoint").exists())
    server.kill()
    (data / "durable").write_bytes(durable)
    assert int.from_bytes((data / "checkpoint").read_bytes()[32:40], "little") == noted_end(data) - MARK_BYTES
    lose_end(data)
    check_refusal(data, "durable")


def test_salvage_reports_the_loss_and_reuses_no_id(data, tmp_path):
    lose_end(data)
    salvage = run("log", "salvage", data, tmp_path / "new")
    assert salvage.returncode == 3 and "bytes are unreadable" in salvage.stdout, salvage
    assert "acknowledged data is missing" in salvage.stdout and "normal after a crash" not in salvage.stdout
    server = small_server(tmp_path / "new").start()
    assert Client(server).post("/queues/orders/messages", {"payload": "new"}).json["id"] > 1500
    server.stop()


def test_a_directory_without_any_segment_does_not_start_empty(data):
    for file in [*data.glob("segment-*"), *data.glob("spare-*")]:
        file.unlink()
    with pytest.raises(StartFailed, match="all segments are missing"):
        small_server(data).start()


def test_a_damaged_evidence_file_is_ignored(data):
    overwrite(data / "durable", 7, b"\x01")
    small_server(data).start().stop()
