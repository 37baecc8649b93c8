"""A Kafka source on one local broker: collecting and redriving beside kcat, and a live topic beside Confluent's parallel-consumer."""
import contextlib
import http.client
import json
import pathlib
import queue
import statistics
import subprocess
import sys
import threading
import time
from typing import Any

from confluent_kafka import Producer  # type: ignore[import]

from harness import MIB, Nixie, Table, Trouble, count, note, spread

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "tests"))
from lib.java import compile_folder  # noqa: E402
from lib.kafka import Kafka  # noqa: E402
from lib.kafka_client import CACHE, SETTINGS, VERSION, KafkaClient, unique  # noqa: E402
from lib.kafka_source import spring  # noqa: E402

VALUE = b"x" * 1000
PARTITIONS, KEYS = 4, 1000
THREADS, HANDLER_MS, PREFETCH = 16, 5, 256
ROUNDS_MAX = 2  # keeps the run short
TIMEOUT_SECONDS = 180


def fill(kafka: KafkaClient, topic: str, records: int, timestamp: int, origin: str | None = None) -> None:
    """With `origin`, the records are Spring Kafka's dead letters for the records of that topic."""
    producer = Producer({**kafka.config, "linger.ms": 50, "enable.idempotence": True})
    for i in range(records):
        offset, partition = divmod(i, PARTITIONS)
        headers = spring(origin, offset, partition, timestamp=timestamp) if origin else []
        producer.produce(topic, VALUE, b"%d" % (i % KEYS), partition, timestamp=timestamp, headers=headers)
        if i % 50000 == 0:
            producer.flush()
    producer.flush()


def kcat_rate(kafka: KafkaClient, records: int, *args: str) -> float:
    begin = time.monotonic()
    subprocess.run(["kcat", "-q", "-b", kafka.bootstrap, *args], check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS)
    return records / (time.monotonic() - begin)


def source_rate(server: Nixie, counter: str, records: int, *request: Any) -> float:
    """Measures from the request until a counter of the source reaches `records`."""
    begin, cpu = time.monotonic(), server.cpu_seconds()
    server.request(*request)
    while (status := json.loads(server.request("GET", "/sources/bench"))["status"])[counter] < records:
        if time.monotonic() - begin > TIMEOUT_SECONDS:
            raise Trouble(f"the source did not finish: {status}")
        time.sleep(0.02)
    rate = records / (time.monotonic() - begin)
    note(f"{counter}: {count(rate)} records/s, {(server.cpu_seconds() - cpu) / records * 1e6:.1f} us of CPU time each")
    return rate


def add_row(table: Table, line: str, runs: list[tuple[float, float]], target: float | None) -> None:
    ratios = [ours / peer for ours, peer in runs]
    rates = [f"{count(statistics.median(side))}/s" for side in zip(*runs, strict=True)]
    table.add("kafka", line, rates[0], rates[1], spread(ratios), f">= {target:g} x" if target else "",
              statistics.median(ratios) >= target if target else None)


def measure_dead_letters(settings: Any, table: Table, kafka: KafkaClient, topic: str, dlt: str) -> None:
    records, lines = settings.letters, pathlib.Path(settings.dir) / "lines"
    with lines.open("wb") as file:
        file.writelines(b"%d:%s\n" % (i % KEYS, VALUE) for i in range(records))
    consume = ["-C", "-e", "-c", str(records), "-t", dlt]
    # With its default limits, kcat pauses for up to a second whenever its fetch queue is full.
    unlimited = [*consume, "-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=2000000"]
    kcat_rate(kafka, records, *unlimited)  # warms up the broker
    ceiling = kcat_rate(kafka, records, *unlimited)
    collect, fetch, redrive = [], [], []
    for _ in range(min(settings.pairs, ROUNDS_MAX)):
        target = kafka.create_topic(partitions=PARTITIONS)
        definition: dict[str, Any] = {"url": kafka.url, "dead": [dlt], "allow": [topic, target]}
        peer = kcat_rate(kafka, records, *consume)
        with Nixie(settings) as server:
            fetch.append((source_rate(server, "collected", records, "PUT", "/sources/bench", definition), peer))
        with Nixie(settings) as server:
            definition["options"] = {"originals": "pointers"}
            collect.append((source_rate(server, "collected", records, "PUT", "/sources/bench", definition), peer))
            ours = source_rate(server, "sent", records, "POST", "/redrives", {"queue": "bench", "all": True, "sample": 0, "topic": target})
        redrive.append((ours, kcat_rate(kafka, records, "-P", "-t", target, "-K:", "-X", "acks=all", "-l", str(lines))))
        kafka.delete_topic(target)
    add_row(table, f"collect {count(records)} Spring dead letters of 1 KB, originals=pointers; peer: kcat -C", collect, 0.5)
    add_row(table, "  peer: kcat -C with an unlimited fetch queue", [(ours, ceiling) for ours, _ in collect], None)
    add_row(table, "  also fetching every original (the default); peer: kcat -C", fetch, None)
    add_row(table, "redrive them; peer: kcat -P, acks=all", redrive, 0.5)


def worker_rate(server: Nixie, warm_up: int, records: int) -> float:
    """Has the peer's structure: one thread prefetches and settles, and a pool runs the handlers."""
    ready: queue.SimpleQueue[Any] = queue.SimpleQueue()
    handled: queue.SimpleQueue[Any] = queue.SimpleQueue()
    finished_at = []

    def handle() -> None:
        while message := ready.get():
            time.sleep(HANDLER_MS / 1000)
            finished_at.append(time.monotonic())
            handled.put({"id": message["id"], "lease": message["lease"], "action": "succeed"})

    for _ in range(THREADS):
        threading.Thread(target=handle, daemon=True).start()
    held, deadline = 0, time.monotonic() + TIMEOUT_SECONDS
    with contextlib.closing(http.client.HTTPConnection(server.address)) as connection:
        while len(finished_at) < warm_up + records:
            if time.monotonic() > deadline:
                raise server.failed("the live topic was not delivered")
            items = [handled.get() for _ in range(min(held, PREFETCH // 4))]
            held -= len(items)
            body = {"items": items, "claim": {"count": PREFETCH - held, "wait_seconds": 0 if held else 1}}
            connection.request("POST", "/queues/bench/settle", json.dumps(body), {"Content-Type": "application/json"})
            for claimed in json.load(connection.getresponse())["messages"]:
                ready.put(claimed)
                held += 1
    for _ in range(THREADS):
        ready.put(None)
    return records / (finished_at[warm_up + records - 1] - finished_at[warm_up - 1])


def measure_live(settings: Any, table: Table, kafka: KafkaClient, topic: str) -> None:
    classpath = compile_folder(pathlib.Path(__file__).resolve().parent / "parallel-consumer", settings.dir)
    warm_up = records = settings.scaled(12000)
    command = ["java", "-cp", classpath, "Peer", kafka.bootstrap, topic, *map(str, (THREADS, HANDLER_MS, warm_up, records))]
    runs, growth = [], 0.0
    for _ in range(min(settings.pairs, ROUNDS_MAX)):
        with Nixie(settings) as server:
            before = server.memory()["VmRSS"]
            server.request("PUT", "/sources/bench", {"url": kafka.url, "live": [topic], "group": unique()})
            ours = worker_rate(server, warm_up, records)
            growth = max(growth, (server.memory()["VmHWM"] - before) / MIB)
        runs.append((ours, float(subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_SECONDS).stdout)))
    add_row(table, f"live topic in key order, {THREADS} handlers of {HANDLER_MS} ms; peer: parallel-consumer", runs, 1)
    table.add("kafka", "  peak growth of the server's memory meanwhile", f"{growth:.0f} MiB", target="< 64 MiB", met=growth < 64)


def point_kafka(settings: Any, table: Table) -> None:
    with Kafka(pathlib.Path(settings.dir) / "kafka", CACHE, brokers=1, settings={**SETTINGS, "log.segment.delete.delay.ms": 0},
               java=["-XX:TieredStopAtLevel=4", "-Xmx512m"], version=VERSION) as cluster:
        kafka, now = KafkaClient(cluster.bootstrap), int(time.time() * 1000)
        topic, dlt = kafka.create_topic(partitions=PARTITIONS), kafka.create_topic(partitions=PARTITIONS)
        fill(kafka, topic, settings.letters, now)
        fill(kafka, dlt, settings.letters, now, origin=topic)
        measure_dead_letters(settings, table, kafka, topic, dlt)
        measure_live(settings, table, kafka, topic)
