"""The workload `sustained`: a log that is being compacted, while one message in 100 becomes a dead letter."""
import statistics
import time
from typing import Any

from harness import Redis, Table, Trouble, count, note, pairs, rates, spread, wait_until_idle, warm_until_level
from protocols import PAYLOADS, RUN_MS, WARM_UP_MS, Report, Row, measure, run_row

from amqp import NixieAmqp, Rabbit

DEAD_LETTERS = {"reject-every": 100}
AGING_SECONDS_MAX = 3600
READ_RATIO_MAX = 0.05
# A row, its peer, the peer's protocol, and the target ratio
COMPARISONS: list[tuple[Row, Any, str, int]] = [
    (Row("AMQP, 1% dead letters", "amqp", "16k", DEAD_LETTERS), Rabbit, "amqp", 3),
    (Row("AMQP, 1% dead letters", "amqp", "256", DEAD_LETTERS), Rabbit, "amqp", 10),
    (Row("HTTP", "http", "256"), Redis, "redis", 1),
]


class SmallNixie(NixieAmqp):
    """Compaction begins after about 400 MB."""

    def command(self) -> list[Any]:
        return [*super().command(), "--data-max-bytes", "2G"]


def compacted_segments(server: NixieAmqp) -> float:
    return float(server.metrics()["nixie_log_segments_removed_total"])


def age(settings: Any, server: NixieAmqp, payload: str) -> None:
    """Fills the log until compaction begins. AMQP is the fastest way."""
    deadline = time.monotonic() + AGING_SECONDS_MAX
    while compacted_segments(server) == 0:
        if time.monotonic() > deadline:
            raise Trouble("compaction did not begin: choose a smaller file system with --dir")
        run_row(settings, server, "amqp", Row("", "amqp", "16k" if settings.quick else payload, DEAD_LETTERS), RUN_MS)
    note(f"compaction began at {server.metrics()['nixie_log_bytes'] / 1e9:.1f} GB")


def device_bytes(server: NixieAmqp) -> tuple[float, float]:
    """Returns the bytes read, apart from the scrub's, and the bytes written."""
    io = server.io()
    return io["read_bytes"] - server.metrics()["nixie_scrub_read_bytes_total"], io["write_bytes"]


def compare(settings: Any, row: Row, peer_class: Any, peer_protocol: str) -> tuple[list[float], list[float], float]:
    """Returns the rates of Nixie and of the peer, and Nixie's bytes read per byte written. Both keep their data between runs."""
    with (SmallNixie if settings.quick else NixieAmqp)(settings) as nixie, peer_class(settings) as peer:
        def run(server: Any, protocol: str) -> Report:
            wait_until_idle(peer)
            nixie.evict_log()  # as if the log were much larger than the memory
            return measure(settings, server, protocol, row)

        age(settings, nixie, row.payload)
        warm_until_level(settings.quick, lambda: float(run_row(settings, peer, peer_protocol, row, WARM_UP_MS)["messages_per_second"]), 5)
        segments_before, bytes_before = compacted_segments(nixie), device_bytes(nixie)
        ours, theirs = pairs(settings, lambda: run(nixie, row.protocol), lambda: run(peer, peer_protocol))
        read, written = (after - before for after, before in zip(device_bytes(nixie), bytes_before, strict=True))
        note(f"{count(compacted_segments(nixie) - segments_before)} segments were compacted while {written / 1e9:.1f} GB were written")
        return rates(ours), rates(theirs), read / written


def point_sustained(settings: Any, table: Table) -> None:
    for row, peer_class, peer_protocol, target in COMPARISONS:
        ours, theirs, read_ratio = compare(settings, row, peer_class, peer_protocol)
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        table.add("", f"{row.title}, {PAYLOADS[row.payload][0]}, cycles/s", count(statistics.median(ours)),
                  count(statistics.median(theirs)), spread(ratios), f">= {target} x {peer_class.name}", statistics.median(ratios) >= target)
        goal = (f"< {READ_RATIO_MAX}", read_ratio < READ_RATIO_MAX) if row.payload == "16k" else ()
        table.add("", "bytes read per byte written meanwhile", f"{read_ratio:.3f}", "", "", *goal)
