"""Recovery when dead letters or the audit log, rather than a backlog, fill the disk or the memory."""
import pytest

from lib.full_disk import Backlog, eventually
from lib.server import Server, run
from lib.sqs import Failure, Raw
from lib.sqs_queue import Queue


def serve(data, *limit):
    return Server(data, "--segment-bytes", "256K", "--payload-max", "32K", "--durability", "none", *limit,
                  test_clock=False, log=data.parent / "log")


def test_dead_letters_that_fill_the_disk_can_be_redriven(tmp_path):
    with serve(tmp_path / "data", "--data-max-bytes", "4M") as server:
        backlog = Backlog(server)
        accepted = backlog.fill(500, 50)
        backlog.drain("fail", permanent=True, error="e")
        while any(backlog.call("POST", "/pause", {"reason": "r" * 1000}) for _ in range(200)):
            pass  # audit entries use up the room for optional writes, including any that compaction frees
        assert backlog.call("POST", "/resume")
        eventually(lambda: backlog.client.post("/redrives", {"queue": "q", "all": True}).status == 202, 20)
        eventually(lambda: not backlog.work("succeed") and backlog.call("GET")["conservation"]["succeeded_total"] == accepted)
        backlog.wait_for_room()


def test_a_patched_redrive_stays_near_the_memory_limit(tmp_path):
    with serve(tmp_path / "data", "--memory-max", "4M") as server:
        backlog = Backlog(server)
        left = backlog.fill(1)
        backlog.drain("fail", permanent=True)
        patch = [{"op": "set", "path": "header.fixed", "value": True}]
        assert backlog.client.post("/redrives", {"queue": "q", "all": True, "sample": 0, "patch": patch}).status == 202
        while left:
            assert backlog.count("pending") <= 100
            left -= eventually(lambda: backlog.work("succeed"))


@pytest.mark.parametrize("setting, cause", [("--data-max-bytes", "the disk is full"), ("--memory-max", "the memory limit is reached")])
def test_sqs_errors_name_the_exhausted_resource(tmp_path, setting, cause):
    with serve(tmp_path / "data", setting, "4M") as server:
        backlog = Backlog(server)
        queue = Queue(Raw(server, "json"), backlog.client, "q")
        backlog.fill()
        with pytest.raises(Failure, match=cause):
            for _ in range(100):
                queue.send("x" * 10_000)


@pytest.mark.parametrize("path, fields", [("/queues/q/cancel", {}), ("/discards", {"why": "test"}), ("/redrives", {"queue": "q"})])
def test_jobs_that_match_nothing_cannot_stop_deliveries(tmp_path, path, fields):
    with serve(tmp_path / "data", "--data-max-bytes", "4M") as server:
        backlog = Backlog(server)
        backlog.fill(10_000, 1)
        assert backlog.work("fail", count=1, permanent=True)
        job = {"filter": "key:none", "reason": "r" * 1000, **fields}
        assert backlog.client.post(path, job).status == 202
        while any(backlog.client.post(path, job).status == 202 for _ in range(100)):
            pass
        eventually(lambda: backlog.work("succeed"), 20)
        backlog.drain()
        backlog.wait_for_room()


def test_the_audit_log_cannot_fill_the_disk(tmp_path):
    def oldest_entry(server):
        return Backlog(server).client.get("/audit?order=oldest&limit=1").json["entries"][0]

    with serve(tmp_path / "data", "--data-max-bytes", "1M") as server:
        backlog = Backlog(server)
        for i in range(1, backlog.fill(10, 50) + 1):
            eventually(lambda i=i: backlog.call("DELETE", f"/messages/{i}?reason={'r' * 500}"), 20)
        backlog.wait_for_room()
        assert run("backup", tmp_path / "backup", "--server", f"127.0.0.1:{server.port}").returncode == 0
        server.restart(kill=True)
        oldest = oldest_entry(server)
        assert oldest["action"] == "cancel"
    salvage = run("log", "salvage", tmp_path / "data", tmp_path / "new")
    assert salvage.returncode == 0, salvage
    with serve(tmp_path / "new") as server:
        assert oldest_entry(server) == oldest
