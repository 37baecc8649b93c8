"""Rows with many consumers and deliveries."""
import http.client
import json
import selectors
import time
from collections.abc import Callable
from typing import Any

from pika import spec  # type: ignore[import]

from growth.channel import declare, publish, reject
from growth.row import TEST_CLOCK, Round, Row, names
from growth.server import Server
from growth.workload import serial, succeed


class Fleet:
    """AMQP consumers of the queue `jobs`, each with its own connection."""

    def __init__(self, server: Server, prefetch: int) -> None:
        server.amqp.send(declare("jobs"))
        self.server, self.selector = server, server.enter_context(selectors.DefaultSelector())
        for i in range(server.size):
            consumer = server.channel(f"pod-{i}").consume("jobs", prefetch)
            self.selector.register(consumer.socket, selectors.EVENT_READ, consumer)

    def answer(self, method: Callable[[int], Any]) -> None:
        """Answers deliveries until no more arrive."""
        while self.server.loop_us() and (events := self.selector.select(0.01)):
            for consumer in (key.data for key, _ in events):
                consumer.read()
                while consumer.tags:
                    consumer.send(*map(method, consumer.take(len(consumer.tags))))


def deliveries(s: Server, fleet: Fleet, method: Callable[[int], Any]) -> Round:
    def measure() -> None:
        with s.measure("publish and deliver", 20):
            for _ in range(20):
                s.amqp.send(publish("jobs"))
                fleet.answer(method)
    return measure


def idle_consumers(s: Server) -> Round:
    s.policy("jobs", protect=True)
    return deliveries(s, Fleet(s, prefetch=10), spec.Basic.Ack)


def outage_consumers(s: Server) -> Round:
    s.policy("jobs", protect=True)
    fleet = Fleet(s, prefetch=5)
    for _ in range(4):
        s.enqueue(5 * s.size, "jobs")
        fleet.answer(reject)
        s.advance(5)
    s.enqueue(5 * s.size, "jobs")
    fleet.answer(reject)
    return deliveries(s, fleet, reject)


def long_polls(s: Server) -> Round:
    s.policy("jobs")
    selector = s.enter_context(selectors.DefaultSelector())

    def poll(connection: http.client.HTTPConnection, name: str) -> None:
        request = json.dumps({"count": 1, "wait_seconds": 20, "worker": name}).encode()
        connection.request("POST", "/queues/jobs/claim", request, {"Nixie-Process": name})

    for name in names(s):
        s.connect().request("PUT", "/presence", b"{}", {"Nixie-Process": name})
        poll(connection := s.connect(), name)
        selector.register(connection.sock, selectors.EVENT_READ, (connection, name))

    def measure() -> None:
        with s.measure("publish and deliver", 20):
            for _ in range(20):
                s.enqueue(1, "jobs")
                for connection, name in (key.data for key, _ in selector.select(30)):
                    s.settle(json.load(connection.getresponse())["messages"], succeed)
                    poll(connection, name)
    return measure


def worker_names(s: Server) -> Round:
    def work(count: int) -> None:
        s.enqueue(count)
        s.settle([s.claim(1, worker=f"pod-{next(serial)}:1")[0] for _ in range(count)], succeed)

    def measure() -> None:
        with s.measure("a new worker's job", 20):
            work(20)

    s.policy(protect=True)
    work(s.size)
    return measure


def prefetch(s: Server) -> Round:
    s.enqueue(s.size, "jobs")
    consumer = s.channel().consume("jobs", 0)
    tags = consumer.take(s.size)

    def measure() -> None:
        for name, method in ("ack out of order", spec.Basic.Ack), ("reject out of order", reject):
            with s.measure(name, 100):
                consumer.send(*(method(tags.pop(len(tags) // 2)) for _ in range(100)))
    return measure


def crash(s: Server) -> Round:
    def measure() -> None:
        s.enqueue(s.size, queue := f"jobs-{next(serial)}")
        (consumer := s.channel().consume(queue, 0)).take(s.size)
        with s.measure("crash, per message", s.size):
            consumer.socket.close()
            time.sleep(0.1)
        consumer = s.channel().consume(queue, 1)
        with s.measure("redeliver", 30):
            for _ in range(30):
                consumer.send(*map(spec.Basic.Ack, consumer.take(1)))
    return measure


def in_flight(s: Server) -> Round:
    s.enqueue(s.size, members=lambda i: {"properties": {"message_id": f"job-{i}"}})
    s.claim(s.size)

    def measure() -> None:
        with s.measure("report an error", 10):
            for _ in range(10):
                s.ask("POST", "/queues/work/errors", {"message_id": f"job-{next(serial) % s.size}", "error": "no rate"})
    return measure


ROWS = {
    "idle-consumers": Row(200, "AMQP consumers of a protected queue", idle_consumers),
    "outage-consumers": Row(50, "AMQP consumers of a protected queue in an outage", outage_consumers, TEST_CLOCK),
    "long-polls": Row(100, "HTTP workers with a long poll and a presence", long_polls),
    "worker-names": Row(1000, "past workers of a protected queue", worker_names),
    "prefetch": Row(2000, "unacknowledged deliveries of one channel", prefetch),
    "crash": Row(500, "deliveries of a consumer that crashes", crash),
    "in-flight": Row(3000, "leased messages", in_flight),
}
