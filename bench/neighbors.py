"""The workload `neighbors`: the latency of a healthy queue beside heavy work on the same server, and on an idle one."""
import concurrent.futures
import contextlib
import functools
import json
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from harness import MIB, Table, Trouble, count, note, rounds, run_cycles, spread, wait_until_idle
from kafka_source import fill, start_kafka
from storm import Latency, healthy_latency
from storm_costs import BATCH, JAVA_TRACE, STORED_LETTERS, builds

from amqp import ROOT, NixieAmqp, compile_one

REDRIVEN_LETTERS = 600_000
COLLECTED_LETTERS = 400_000
GARBAGE_PAYLOAD_BYTES = 64 * 1024
START_SECONDS_MAX = 30

Progress = Callable[[], float]  # the work that a neighbor has done so far
Neighbor = Callable[[Any, NixieAmqp], contextlib.AbstractContextManager[Progress]]


@dataclass
class Result:
    latency: Latency
    work_per_second: float


def messages(server: NixieAmqp, queue: str, state: str) -> float:
    return float(json.loads(server.request("GET", f"/queues/{queue}"))["counts"][state])


def store_letters(settings: Any, server: NixieAmqp, letters: int) -> None:
    run_cycles(settings.build, "amqp", server.amqp_port, queue="failing", messages=settings.scaled(letters), **{"reject-every": 1})
    wait_until_idle(server)


# -- the neighbors ---------------------------------------------------------------------------------------


@contextlib.contextmanager
def http_storm(_settings: Any, server: NixieAmqp) -> Iterator[Progress]:
    """The failure is encoded once, so that the client takes little of the processors."""
    failure = json.dumps({"action": "fail", "permanent": True, "error_class": "KeyError", "error": "no rate for this order",
                          "detail": JAVA_TRACE.format("no rate for this order")}).removeprefix("{")
    batch = json.dumps([{"payload": json.dumps({"order": n, "note": "x" * 230})} for n in range(BATCH)])
    stop = threading.Event()
    failed = 0

    def fail_batches() -> None:
        nonlocal failed
        with server.connect() as connection:
            def post(route: str, body: str) -> Any:
                connection.request("POST", f"/queues/failing/{route}", body, {"Content-Type": "application/json"})
                reply = connection.getresponse()
                if reply.status // 100 != 2:
                    raise Trouble(f"{route}: {reply.status} {reply.read()[:500]!r}")
                return json.load(reply)

            while not stop.is_set():
                post("messages", batch)
                claimed = post("claim", json.dumps({"count": BATCH}))["messages"]
                items = ",".join(f'{{"id": {m["id"]}, "lease": {json.dumps(m["lease"])}, {failure}' for m in claimed)
                post("settle", f'{{"items": [{items}]}}')
                failed += len(claimed)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        client = pool.submit(fail_batches)
        try:
            yield lambda: failed
        finally:
            stop.set()
            client.result()
    if messages(server, "failing", "dead") != failed:
        raise Trouble(f"not all of {failed} failed messages are dead")


@contextlib.contextmanager
def redrive(settings: Any, server: NixieAmqp) -> Iterator[Progress]:
    store_letters(settings, server, REDRIVEN_LETTERS)
    server.request("POST", "/redrives", {"queue": "failing", "all": True, "sample": 0, "stop_if": None})
    yield lambda: messages(server, "failing", "pending")


@contextlib.contextmanager
def collecting(source: dict[str, Any], _settings: Any, server: NixieAmqp) -> Iterator[Progress]:
    server.request("PUT", "/sources/bench", source)
    yield lambda: float(json.loads(server.request("GET", "/sources/bench"))["status"]["collected"])


@contextlib.contextmanager
def compaction(settings: Any, server: NixieAmqp) -> Iterator[Progress]:
    """Deleting a queue that is larger than the letters starts a pass, which begins with them."""
    store_letters(settings, server, STORED_LETTERS)
    garbage_messages = int(2 * server.metrics()["nixie_log_bytes"] + 256 * MIB) // GARBAGE_PAYLOAD_BYTES
    server.load("batch-enqueue", 2, garbage_messages, queue="garbage", batch=16, size=GARBAGE_PAYLOAD_BYTES)
    wait_until_idle(server)
    server.request("DELETE", "/queues/garbage?discard=true")
    yield lambda: float(server.metrics()["nixie_log_cleaned_bytes_total"]) / MIB


# -- the measurement -------------------------------------------------------------------------------------


def advances(progress: Progress, seconds: float) -> bool:
    before, deadline = progress(), time.monotonic() + seconds
    while time.monotonic() < deadline:
        time.sleep(0.02)
        if progress() > before:
            return True
    return False


def measure_idle(build: Any) -> Result:
    with NixieAmqp(build) as server:
        wait_until_idle(server)
        return Result(healthy_latency(build, server), 0)


def measure_beside(build: Any, title: str, neighbor: Neighbor) -> Result:
    with NixieAmqp(build) as server:
        wait_until_idle(server)
        with neighbor(build, server) as progress:
            if not advances(progress, START_SECONDS_MAX) and not build.quick:
                raise Trouble(f"{title}: the work did not begin")
            before, began = progress(), time.monotonic()
            result = Result(healthy_latency(build, server), (progress() - before) / (time.monotonic() - began))
            if not advances(progress, 1) and not build.quick:
                raise Trouble(f"{title}: the work ended before the measurement")
    note(f"{title}: p50 {result.latency.p50_ms:.1f} ms, p99 {result.latency.p99_ms:.1f} ms, {count(result.work_per_second)}/s")
    return result


def compare(settings: Any, table: Table, title: str, unit: str, neighbor: Neighbor) -> None:
    """The idle server takes turns with each neighbor, because the disk's latency changes during a run."""
    runs = {suffix: functools.partial(measure_beside, build, title + suffix, neighbor) for suffix, build in builds(settings).items()}
    results = rounds(settings, {**runs, "idle": functools.partial(measure_idle, settings)})
    ours = results.pop("")

    def add(line: str, peer: str, value: Callable[[Result], float], form: str) -> None:
        values, peers = ([value(result) for result in side] for side in (ours, results[peer]))
        table.add("neighbors", f"{title}: {line}; peer: {peer.removeprefix(', ')}", form.format(statistics.median(values)),
                  form.format(statistics.median(peers)), spread([a / b for a, b in zip(values, peers, strict=True)]))

    for peer in results:
        add("p50", peer, lambda result: result.latency.p50_ms, "{:.1f} ms")
        add("p99", peer, lambda result: result.latency.p99_ms, "{:.1f} ms")
        if peer != "idle":
            add(f"{unit} per second", peer, lambda result: result.work_per_second, "{:,.0f}")


def point_neighbors(settings: Any, table: Table) -> None:
    compile_one(settings, ROOT / "bench/amqp_load.c")  # not during a measurement
    compare(settings, table, "HTTP storm with 8 KB traces", "letters", http_storm)
    compare(settings, table, "unlimited redrive", "letters", redrive)
    compare(settings, table, "compaction", "MiB", compaction)
    with start_kafka(settings) as (kafka, _):
        letters, now = settings.scaled(COLLECTED_LETTERS), int(time.time() * 1000)
        topic = fill(kafka, letters, now)
        source = {"url": kafka.url, "dead": [fill(kafka, letters, now, origin=topic)], "allow": [topic]}
        compare(settings, table, "collecting from Kafka", "letters", functools.partial(collecting, source))
