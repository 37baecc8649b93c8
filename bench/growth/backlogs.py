"""Rows with many messages and keys."""
from typing import Any

from growth.row import TEST_CLOCK, Round, Row, finished
from growth.server import Server
from growth.workload import DAY, Members, die, fail, new_key, payload, serial, succeed


def backlog(s: Server, members: Members, **policy: Any) -> None:
    s.policy(**policy)
    s.enqueue(s.size, members=members)


def hot_key(s: Server) -> None:
    backlog(s, lambda i: {"key": "largest-customer"}, order="block")
    s.claim(1)


def suspended(s: Server) -> Round:
    s.policy("jobs", protect=True)
    s.cycle(s.size, fail, "jobs", new_key)
    s.advance(5)
    s.loop_us()
    s.expect("suspended", "jobs")

    def measure() -> None:
        with s.measure("failing cycle", 100):
            s.enqueue(100, "jobs", new_key)
            s.settle(s.claim(100, "jobs", f"pod-{next(serial)}:1"), fail)
    return measure


ROWS = {
    "backlog": Row(20_000, "ready messages of ten priorities", lambda s: backlog(s, lambda i: {"priority": i % 10})),
    "delayed": Row(20_000, "delayed messages", lambda s: backlog(s, lambda i: {"delay_seconds": DAY + i})),
    "ordering-keys": Row(10_000, "ordered keys with a message each", lambda s: backlog(s, new_key, order="block")),
    "hot-key": Row(10_000, "messages behind one ordered key", hot_key),
    "fairness-keys": Row(10_000, "keys of a fair, protected queue", lambda s: backlog(s, new_key, fair=True, protect=True)),
    "parked-keys": Row(3000, "keys that a dead letter has parked", lambda s: finished(s, die, new_key, order="park")),
    "idempotency-keys": Row(10_000, "remembered keys", lambda s: finished(s, succeed, lambda i: {"idempotency_key": payload()})),
    "successes": Row(10_000, "retained successes, at their limit", lambda s: finished(s, succeed, retention={"succeeded_max": s.size})),
    "suspended": Row(5000, "retries that protect has suspended", suspended, TEST_CLOCK),
}
