"""A receiver of alerts on loopback, and the steps that trigger them."""
import http.server
import json
import threading

import pytest

from lib.client import T0, Client


class Receiver(http.server.ThreadingHTTPServer):
    """Keeps what it is sent, and answers with `status`."""

    daemon_threads = True

    def __init__(self, status=200):
        super().__init__(("127.0.0.1", 0), Handler)
        self.status, self.got, self.changed = status, [], threading.Condition()
        self.url = f"http://127.0.0.1:{self.server_address[1]}/hook"
        self.thread = threading.Thread(target=self.serve_forever, daemon=True)
        self.thread.start()

    def wait(self, count, timeout=15):
        """All requests so far, once there are that many; never more."""
        with self.changed:
            assert self.changed.wait_for(lambda: len(self.got) >= count, timeout), f"{len(self.got)} of {count}: {self.got}"
            assert len(self.got) == count, self.got
            return self.got

    def close(self):
        self.shutdown()
        self.server_close()
        self.thread.join()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with self.server.changed:
            self.server.got.append((dict(self.headers), body))
            self.server.changed.notify_all()
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        pass


@pytest.fixture
def receiver():
    r = Receiver()
    yield r
    r.close()


def connect(server):
    """A client whose requests leave the clock where it is, unless they say otherwise; it stands at T0."""
    c = Client(server)
    c.get("/queues", now=T0)
    return c


def alert(receiver, kind, **more):
    return {"kind": kind, "url": receiver if isinstance(receiver, str) else receiver.url, "repeat_seconds": 600, **more}


def kill(queue, now=None, **failure):
    """One more dead letter."""
    queue.enqueue("x", now=now, max_retries=1)
    return queue.fail(queue.claim(now=now), now=now, **{"error": "boom", "error_class": "Boom", **failure})


def told(receiver, count):
    """The newest, and that there are so many."""
    return json.loads(receiver.wait(count)[-1][1])
