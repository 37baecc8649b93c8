"""Empty jobs per second: the Go and Java workers beside the Python one.

All three keep running and take turns in short rounds, so that they are warm and meet the same load. A worker's arguments are the address,
the queue and the concurrency. The payloads of a round count down, and the worker prints a line at 0.
"""
import contextlib
import os
import select
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

from harness import Nixie, Table, Trouble, count, process_cpu_seconds, spread
from python_worker import ROOT, RUN_SECONDS_MAX, Result

# The concurrency, the kind of Python handler that is faster at it, and the jobs in a round.
ROWS = [(8, "def", 3000), (100, "async def", 10000)]
JVM_WARM_UP_ROUNDS = 20
PYTHON = """
import sys, nixie
{} handle(message):
    if message.json() == 0:
        print(flush=True)
nixie.Worker(sys.argv[2], handle, concurrency=int(sys.argv[3]), client=nixie.Client(sys.argv[1])).run()
"""


@contextlib.contextmanager
def running(server: Nixie, queue: str, command: list[Any], concurrency: int) -> Iterator[subprocess.Popen[bytes]]:
    server.request("PUT", f"/queues/{queue}", {"lease_seconds": 300})
    with subprocess.Popen([*command, server.address, queue, str(concurrency)], stdout=subprocess.PIPE, bufsize=0,
                          env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/nixie-queue")}) as worker:
        try:
            yield worker
        finally:
            worker.kill()


def run_round(server: Nixie, queue: str, worker: subprocess.Popen[bytes], jobs: int) -> Result:
    server.request("POST", f"/queues/{queue}/pause", {"reason": "filling"})
    for left in range(jobs, 0, -1000):
        server.request("POST", f"/queues/{queue}/messages", [{"payload": str(n - 1)} for n in range(left, max(left - 1000, 0), -1)])
    cpu, begin = process_cpu_seconds(worker.pid), time.monotonic()
    server.request("POST", f"/queues/{queue}/resume")
    if not (worker.stdout and select.select([worker.stdout], [], [], RUN_SECONDS_MAX)[0] and worker.stdout.readline()):
        raise Trouble(f"the {queue} worker did not finish its jobs")
    return Result(jobs / (time.monotonic() - begin), (process_cpu_seconds(worker.pid) - cpu) / jobs * 1e6)


def measure(settings: Any, commands: dict[str, list[Any]], concurrency: int, jobs: int) -> dict[str, list[Result]]:
    with Nixie(settings) as server, contextlib.ExitStack() as stack:
        workers = [(name, stack.enter_context(running(server, name, command, concurrency))) for name, command in commands.items()]
        for name, worker in workers:
            for _ in range(JVM_WARM_UP_ROUNDS if name == "Java" else 1):
                run_round(server, name, worker, jobs)
        results: dict[str, list[Result]] = {name: [] for name in commands}
        for i in range(2 * settings.pairs):
            for name, worker in workers[:: -1 if i % 2 else 1]:
                results[name].append(run_round(server, name, worker, jobs))
    return results


def point_libraries(settings: Any, table: Table) -> None:
    from lib import libraries  # needs pytest, unlike the other points

    go, java = libraries.go(ROOT / "bench/workers/go"), libraries.java(ROOT / "bench/workers/java/Jobs.java", ["java"])
    for concurrency, handler, jobs in ROWS:
        commands = {"Go": go, "Python": [sys.executable, "-c", PYTHON.format(handler)], "Java": java}
        results = measure(settings, commands, concurrency, settings.scaled(jobs))
        for language in "Go", "Java":
            for field, unit in ("rate", "jobs/s"), ("cpu_us", "µs of CPU per job"):
                new, old = ([getattr(result, field) for result in results[name]] for name in (language, "Python"))
                ratios = [a / b for a, b in zip(new, old, strict=True)]
                target = (">= Python", statistics.median(ratios) >= 1) if field == "rate" else ("", None)
                table.add("libraries", f"{language}, concurrency {concurrency}, {unit}", count(statistics.median(new)),
                          count(statistics.median(old)), spread(ratios), *target)
