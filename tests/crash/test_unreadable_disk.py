"""A read fault that passes costs no data. When every read fails, the server stops instead of giving its data up as damaged."""
import contextlib
import http.client
import shutil

import pytest

from lib.bad_disk import BadDisk
from lib.client import Client
from lib.server import Server, StartFailed
from lib.storage import compact_past, fill

FLAGS = ("--segment-bytes", "256K", "--payload-max", "100K")


@pytest.mark.parametrize(("count", "zeros"), [(50, False), (600, False), (600, True)], ids=["one segment", "several segments", "zeros"])
def test_a_disk_that_fails_every_read_costs_no_message(tmp_path, count, zeros):
    disk = BadDisk(tmp_path)
    with Server(tmp_path / "data", *FLAGS, "--scrub-rate", "0", env=disk.env) as server:
        fill(server, "q", count)
        server.restart()
        disk.lose("", zeros=zeros)
        with contextlib.suppress(OSError, http.client.HTTPException):
            Client(server).raw("POST", "/queues/q/claim", b"{}")
        assert server.wait() == 70 and "reads fail throughout the log" in server.stderr()
        disk.rule.unlink()
        server.start()
        assert [m["payload"][:7] for m in Client(server).queue("q").claim_many(count)] == [f"q-{i:05}" for i in range(count)]


def payloads(server):
    return [m["payload"] for m in Client(server).queue("q").claim_many(10)]


@pytest.mark.parametrize(("zeros", "times"), [(False, 3), (True, 2)], ids=["error", "zeros"])
def test_faulty_reads_during_compaction_cost_no_message(tmp_path, zeros, times):
    disk = BadDisk(tmp_path)
    with Server(tmp_path / "data", *FLAGS, "--scrub-rate", "0", env=disk.env) as server:
        Client(server).queue("q").enqueue("x" * 9000 + "NEEDLE")
        server.restart()
        disk.lose("NEEDLE", times=times, zeros=zeros)
        compact_past(server, 1)
        assert "damaged data in file" in server.stderr()
        assert payloads(server) == ["x" * 9000 + "NEEDLE"]


@pytest.mark.parametrize(("before", "text", "faulty_reads"), [(0, "NEEDLE", (0, 1, 2)), (4, "NIXIE", (2, 4))],
                         ids=["last frame", "header of the last segment"])
def test_one_faulty_read_during_a_start_costs_no_message(tmp_path, before, text, faulty_reads):
    """After a crash, no later frame shows that the last write was acknowledged."""
    disk = BadDisk(tmp_path)
    sent = ["x" * 60000] * before + ["NEEDLE" + "x" * 60000]
    with Server(tmp_path / "base", *FLAGS) as server:
        for payload in sent:
            Client(server).queue("q").enqueue(payload)
        server.kill()
    for after in faulty_reads:
        data = shutil.copytree(tmp_path / "base", tmp_path / f"data-{after}")
        disk.lose(text, after=after, times=1, zeros=True)
        with contextlib.suppress(StartFailed), Server(data, *FLAGS, env=disk.env) as server:
            server.kill()
        with Server(data, *FLAGS) as server:
            assert payloads(server) == sent
