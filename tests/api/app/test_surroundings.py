"""What the system around the server does to it: signals, streams that are closed or not read, descriptors that run out."""
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import time

import pytest

from lib.client import Client
from lib.server import NIXIE, environment

SMALL = ("--segment-bytes", "1M", "--payload-max", "256K")


def wait_for(server, words, seconds=10):
    deadline = time.monotonic() + seconds
    while words not in server.stderr():
        assert time.monotonic() < deadline and server.is_running(), server.stderr()
        time.sleep(0.02)


def test_a_hangup_ends_nothing(start):
    server = start()
    client = Client(server)
    for _ in range(2):
        server.process.send_signal(signal.SIGHUP)
    wait_for(server, "SIGHUP")
    assert client.post("/queues/q/messages", {"payload": "x"}).status == 201
    client.close()
    server.stop()


def serve(tmp_path, script, **streams):
    """A server that a shell starts, with its port in a file that is none of its streams."""
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        port = s.getsockname()[1]
    words = [NIXIE, "serve", "--http", f"127.0.0.1:{port}", "--amqp", "off", "--data", str(tmp_path / "data"), *SMALL]
    return port, subprocess.Popen(["sh", "-c", f'exec "$@" {script}', "sh", *words], env=environment(), **streams)


class At:
    """As much of a server as a client needs."""
    host = "127.0.0.1"

    def __init__(self, port):
        self.port = port

    def connect(self, timeout=10):
        deadline = time.monotonic() + 20
        while True:
            try:
                return socket.create_connection((self.host, self.port), timeout)
            except ConnectionRefusedError:
                assert time.monotonic() < deadline
                time.sleep(0.02)


@pytest.mark.parametrize("closed", ["<&- >&- 2>&-", ">&-", "2>&-"])
def test_closed_streams_are_no_files_of_the_log(tmp_path, closed):
    """Lines for stderr must not end up in a segment that has its number."""
    port, process = serve(tmp_path, closed)
    try:
        At(port).connect().close()
        client = Client(At(port))
        process.send_signal(signal.SIGHUP)  # something to say
        for _ in range(20):
            assert client.post("/queues/q/messages", {"payload": "x" * 200_000}).status == 201
        client.close()
    finally:
        process.terminate()
        assert process.wait(30) == 0
    check = subprocess.run([NIXIE, "log", "check", tmp_path / "data"], capture_output=True, text=True)
    assert check.returncode == 0 and "20 messages" in check.stdout, check


def test_a_log_that_nobody_reads(tmp_path):
    """A pipe that is full, as `| less` leaves it, and one whose reader is gone."""
    out, into = os.pipe()
    port, process = serve(tmp_path, "", stderr=into, stdout=subprocess.DEVNULL)
    try:
        At(port).connect().close()
        os.set_blocking(into, False)
        with pytest.raises(BlockingIOError):
            while True:
                os.write(into, b"x" * 4096)
        client = Client(At(port))
        process.send_signal(signal.SIGHUP)
        assert client.post("/queues/q/messages", {"payload": "x"}).status == 201
        os.close(out)
        process.send_signal(signal.SIGHUP)
        assert client.post("/queues/q/messages", {"payload": "x"}).status == 201
        client.close()
    finally:
        process.terminate()
        assert process.wait(30) == 0
        os.close(into)


def test_lines_have_a_time_unless_the_journal_gives_one(start, tmp_path):
    assert re.match(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d INFO starting nixie", start().stderr())
    log = open(tmp_path / "log", "wb")
    st = os.fstat(log.fileno())
    done = subprocess.run([NIXIE, "serve", "--http", "192.0.2.1:1", "--amqp", "off", "--token", "t", "--data", tmp_path / "data", *SMALL],
                          env=environment({"JOURNAL_STREAM": f"{st.st_dev}:{st.st_ino}"}), stderr=log, timeout=20)
    assert done.returncode == 1 and (tmp_path / "log").read_text().startswith("INFO starting nixie")


def test_descriptors_that_run_out_close_the_newest_connection(tmp_path):
    port, process = serve(tmp_path, "", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (96, 96)),
                          stderr=open(tmp_path / "log", "wb"))
    idle = []
    try:
        At(port).connect().close()
        client = Client(At(port))
        assert client.post("/queues/q/messages", {"payload": "x"}).status == 201
        idle = [socket.create_connection(("127.0.0.1", port), 5) for _ in range(100)]
        # Each segment takes a descriptor; more of them than were kept back.
        for i in range(150):
            assert client.post("/queues/q/messages", {"payload": "x" * 250_000}).status == 201
        idle[-1].settimeout(5)
        assert idle[-1].recv(1) == b""
        client.close()
    finally:
        for s in idle:
            s.close()
        process.terminate()
        assert process.wait(30) == 0
    assert "file descriptors run out" in (tmp_path / "log").read_text()


def faketime():
    found = [*pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), *pathlib.Path("/usr/lib/faketime").glob("libfaketime.so.1")]
    return str(found[0]) if found else None


@pytest.mark.skipif(not faketime(), reason="faketime is not installed")
def test_a_clock_that_is_set_back(start, tmp_path):
    """Delays and leases go on, and operators are told."""
    clock = tmp_path / "clock"
    clock.write_text("+2h")
    sanitizer = os.environ.get("ASAN_OPTIONS", "")
    server = start(test_clock=False, env={"LD_PRELOAD": faketime(), "ASAN_OPTIONS": f"{sanitizer}:verify_asan_link_order=0", "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1",
                                          "FAKETIME_DONT_FAKE_MONOTONIC": "1", "DONT_FAKE_MONOTONIC": "1"})
    client = Client(server)
    assert client.post("/queues/delayed/messages", {"payload": "x", "delay_seconds": 1}).status == 201
    assert client.post("/queues/leased/messages", {"payload": "x"}).status == 201
    assert client.post("/queues/leased/claim", {"lease_seconds": 1}).status == 200
    clock.write_text("+0")
    wait_for(server, "the clock was set back")
    deadline = time.monotonic() + 10
    while client.get("/queues/delayed").json["counts"]["ready"] == 0 or client.get("/queues/leased").json["counts"]["processing"] == 1:
        assert time.monotonic() < deadline, "they wait until the clock is where it was"
        time.sleep(0.05)
    metrics = client.get("/metrics").body.decode()
    assert "\nnixie_clock_set_back_total 1\n" in metrics
    assert 7100 < int(re.search(r"\nnixie_clock_ahead_seconds (\d+)", metrics)[1]) <= 7200
    client.close()
