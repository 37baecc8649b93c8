"""What systemd hears of the server: sd_notify's protocol, one datagram to the socket that NOTIFY_SOCKET names."""
import signal
import socket
import time

import pytest

from lib.client import Client


@pytest.fixture
def manager(tmp_path):
    """Listens as systemd does. manager() returns the next datagram as a dictionary."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(str(tmp_path / "notify"))
        listening.settimeout(20)

        def heard():
            return dict(line.split("=", 1) for line in listening.recv(4096).decode().splitlines())
        heard.address = listening.getsockname()
        yield heard


def test_ready_and_stopping(start, manager):
    server = start(env={"NOTIFY_SOCKET": manager.address})
    said = manager()
    while "READY" not in said:  # before: how far it has come with its log
        assert said["EXTEND_TIMEOUT_USEC"]
        said = manager()
    assert said["READY"] == "1"
    assert Client(server).get("/healthz").status == 200
    server.terminate()
    assert manager()["STOPPING"] == "1"
    assert server.wait() == 0


def test_reloading(start, manager, tmp_path):
    """systemctl reload waits until the new settings hold, or are refused."""
    conf = tmp_path / "nixie.conf"
    conf.write_text("log-level = info\n")
    server = start("--config", conf, env={"NOTIFY_SOCKET": manager.address})
    while "READY" not in manager():
        continue
    for level, status in [("debug", "serving"), ("loud", "previous settings"), ("info", "serving")]:
        conf.write_text(f"log-level = {level}\n")
        before = time.clock_gettime_ns(time.CLOCK_MONOTONIC) // 1000
        server.process.send_signal(signal.SIGHUP)
        said = manager()
        assert said["RELOADING"] == "1" and int(said["MONOTONIC_USEC"]) >= before
        said = manager()
        assert said["READY"] == "1" and status in said["STATUS"]


def test_a_name_without_a_file(start):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind("")  # the system picks one
        listening.settimeout(20)
        start(env={"NOTIFY_SOCKET": "@" + listening.getsockname()[1:].decode()})
        assert b"READY=1" in listening.recv(4096).splitlines()


def test_a_start_with_a_log_to_read_asks_for_time(start, manager):
    server = start()
    Client(server).queue("q").enqueue("x")
    server.stop()
    server.start(env={"NOTIFY_SOCKET": manager.address})
    said = manager()
    assert int(said["EXTEND_TIMEOUT_USEC"]) >= 30_000_000 and "records" in said["STATUS"]


@pytest.mark.parametrize("address", ["/nobody/listens/here", "relative", "/" + 200 * "x", ""])
def test_nobody_who_listens_is_no_reason_to_fail(start, address):
    server = start(env={"NOTIFY_SOCKET": address})
    assert Client(server).get("/healthz").status == 200
    assert ("NOTIFY_SOCKET" in server.stderr()) == (address != "")
