"""The processor time of an idle server whose queue has objectives, open alerts and a million unfinished messages."""
import json
import statistics
import time
from typing import Any

from harness import Nixie, Table, Trouble, count, settle_down

BATCH = 1000
POLICY = {"objectives": {"finish_seconds": 1, "dead_share": 0.01}, "lease_seconds": 3600, "backoff": {"kind": "fixed", "base_seconds": 3600},
          "alerts": [{"kind": kind, "url": "http://127.0.0.1:1/"} for kind in ("objective", "unhealthy")]}


class Offline(Nixie):
    def command(self) -> list[Any]:
        return [*super().command(), "--alerts-private", "--outbound", "off"]


def fill(server: Nixie, messages: int) -> None:
    """Leaves a tenth of the messages running, a tenth retrying, and the rest ready."""
    server.request("PUT", "/queues/jobs", POLICY)
    for _ in range(messages // BATCH):
        server.request("POST", "/queues/jobs/messages", [{"payload": "x"}] * BATCH)
    for batch in range(messages // BATCH // 5):
        claimed = json.loads(server.request("POST", "/queues/jobs/claim", {"count": BATCH}))["messages"]
        if batch % 2:
            server.request("POST", "/queues/jobs/settle", {"items": [{"id": m["id"], "action": "fail"} for m in claimed]})


def idle_share(server: Nixie, seconds: int) -> float:
    before = server.cpu_seconds()
    time.sleep(seconds)
    return float(server.cpu_seconds() - before) / seconds


def point_objectives(settings: Any, table: Table) -> None:
    messages, seconds = (10_000, 1) if settings.quick else (1_000_000, 20)
    with Offline(settings) as server:
        fill(server, messages)
        settle_down(server)
        share = statistics.median(idle_share(server, seconds) for _ in range(3))
        if [incident["kind"] for incident in json.loads(server.request("GET", "/queues/jobs"))["health"].get("incidents", [])] != ["late"]:
            raise Trouble("the queue has not missed its objective")
    table.add("objectives", f"idle with {count(messages)} unfinished messages, share of a core", f"{share:.2%}", target="< 1%", met=share < 0.01)
