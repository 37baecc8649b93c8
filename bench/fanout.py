"""The bytes that reach the disk when one payload is published to many subscriptions."""
from typing import Any

from harness import Nixie, Table, settle_down

SUBSCRIPTIONS = 50
FAN_OUT_BYTES = 100_000


def point_fanout(settings: Any, table: Table) -> None:
    messages = settings.scaled(400)
    with Nixie(settings) as server:
        server.request("PUT", "/topics/events", {"type": "fanout"})
        for i in range(SUBSCRIPTIONS):
            server.request("PUT", f"/topics/events/subscriptions/queue-{i}")
        before = server.io()["write_bytes"]
        for _ in range(messages):
            server.request("POST", "/topics/events/messages", {"payload": "x" * FAN_OUT_BYTES})
        settle_down(server)
        written = (server.io()["write_bytes"] - before) / messages / 1e6
    table.add("", f"written for 100 KB published to {SUBSCRIPTIONS} subscriptions", f"{written:.2f} MB", target="< 0.3 MB",
              met=written < 0.3)
