"""Rows with many queues, policies and tokens."""
import time

from pika import spec  # type: ignore[import]

from growth.channel import bind, declare, publish
from growth.row import Round, Row, names, receiver_url
from growth.server import Server
from growth.workload import DAY, serial

EVICTING_BYTES = 18 << 20  # 75% of the capacity of a memory-max of 32M


def queues(s: Server) -> None:
    s.amqp.send(*map(declare, names(s)), *map(publish, names(s)))


def scarce_memory(s: Server) -> None:
    queues(s)
    while s.ask("GET", "/server")["memory_bytes"] < EVICTING_BYTES:
        s.enqueue(1000, "backlog")


def expiring_queues(s: Server) -> Round:
    s.amqp.send(*(declare(queue, {"x-expires": DAY * 1000}) for queue in names(s)))

    def measure() -> None:
        s.amqp.send(*(declare(f"reply-{next(serial)}", {"x-expires": 100 + 20 * i}) for i in range(10)))
        with s.measure("expire a queue", 10):
            time.sleep(0.35)
    return measure


def exclusive_queues(s: Server) -> Round:
    def measure() -> None:
        owner, queues = s.channel(), [f"session-{next(serial)}" for _ in range(s.size)]
        with s.measure("subscribe", s.size):
            owner.send(*(spec.Queue.Declare(queue=queue, exclusive=True, nowait=True) for queue in queues),
                       *(bind(queue, "amq.topic", "news") for queue in queues),
                       *(spec.Basic.Consume(queue=queue, consumer_tag=queue, nowait=True) for queue in queues))
        with s.measure("close, per queue", s.size):
            owner.socket.close()
            time.sleep(0.2)
    return measure


def webhooks(s: Server) -> Round:
    url = receiver_url(s)
    for queue in names(s):
        s.policy(queue, push={"url": url + queue})

    def measure() -> None:
        with s.measure("push", 20):
            for queue in names(s)[:20]:
                s.enqueue(1, queue)
                assert s.calls.acquire(timeout=30)
    return measure


def policies(s: Server) -> Round:
    for name in names(s):
        s.ask("PUT", f"/policies/{name}", {"pattern": f"^{name}\\.", "definition": {"max-length": 1000}})
    s.amqp.send(*(declare(f"{name}.{i}") for name in names(s) for i in range(3)))

    def measure() -> None:
        s.measure_stall("put a policy", "PUT", "/policies/tenant-0", {"pattern": "^tenant-0", "definition": {"max-length": next(serial)}})
    return measure


def tokens(s: Server) -> None:
    for name in names(s):
        token = s.ask("POST", "/tokens", {"name": name, "roles": ["admin"]})
    s.headers["Authorization"] = "Bearer " + token["token"]


ROWS = {
    "queues": Row(1000, "queues with a message each", queues),
    "scarce-memory": Row(400, "queues while succeeded messages are evicted", scarce_memory, ("--memory-max", "32M")),
    "expiring-queues": Row(1000, "queues with x-expires", expiring_queues),
    "exclusive-queues": Row(200, "exclusive queues and consumers of one channel", exclusive_queues),
    "webhooks": Row(200, "queues with a webhook", webhooks),
    "policies": Row(30, "pattern policies with three queues each", policies),
    "tokens": Row(100, "named tokens", tokens, ("--token", "a-token-for-this-measurement")),
}
