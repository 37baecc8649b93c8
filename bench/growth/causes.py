"""Rows with many causes."""
from typing import Any

from growth.row import UNTIL_FAILING, Round, Row, finished, receiver_url
from growth.server import Server
from growth.workload import die_of_new_cause


def new_causes(s: Server) -> None:
    s.enqueue(20)
    held = s.claim(20)
    with s.measure("die of a new cause", len(held)):
        s.settle(held, die_of_new_cause)


def causes(s: Server, **policy: Any) -> Round:
    s.policy("dlq")
    finished(s, die_of_new_cause, **policy)
    s.expect("groups")

    def measure() -> None:
        new_causes(s)
        s.measure_stall("500 groups", "GET", "/groups?limit=500")
    return measure


def alerted_causes(s: Server) -> None:
    finished(s, die_of_new_cause, alerts=[{"kind": "unhealthy", "url": receiver_url(s)}])


def announced_causes(s: Server) -> Round:
    s.policy("other", alerts=[{"kind": "new_group", "url": receiver_url(s)}])
    finished(s, die_of_new_cause)

    def measure() -> None:
        with s.measure("a single new cause", 10):
            for _ in range(10):
                s.cycle(1, die_of_new_cause)
    return measure


def past_causes(s: Server) -> Round:
    finished(s, die_of_new_cause, retention={"dead_seconds": 1})
    return lambda: new_causes(s)


ROWS = {
    "causes": Row(500, "causes of one queue, with different titles", causes),
    "alerted-causes": Row(200, "causes of a failing queue with an alert", alerted_causes, wait=UNTIL_FAILING),
    "announced-causes": Row(900, "causes, and an alert on another queue", announced_causes),
    "causes-dlq": Row(500, "causes of a queue with a dead-letter target", lambda s: causes(s, dead_target={"queue": "dlq"})),
    "past-causes": Row(1000, "causes whose letters have expired", past_causes, wait=3),
}
