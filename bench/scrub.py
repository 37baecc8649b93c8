"""The point `scrub`: throughput with and without an active scrub, on one server that reloads the setting between the runs."""
import os
import pathlib
import signal
import statistics
import time
from typing import Any

from harness import MIB, Nixie, Table, Trouble, count, note, pairs, settle_down, spread

DEFAULT_RATE = "8M"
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
    result = server.load(mode, connections, None, queue="churn", batch=batch, seconds=2 if server.settings.quick else 10)
    read = (server.metrics()["nixie_scrub_read_bytes_total"] - before) / MIB / (time.monotonic() - begin)
    note(f"{mode}, scrub-rate {rate}: {count(result['messages_per_second'])} messages/s; the scrub read {read:.1f} MiB/s")
    if rate != "0" and read == 0:
        raise Trouble("the scrub was not active")
    return result["messages_per_second"], read


def compare(server: ScrubbingNixie, table: Table, mode: str, connections: int, batch: int | None) -> None:
    active, off = pairs(server.settings, lambda: measure(server, DEFAULT_RATE, mode, connections, batch),
                        lambda: measure(server, "0", mode, connections, batch))
    ratios = [a[0] / b[0] for a, b in zip(active, off, strict=True)]
    table.add("scrub", f"{mode}, {connections} connections, scrub at {statistics.median(a[1] for a in active):.1f} MiB/s; peer: no scrub",
              f"{count(statistics.median(a[0] for a in active))}/s", f"{count(statistics.median(b[0] for b in off))}/s",
              spread(ratios, "{:.3f}"), "> 0.97", statistics.median(ratios) > 0.97)


def point_scrub(settings: Any, table: Table) -> None:
    with ScrubbingNixie(settings) as server:
        server.request("PUT", "/queues/churn", {"retention": {"succeeded_seconds": 0}})
        server.load("batch-enqueue", 8, settings.scaled(1000000), queue="kept", batch=1000)
        settle_down(server)
        server.warm_up()
        for load in LOADS:
            compare(server, table, *load)
