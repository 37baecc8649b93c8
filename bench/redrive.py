"""The time until all letters of a healthy redrive are processed, with an adaptive sample and without any."""
import concurrent.futures
import functools
import json
import statistics
import time
from typing import Any

from harness import Nixie, Table, count, pairs, spread

RATIO_MAX = 1.2


def settle_batch(server: Nixie, size: int, **outcome: Any) -> int:
    messages = json.loads(server.request("POST", "/queues/bench/claim", {"count": size, "wait_seconds": 1}))["messages"]
    if messages:
        server.request("POST", "/queues/bench/settle", {"items": [{"id": m["id"], **outcome} for m in messages]})
    return len(messages)


def redrive_seconds(settings: Any, letters: int, workers: int, batch: int, **options: int) -> float:
    settled: list[tuple[float, int]] = []

    def work() -> None:
        while (size := settle_batch(server, batch, action="succeed")) or sum(n for _, n in settled) < letters:
            if size:
                settled.append((time.monotonic(), size))

    with Nixie(settings) as server, concurrent.futures.ThreadPoolExecutor(workers) as pool:
        server.load("batch-enqueue", 1, letters, batch=1000)
        while settle_batch(server, 1000, action="fail", permanent=True, error="timeout"):
            pass
        start = time.monotonic()
        server.request("POST", "/redrives", {"queue": "bench", "all": True, **options})
        for worker in [pool.submit(work) for _ in range(workers)]:
            worker.result()
    return max(settled)[0] - start


def point_redrive(settings: Any, table: Table) -> None:
    letters = settings.scaled(100_000)
    for workers, batch in [(1, 1000), (4, 100)]:
        run = functools.partial(redrive_seconds, settings, letters, workers, batch)
        sampled, unsampled = pairs(settings, functools.partial(run, adaptive=True), functools.partial(run, sample=0))
        ratios = [a / b for a, b in zip(sampled, unsampled, strict=True)]
        table.add("", f"{count(letters)} letters, {workers} x {batch} per claim; peer: no sample", f"{statistics.median(sampled):.2f} s",
                  f"{statistics.median(unsampled):.2f} s", spread(ratios), f"<= {RATIO_MAX} x", statistics.median(ratios) <= RATIO_MAX)
