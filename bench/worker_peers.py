"""Empty jobs of the TypeScript worker beside BullMQ, and of the Python worker beside Dramatiq and Celery. Every broker syncs its writes."""
import functools
import statistics
from typing import Any

from amqp import Rabbit
from harness import Nixie, Redis, Table, count, pairs, spread
from python_worker import CELERY, NIXIE, ROOT, Result, measure, measure_program

TYPESCRIPT_ROWS = [(1, 3000), (8, 25000), (100, 25000)]  # the concurrency, and the jobs in a run
CPU_RATIO_MAX = 1.5
PYTHON_CONCURRENCY = 8
PYTHON_JOBS = 3000
DRAMATIQ = """
import signal, dramatiq
from dramatiq.brokers.redis import RedisBroker
broker = RedisBroker(url=address)
dramatiq.set_broker(broker)
actor = dramatiq.actor(job, queue_name=f"jobs-{os.getpid()}")
for number in range(jobs):
    actor.send(number)
dramatiq.Worker(broker, worker_threads=concurrency).start()
signal.pause()
"""


def add_rates(table: Table, point: str, line: str, ours: list[Result], peers: list[Result]) -> None:
    table.add_rates(point, line, [result.rate for result in ours], [result.rate for result in peers], None)


def point_typescript(settings: Any, table: Table) -> None:
    from lib import libraries, sdk  # need pytest, unlike the other points

    libraries.compile_typescript()
    program = sdk.javascript(ROOT / "bench/workers/typescript")
    with Nixie(settings) as nixie, Redis(settings) as redis:
        for concurrency, jobs in TYPESCRIPT_ROWS:
            ours, peers = pairs(settings, *(
                functools.partial(measure_program, settings, [*program, library], {}, f"127.0.0.1:{port}", concurrency, settings.scaled(jobs))
                for library, port in (("nixie", nixie.port), ("bullmq", redis.port))))
            add_rates(table, "typescript", f"empty jobs, concurrency {concurrency}; peer: BullMQ", ours, peers)
            ratios = [a.cpu_us / b.cpu_us for a, b in zip(ours, peers, strict=True)]
            own_us, peer_us = (count(statistics.median(result.cpu_us for result in results)) for results in (ours, peers))
            table.add("typescript", "  the worker's µs of CPU per job", own_us, peer_us, spread(ratios), f"<= {CPU_RATIO_MAX}",
                      statistics.median(ratios) <= CPU_RATIO_MAX)


def point_python_peers(settings: Any, table: Table) -> None:
    from lib import sdk

    def compare(name: str, source: str, folder: str, address: str) -> None:
        pinned = ROOT / "tests/libraries/python" / folder
        sdk.python(pinned)
        run = functools.partial(measure, settings, concurrency=PYTHON_CONCURRENCY, jobs=settings.scaled(PYTHON_JOBS))
        with Nixie(settings) as nixie:
            ours, peers = pairs(settings, lambda: run(NIXIE.replace("HANDLER", "function"), ROOT / "clients/nixie-queue", nixie.address),
                                lambda: run(source, pinned / "build", address))
        add_rates(table, "python-peers", f"empty jobs, concurrency {PYTHON_CONCURRENCY}; peer: {name}", ours, peers)

    with Redis(settings) as redis:
        compare("Dramatiq", DRAMATIQ, "tasks", f"redis://127.0.0.1:{redis.port}")
    with Rabbit(settings) as rabbit:
        compare("Celery", CELERY.replace("QUEUE_TYPE", "quorum").replace("PREFETCH", "4"), "celery", f"amqp://127.0.0.1:{rabbit.amqp_port}")
