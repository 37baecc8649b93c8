"""Each protocol at several payload sizes, beside a warm peer and the disk's bandwidth. Prints a Markdown table."""
import math
import pathlib
import runpy
import statistics
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from disk import best_bandwidth
from harness import Redis, Table, Trouble, count, note, pairs, run_cycles, settle_down, warm_until_level
from peers import ELASTICMQ_VERSION, NATS_VERSION, ElasticMq, Emulator, Nats

from amqp import KIB, ROOT, NixieAmqp, Rabbit

RUN_MS = 1800
WARM_UP_MS = 500
STEADY_BYTES = 1.5e9
STEADY_SECONDS_MAX = 15
WEBHOOKS = "Webhooks"
SIZES = {"256 B": 256, "4 KiB": 4 * KIB, "16 KiB": 16 * KIB, "64 KiB": 64 * KIB}
PAYLOADS = ("256 B", "4 KiB", "64 KiB", WEBHOOKS)
ERRORS = (Trouble, OSError, subprocess.SubprocessError)  # these cost one row or one peer, not the run
HEADER = """\
| Protocol | Payload | Cycles/s | p99, ms | Peer | Peer's cycles/s | Peer's p99, ms | Ratio | Share of disk |
| --- | --- | --: | --: | --- | --: | --: | --: | --: |"""

Report = dict[str, Any]  # of bench/cycles


class BoundedNixie(NixieAmqp):
    """Retention keeps a share of the available space, so a limit brings compaction and segment reuse within reach of a warm-up."""

    def command(self) -> list[Any]:
        return [*super().command(), "--data-max-bytes", "4G"]


@dataclass
class Row:
    title: str
    protocol: str
    payload: str
    options: dict[str, int] = field(default_factory=dict)


@dataclass
class Comparison:
    """Rows that share one process of a peer."""

    name: str  # for --only
    peer_title: str
    start_peer: Callable[[Any], Any]
    peer_protocol: str
    warm_up_seconds: int
    rows: list[Row]


def at_each_payload(title: str, protocol: str, **options: int) -> list[Row]:
    return [Row(title, protocol, payload, options) for payload in PAYLOADS]


AMQP_ROWS = [Row("AMQP 0-9-1", "amqp", payload) for payload in (*SIZES, WEBHOOKS)]
COMPARISONS = [
    # Redis never shrinks its log here, so each row gets a new process.
    *(Comparison("http", "Redis", Redis, "redis", 2, [row]) for row in at_each_payload("HTTP", "http")),
    Comparison("amqp", "RabbitMQ", Rabbit, "amqp", 10, AMQP_ROWS),
    Comparison("nats", f"NATS {NATS_VERSION}", Nats, "nats", 5, AMQP_ROWS),
    Comparison("amqp1", "RabbitMQ", Rabbit, "amqp1", 10, at_each_payload("AMQP 1.0", "amqp1")),
    Comparison("sqs", f"ElasticMQ {ELASTICMQ_VERSION}", ElasticMq, "sqs", 150, [
        *at_each_payload("SQS", "sqs"),
        Row("SQS, 16 connections", "sqs", "256 B", {"connections": 16}),
        Row("SQS, batches of 10", "sqs", "256 B", {"batch": 10})]),
    # The emulator sends at most 2,000 messages per second on each stream.
    Comparison("pubsub", "Emulator", Emulator, "pubsub", 20, [
        *at_each_payload("Pub/Sub", "pubsub", streams=64),
        Row("Pub/Sub, batches of 64", "pubsub", "256 B", {"streams": 64, "batch": 64})]),
]
PROTOCOLS = list(dict.fromkeys(comparison.name for comparison in COMPARISONS))


def webhooks_file(settings: Any) -> pathlib.Path:
    """The demo's GitHub webhooks, one per line. The demo downloads them on first use."""
    path = pathlib.Path(settings.dir) / "webhooks"
    if not path.exists():
        demo = runpy.run_path(str(ROOT / "examples/demo/run"))
        try:
            payloads = [delivery["payload"] for delivery in demo["real_deliveries"]()]
        except demo["Trouble"] as error:
            raise Trouble(str(error)) from error
        path.write_text("\n".join(payloads))
        sizes = [len(payload) for payload in payloads]
        print(f"Webhooks: {count(len(sizes))} payloads of {demo['PACKAGE']}, {count(min(sizes))} to {count(max(sizes))} bytes, "
              f"mean {count(statistics.mean(sizes))}", flush=True)
    return path


def run_row(settings: Any, server: Any, protocol: str, row: Row, ms: int) -> Report:
    payload: dict[str, object] = {"payloads": webhooks_file(settings)} if row.payload == WEBHOOKS else {"size": SIZES[row.payload]}
    port = server.amqp_port if protocol.startswith("amqp") else server.port
    return run_cycles(settings.build, protocol, port, ms=ms // 10 if settings.quick else ms, **payload, **row.options)


def measure(settings: Any, server: Any, protocol: str, row: Row) -> Report:
    cpu_before = server.cpu_seconds()
    report = run_row(settings, server, protocol, row, RUN_MS)
    settle_down(server, 1)  # deferred work must not slow the other server's run
    server_us, generator_us = (seconds / report["messages"] * 1e6
                               for seconds in (server.cpu_seconds() - cpu_before, report["generator_cpu_seconds"]))
    note(f"{row.title}, {row.payload}, {server.name}: {count(report['messages_per_second'])} cycles/s, p99 {report['p99_ms']:.1f} ms; "
         f"CPU per cycle: server {server_us:.1f} us, generator {generator_us:.1f} us")
    return report


def warm_up_nixie(settings: Any, nixie: BoundedNixie, row: Row) -> None:
    """With all but the smallest payloads, runs until the log is in steady state."""
    deadline = time.monotonic() + (0 if settings.quick or row.payload == "256 B" else STEADY_SECONDS_MAX)
    while True:
        run_row(settings, nixie, row.protocol, row, 2 * WARM_UP_MS)
        if nixie.io()["write_bytes"] >= STEADY_BYTES or time.monotonic() >= deadline:
            return


def warm_up_peer(settings: Any, peer: Any, comparison: Comparison) -> None:
    """Each round runs every row, so that a JIT compiler sees all of the work. Webhooks may be unavailable, and warm up with their row."""
    rows = [row for row in comparison.rows if row.payload != WEBHOOKS] or comparison.rows

    def run_round() -> float:
        return statistics.geometric_mean(run_row(settings, peer, comparison.peer_protocol, row, WARM_UP_MS)["messages_per_second"]
                                         for row in rows)

    warm_until_level(settings.quick, run_round, comparison.warm_up_seconds)


def rounded(value: float, digits: int) -> str:
    """To that many significant digits, without an exponent."""
    value = float(f"{value:.{digits}g}")
    return f"{value:,.{max(0, digits - 1 - math.floor(math.log10(value)))}f}"


def rate_and_latency(reports: list[Report]) -> list[str]:
    return [rounded(statistics.median(report[key] for report in reports), digits)
            for key, digits in (("messages_per_second", 3), ("p99_ms", 2))]


def compare_row(settings: Any, peer: Any, comparison: Comparison, row: Row, disk_bandwidth: float) -> str:
    with BoundedNixie(settings) as nixie:
        run_row(settings, peer, comparison.peer_protocol, row, WARM_UP_MS)
        warm_up_nixie(settings, nixie, row)
        ours, theirs = pairs(settings, lambda: measure(settings, nixie, row.protocol, row),
                             lambda: measure(settings, peer, comparison.peer_protocol, row))
    ratios = [a["messages_per_second"] / b["messages_per_second"] for a, b in zip(ours, theirs, strict=True)]
    ratio = f"{rounded(statistics.median(ratios), 3)} ({rounded(min(ratios), 3)} to {rounded(max(ratios), 3)})"
    bandwidth = statistics.median(report["payload_bytes"] / report["seconds"] for report in ours)
    cells = [row.title, row.payload, *rate_and_latency(ours), comparison.peer_title, *rate_and_latency(theirs), ratio,
             f"{bandwidth / disk_bandwidth:.3f}"]
    return f"| {' | '.join(cells)} |"


def compare(settings: Any, comparison: Comparison, disk_bandwidth: float, lines: list[str], failures: list[str]) -> None:
    try:
        with comparison.start_peer(settings) as peer:
            warm_up_peer(settings, peer, comparison)
            for row in comparison.rows:
                try:
                    lines.append(compare_row(settings, peer, comparison, row, disk_bandwidth))
                except ERRORS as error:
                    failures.append(f"{row.title}, {row.payload}, beside {comparison.peer_title}: {error}")
                    note(failures[-1])
    except ERRORS as error:
        failures.append(f"{comparison.peer_title}: {error}")
        note(failures[-1])


def bytes_written_per_payload_byte(settings: Any) -> float:
    """In steady state: the measured run follows the warm-up without a pause in which Nixie could prepare segments."""
    row = Row("", "amqp", "16 KiB")
    with BoundedNixie(settings) as nixie:
        warm_up_nixie(settings, nixie, row)
        before = nixie.io()["write_bytes"]
        report = run_row(settings, nixie, row.protocol, row, 2 * RUN_MS)
        return float((nixie.io()["write_bytes"] - before) / report["payload_bytes"])


def point_protocols(settings: Any, _: Table) -> None:
    disk_bandwidth, method = best_bandwidth(settings)
    summary = [f"The disk syncs {count(disk_bandwidth / 1e6)} MB/s with {method}."]
    lines: list[str] = []
    failures: list[str] = []
    try:
        for comparison in COMPARISONS:
            if comparison.name in settings.only:
                compare(settings, comparison, disk_bandwidth, lines, failures)
        if "amqp" in settings.only:
            summary.append(f"With AMQP 0-9-1 at 16 KiB, Nixie writes {bytes_written_per_payload_byte(settings):.2f} bytes per payload byte.")
    finally:
        print("", HEADER, *lines, "", *summary, sep="\n", flush=True)
    if failures:
        raise Trouble("rows are missing:\n" + "\n".join(failures))
