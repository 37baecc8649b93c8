"""Rows with many bindings."""
import itertools

from pika import spec  # type: ignore[import]

from growth.channel import bind, declare, publish
from growth.row import Round, Row, names
from growth.server import Server
from growth.workload import payload


def bindings(s: Server, exchange: str) -> Round:
    keys = [f"orders.{name}.created" for name in names(s)]
    s.amqp.send(*(declare(f"node-{i}") for i in range(100)), *(bind(f"node-{i % 100}", exchange, key) for i, key in enumerate(keys)))

    def measure() -> None:
        with s.measure("publish to one queue", 100):
            s.amqp.send(*(publish(key, exchange) for key in keys[:100]))
        with s.measure("bind", s.size // 2):
            s.amqp.send(declare("gateway"), *(bind("gateway", exchange, key) for key in keys[::2]))
        with s.measure("delete, per binding", s.size // 2):
            s.amqp.send(spec.Queue.Delete(queue="gateway"))
    return measure


def wildcard_bindings(s: Server) -> Round:
    patterns = itertools.cycle(("orders.{}.*", "*.{}.#", "#.{}.created", "#.{}.#"))
    s.amqp.send(*(declare(f"node-{i}") for i in range(100)),
                *(bind(f"node-{i % 100}", "amq.topic", next(patterns).format(name)) for i, name in enumerate(names(s))))

    def measure() -> None:
        with s.measure("publish to one queue", 100):
            s.amqp.send(*(publish(f"orders.{name}.created", "amq.topic") for name in names(s)[:100]))
        assert len(s.claim(1, "node-3")) == 1
    return measure


def subscriptions(s: Server) -> Round:
    s.ask("PUT", "/topics/events", {})
    for queue in names(s):
        s.ask("PUT", f"/topics/events/subscriptions/{queue}", {})

    def measure() -> None:
        with s.measure("publish, per copy", 5 * s.size):
            s.ask("POST", "/topics/events/messages", [{"payload": payload()} for _ in range(5)])
    return measure


ROWS = {
    "direct-bindings": Row(1000, "bindings of a direct exchange", lambda s: bindings(s, "amq.direct")),
    "topic-bindings": Row(1000, "bindings of a topic exchange", lambda s: bindings(s, "amq.topic")),
    "wildcard-bindings": Row(1000, "bindings with wildcards", wildcard_bindings),
    "subscriptions": Row(100, "subscriptions that all get each message", subscriptions),
}
