"""10,000 schedules: the processor time of the idle server, and the longest request while all of them fall due."""
import datetime
import json
import statistics
import time
from typing import Any

from harness import Nixie, Table, Trouble, count, settle_down
from objectives import idle_share

ROUNDS = 3
SETUP_SECONDS = 25


def declare(server: Nixie, queues: int, each: int, due_times: list[int]) -> None:
    """The server treats midnight like any other minute, so the next minutes stand in for it."""
    minutes = ",".join(str(datetime.datetime.fromtimestamp(due, datetime.UTC).minute) for due in due_times)
    schedule = {"cron": f"{minutes} 0-23 * * *", "time_zone": "Europe/Berlin", "payload": '{"report": "sales"}'}
    for queue in range(queues):
        server.request("PUT", f"/queues/jobs-{queue}", {"schedules": [{"name": f"s{n}", **schedule} for n in range(each)]})


def longest_request_ms(server: Nixie, due: int) -> float:
    time.sleep(max(0, due - 0.2 - time.time()))
    longest = 0.0
    while time.time() < due + 2:
        began = time.perf_counter()
        server.request("POST", "/queues/probe/messages", {"payload": "x"})
        longest = max(longest, time.perf_counter() - began)
    return longest * 1000


def check_runs(server: Nixie, schedules: int, due: int) -> None:
    """Every schedule must have run within the time that was measured."""
    expected, found, after = time.strftime("%F %T", time.gmtime(due)), 0, ""
    while after is not None:
        page = json.loads(server.request("GET", f"/schedules?after={after}"))
        found += sum(view["last_run"] is not None and view["last_run"]["due_at"] == expected for view in page["schedules"])
        after = page["next"]
    if found != schedules:
        raise Trouble(f"only {found} of {schedules} schedules have run")


def measure(settings: Any, table: Table, queues: int, each: int) -> None:
    first = int(time.time() + (1 if settings.quick else SETUP_SECONDS)) // 60 * 60 + 60
    due_times = [first + 60 * n for n in range(1 if settings.quick else ROUNDS)]
    shares, stalls = [], []
    with Nixie(settings) as server:
        declare(server, queues, each, due_times)
        for due in due_times:
            stalls.append(longest_request_ms(server, due))
            check_runs(server, queues * each, due)
            settle_down(server)
            shares.append(idle_share(server, 1 if settings.quick else 20))
    subject, share = f"{count(queues * each)} in {count(queues)} queues", statistics.median(shares)
    table.add("schedules", f"{subject}: idle, share of a core", f"{share:.2%}", target="< 1%", met=share < 0.01)
    table.add("schedules", f"{subject}: longest enqueue, median (max)", f"{statistics.median(stalls):.0f} ms ({max(stalls):.0f})",
              target="<= 50 ms", met=max(stalls) <= 50)


def point_schedules(settings: Any, table: Table) -> None:
    for queues, each in [(10, 10)] if settings.quick else [(100, 100), (10_000, 1)]:
        measure(settings, table, queues, each)
