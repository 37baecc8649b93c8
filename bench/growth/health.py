"""Rows with alerts and objectives."""
from growth.row import UNTIL_FAILING, Row, names, receiver_url
from growth.server import Server
from growth.workload import die, fail_for_a_day

OBJECTIVES = {"finish_seconds": 1, "dead_share": 0.01}


def alerts(s: Server, deaths: int = 1) -> None:
    alert = {"kind": "unhealthy", "url": receiver_url(s)}
    for queue in names(s):
        s.policy(queue, protect=True, alerts=[alert])
        s.cycle(deaths, die, queue)


def failing_queues(s: Server) -> None:
    alerts(s, deaths=12)


def objective_queues(s: Server) -> None:
    for queue in names(s):
        s.policy(queue, objectives=OBJECTIVES)
        s.enqueue(1, queue)


def objective_backlog(s: Server) -> None:
    s.policy(objectives=OBJECTIVES, alerts=[{"kind": "unhealthy", "url": receiver_url(s)}])
    s.enqueue(s.size)
    s.settle(s.claim(s.size // 5)[::2], fail_for_a_day)


ROWS = {
    "alerts": Row(200, "protected queues with an alert and a dead letter each", alerts),
    "failing-queues": Row(50, "queues with an alert that fail at once", failing_queues, wait=UNTIL_FAILING),
    "objective-queues": Row(200, "queues that miss their objective", objective_queues, wait=2),
    "objective-backlog": Row(10_000, "ready, running and retrying messages under objectives", objective_backlog, wait=2),
}
