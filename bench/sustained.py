"""The workload `sustained`: a log that is being compacted, while one message in 100 becomes a dead letter.

Every pass of compaction copies all dead letters, so the rate falls until they outweigh the retained successes, and then stays level.
With the default retention that takes hours. The benchmark therefore starts with many letters, and retains few successes.
"""
import math
import statistics
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from harness import Redis, Table, Trouble, count, note, pairs, rates, spread, wait_until_idle, warm_until_level
from protocols import PAYLOADS, RUN_MS, WARM_UP_MS, Report, Row, measure, run_row

from amqp import NixieAmqp, Rabbit

DEAD_LETTERS = {"reject-every": 100}
AGING_SECONDS_MAX = 3600
READ_RATIO_MAX = 0.05
LETTER_BYTES = 400_000_000
SUCCEEDED_MAX = 1000
AGING_RUN_MS = 1000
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


def log_metric(server: NixieAmqp, name: str) -> float:
    return float(server.metrics()[f"nixie_log_{name}"])


def compacted_segments(server: NixieAmqp) -> float:
    return log_metric(server, "segments_removed_total")


def run_until(settings: Any, server: NixieAmqp, row: Row, is_done: Callable[[], bool]) -> int:
    """Returns the milliseconds of load that it took."""
    for ms in range(AGING_RUN_MS, AGING_SECONDS_MAX * 1000, AGING_RUN_MS):
        run_row(settings, server, "amqp", row, AGING_RUN_MS)
        if is_done():
            return ms
    raise Trouble("the log did not reach its steady state: choose a smaller or faster file system with --dir")


def run_pass(settings: Any, server: NixieAmqp, row: Row) -> int:
    """Runs until compaction has removed every segment that exists now. Returns the milliseconds."""
    segments = log_metric(server, "segments_made_total")
    return run_until(settings, server, row, lambda: compacted_segments(server) >= segments)


def age(settings: Any, server: NixieAmqp, row: Row) -> int:
    """Brings the log to its steady state over AMQP, the fastest way. Returns the milliseconds of a run that covers a pass of compaction."""
    if settings.quick or not row.options:
        filler = Row("", "amqp", "16k" if settings.quick else row.payload, DEAD_LETTERS)
        run_until(settings, server, filler, lambda: compacted_segments(server) > 0)
        return RUN_MS
    run_row(settings, server, "amqp", row, AGING_RUN_MS)  # declares the queues
    server.request("PATCH", "/queues/cycles", {"retention": {"succeeded_max": SUCCEEDED_MAX}})
    run_until(settings, server, replace(row, options={"reject-every": 2}),
              lambda: log_metric(server, "retained_bytes") >= LETTER_BYTES)
    run_pass(settings, server, row)  # packs the letters as earlier passes would have
    ms = run_pass(settings, server, row)
    note(f"a pass over {log_metric(server, 'bytes') / 1e9:.1f} GB took {ms / 1000:.0f} s")
    return ms * math.ceil(RUN_MS / ms)


def device_bytes(server: NixieAmqp) -> tuple[float, float]:
    """Returns the bytes read, apart from the scrub's and those that compaction copied, and the bytes written."""
    io, metrics = server.io(), server.metrics()
    return io["read_bytes"] - metrics["nixie_scrub_read_bytes_total"] - metrics["nixie_log_cleaned_bytes_total"], io["write_bytes"]


def compare(settings: Any, row: Row, peer_class: Any, peer_protocol: str) -> tuple[list[float], list[float], float]:
    """Returns the rates of Nixie and of the peer, and Nixie's bytes read per byte written. Both keep their data between runs."""
    with (SmallNixie if settings.quick else NixieAmqp)(settings) as nixie, peer_class(settings) as peer:
        def run(server: Any, protocol: str, ms: int) -> Report:
            wait_until_idle(peer)
            nixie.evict_log()  # as if the log were much larger than the memory
            return measure(settings, server, protocol, row, ms)

        run_ms = age(settings, nixie, row)
        warm_until_level(settings.quick, lambda: float(run_row(settings, peer, peer_protocol, row, WARM_UP_MS)["messages_per_second"]), 5)
        segments_before, bytes_before = compacted_segments(nixie), device_bytes(nixie)
        ours, theirs = pairs(settings, lambda: run(nixie, row.protocol, run_ms), lambda: run(peer, peer_protocol, RUN_MS))
        read, written = (after - before for after, before in zip(device_bytes(nixie), bytes_before, strict=True))
        note(f"{count(compacted_segments(nixie) - segments_before)} segments were compacted while {written / 1e9:.1f} GB were written")
        return rates(ours), rates(theirs), max(read, 0) / written


def point_sustained(settings: Any, table: Table) -> None:
    for row, peer_class, peer_protocol, target in COMPARISONS:
        ours, theirs, read_ratio = compare(settings, row, peer_class, peer_protocol)
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        table.add("", f"{row.title}, {PAYLOADS[row.payload][0]}, cycles/s", count(statistics.median(ours)),
                  count(statistics.median(theirs)), spread(ratios), f">= {target} x {peer_class.name}", statistics.median(ratios) >= target)
        goal = (f"< {READ_RATIO_MAX}", read_ratio < READ_RATIO_MAX) if row.payload == "16k" else ()
        table.add("", "bytes read but not copied, per byte written", f"{read_ratio:.3f}", "", "", *goal)
