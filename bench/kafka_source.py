"""A Kafka source on one local broker: collecting and redriving beside kcat, and a live topic beside Confluent's parallel-consumer."""
import contextlib
import http.client
import json
import pathlib
import queue
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

from confluent_kafka import Producer  # type: ignore[import]

from harness import MIB, Nixie, Server, Table, Trouble, count, note, pairs, spread, wait_until_idle

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "tests"))
from lib.java import compile_folder  # noqa: E402
from lib.kafka import Kafka  # noqa: E402
from lib.kafka_client import CACHE, SETTINGS, VERSION, KafkaClient, unique  # noqa: E402
from lib.kafka_source import spring  # noqa: E402

PARTITIONS, KEYS = 4, 1000
COLLECTED, REDRIVEN = 1_300_000, 650_000  # for runs of at least ten seconds
LIVE_RECORDS, LIVE_WARM_UP, LIVE_MEASURED = 300_000, 6_000, 33_000
THREADS, HANDLER_MS, PREFETCH = 16, 5, 256
TIMEOUT_SECONDS = 180


class Broker:
    """The broker's process, for wait_until_idle."""
    name = "kafka"

    def __init__(self, pid: int) -> None:
        self.pid = pid

    cpu_seconds = Server.cpu_seconds


@contextlib.contextmanager
def start_kafka(settings: Any) -> Iterator[tuple[KafkaClient, Broker]]:
    with (tempfile.TemporaryDirectory(prefix="kafka-", dir=settings.dir) as directory,
          Kafka(directory, CACHE, brokers=1, settings={**SETTINGS, "log.segment.delete.delay.ms": 0},
                java=["-XX:TieredStopAtLevel=4", "-Xmx512m"], version=VERSION) as cluster):
        yield KafkaClient(cluster.bootstrap), Broker(cluster.brokers[1].process.pid)


def key_and_value(index: int) -> tuple[bytes, bytes]:
    return b"%d" % (index % KEYS), b"%01000d" % index


def fill(kafka: KafkaClient, records: int, timestamp: int, origin: str | None = None) -> str:
    """Returns a new topic. With `origin`, its records are Spring Kafka's dead letters for the records of that topic."""
    topic: str = kafka.create_topic(partitions=PARTITIONS)
    producer = Producer({**kafka.config, "linger.ms": 50, "enable.idempotence": True})
    for i in range(records):
        offset, partition = divmod(i, PARTITIONS)
        key, value = key_and_value(i)
        headers = spring(origin, offset, partition, timestamp=timestamp) if origin else []
        producer.produce(topic, value, key, partition, timestamp=timestamp, headers=headers)
        if i % 50000 == 0:
            producer.flush()
    producer.flush()
    return topic


def add_row(table: Table, line: str, ours: Sequence[float], peers: Sequence[float], target: float | None) -> None:
    ratios = [a / b for a, b in zip(ours, peers, strict=True)]
    table.add("kafka", line, f"{count(statistics.median(ours))}/s", f"{count(statistics.median(peers))}/s", spread(ratios),
              f">= {target:g} x" if target else "", statistics.median(ratios) >= target if target else None)


# -- dead letters ----------------------------------------------------------------------------------------


def source_rate(server: Nixie, counter: str, records: int, *request: Any) -> float:
    """Measures from the request until a counter of the source reaches `records`."""
    begin, cpu = time.monotonic(), server.cpu_seconds()
    server.request(*request)
    while (status := json.loads(server.request("GET", "/sources/bench"))["status"])[counter] < records:
        if time.monotonic() - begin > TIMEOUT_SECONDS:
            raise Trouble(f"the source did not finish: {status}")
        time.sleep(0.05)
    seconds = time.monotonic() - begin
    note(f"nixie {counter} {count(records / seconds)} records/s for {seconds:.1f} s, "
         f"{(server.cpu_seconds() - cpu) / records * 1e6:.1f} us of CPU time each")
    return records / seconds


class DeadLetters:
    """The topics are filled once. Each run has a new target topic, and each of Nixie's a new server."""

    def __init__(self, settings: Any, kafka: KafkaClient, broker: Broker) -> None:
        self.settings, self.kafka, self.broker = settings, kafka, broker
        self.collected, self.redriven = settings.scaled(COLLECTED), settings.scaled(REDRIVEN)
        now = int(time.time() * 1000)
        self.topic = fill(kafka, self.collected, now)
        self.dlt = fill(kafka, self.collected, now, origin=self.topic)
        self.lines = pathlib.Path(settings.dir) / "lines"
        with self.lines.open("wb") as file:
            file.writelines(b"%s:%s\n" % key_and_value(i) for i in range(self.redriven))

    @contextlib.contextmanager
    def target(self) -> Iterator[str]:
        topic = self.kafka.create_topic(partitions=PARTITIONS)
        wait_until_idle(self.broker)
        yield topic
        self.kafka.delete_topic(topic)

    def run_nixie(self, warm_up: int = 0) -> tuple[float, float]:
        """Returns the rates of collecting and redriving. A warm-up does both with that many letters."""
        collected, redriven = warm_up or self.collected, warm_up or self.redriven
        with self.target() as target, Nixie(self.settings) as server:
            source = {"url": self.kafka.url, "dead": [self.dlt], "allow": [self.topic, target], "max": warm_up or None}
            job = {"queue": "bench", "filter": f"id:<={redriven}", "sample": 0, "topic": target}
            return (source_rate(server, "collected", collected, "PUT", "/sources/bench", source),
                    source_rate(server, "sent", redriven, "POST", "/redrives", job))

    def kcat_seconds(self, args: list[str], *properties: str) -> float:
        command = ["kcat", "-q", "-b", self.kafka.bootstrap, *args, *(f"-X{text}" for text in properties)]
        begin = time.monotonic()
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS)
        return time.monotonic() - begin

    def consume_seconds(self, topic: str) -> float:
        # With its default limits, kcat pauses for up to a second whenever its fetch queue is full.
        return self.kcat_seconds(["-C", "-e", "-c", str(self.collected), "-t", topic],
                                 "check.crcs=true", "queued.min.messages=10000000", "queued.max.messages.kbytes=2000000")

    def run_kcat(self) -> tuple[float, float, float]:
        """Returns the rates of reading the dead letters, of reading them and their originals, and of producing like a redrive."""
        with self.target() as target:
            letters, originals = self.consume_seconds(self.dlt), self.consume_seconds(self.topic)
            producing = self.kcat_seconds(["-P", "-t", target, "-K:", "-H", "nixie-redrive=100000.1.1700000000000", "-l", str(self.lines)],
                                          "acks=all", "enable.idempotence=true", "partitioner=murmur2_random")
        note(f"kcat read the dead letters in {letters:.1f} s and the originals in {originals:.1f} s, and produced for {producing:.1f} s")
        return self.collected / letters, self.collected / (letters + originals), self.redriven / producing


def point_kafka(settings: Any, table: Table) -> None:
    with start_kafka(settings) as (kafka, broker):
        letters = DeadLetters(settings, kafka, broker)
        note("warm-up:")
        letters.run_nixie(warm_up=letters.redriven // 3)
        letters.run_kcat()
        note("pairs:")
        ours, peers = pairs(settings, letters.run_nixie, letters.run_kcat)
    collect, redrive = zip(*ours, strict=True)
    read_letters, read_both, produce = zip(*peers, strict=True)
    add_row(table, f"collect {count(letters.collected)} Spring dead letters of 1 KB with their originals; peer: kcat -C of both topics",
            collect, read_both, 0.3)
    add_row(table, "  peer: kcat -C of the dead letters alone", collect, read_letters, 0.3)
    add_row(table, f"redrive {count(letters.redriven)} of them; peer: kcat -P, idempotent, acks=all", redrive, produce, 0.5)


# -- a live topic ----------------------------------------------------------------------------------------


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


def point_kafka_live(settings: Any, table: Table) -> None:
    classpath = compile_folder(pathlib.Path(__file__).resolve().parent / "parallel-consumer", settings.dir)
    warm_up, records = settings.scaled(LIVE_WARM_UP), settings.scaled(LIVE_MEASURED)
    growths = []
    with start_kafka(settings) as (kafka, _):
        topic = fill(kafka, settings.scaled(LIVE_RECORDS), int(time.time() * 1000))

        def run_nixie() -> float:
            with Nixie(settings) as server:
                before = server.memory()["VmRSS"]
                server.request("PUT", "/sources/bench", {"url": kafka.url, "live": [topic], "group": unique()})
                rate = worker_rate(server, warm_up, records)
                growths.append((server.memory()["VmHWM"] - before) / MIB)
                return rate

        def run_peer() -> float:
            command = ["java", "-cp", classpath, "Peer", kafka.bootstrap, topic, *map(str, (THREADS, HANDLER_MS, warm_up, records))]
            return float(subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_SECONDS).stdout)

        ours, peers = pairs(settings, run_nixie, run_peer)
    add_row(table, f"live topic in key order, {THREADS} handlers of {HANDLER_MS} ms; peer: parallel-consumer", ours, peers, 1)
    table.add("kafka", "  peak growth of the server's memory meanwhile", f"{max(growths):.0f} MiB", target="< 64 MiB", met=max(growths) < 64)
