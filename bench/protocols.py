"""Each protocol at several payload sizes: a new Nixie with default settings beside a warm peer. Prints a Markdown table."""
import fnmatch
import math
import pathlib
import runpy
import statistics
import subprocess
from dataclasses import dataclass, field, replace
from typing import Any

from harness import Redis, Table, Trouble, count, note, pairs, run_cycles, wait_until_idle, warm_until_level
from peers import ELASTICMQ_VERSION, NATS_VERSION, ElasticMq, Emulator, Nats

from amqp import KIB, ROOT, NixieAmqp, Rabbit

RUN_MS = 10_000
WARM_UP_MS = 500
QUICK_MS = 200
# By name: the title, and the size if it is fixed
PAYLOADS = {"256": ("256 B", 256), "4k": ("4 KiB", 4 * KIB), "16k": ("16 KiB", 16 * KIB), "64k": ("64 KiB", 64 * KIB),
            "webhooks": ("Webhooks", None)}
PUBLISHED_ROWS = ["amqp/256/rabbitmq", "amqp/16k/rabbitmq", "http/256/redis", "http/webhooks/redis"]
ERRORS = (Trouble, OSError, subprocess.SubprocessError)  # these cost one row or one peer, not the run
HEADER = """\
| Protocol | Payload | Cycles/s | p99, ms | CPU per cycle, µs | Written per payload byte | Peer | Peer's cycles/s | Peer's p99, ms | Ratio |
| --- | --- | --: | --: | --: | --: | --- | --: | --: | --: |"""

Report = dict[str, Any]  # of bench/cycles


@dataclass
class Row:
    title: str
    protocol: str
    payload: str
    options: dict[str, int] = field(default_factory=dict)
    variant: str = ""


@dataclass
class Comparison:
    """Rows that share one process of a peer."""

    peer_title: str
    peer: Any  # its class
    peer_protocol: str
    warm_up_seconds_min: int
    rows: list[Row]

    def name_of(self, row: Row) -> str:
        return f"{row.protocol}{row.variant}/{row.payload}/{self.peer.name}"


def at_each_payload(title: str, protocol: str, **options: int) -> list[Row]:
    return [Row(title, protocol, payload, options) for payload in PAYLOADS]


COMPARISONS = [
    Comparison("RabbitMQ", Rabbit, "amqp", 5, at_each_payload("AMQP 0-9-1", "amqp")),
    # Redis never shrinks its log here, so each row gets a new process.
    *(Comparison("Redis", Redis, "redis", 0, [row]) for row in at_each_payload("HTTP", "http")),
    Comparison(f"NATS {NATS_VERSION}", Nats, "nats", 0, at_each_payload("AMQP 0-9-1", "amqp")),
    Comparison("RabbitMQ", Rabbit, "amqp1", 5, at_each_payload("AMQP 1.0", "amqp1")),
    # Its JVM keeps compiling for over two minutes.
    Comparison(f"ElasticMQ {ELASTICMQ_VERSION}", ElasticMq, "sqs", 150, [
        *at_each_payload("SQS", "sqs"),
        Row("SQS, 16 connections", "sqs", "256", {"connections": 16}, "-16"),
        Row("SQS, batches of 10", "sqs", "256", {"batch": 10}, "-batch")]),
    # The emulator sends at most 2,000 messages per second on each stream.
    Comparison("Emulator", Emulator, "pubsub", 20, [
        *at_each_payload("Pub/Sub", "pubsub", streams=64),
        Row("Pub/Sub, batches of 64", "pubsub", "256", {"streams": 64, "batch": 64}, "-batch")]),
]
ROW_NAMES = [comparison.name_of(row) for comparison in COMPARISONS for row in comparison.rows]


def select(patterns: list[str]) -> list[Comparison]:
    """Returns the comparisons with only those rows whose name matches a pattern."""
    names = {name for pattern in patterns for name in fnmatch.filter(ROW_NAMES, pattern)}
    reduced = [replace(c, rows=[row for row in c.rows if c.name_of(row) in names]) for c in COMPARISONS]
    return [comparison for comparison in reduced if comparison.rows]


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
        note(f"webhooks: {count(len(sizes))} payloads of {demo['PACKAGE']}, {count(min(sizes))} to {count(max(sizes))} bytes, "
             f"mean {count(statistics.mean(sizes))}")
    return path


def run_row(settings: Any, server: Any, protocol: str, row: Row, ms: int) -> Report:
    _, size = PAYLOADS[row.payload]
    payload: dict[str, object] = {"size": size} if size else {"payloads": webhooks_file(settings)}
    port = server.amqp_port if protocol.startswith("amqp") else server.port
    return run_cycles(settings.build, protocol, port, ms=QUICK_MS if settings.quick else ms, **payload, **row.options)


def measure(settings: Any, server: Any, protocol: str, row: Row, ms: int = RUN_MS) -> Report:
    cpu_before = server.cpu_seconds()
    report = run_row(settings, server, protocol, row, ms)
    report["cpu_us"] = (server.cpu_seconds() - cpu_before) / report["messages"] * 1e6
    note(f"{row.title}, {row.payload}, {server.name}: {count(report['messages_per_second'])} cycles/s, p99 {report['p99_ms']:.1f} ms; "
         f"CPU per cycle: server {report['cpu_us']:.1f} us, generator {report['generator_cpu_seconds'] / report['messages'] * 1e6:.1f} us")
    return report


def warm_up(settings: Any, peer: Any, comparison: Comparison) -> None:
    """Each round runs every row, so that a JIT compiler sees all of the work. Webhooks may be unavailable, and warm up with their row."""
    rows = [row for row in comparison.rows if row.payload != "webhooks"] or comparison.rows

    def run_round() -> float:
        return statistics.geometric_mean(run_row(settings, peer, comparison.peer_protocol, row, WARM_UP_MS)["messages_per_second"]
                                         for row in rows)

    warm_until_level(settings.quick, run_round, comparison.warm_up_seconds_min)


def rounded(value: float, digits: int) -> str:
    """To that many significant digits, without an exponent."""
    value = float(f"{value:.{digits}g}")
    return f"{value:,.{max(0, digits - 1 - math.floor(math.log10(value or 1)))}f}"


def medians(reports: list[Report], **digits: int) -> list[str]:
    return [rounded(statistics.median(report[key] for report in reports), n) for key, n in digits.items()]


def compare_row(settings: Any, peer: Any, comparison: Comparison, row: Row) -> str:
    def run_nixie() -> Report:
        wait_until_idle(peer)
        with NixieAmqp(settings) as nixie:
            report = measure(settings, nixie, row.protocol, row)
            return report | {"written": nixie.io()["write_bytes"] / report["payload_bytes"]}

    def run_peer() -> Report:
        wait_until_idle(peer)
        return measure(settings, peer, comparison.peer_protocol, row)

    run_row(settings, peer, comparison.peer_protocol, row, WARM_UP_MS)
    ours, theirs = pairs(settings, run_nixie, run_peer)
    ratios = [a["messages_per_second"] / b["messages_per_second"] for a, b in zip(ours, theirs, strict=True)]
    cells = [row.title, PAYLOADS[row.payload][0], *medians(ours, messages_per_second=3, p99_ms=2, cpu_us=2, written=3),
             comparison.peer_title, *medians(theirs, messages_per_second=3, p99_ms=2),
             f"{rounded(statistics.median(ratios), 3)} ({rounded(min(ratios), 3)} to {rounded(max(ratios), 3)})"]
    return f"| {' | '.join(cells)} |"


def point_protocols(settings: Any, _: Table) -> None:
    failures: list[str] = []
    print("", HEADER, sep="\n", flush=True)
    for comparison in select(settings.rows):
        try:
            with comparison.peer(settings) as peer:
                warm_up(settings, peer, comparison)
                for row in comparison.rows:
                    try:
                        print(compare_row(settings, peer, comparison, row), flush=True)
                    except ERRORS as error:
                        failures.append(f"{comparison.name_of(row)}: {error}")
                        note(failures[-1])
        except ERRORS as error:
            failures.append(f"{comparison.peer_title}: {error}")
            note(failures[-1])
    if failures:
        raise Trouble("rows are missing:\n" + "\n".join(failures))
