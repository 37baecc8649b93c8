"""The workload `storm`: every AMQP message is rejected into a dead-letter queue, on Nixie and on RabbitMQ's quorum queues.

RabbitMQ runs with its default dead-lettering, which can lose a letter, and with the strategy `at-least-once`, which cannot.
"""
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from harness import Table, Trouble, count, note, rounds, run_cycles, spread, wait_until_idle, warm_until_level
from retrying import baseline_of

from amqp import PAYLOAD_BYTES, ROOT, NixieAmqp, Rabbit, compile_one, run

LETTERS = 60_000
WARM_UP_LETTERS = 10_000
DEAD_LETTER_QUEUE = "cycles-dead"  # the generator's
QUEUE, SAFE_QUEUE = "cycles", "cycles-safe"
SAFE_POLICY = {"dead-letter-strategy": "at-least-once", "overflow": "reject-publish"}
HEALTHY_RATE, HEALTHY_SECONDS = 500, 2
POLL_SECONDS = 0.02
WAIT_SECONDS_MAX = 60
RATIO_MIN = 5
SECTOR_BYTES = 512
NIXIE, BASELINE, AT_MOST_ONCE, AT_LEAST_ONCE = "Nixie", "the baseline", "RabbitMQ, at most once", "RabbitMQ, at least once"


@dataclass
class Result:
    letters_per_second: float
    bytes_per_letter: float
    healthy_p99_ms: float
    redriven_per_second: float


MEASURES = {"letters_per_second": "dead letters per second", "bytes_per_letter": "bytes written per letter",
            "healthy_p99_ms": "p99 of a healthy queue, ms", "redriven_per_second": "letters redriven per second"}


@dataclass
class Latency:
    p50_ms: float
    p99_ms: float


def healthy_latency(settings: Any, server: Any) -> Latency:
    """From publish to delivery, in a queue with paced messages."""
    load = compile_one(settings, ROOT / "bench/amqp_load.c")
    report = json.loads(run(load, server.amqp_port, "latency", "healthy", "quorum", HEALTHY_RATE, HEALTHY_SECONDS, PAYLOAD_BYTES))
    return Latency(report["p50_us"] / 1000, report["p99_us"] / 1000)


class Storm:
    """A failing queue and its dead-letter queue on one server. Both are deleted at the end."""

    def __init__(self, settings: Any, server: Any, queue: str) -> None:
        import pika  # type: ignore[import]  # unlike the default workloads, this one needs it

        self.settings, self.server, self.queue = settings, server, queue
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port, heartbeat=0))
        self.channel = self.connection.channel()

    def close(self) -> None:
        for queue in self.queue, DEAD_LETTER_QUEUE:
            self.channel.queue_delete(queue)
        self.connection.close()

    def depth(self, queue: str) -> int:
        return int(self.channel.queue_declare(queue, passive=True).method.message_count)

    def wait_for(self, messages: int, *queues: str) -> float:
        """Waits until the queues have that many messages together. Returns the seconds."""
        begin = time.monotonic()
        while (depth := sum(map(self.depth, queues))) < messages:
            if time.monotonic() - begin > WAIT_SECONDS_MAX:
                raise Trouble(f"{self.server.name}: {depth} of {messages} messages are in {queues} after {WAIT_SECONDS_MAX} s")
            time.sleep(POLL_SECONDS)
        return time.monotonic() - begin

    def reject(self, **amount: int) -> dict[str, Any]:
        return run_cycles(self.settings.build, "amqp", self.server.amqp_port, queue=self.queue, **{"reject-every": 1}, **amount)

    def dead_letter(self, messages: int) -> float:
        """Returns the letters per second, until the last is in the dead-letter queue.

        RabbitMQ can requeue the last few messages when their connection closes. They are removed, and do not count.
        """
        seconds = float(self.reject(messages=messages)["seconds"]) + self.wait_for(messages, self.queue, DEAD_LETTER_QUEUE)
        self.channel.queue_purge(self.queue)
        return self.depth(DEAD_LETTER_QUEUE) / seconds

    def healthy_p99_ms(self) -> float:
        """The storm begins before the paced messages, and outlasts them."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            storm = pool.submit(self.reject, ms=1000 * (HEALTHY_SECONDS + 1))
            latency = healthy_latency(self.settings, self.server)
            storm.result()
        return latency.p99_ms


def redrive_by_job(storm: Storm, letters: int) -> float:
    begin = time.monotonic()
    storm.server.request("POST", "/redrives", {"queue": storm.queue, "all": True, "sample": 0, "stop_if": None})
    storm.wait_for(letters, storm.queue)
    return letters / (time.monotonic() - begin)


def redrive_by_shovel(storm: Storm, letters: int) -> float:
    """Counts from the first arrival, because rabbitmqctl takes seconds to start."""
    shovel = {"src-protocol": "local", "src-uri": "amqp://", "src-queue": DEAD_LETTER_QUEUE, "src-predeclared": True,
              "dest-protocol": "local", "dest-uri": "amqp://", "dest-queue": storm.queue, "dest-predeclared": True, "ack-mode": "on-confirm"}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        started = pool.submit(storm.server.server.ctl, "set_parameter", "shovel", "redrive", json.dumps(shovel))
        storm.wait_for(1, storm.queue)
        rate = letters / storm.wait_for(letters, storm.queue)
        started.result()
    storm.server.server.ctl("clear_parameter", "shovel", "redrive")
    return rate


def written_bytes(directory: str) -> int:
    """Of the whole block device. A process's own count includes a large page of the cache again for each small write to it."""
    os.sync()
    device = os.stat(directory).st_dev
    return SECTOR_BYTES * int(pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])


def measure(storm: Storm, redrive: Callable[[Storm, int], float]) -> Result:
    before = written_bytes(storm.settings.dir)
    rate = storm.dead_letter(storm.settings.scaled(LETTERS))
    written = written_bytes(storm.settings.dir) - before
    letters = storm.depth(DEAD_LETTER_QUEUE)
    redriven = redrive(storm, letters)
    storm.channel.queue_purge(storm.queue)
    result = Result(rate, written / letters, storm.healthy_p99_ms(), redriven)
    note(f"{storm.server.name}, {storm.queue}: " + ", ".join(f"{title} {count(getattr(result, key))}" for key, title in MEASURES.items()))
    return result


@contextlib.contextmanager
def warm_rabbit(settings: Any) -> Iterator[Rabbit]:
    def warm_up() -> float:
        with contextlib.closing(Storm(settings, rabbit, QUEUE)) as storm:
            return storm.dead_letter(settings.scaled(WARM_UP_LETTERS))

    rabbit = Rabbit(settings)
    (rabbit.server.dir / "enabled_plugins").write_text("[rabbitmq_shovel].\n")
    with rabbit:
        rabbit.server.ctl("set_policy", "--apply-to", "queues", "safe", f"^{SAFE_QUEUE}$", json.dumps(SAFE_POLICY))
        warm_until_level(settings.quick, warm_up, 5)
        yield rabbit


def point_storm(settings: Any, table: Table) -> None:
    def run_nixie(build_settings: Any) -> Result:
        wait_until_idle(rabbit)
        with NixieAmqp(build_settings) as server, contextlib.closing(Storm(settings, server, QUEUE)) as storm:
            return measure(storm, redrive_by_job)

    def run_rabbit(queue: str) -> Result:
        wait_until_idle(rabbit)
        with contextlib.closing(Storm(settings, rabbit, queue)) as storm:
            return measure(storm, redrive_by_shovel)

    runs = {BASELINE: functools.partial(run_nixie, baseline_of(settings))} if settings.baseline else {}
    runs |= {NIXIE: functools.partial(run_nixie, settings), AT_MOST_ONCE: functools.partial(run_rabbit, QUEUE),
             AT_LEAST_ONCE: functools.partial(run_rabbit, SAFE_QUEUE)}
    compile_one(settings, ROOT / "bench/amqp_load.c")  # not during a storm
    with warm_rabbit(settings) as rabbit:
        results = rounds(settings, runs)
    for key, title in MEASURES.items():
        values = {name: [getattr(result, key) for result in results[name]] for name in runs}
        ours = values.pop(NIXIE)
        for name, theirs in values.items():
            ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
            median = statistics.median(ratios)
            goal = {("letters_per_second", AT_MOST_ONCE): (f">= {RATIO_MIN}", median >= RATIO_MIN),
                    ("healthy_p99_ms", AT_MOST_ONCE): ("<= 1", median <= 1)}.get((key, name), ())
            table.add("storm", f"{title}; peer: {name}", count(statistics.median(ours)), count(statistics.median(theirs)), spread(ratios), *goal)
