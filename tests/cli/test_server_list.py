"""--server with several addresses. Independent servers stand in for nodes, which shows where each request went."""
import contextlib
import http.server
import json
import signal
import socket
import subprocess
import threading

import pytest

from lib.client import Client
from lib.cluster import wait_until
from lib.server import NIXIE, environment, run


def address(server):
    return f"{server.host}:{server.port}"


@pytest.fixture
def refusing():
    """An address that refuses connections."""
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{s.getsockname()[1]}"


@contextlib.contextmanager
def closing_node(status=None, body=b""):
    """Passes the health probe. Closes the connection after any other request, in the same packet as the reply if there is one."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            if code := 200 if self.path == "/healthz" else status:
                self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n" % (code, len(body)))
                self.wfile.write(body)
            self.connection.shutdown(socket.SHUT_WR)
            with contextlib.suppress(OSError):
                self.rfile.read()  # no reset: the client has to notice the end of the stream

        do_GET = do_POST = answer

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as node:
        threading.Thread(target=node.serve_forever, args=(0.02,), daemon=True).start()
        yield f"127.0.0.1:{node.server_port}"
        node.shutdown()


@contextlib.contextmanager
def running(*args):
    with subprocess.Popen([NIXIE, *args], env=environment(), stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def test_dead_and_frozen_nodes_are_skipped(start, refusing):
    frozen, healthy = start(), start(test_clock=False)
    frozen.process.send_signal(signal.SIGSTOP)
    try:
        done = run("enqueue", "q", "x", env={"NIXIE_SERVER": f"{refusing}, http://{address(frozen)}/,{address(healthy)}"})
    finally:
        frozen.process.send_signal(signal.SIGCONT)
    assert done.returncode == 0, done.stderr
    assert len(Client(healthy).queue("q").all()) == 1


def test_backup_takes_a_list(start, refusing, tmp_path):
    done = run("backup", tmp_path / "backup", "--server", f"{refusing},{address(start(test_clock=False))}")
    assert done.returncode == 0, done.stderr


def test_only_requests_without_effect_are_repeated(start):
    healthy = start(test_clock=False)
    with closing_node() as broken:
        assert run("queues", "--server", f"{broken},{address(healthy)}").returncode == 0
        assert run("enqueue", "q", "maybe stored", "--server", f"{broken},{address(healthy)}").returncode != 0
    with closing_node(503, b'{"title":"draining"}') as draining:
        assert run("enqueue", "q", "refused", "--server", f"{draining},{address(healthy)}").returncode == 0
    assert [m["payload"] for m in Client(healthy).queue("q").all()] == ["refused"]


def test_all_nodes_down(refusing):
    assert f"cannot reach http://{refusing}: connection refused" in run("queues", "--server", f"{refusing},{refusing}").stderr


@pytest.mark.parametrize("form", ["{0},", ",{0}", "{0},typo", ",".join(["{0}"] * 17)])
def test_malformed_list(refusing, form):
    done = run("queues", "--server", form.format(refusing))
    assert done.returncode == 2 and "separated by commas" in done.stderr


def test_comma_in_a_password_does_not_split_the_url(live):
    assert run("queues", "--server", f"http://user:a,b@{address(live)}").returncode == 0


@pytest.mark.parametrize("command", [["work", "q", "--", "true"], ["bench", "q", "-c", "1", "--for", "5m", "--reconnect"]])
def test_long_running_commands_move_to_the_next_node(start, refusing, command):
    first, second = start(test_clock=False), start(test_clock=False)
    queues = [Client(server).queue("q") for server in (first, second)]
    for queue in queues:
        queue.put()
        if command[0] == "work":
            queue.enqueue("x")
    with running("--server", f"{refusing},{address(first)},{address(second)}", *command):
        wait_until(lambda: queues[0].info()["conservation"]["succeeded_total"], "work on the first node")
        first.kill()
        wait_until(lambda: queues[1].info()["conservation"]["succeeded_total"], "work on the second node")


def test_bench_notices_a_close_that_arrives_with_the_reply():
    with closing_node(201, b'{"id":1}') as node:
        done = run("bench", "--server", node, "-m", "latency", "-n", "5", "--reconnect", "-o", "json", timeout=60)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["reconnections"] >= 4
