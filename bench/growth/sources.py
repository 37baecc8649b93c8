"""Rows with sources, which collect from a second server over AMQP."""
import time

from growth.channel import declare
from growth.row import Round, Row, names
from growth.server import REQUEST, Server


def add_source(s: Server, broker: Server, name: str) -> None:
    broker.amqp.send(declare(name))
    s.ask("PUT", f"/sources/{name}?probe=false", {"url": f"amqp://127.0.0.1:{broker.ports['amqp']}", "dead": [name]})


def collect(s: Server, broker: Server, name: str, count: int) -> None:
    """It polls only the broker, so that waiting costs the measured server nothing."""
    broker.enqueue(count, name)
    deadline = time.monotonic() + 120
    while any(broker.ask("GET", f"/queues/{name}")["counts"][state] for state in ("pending", "processing")):
        assert time.monotonic() < deadline, f"{name} does not collect"
        time.sleep(0.02)


def collected(s: Server, queues: list[str], letters: int) -> Round:
    broker = s.enter_context(Server(s.program, 0)).start()
    for name in queues:
        add_source(s, broker, name)
    for name in queues:
        collect(s, broker, name, letters)

    def measure() -> None:
        with s.measure("collect", 500):
            collect(s, broker, queues[0], 500)
        with s.measure("source list", kind=REQUEST):
            s.ask("GET", "/sources")
    return measure


ROWS = {
    "sources": Row(3, "sources with a letter each", lambda s: collected(s, names(s), 1)),
    "source-letters": Row(3000, "letters of one source", lambda s: collected(s, ["orders"], s.size)),
}
