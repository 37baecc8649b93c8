"""An outbox in PostgreSQL: a backlog beside a bare loop, jobs beside River, the latency of rows and lookups, and the idle source.

The database has its default settings, so it flushes each commit. Every run has a new database. With an old transaction, a snapshot from
before the run keeps PostgreSQL from removing any row that the run deletes or updates.
"""
import contextlib
import functools
import itertools
import json
import pathlib
import random
import statistics
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from harness import PAYLOAD_BYTES, Nixie, Table, Trouble, count, note, pairs, process_cpu_seconds, settle_down, spread

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.append(str(ROOT / "tests"))

ARGUMENTS = json.dumps({"text": "x" * (PAYLOAD_BYTES - len('{"text": ""}'))})
CONCURRENCY = 1000
LOOKUPS = 500
RUN_SECONDS_MAX = 600


class Bench:
    def __init__(self, settings: Any, postgres: Any) -> None:
        self.settings, self.postgres = settings, postgres
        self.program = pathlib.Path(settings.dir) / "outbox"
        subprocess.run(["go", "build", "-o", self.program, "."], cwd=ROOT / "bench/outbox", check=True)

    def url(self, database: Any, user: str = "postgres") -> str:
        return f"postgres://{user}@/{database.name}?host={self.postgres.host}"

    @contextlib.contextmanager
    def database(self, has_old_transaction: bool = False) -> Iterator[Any]:
        from lib.outbox import Database  # needs pytest and psycopg, unlike the other points

        database = Database(self.postgres)
        subprocess.run([self.program, "migrate", self.url(database)], check=True)
        with database.connect() as old:
            if has_old_transaction:
                old.execute("SELECT pg_current_xact_id()")
            yield database
        self.postgres.query(f"DROP DATABASE {database.name} WITH (FORCE)")

    def fill(self, database: Any, table: str, rows: int) -> None:
        if table == "nixie_outbox":
            database.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'jobs', %s FROM generate_series(1, %s::int)",
                             json.dumps({"payload": ARGUMENTS}), rows)
        else:
            database.execute("INSERT INTO river_job (kind, args, max_attempts) SELECT 'job', %s, 3 FROM generate_series(1, %s::int)",
                             ARGUMENTS, rows)
        self.postgres.query(f"VACUUM ANALYZE {table}", database.name)
        self.postgres.query("CHECKPOINT")

    def add_source(self, server: Nixie, database: Any) -> None:
        server.request("PUT", "/sources/shop?probe=false", {"url": self.url(database, "nixie"), "outbox": "nixie_outbox", "allow": ["jobs"]})

    @contextlib.contextmanager
    def worker(self, kind: str, address: str, jobs: int) -> Iterator[Callable[[], object]]:
        """Yields a function that waits until the worker has run all jobs."""
        with subprocess.Popen([self.program, kind, address, str(CONCURRENCY), str(jobs)], stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout
                yield process.stdout.readline
            finally:
                process.kill()


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + RUN_SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            raise Trouble("the run did not finish")
        time.sleep(0.02)


def counts(server: Nixie) -> Any:
    return json.loads(server.request("GET", "/queues/jobs"))["counts"]


def measure_backlog(bench: Bench, table: Table, rows: int, has_old_transaction: bool) -> None:
    overheads = []

    def run_source() -> float:
        with bench.database(has_old_transaction) as database, Nixie(bench.settings) as server:
            bench.fill(database, "nixie_outbox", rows)
            server.request("PUT", "/queues/jobs", {"lease_seconds": 30})
            before, began = server.memory()["VmRSS"], time.monotonic()
            bench.add_source(server, database)
            wait_until(lambda: counts(server)["pending"] == rows)
            seconds = time.monotonic() - began
            overheads.append(server.memory()["VmHWM"] - before - 64 * rows)
            database.wait_until_empty()
        note(f"source: {count(rows / seconds)} rows/s")
        return rows / seconds

    def run_bare() -> float:
        with bench.database(has_old_transaction) as database:
            bench.fill(database, "nixie_outbox", rows)
            began = time.monotonic()
            subprocess.run([bench.program, "drain", bench.url(database)], check=True)
            rate = rows / (time.monotonic() - began)
        note(f"bare loop: {count(rate)} rows/s")
        return rate

    ours, bare = pairs(bench.settings, run_source, run_bare)
    ratios = [a / b for a, b in zip(ours, bare, strict=True)]
    condition = ", old transaction" if has_old_transaction else ""
    table.add("outbox", f"a backlog of {count(rows)} rows{condition}; peer: a bare loop", f"{count(statistics.median(ours))}/s",
              f"{count(statistics.median(bare))}/s", spread(ratios), ">= 0.5", statistics.median(ratios) >= 0.5)
    table.add("", "  peak memory beyond 64 bytes for each pending message", f"{statistics.median(overheads) / 1e6:.0f} MB")


def measure_jobs(bench: Bench, table: Table, jobs: int, has_old_transaction: bool) -> None:
    """From committed rows until the success of every job is durable."""
    def run_nixie() -> float:
        with bench.database(has_old_transaction) as database, Nixie(bench.settings) as server:
            bench.fill(database, "nixie_outbox", jobs)
            began = time.monotonic()
            with bench.worker("nixie", server.address, jobs) as wait:
                bench.add_source(server, database)
                wait()
                wait_until(lambda: counts(server)["succeeded"] == jobs)
                return jobs / (time.monotonic() - began)

    def run_river() -> float:
        with bench.database(has_old_transaction) as database:
            bench.fill(database, "river_job", jobs)
            began = time.monotonic()
            with bench.worker("river", bench.url(database), jobs) as wait:
                wait()
                wait_until(lambda: not database.execute("SELECT EXISTS (SELECT FROM river_job WHERE state IN ('available', 'running'))"))
                return jobs / (time.monotonic() - began)

    ours, river = pairs(bench.settings, run_nixie, run_river)
    condition = ", old transaction" if has_old_transaction else ""
    table.add("outbox", f"{count(jobs)} jobs with a Go worker{condition}; peer: River", f"{count(statistics.median(ours))}/s",
              f"{count(statistics.median(river))}/s", spread([a / b for a, b in zip(ours, river, strict=True)]))


def lone_row_ms(server: Nixie, connection: Any) -> float:
    """From before the commit until a worker that waits has the message."""
    with server.connect() as worker:
        worker.request("POST", "/queues/jobs/claim", json.dumps({"wait_seconds": 20, "lease_seconds": 3600}),
                       {"Content-Type": "application/json"})
        time.sleep(random.uniform(0.05, 0.15))
        began = time.monotonic()
        connection.execute("""INSERT INTO nixie_outbox (queue, message) VALUES ('jobs', '{"payload": "x"}')""")
        if not json.load(worker.getresponse())["claimed"]:
            raise Trouble("the row did not arrive")
        return (time.monotonic() - began) * 1000


def lookup_ms(server: Nixie, queue: str, connection: Any = None) -> float:
    """The median of sequential lookups. With a connection to the database, each follows the commit of its own row."""
    times = []
    with server.connect() as http:
        for _ in range(LOOKUPS):
            uid = uuid.uuid4().hex if connection else "stored"
            if connection:
                connection.execute("INSERT INTO nixie_outbox (queue, message) VALUES (%s, %s)", [queue, json.dumps({"payload": "x", "uid": uid})])
            began = time.perf_counter()
            reply = json.loads(server.request("GET", f"/queues/{queue}/uids/{uid}", connection=http))
            times.append((time.perf_counter() - began) * 1000)
            if "outbox_behind" in reply:
                raise Trouble("the source was behind")
    return statistics.median(times)


@contextlib.contextmanager
def started(settings: Any) -> Iterator[Bench]:
    from lib import postgres  # needs pytest, unlike the other points

    with postgres.running(settings=["log_min_messages=panic"]) as server:
        yield Bench(settings, server)


def point_outbox(settings: Any, table: Table) -> None:
    with started(settings) as bench:
        measure_backlog(bench, table, settings.scaled(1_000_000), False)


def point_outbox_jobs(settings: Any, table: Table) -> None:
    with started(settings) as bench:
        for has_old_transaction in False, True:
            measure_jobs(bench, table, settings.scaled(100_000), has_old_transaction)


def point_outbox_unvacuumed(settings: Any, table: Table) -> None:
    with started(settings) as bench:
        measure_backlog(bench, table, settings.scaled(300_000), True)


def point_outbox_uids(settings: Any, table: Table) -> None:
    with started(settings) as bench, bench.database() as database, Nixie(settings) as server, database.connect(autocommit=True) as writer:
        bench.add_source(server, database)
        for queue in "jobs", "other":
            server.request("POST", f"/queues/{queue}/messages", {"payload": "x", "uid": "stored"})
        for condition, connection in ("with an empty table", None), ("directly after its commit", writer):
            ours, other = pairs(settings, functools.partial(lookup_ms, server, "jobs", connection), lambda: lookup_ms(server, "other"))
            table.add("outbox", f"a lookup by uid {condition}; peer: a queue without an outbox", f"{statistics.median(ours):.2f} ms",
                      f"{statistics.median(other):.2f} ms", spread([a / b for a, b in zip(ours, other, strict=True)]))


def point_outbox_idle(settings: Any, table: Table) -> None:
    with started(settings) as bench, bench.database() as database, Nixie(settings) as server:
        bench.add_source(server, database)
        with database.connect(autocommit=True) as connection:
            times = [lone_row_ms(server, connection) for _ in range(settings.scaled(100))]
        table.add("outbox", "a lone row until its worker has it, median (max)", f"{statistics.median(times):.0f} ms ({max(times):.0f})",
                  target="<= 250 ms", met=max(times) <= 250)
        settle_down(server)
        backend = database.execute("SELECT pid FROM pg_stat_activity WHERE usename = 'nixie'")
        seconds, readings = 1 if settings.quick else 5, []
        for _ in range(4):
            readings.append((process_cpu_seconds(server.pid), process_cpu_seconds(backend)))
            time.sleep(seconds)
        ours, theirs = (statistics.median((b - a) / seconds for a, b in itertools.pairwise(side)) for side in zip(*readings, strict=True))
        table.add("outbox", "idle, share of a core; peer: its connection in PostgreSQL", f"{ours:.2%}", f"{theirs:.2%}", target="< 1%",
                  met=ours < 0.01)
