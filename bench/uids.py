"""Uids: the time of a lookup among few and among many messages, and the memory of an entry."""
import json
import random
import statistics
import time
import uuid
from typing import Any

from harness import Nixie, Table, count, pairs, settle_down, spread

FEW = 1000
BATCH = 1000
LOOKUPS = 2000


def uid_of(number: int) -> str:
    return str(uuid.UUID(int=number))


def fill(server: Nixie, messages: int, header: str) -> int:
    """Returns the server's anonymous memory in bytes."""
    with server.connect() as connection:
        for first in range(0, messages, BATCH):
            batch = [{"payload": "x" * 100, "headers": {header: uid_of(n)}} for n in range(first, first + BATCH)]
            server.request("POST", "/queues/tasks/messages", batch, connection=connection)
    settle_down(server)
    return int(server.memory()["RssAnon"])


def lookup_microseconds(server: Nixie, messages: int) -> float:
    durations = []
    with server.connect() as connection:
        for uid in map(uid_of, random.choices(range(messages), k=LOOKUPS)):
            began = time.perf_counter()
            reply = server.request("GET", f"/queues/tasks/uids/{uid}", connection=connection)
            durations.append(time.perf_counter() - began)
            assert json.loads(reply)["headers"]["nixie-uid"] == uid
    return statistics.median(durations) * 1e6


def point_uids(settings: Any, table: Table) -> None:
    many = 10 * FEW if settings.quick else 1000 * FEW
    with Nixie(settings) as server:
        bytes_without = fill(server, many, "other-uid")
    with Nixie(settings) as small, Nixie(settings) as large:
        fill(small, FEW, "nixie-uid")
        bytes_each = (fill(large, many, "nixie-uid") - bytes_without) / many
        among_many, among_few = pairs(settings, lambda: lookup_microseconds(large, many), lambda: lookup_microseconds(small, FEW))
    ratios = [a / b for a, b in zip(among_many, among_few, strict=True)]
    table.add("uids", f"Lookup among {count(many)} messages, beside {count(FEW)}", f"{statistics.median(among_many):.0f} us",
              f"{statistics.median(among_few):.0f} us", spread(ratios), "<= 2", statistics.median(ratios) <= 2)
    table.add("uids", "Memory of a uid", f"{bytes_each:.0f} bytes", target="<= 100 bytes", met=bytes_each <= 100)
