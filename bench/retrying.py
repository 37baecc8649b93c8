"""The cost of giving each retrying message a cause."""
import copy
import json
import pathlib
import statistics
import subprocess
import time
from typing import Any

from dead_letters import dead
from harness import MIB, Nixie, Trouble, count, pairs, settle_down, spread

ROOT = pathlib.Path(__file__).resolve().parent.parent
TRACE_BYTES = 4096
CAUSES = 50
ROUND = 50000
CHARGE_BYTES = 256  # of a message, against memory-max


def fail_once(server: Nixie, queue: str, messages: int, connections: int, batch: int) -> float:
    """Returns the server's processor time for the claims and the failures."""
    server.load("batch-enqueue", 4, messages, queue=queue, batch=500)
    settle_down(server)
    before = server.cpu_seconds()
    dead(server, "retry", queue=queue, messages=messages, batch=batch, hold=messages, connections=connections, causes=CAUSES,
         detail=TRACE_BYTES)
    return float(server.cpu_seconds() - before)


def baseline_of(settings: Any) -> Any:
    """The same settings, with the server of --baseline or of the last release."""
    older = copy.copy(settings)
    older.server_build = settings.baseline or pathlib.Path(
        subprocess.check_output([ROOT / "scripts/released", "--optimized"], text=True).strip(), "build")
    return older


def add_cost(settings: Any, table: Any, line: str, messages: int, connections: int, batch: int) -> None:
    def measure(chosen: Any) -> float:
        with Nixie(chosen) as server:
            fail_once(server, "warm", messages // 4, connections, batch)
            return fail_once(server, "measured", messages, connections, batch) / messages * 1e6

    older = baseline_of(settings)
    ours, peers = pairs(settings, lambda: measure(settings), lambda: measure(older))
    ratios = [a / b for a, b in zip(ours, peers, strict=True)]
    table.add("", f"CPU per claim and failure with a 4 KiB trace, {line}; peer: the baseline", f"{statistics.median(ours):.1f} us",
              f"{statistics.median(peers):.1f} us", spread(ratios), "<= 1.5", statistics.median(ratios) <= 1.5)


def sorted_count(server: Nixie) -> int:
    causes = json.loads(server.request("GET", "/groups?retrying=yes&limit=1000"))["groups"]
    return sum(cause["retrying"]["count"] for cause in causes)


def add_memory(settings: Any, table: Any) -> None:
    """memory-max is just large enough to accept the messages."""
    messages = settings.scaled(1000000)
    limit = messages * CHARGE_BYTES * 4 // 3 // MIB + 4  # a quarter is for request bodies

    class Limited(Nixie):
        def command(self) -> list[Any]:
            return [*super().command(), "--memory-max", f"{limit}MiB"]

    with Limited(settings) as server:
        for _ in range(messages // ROUND):
            fail_once(server, "retrying", ROUND, 4, 100)
        if sorted_count(server) != messages:
            raise Trouble("some retrying messages have no cause")
        peak = server.memory()["VmHWM"] / MIB
        table.add("", f"Peak resident memory with {count(messages)} retrying messages; peer: memory-max", f"{peak:.0f} MiB",
                  f"{limit} MiB", f"{peak / limit:.2f}", "<= 1", peak <= limit)
        server.process.kill()
        server.process.wait()
        with Limited(settings, server.dir) as restarted:
            start = time.monotonic()
            while sorted_count(restarted) < messages:
                time.sleep(0.2)
            table.add("", "  From a restart until all have their cause again", f"{time.monotonic() - start:.0f} s")


def point_retrying(settings: Any, table: Any) -> None:
    add_cost(settings, table, "one per request", settings.scaled(40000), 64, 1)
    add_cost(settings, table, "in batches of 100", settings.scaled(60000), 16, 100)
    add_memory(settings, table)
