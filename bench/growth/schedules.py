"""Rows with many schedules."""
import time

from growth.row import TEST_CLOCK, Round, Row, names
from growth.server import REQUEST, Server
from growth.workload import Json, succeed

EVERY_MINUTE = {"name": "poll", "cron": "* * * * *", "time_zone": "Europe/Berlin", "payload": "poll"}


def yearly(name: str) -> Json:
    """It is due in about six months."""
    return {"name": name, "cron": f"0 3 1 {(time.gmtime().tm_mon + 5) % 12 + 1} *", "payload": "x"}


def runs(s: Server, queues: list[str], count: int) -> Round:
    """Each of the queues has this many runs a minute."""
    def measure() -> None:
        with s.measure("a run", 3 * count * len(queues)):
            for _ in range(3):
                s.advance(60)
                s.loop_us()
                for queue in queues:
                    s.settle(s.claim(count, queue), succeed)
        with s.measure("schedule list", kind=REQUEST):
            s.ask("GET", f"/queues/{queues[0]}/schedules")
    return measure


def scheduled_queues(s: Server) -> Round:
    for queue in names(s):
        s.policy(queue, schedules=[yearly("report")])
    due = names(s)[:20]  # several, because each minute also records the statistics of all queues
    for queue in due:
        s.policy(queue, schedules=[EVERY_MINUTE])
    return runs(s, due, 1)


def waiting_schedules(s: Server) -> Round:
    s.policy("jobs", schedules=[*map(yearly, names(s)[1:]), EVERY_MINUTE])
    return runs(s, ["jobs"], 1)


def due_schedules(s: Server) -> Round:
    s.policy("jobs", schedules=[EVERY_MINUTE | {"name": name} for name in names(s)])
    return runs(s, ["jobs"], s.size)


ROWS = {
    "scheduled-queues": Row(200, "queues with a schedule each, of which 20 are due", scheduled_queues, TEST_CLOCK),
    "waiting-schedules": Row(25, "schedules of one queue, of which one is due", waiting_schedules, TEST_CLOCK),
    "due-schedules": Row(15, "schedules of one queue that are due at once", due_schedules, TEST_CLOCK),
}
