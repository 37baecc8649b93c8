"""A server whose log can be removed from the page cache, and whose event loop's blocking calls are counted (cold_disk.c)."""
import itertools
import os
import pathlib
import re
import time

import pika

from lib.client import Client
from lib.observe import eventually
from lib.preload import preload
from lib.source_client import SourceClient

COUNT = 30
PERIOD_SECONDS = 0.11  # PERIOD_MS in log_prefetch.c


class ColdServer:
    def __init__(self, start, folder, *flags, env=None, **options):
        self.log, self.probes = folder / "blocking-reads", folder / "cache-probes"
        self.probes.touch()
        env, disk = env or {}, preload("cold_disk")
        env = {**env, **disk, "LD_PRELOAD": f"{disk['LD_PRELOAD']} {env.get('LD_PRELOAD', '')}",
               "COLD_DISK_LOG": str(self.log), "COLD_DISK_PROBES": str(self.probes), "COLD_DISK_US": "500"}
        self.server = start("--scrub-rate", "0", *flags, env=env, test_clock=False, **options)
        self.client = Client(self.server)
        self.read_before = None

    def fill(self, name, fails=False, **policy):
        """Each message and each failure has pages of its own."""
        queue = self.client.queue(name)
        queue.put(**policy)
        queue.batch([{"payload": f'{{"n": {n}, "text": "{"x" * 9000}"}}', "key": f"k{n % 10}"} for n in range(COUNT)])
        while fails and (messages := queue.claim_many(COUNT)):
            queue.settle([{"id": m["id"], "action": "fail", "permanent": True, "error": "down", "detail": "y" * 5000} for m in messages])
        return queue

    def bytes_read(self):
        return int(re.search(r"^read_bytes: (\d+)", pathlib.Path(f"/proc/{self.server.process.pid}/io").read_text(), re.M)[1])

    def segments(self):
        return sorted(pathlib.Path(self.server.data).glob("segment-*"))

    def activity(self):
        """Changes whenever the server writes to the log or probes the cache."""
        return self.probes.stat().st_size, [path.stat().st_mtime_ns for path in self.segments()]

    def try_evict(self):
        """The server assumes that recently used data is cached, so an eviction counts only after three idle periods."""
        before = self.activity()
        for _ in range(3):
            time.sleep(PERIOD_SECONDS)
            self.client.raw("GET", "/healthz")
        for path in self.segments():
            with path.open("rb") as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return self.activity() == before

    def evict(self):
        eventually(self.try_evict, 60)
        self.log.write_text("")
        self.read_before = self.bytes_read()

    def has_read(self):
        return self.bytes_read() != self.read_before

    def blocking_reads(self):
        return len(self.log.read_text().splitlines())

    def assert_read_in_background(self):
        assert self.has_read()
        assert self.blocking_reads() == 0, self.log.read_text()

    def await_reads(self):
        """Waits until background work has stopped reading."""
        before = None
        while before != (before := self.bytes_read()):
            time.sleep(0.03)

    def collect(self, broker, count, payload=None):
        """Adds the source `orders`, with letters that failed in the queue `work` of `broker`, which is a second server."""
        with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
            channel = connection.channel()
            channel.queue_declare("dlq", durable=True)
            channel.queue_declare("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dlq"})
            for n in range(count):
                channel.basic_publish("", "work", payload or f"{n} {'x' * 9000}")
        reject(broker, count)
        source = SourceClient(self.server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dlq"], allow=["work"], observe_seconds=1)
        source.add("?probe=false")
        source.letters(count)
        return source


def reject(broker, count):
    with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
        channel = connection.channel()
        for method, _, _ in itertools.islice(channel.consume("work", inactivity_timeout=60), count):
            channel.basic_reject(method.delivery_tag, requeue=False)


def restart_cold(cold):
    """A restart also empties the log's own buffers."""
    cold.client.close()
    cold.server.restart()
    cold.client.connect()
    cold.evict()
