"""The definition of a row, and the helpers of several subjects."""
import http.server
import threading
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from growth.server import Server
from growth.workload import Members, Outcome

Round = Callable[[], None]
TEST_CLOCK = ("--test-clock",)  # not with alerts or webhooks, which it makes the server check in every iteration
UNTIL_FAILING = 50  # seconds


class Row(NamedTuple):
    size: int
    description: str
    fill: Callable[[Server], Round | None]  # may return a round of the row's own measures
    flags: Sequence[str] = ()
    wait: float = 0  # seconds after filling


def names(s: Server) -> list[str]:
    return [f"tenant-{i}" for i in range(s.size)]


def finished(s: Server, outcome: Outcome, members: Members = lambda i: {}, **policy: Any) -> None:
    s.policy(**policy)
    s.cycle(s.size, outcome, members=members)


def receiver_url(s: Server) -> str:
    """Starts a receiver of alerts and webhooks."""
    class Receiver(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            s.calls.release()
            self.send_response_only(204)
            self.end_headers()

    receiver = s.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
    threading.Thread(target=receiver.serve_forever, args=(0.05,), daemon=True).start()
    s.callback(receiver.shutdown)
    return f"http://127.0.0.1:{receiver.server_port}/"
