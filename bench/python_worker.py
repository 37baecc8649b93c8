"""Empty jobs per second: the Python library on Nixie beside Celery on RabbitMQ, and beside its last release."""
import contextlib
import functools
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from typing import Any, NamedTuple

from amqp import Rabbit
from harness import Nixie, Table, Trouble, count, note, pairs, spread

ROOT = pathlib.Path(__file__).resolve().parent.parent
# The concurrency, RabbitMQ's type of queue, and the messages that Celery holds per process. Only a quorum queue syncs acknowledgements
# to disk, as Nixie does. Nixie's worker holds one message per thread; Celery's default is four.
ROWS = [(4, "quorum", 1), (4, "quorum", 4), (8, "quorum", 4), (16, "quorum", 4), (4, "classic", 4)]
RUN_SECONDS_MAX = 240

# Each program enqueues its jobs and then runs the worker. The first fifth of the jobs is the warm-up. All jobs are empty, except that two
# print the time: the first after the warm-up, and the last.
COMMON = """
import os, sys, time
address, concurrency, jobs = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
MARKS = (jobs // 5, jobs - 1)

def job(number):
    if number in MARKS:
        os.write(1, f"mark {time.monotonic()} {time.process_time()}\\n".encode())
"""
NIXIE = """
import nixie
client, queue = nixie.Client(address), f"jobs-{os.getpid()}"
for start in range(0, jobs, 1000):
    client.enqueue_batch(queue, [str(number) for number in range(start, min(start + 1000, jobs))])
def function(message):
    job(message.json())
async def coroutine(message):
    job(message.json())
nixie.Worker(queue, HANDLER, concurrency=concurrency, client=client).run()
"""
CELERY = """
import celery
app = celery.Celery(broker=address)
app.conf.update(task_acks_late=True, task_ignore_result=True, task_default_queue=f"jobs-{os.getpid()}", worker_redirect_stdouts=False,
                task_default_queue_type="QUEUE_TYPE", broker_native_delayed_delivery_queue_type="classic",
                worker_prefetch_multiplier=PREFETCH)
task = app.task(name="job")(job)
with app.producer_or_acquire() as producer:
    for number in range(jobs):
        task.apply_async([number], producer=producer)
app.worker_main(["--quiet", "worker", f"--concurrency={concurrency}", "--without-gossip", "--without-mingle", "--without-heartbeat"])
"""


class Result(NamedTuple):
    rate: float
    cpu_us: float  # per job; only valid for a worker with one process


def measure(settings: Any, source: str, packages: pathlib.Path, address: str, concurrency: int, jobs: int) -> Result:
    variables = {"PYTHONPATH": str(packages), "C_FORCE_ROOT": "1"}
    return measure_program(settings, [sys.executable, "-c", COMMON + source], variables, address, concurrency, jobs)


def measure_program(settings: Any, program: list[Any], variables: dict[str, str], address: str, concurrency: int, jobs: int) -> Result:
    command = [*program, address, str(concurrency), str(jobs)]
    env = {"PATH": os.environ["PATH"], **variables}
    with tempfile.TemporaryFile("w+") as errors, subprocess.Popen(
            command, cwd=settings.dir, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors, text=True,
            start_new_session=True) as process:
        def kill() -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

        watchdog = threading.Timer(RUN_SECONDS_MAX, kill)
        watchdog.start()
        marks = []
        try:
            for line in process.stdout or ():
                if line.startswith("mark "):
                    marks.append([float(word) for word in line.split()[1:]])
                if len(marks) == 2:
                    elapsed, cpu = (abs(last - first) / (jobs - 1 - jobs // 5) for first, last in zip(*marks, strict=True))
                    return Result(1 / elapsed, cpu * 1e6)
        finally:
            watchdog.cancel()
            kill()
        errors.seek(0)
        raise Trouble(f"the worker ended early\n{errors.read()[-2000:]}")


def point_python(settings: Any, table: Table) -> None:
    from lib import sdk  # needs pytest, unlike the other points

    pinned = ROOT / "tests/libraries/python/celery"
    sdk.python(pinned)
    version = re.findall(r"^celery==(.*)", (pinned / "requirements.txt").read_text(), re.MULTILINE)[0]
    with Nixie(settings) as nixie, Rabbit(settings) as rabbit:
        def runner(source: str, packages: pathlib.Path, address: str, concurrency: int, jobs: int) -> Callable[[], float]:
            return lambda: measure(settings, source, packages, address, concurrency, settings.scaled(jobs)).rate

        for concurrency, kind, prefetch in ROWS:
            name = f"concurrency {concurrency}, {kind} queue, prefetch {prefetch}"
            ours, peers = pairs(settings, runner(NIXIE.replace("HANDLER", "function"), ROOT / "clients/nixie-queue", nixie.address, concurrency, 15000),
                                runner(CELERY.replace("QUEUE_TYPE", kind).replace("PREFETCH", str(prefetch)), pinned / "build",
                                       f"amqp://127.0.0.1:{rabbit.server.amqp_port}", concurrency, 5000))
            note(f"{name}: Nixie {spread(ours, '{:,.0f}')}, Celery {spread(peers, '{:,.0f}')}")
            ratios = [a / b for a, b in zip(ours, peers, strict=True)]
            target = (f">= 2 x Celery {version}", statistics.median(ratios) >= 2) if kind == "quorum" else ("", None)
            table.add("python", f"empty jobs, {name}", f"{count(statistics.median(ours))}/s",
                      f"{count(statistics.median(peers))}/s", spread(ratios), *target)


def point_python_release(settings: Any, table: Table) -> None:
    release = pathlib.Path(subprocess.check_output([ROOT / "scripts/released"], text=True).strip())
    with Nixie(settings) as nixie:
        for handler, concurrency in ("function", 8), ("coroutine", 100):
            ours, released = pairs(settings, *(functools.partial(measure, settings, NIXIE.replace("HANDLER", handler), tree / "clients/nixie-queue",
                                                                 nixie.address, concurrency, settings.scaled(15000)) for tree in (ROOT, release)))
            for field, unit in ("rate", "jobs/s"), ("cpu_us", "µs of CPU per job"):
                new, old = ([getattr(result, field) for result in results] for results in (ours, released))
                ratios = [a / b for a, b in zip(new, old, strict=True)]
                target = (">= 0.95 x the release", statistics.median(ratios) >= 0.95) if field == "rate" else ("", None)
                table.add("python-release", f"{handler}, concurrency {concurrency}, {unit}", count(statistics.median(new)),
                          count(statistics.median(old)), spread(ratios), *target)
