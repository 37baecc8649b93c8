"""The workloads `sustained` and `compaction`: a log that is being compacted, while one message in 100 becomes a dead letter."""
import statistics
import time
from typing import Any

from harness import MIB, Redis, Table, Trouble, count, note, pairs, rates, run_cycles, spread, wait_until_idle, warm_until_level
from protocols import PAYLOADS, RUN_MS, WARM_UP_MS, Report, Row, measure, run_row

from amqp import NixieAmqp, Rabbit

DEAD_LETTERS = {"reject-every": 100}
AGING_SECONDS_MAX = 3600
ROUNDS, ROUND_BYTES = 40, 64 * MIB
READ_RATIO_MAX = 0.05
# A row, its peer, the peer's protocol, and the target ratio
COMPARISONS: list[tuple[Row, Any, str, int]] = [
    (Row("AMQP, 1% dead letters", "amqp", "16k", DEAD_LETTERS), Rabbit, "amqp", 3),
    (Row("AMQP, 1% dead letters", "amqp", "256", DEAD_LETTERS), Rabbit, "amqp", 10),
    (Row("HTTP", "http", "256"), Redis, "redis", 1),
]


class SmallNixie(NixieAmqp):
    """Compaction begins after about 400 MB, and the scrub adds no reads."""

    def command(self) -> list[Any]:
        return [*super().command(), "--data-max-bytes", "2G", "--scrub-rate", "0"]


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


def compare(settings: Any, row: Row, peer_class: Any, peer_protocol: str) -> tuple[list[float], list[float]]:
    """Returns the rates of Nixie and of the peer. Both keep their data between runs."""
    with (SmallNixie if settings.quick else NixieAmqp)(settings) as nixie, peer_class(settings) as peer:
        def run(server: Any, protocol: str) -> Report:
            wait_until_idle(peer)
            return measure(settings, server, protocol, row)

        age(settings, nixie, row.payload)
        warm_until_level(settings.quick, lambda: float(run_row(settings, peer, peer_protocol, row, WARM_UP_MS)["messages_per_second"]), 5)
        before = compacted_segments(nixie)
        ours, theirs = pairs(settings, lambda: run(nixie, row.protocol), lambda: run(peer, peer_protocol))
        note(f"{count(compacted_segments(nixie) - before)} segments were compacted meanwhile")
        return rates(ours), rates(theirs)


def point_sustained(settings: Any, table: Table) -> None:
    for row, peer_class, peer_protocol, target in COMPARISONS:
        ours, theirs = compare(settings, row, peer_class, peer_protocol)
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        table.add("", f"{row.title}, {PAYLOADS[row.payload][0]}, cycles/s", count(statistics.median(ours)),
                  count(statistics.median(theirs)), spread(ratios), f">= {target} x {peer_class.name}", statistics.median(ratios) >= target)


def point_compaction(settings: Any, table: Table) -> None:
    """The log leaves the page cache after each round, so that every read of old data reaches the device."""
    size = 16 * 1024
    with SmallNixie(settings) as server:
        before = server.io()
        for _ in range(ROUNDS // 4 if settings.quick else ROUNDS):
            run_cycles(settings.build, "amqp", server.amqp_port, size=size, messages=ROUND_BYTES // size, **DEAD_LETTERS)
            server.evict_log()
        read, written = (server.io()[name] - before[name] for name in ("read_bytes", "write_bytes"))
        if compacted_segments(server) == 0 or read == 0:
            raise Trouble("compaction has read nothing from a device")
        note(f"{read / 1e6:.0f} MB read, {written / 1e6:.0f} MB written, {count(compacted_segments(server))} segments compacted")
        table.add("", "bytes read per byte written", f"{read / written:.3f}", target=f"< {READ_RATIO_MAX}",
                  met=read / written < READ_RATIO_MAX)
