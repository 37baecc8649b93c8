"""A write whose response is lost, as in a failover, is not sent again and is not reported as refused."""
import contextlib
import http.server
import threading

import pytest

from lib.server import run


@contextlib.contextmanager
def failing_node(answered, status=None, partial=b""):
    """Keeps connections alive. The request after the first `answered` ones gets `status`, or only the bytes `partial`."""
    bodies = []

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            if code := status if len(bodies) == answered + 1 else 201:
                self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}" % code)
            else:
                self.wfile.write(partial)
                self.close_connection = True

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as node:
        threading.Thread(target=node.serve_forever, args=(0.02,), daemon=True).start()
        yield f"127.0.0.1:{node.server_port}", bodies
        node.shutdown()


@pytest.mark.parametrize(("command", "status"), [("enqueue", None), ("publish", None), ("enqueue", 502)])
def test_a_batch_is_sent_once(command, status):
    with failing_node(1, status) as (address, bodies):
        done = run(command, "q", "--lines", "--server", address, stdin=b"x\n" * 2500)
    assert len(bodies) == 2 and done.returncode == 3
    assert "lines 1001 to 2000 are unconfirmed" in done.stderr and "may have taken effect" in done.stderr
    assert "the first 1000 lines are enqueued, and the unconfirmed ones may be" in done.stderr


def test_a_write_that_was_sent_is_not_reported_as_unreachable():
    with failing_node(0) as (address, _):
        done = run("seek", "q", "now", "--yes", "--server", address)
    assert done.returncode == 7 and "may have taken effect" in done.stderr and "cannot reach" not in done.stderr


def test_a_response_that_ends_within_its_headers_is_not_reported_as_refused():
    with failing_node(0, partial=b"HTTP/1.1 201 Created\r\nContent-Ty") as (address, _):
        done = run("enqueue", "q", "--lines", "--server", address, stdin=b"x\n" * 2)
    assert "are unconfirmed" in done.stderr and "may have taken effect" in done.stderr
