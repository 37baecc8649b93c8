"""A single server whose disk hangs, or whose data directory or lock file disappears."""
import concurrent.futures
import contextlib
import fcntl
import http.client
import os
import shutil
import signal
import subprocess

import pytest

from lib import runbook
from lib.client import Client
from lib.hung_disk import HungDisk
from lib.observe import eventually, findings, metric
from lib.server import Server, refused, run


@pytest.fixture
def disk(tmp_path):
    return HungDisk(tmp_path)


@pytest.fixture
def slow(tmp_path, disk):
    """A server on `disk`, with the shortest timeout."""
    server = Server(tmp_path / "data", "--disk-timeout", 1, env=disk.env, test_clock=False).start()
    yield server
    server.kill()


def is_ready(client):
    return client.get("/readyz").status == 200


def is_hung(client):
    reply = client.get("/readyz")
    return reply.status == 503 and reply.json["detail"] == "the disk is hung"


def enqueue(server, payload="x"):
    """Returns the status, or None if the connection failed."""
    with contextlib.closing(Client(server, timeout=120)) as client, contextlib.suppress(OSError, http.client.HTTPException):
        return client.post("/queues/orders/messages", {"payload": payload}).status
    return None


@pytest.mark.parametrize("call", ["fdatasync", "pwrite64"])
def test_readiness_follows_the_disk(slow, disk, call):
    client, scraper = Client(slow), Client(slow)
    eventually(lambda: is_ready(client))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            disk.hang(call)
            write = pool.submit(enqueue, slow, "pending")
            # One of these scrapes begins before the hang is detected, and has to be answered all the same.
            eventually(lambda: metric(scraper, "nixie_disk_hung") == 1)
            disk.hang(f"{call} pread64 statvfs64")
            assert is_hung(client)
            assert client.get("/healthz").status == 200
            assert client.raw("HEAD", "/healthz").status == 200
            assert metric(client, "nixie_disk_wait_seconds") >= 1
            assert findings(client) == {"D116": "critical"}
            assert client.get("/queues/orders/messages").status == client.get("/clock").status == 503
            assert "the disk is hung" in slow.stderr()
            output = runbook.run("NixieDiskHung", env={"NIXIE_SERVER": f"127.0.0.1:{slow.port}"}, replace={"/var/lib/nixie": slow.data})
            assert "D116" in output
            assert not write.done()
        finally:
            disk.recover()
        assert write.result() == 201
    eventually(lambda: is_ready(client) and "the disk responds again" in slow.stderr())
    eventually(lambda: metric(client, "nixie_disk_hung") == 0)


def test_a_stop_does_not_wait_for_a_hung_disk(slow, disk):
    assert enqueue(slow, "acknowledged") == 201
    disk.hang()
    with slow.connect() as connection:
        connection.sendall(b"PUT /queues/other HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
        client = Client(slow)
        eventually(lambda: is_hung(client))
        slow.terminate()
        assert slow.wait(120) == 70
    disk.recover()
    assert Client(slow.start()).queue("orders").claim()["payload"] == "acknowledged"


def replace_lock(data):
    (data / "other").touch()
    (data / "other").replace(data / "lock")


def replace_directory(data):
    data.rename(data.with_name("moved"))
    data.mkdir()
    (data / "lock").touch()


def replace_segment(data):
    shutil.copy(max(data.glob("segment-*")), data / "other")
    (data / "other").replace(max(data.glob("segment-*")))


@pytest.mark.parametrize("accident", [lambda data: (data / "lock").unlink(), replace_lock, replace_directory,
                                      lambda data: shutil.rmtree(data, ignore_errors=True),
                                      lambda data: max(data.glob("segment-*")).unlink(), replace_segment],
                         ids=["lock removed", "lock replaced", "directory replaced", "directory removed", "segment removed",
                              "segment replaced"])
def test_nothing_is_acknowledged_without_the_files(tmp_path, accident):
    server = Server(tmp_path / "data").start()
    assert enqueue(server) == 201
    accident(server.data)
    assert enqueue(server) is None
    assert server.wait() == 70
    assert "the data directory, its lock file or its newest segment was removed or replaced" in server.stderr()


def test_others_stay_out_without_the_lock_file(tmp_path):
    server = Server(tmp_path / "data").start()
    try:
        with open(server.data / "lock") as lock, pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)  # the only lock that earlier releases try
        server.process.send_signal(signal.SIGSTOP)  # so that it does not notice, and exit
        os.waitpid(server.process.pid, os.WUNTRACED)
        (server.data / "lock").unlink()
        assert "another process is using this data directory" in refused(server.data, log=tmp_path / "second.log")[2]
        assert "a server is using this directory" in run("log", "salvage", server.data, tmp_path / "salvaged").stderr
        assert "the directory is in use" in run("cluster", "leave", server.data).stderr
    finally:
        server.kill()


def test_the_lock_of_an_earlier_release_is_respected(tmp_path):
    (tmp_path / "data").mkdir()
    with open(tmp_path / "data" / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "another process is using this data directory" in refused(tmp_path / "data")[2]


def test_a_lazy_unmount_lets_the_server_continue(mount_disk, start):
    disk = mount_disk(20)
    server = start("--segment-bytes", "1M", "--payload-max", "100K", data=disk / "data")
    subprocess.run(["umount", "-l", disk], check=True)
    assert enqueue(server) == 201
