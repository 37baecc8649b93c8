"""The point `scrub`: throughput with and without an active scrub, on one server that reloads the setting between the runs."""
import math
import os
import pathlib
import signal
import statistics
import time
import types
from typing import Any

from harness import MIB, Nixie, Table, Trouble, count, pairs, settle_down

DEFAULT_RATE = "8M"
PAIRS_FACTOR = 10  # many short runs, because throughput drifts by far more than the scrub costs
IDLE_SECONDS = 10
LOADS = [("cycle", 64, None), ("batch-cycle", 4, 100)]


class ScrubbingNixie(Nixie):
    """With an interval of one second, a pass follows the previous one at once."""

    def command(self) -> list[Any]:
        self.file = pathlib.Path(self.dir).with_suffix(".conf")
        self.file.write_text("scrub-rate = 0\n")
        return [*super().command(), "--scrub-interval", "1", "--config", self.file]

    def set_rate(self, rate: str) -> None:
        self.file.write_text(f"scrub-rate = {rate}\n")
        os.kill(self.pid, signal.SIGHUP)
        while ("nixie_scrub_age_seconds" in self.metrics()) != (rate != "0"):
            time.sleep(0.05)


def measure(server: ScrubbingNixie, rate: str, mode: str, connections: int, batch: int | None) -> tuple[float, float]:
    """Returns messages per second, and the MiB per second that the scrub read meanwhile."""
    server.set_rate(rate)
    before, begin = server.metrics()["nixie_scrub_read_bytes_total"], time.monotonic()
    result = server.load(mode, connections, None, queue="churn", batch=batch, seconds=1)
    read = (server.metrics()["nixie_scrub_read_bytes_total"] - before) / MIB / (time.monotonic() - begin)
    return result["messages_per_second"], read


def compare(server: ScrubbingNixie, table: Table, mode: str, connections: int, batch: int | None) -> None:
    """The ratio is the geometric mean of the pairs, with its 95% confidence interval."""
    many = types.SimpleNamespace(pairs=server.settings.pairs * PAIRS_FACTOR)
    active, off = pairs(many, lambda: measure(server, DEFAULT_RATE, mode, connections, batch),
                        lambda: measure(server, "0", mode, connections, batch))
    read = statistics.mean(a[1] for a in active)
    if read == 0:
        raise Trouble("the scrub was not active")
    logs = [math.log(a[0] / b[0]) for a, b in zip(active, off, strict=True)]
    mean, margin = statistics.mean(logs), 1.96 * statistics.stdev(logs) / math.sqrt(len(logs))
    table.add("scrub", f"{mode}, {connections} connections, scrub at {read:.1f} MiB/s; peer: no scrub",
              f"{count(statistics.median(a[0] for a in active))}/s", f"{count(statistics.median(b[0] for b in off))}/s",
              f"{math.exp(mean):.3f} ({math.exp(mean - margin):.3f}..{math.exp(mean + margin):.3f})", "> 0.97", math.exp(mean) > 0.97)


def measure_idle(server: ScrubbingNixie, table: Table) -> None:
    """The share of one core that the server uses when it does nothing but scrub."""
    server.set_rate(DEFAULT_RATE)
    before = server.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    share = (server.cpu_seconds() - before) / IDLE_SECONDS
    table.add("scrub", "processor time of an idle server that scrubs", f"{share:.1%} of a core", "", "", "< 3%", share < 0.03)


def point_scrub(settings: Any, table: Table) -> None:
    with ScrubbingNixie(settings) as server:
        server.request("PUT", "/queues/churn", {"retention": {"succeeded_seconds": 0}})
        server.load("batch-enqueue", 8, settings.scaled(1000000), queue="kept", batch=1000)
        settle_down(server)
        measure_idle(server, table)
        server.warm_up()
        for load in LOADS:
            compare(server, table, *load)
