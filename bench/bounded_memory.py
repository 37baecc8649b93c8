"""The points `slow-disk`, `steady` and `large-log`: memory during a long compaction, under a constant load, and with a large backlog."""
import importlib
import json
import pathlib
import statistics
import sys
import time
from typing import Any

from harness import MIB, PAYLOAD_BYTES, Nixie, Table, Trouble, count, settle_down

MEMORY_BYTES = 1024 * MIB
SMALL_MEMORY_BYTES, BACKLOG_PAYLOAD_BYTES = 256 * MIB, 4096
DISK_MB_PER_SECOND = 125
LARGE_PAYLOAD_BYTES = 100_000
COMPACTION_SECONDS_MAX = 600
RATE, BATCH, STEADY_SECONDS = 5000, 500, 480


class LimitedNixie(Nixie):
    """Its disk is slow while the file `switch` exists."""

    def command(self) -> list[Any]:
        self.switch = pathlib.Path(self.dir).with_suffix(".slow")
        return ["prlimit", f"--data={MEMORY_BYTES}", "env", f"LD_PRELOAD={self.settings.build / 'slow_disk.so'}",
                f"SLOW_DISK={self.switch}", f"SLOW_DISK_MB_PER_SECOND={DISK_MB_PER_SECOND}", *super().command()]


def point_slow_disk(settings: Any, table: Table) -> None:
    """Deletes the newer 52% of 10 GB, so that compaction copies all of the rest."""
    with LimitedNixie(settings) as server:
        for queue, messages in ("kept", 48_000), ("obsolete", 52_000):
            server.load("batch-enqueue", 4, settings.scaled(messages), queue=queue, batch=10, size=LARGE_PAYLOAD_BYTES)
        stored = server.metrics()["nixie_log_bytes"]
        server.switch.touch()
        begin, latencies = time.monotonic(), []
        server.request("DELETE", "/queues/obsolete?discard=true")
        while server.metrics()["nixie_log_cleaned_bytes_total"] < settings.scaled(48_000) * LARGE_PAYLOAD_BYTES:
            sent = time.monotonic()
            if sent - begin > COMPACTION_SECONDS_MAX:
                raise Trouble("compaction did not finish")
            server.request("POST", "/queues/new/messages", {"payload": "x" * PAYLOAD_BYTES})
            latencies.append(1000 * (time.monotonic() - sent))
        table.add("slow-disk", f"compaction with {stored / 1e9:.1f} GB stored", f"{time.monotonic() - begin:.0f} s")
        table.add("slow-disk", "peak resident memory", f"{server.memory()['VmHWM'] / MIB:.0f} MiB")
        table.add("slow-disk", "enqueue meanwhile: median, maximum", f"{statistics.median(latencies):.0f} ms, {max(latencies):.0f} ms")


def point_steady(settings: Any, table: Table) -> None:
    """The Python library enqueues with its default settings, and each batch succeeds at once."""
    sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "clients/nixie-queue"))
    seconds = settings.scaled(STEADY_SECONDS)
    with LimitedNixie(settings) as server, importlib.import_module("nixie").Client(server.address) as producer:
        begin, sent = time.monotonic(), 0
        for quarter in range(1, 5):
            while sent < RATE * seconds * quarter // 4:
                time.sleep(max(0, begin + sent / RATE - time.monotonic()))
                sent += len(producer.enqueue_batch("jobs", ["x" * PAYLOAD_BYTES] * BATCH))
                claimed = json.loads(server.request("POST", "/queues/jobs/claim", {"count": BATCH}))["messages"]
                server.request("POST", "/queues/jobs/settle", {"items": [{"id": m["id"], "action": "succeed"} for m in claimed]})
            table.add("steady", f"after {count(sent)} messages at {count(sent / (time.monotonic() - begin))}/s: charged, resident",
                      f"{server.metrics()['nixie_memory_used_bytes'] / MIB:.0f} MiB, {server.memory()['VmRSS'] / MIB:.0f} MiB")


class SmallMemoryNixie(Nixie):
    def command(self) -> list[Any]:
        return [*super().command(), "--memory-max", str(SMALL_MEMORY_BYTES)]


def settle_uncached(server: Nixie, messages: int, **outcome: object) -> None:
    settle_down(server)
    server.evict_log()
    while messages > 0:
        claimed = json.loads(server.request("POST", "/queues/jobs/claim", {"count": BATCH, "wait_seconds": 10}))["messages"]
        if not claimed:
            raise Trouble(f"{count(messages)} messages were not delivered")
        server.request("POST", "/queues/jobs/settle", {"items": [{"id": m["id"], **outcome} for m in claimed]})
        messages -= len(claimed)


def point_large_log(settings: Any, table: Table) -> None:
    """Ten times `memory-max` of messages die, are redriven, succeed, and are compacted."""
    messages = settings.scaled(10 * SMALL_MEMORY_BYTES // BACKLOG_PAYLOAD_BYTES)
    with SmallMemoryNixie(settings) as server:
        server.request("PUT", "/queues/jobs", {"retention": {"succeeded_seconds": 0}})
        server.load("batch-enqueue", 4, messages, queue="jobs", batch=64, size=BACKLOG_PAYLOAD_BYTES)
        settle_uncached(server, messages, action="fail", permanent=True)
        server.request("POST", "/redrives", {"queue": "jobs", "all": True})
        settle_uncached(server, messages, action="succeed")
        peak, segments = server.memory()["VmHWM"], server.metrics()["nixie_log_segments_removed_total"]
        table.add("large-log", f"peak resident memory with {count(messages)} messages and {count(segments)} segments compacted",
                  f"{peak / MIB:.0f} MiB", target=f"<= {SMALL_MEMORY_BYTES // MIB} MiB", met=peak <= SMALL_MEMORY_BYTES)
