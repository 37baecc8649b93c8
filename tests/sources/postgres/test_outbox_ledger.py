"""Each committed row becomes exactly one message, in order, through faults of both servers and of the network between them."""
import contextlib
import json
import pathlib
import random
import subprocess
import threading
import time

import psycopg
import pytest

from lib import postgres as postgres_module
from lib import sdk
from lib.cluster import Cluster
from lib.false_clock import FalseClock
from lib.hung_disk import HungDisk
from lib.kafka import free_ports
from lib.kafka_client import shared_broker, unique
from lib.observe import eventually
from lib.outbox import Database, Shop, write_secrets
from lib.server import environment

QUEUES = ["orders-a", "orders-b"]
INSERT = "INSERT INTO nixie_outbox (queue, message) VALUES (%s, %s)"
GORM_INSERT = f"INSERT INTO nixie_outbox (uuid, created_at, queue, message) VALUES ('{0:032}', now(), %s, %s)"
MIGRATIONS = pathlib.Path(__file__).with_name("migrations")


@pytest.fixture
def database():
    """On a server of its own, which the test may kill."""
    with postgres_module.running(free_ports(1)[0]) as server:
        yield Database(server)


class Ledger:
    """Writers insert each job together with a row of the table `orders`, which is the truth even if a commit's reply is lost."""

    def __init__(self, database, insert=INSERT):
        self.insert = insert
        self.database, self.writers, self.is_stopping = database, [], threading.Event()
        self.times, self.rollbacks = {}, 0  # by job: when its transaction began and ended
        database.execute("CREATE TABLE orders (job text, queue text)")

    @contextlib.contextmanager
    def writing(self):
        self.is_stopping.clear()
        threads = [threading.Thread(target=self.write, args=(len(self.writers) + n,)) for n in range(4)]
        self.writers += threads
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            self.is_stopping.set()
            for thread in threads:
                thread.join()

    def write(self, writer):
        chance, number = random.Random(writer), 0
        while not self.is_stopping.wait(0.05):
            with contextlib.suppress(psycopg.OperationalError), self.database.connect() as connection:
                while not self.is_stopping.wait(0.01):
                    number += 1
                    self.transact(connection, chance, [f"{writer}.{number}.{n}" for n in range(chance.randint(1, 3))])

    def transact(self, connection, chance, jobs):
        began = time.monotonic()
        self.times.update(dict.fromkeys(jobs, (began, float("inf"))))
        for job in jobs:
            queue = chance.choice(QUEUES)
            connection.execute("INSERT INTO orders VALUES (%s, %s)", [job, queue])
            connection.execute(self.insert, [queue, json.dumps({"payload": job})])
        time.sleep(0.4 if chance.random() < 0.02 else 0)
        if chance.random() < 0.1:
            connection.rollback()
            self.rollbacks += 1
        else:
            connection.commit()
            self.times.update(dict.fromkeys(jobs, (began, time.monotonic())))

    def check(self, shop):
        self.database.wait_until_empty()
        assert self.rollbacks > 0 and shop.queue("shop").all() == []
        for queue in QUEUES:
            received = shop.payloads(queue)
            assert sorted(received) == sorted(self.database.execute("SELECT array_agg(job) FROM orders WHERE queue = %s", queue))
            latest_start = 0
            for job in received:
                began, ended = self.times[job]
                assert ended >= latest_start, f"{job} came after a transaction that began when it had ended"
                latest_start = max(latest_start, began)


def await_progress(shop, rows=50):
    before = shop.status()["consumed"]
    eventually(lambda: shop.status()["consumed"] >= before + rows, 120)


def freeze_before_a_delete(network, shop):
    """Returns once Nixie has stored rows that it cannot delete."""
    network.has_failed.clear()
    network.edit_request = lambda data: network.fail("stall") or b"" if b"; DELETE FROM" in data else data
    assert network.has_failed.wait(60)
    network.edit_request = bytes
    assert shop.database.count() > 0


def test_one_server(start, database, network, tmp_path):
    clock, ledger = FalseClock(tmp_path / "clock"), Ledger(database)
    shop = Shop(start(*write_secrets(tmp_path / "secrets"), test_clock=False, env=clock.env), database)
    shop.add(url=database.url(port=network.route(database.postgres.port)))
    with ledger.writing():
        for _ in range(5):
            await_progress(shop)
            shop.server.restart(kill=True)
        for _ in range(2):
            await_progress(shop)
            database.postgres.kill()
            database.postgres.start()

        await_progress(shop)
        freeze_before_a_delete(network, shop)
        assert "has not answered" in shop.wait(state="failing")["error"]
        network.restore()

        await_progress(shop)
        freeze_before_a_delete(network, shop)
        shop.server.kill()
        clock.shift("+1d")
        network.restore()
        shop.server.start()
        await_progress(shop)
    database.wait_until_empty()
    database.execute("ALTER TABLE nixie_outbox ALTER id RESTART")
    with ledger.writing():
        await_progress(shop)
        shop.server.restart(kill=True)
        await_progress(shop)
    ledger.check(shop)


@pytest.mark.parametrize("tool, build, insert", [("alembic", sdk.python, INSERT), ("knex", sdk.javascript, INSERT),
                                                 ("gorm", sdk.go, GORM_INSERT)], ids=["alembic", "knex", "gorm"])
def test_a_table_of_an_orm_in_a_local_time_zone(open_shop, database, network, tmp_path, tool, build, insert):
    database.execute("DROP TABLE nixie_outbox; CREATE ROLE owner LOGIN SUPERUSER PASSWORD 'secret';"
                     f"ALTER DATABASE {database.name} SET timezone = 'America/New_York'")
    subprocess.run([*build(MIGRATIONS / tool, tmp_path), database.url().replace("nixie@", "owner:secret@")], env=environment(),
                   check=True, timeout=120)
    database.execute("GRANT SELECT, DELETE ON nixie_outbox TO nixie")
    shop, ledger = open_shop(), Ledger(database, insert)
    shop.add(url=database.url(port=network.route(database.postgres.port)))
    with ledger.writing():
        await_progress(shop)
        freeze_before_a_delete(network, shop)
        shop.server.kill()
        network.restore()
        shop.server.start()
        await_progress(shop)
        database.postgres.kill()
        database.postgres.start()
        await_progress(shop)
    ledger.check(shop)


def test_the_promotion_of_a_streaming_replica(open_shop, database):
    """The primary shuts down under load, and first sends every commit to the replica."""
    shop, ledger, primary = open_shop(), Ledger(database), database.postgres
    with postgres_module.replica_of(primary, free_ports(1)[0]) as replica:
        shop.add(url=f"postgres://nixie@127.0.0.1:{primary.port},127.0.0.1:{replica.port}/{database.name}?target_session_attrs=read-write")
        with ledger.writing():
            await_progress(shop, 200)
            primary.stop()
            assert replica.query("SELECT pg_promote()") == "t"
            database.postgres = replica
            await_progress(shop, 200)
        ledger.check(shop)


def test_a_failover(database, network, tmp_path):
    ledger = Ledger(database)
    with shared_broker() as kafka, contextlib.ExitStack() as stack:
        cluster = Cluster(tmp_path, kafka, unique(), *write_secrets(tmp_path / "secrets"), nodes=2)
        stack.callback(cluster.stop)
        cluster.init()
        shop = Shop(cluster.start().leader(), database)
        eventually(lambda: shop.put(url=database.url(port=network.route(database.postgres.port))).status < 300, 120)
        with ledger.writing():
            await_progress(shop)
            assert database.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = 'nixie'") == 1
            freeze_before_a_delete(network, shop)
            shop.server.kill()
            network.restore()
            shop.server = cluster.wait_for_leader(other_than=shop.server)
            cluster.start()

            await_progress(shop)
            former = shop.server
            former.pause()  # it wakes up with its connection, when another node leads
            shop.server = cluster.wait_for_leader(other_than=former)
            cluster.wait_for_answer(shop.server)
            await_progress(shop)
            former.resume()
            await_progress(shop, 500)
        ledger.check(shop)


def test_undeleted_rows_are_not_repeated_behind_more_rows_than_there_are_receipts(open_shop, database, network):
    shop = open_shop()
    shop.add(url=database.url(port=network.route(database.postgres.port)))
    with database.connect() as large:
        large.execute("""INSERT INTO nixie_outbox (queue, message) SELECT 'orders-large', '{"payload": ""}' FROM generate_series(1, 70000)""")
        shop.wait(state="running")
        database.execute("REVOKE DELETE ON nixie_outbox FROM nixie")
        database.insert({"payload": "once"})
        shop.wait(state="failing", consumed=1)
        shop.server.kill()
    database.execute("GRANT DELETE ON nixie_outbox TO nixie")
    shop.server.start()
    database.wait_until_empty()
    assert shop.payloads() == ["once"] and shop.queue("orders-large").counts()["pending"] == 70000


@pytest.mark.parametrize("runs", [1, 2])
def test_new_rows_with_the_ids_of_stored_ones_are_not_deleted_unread(open_shop, database, runs):
    """With two runs of the sequence, the ids in the receipts are not ascending."""
    shop = open_shop()
    shop.add()
    for run in range(runs + 1):
        if run == runs:
            shop.server.kill()
        database.execute("ALTER TABLE nixie_outbox ALTER id RESTART")
        database.insert_numbered(3, first=3 * run)
        if run == runs:
            shop.server.start()
        database.wait_until_empty()
    assert shop.payloads() == [str(n) for n in range(3 * runs + 3)]


def test_a_row_is_not_deleted_before_it_is_durable(open_shop, database, tmp_path):
    disk = HungDisk(tmp_path)
    shop = open_shop(env=disk.env)
    shop.add()
    shop.wait(state="running")
    disk.hang()
    database.insert({"payload": "x"})
    time.sleep(2)
    assert database.count() == 1
    disk.recover()
    database.wait_until_empty()


def test_a_backlog_is_stored_at_most_two_batches_ahead_of_its_deletion(open_shop, database):
    """A lock holds up the second deletion. Meanwhile a low id commits, and then a later transaction."""
    shop = open_shop()
    with database.connect() as slow, database.connect() as locker:
        slow.execute("""INSERT INTO nixie_outbox (queue, message) VALUES ('orders-late', '{"payload": "first"}')""")
        database.insert_numbered(6000)
        locker.execute("SELECT FROM nixie_outbox WHERE id = 1500 FOR UPDATE")
        shop.add()
        eventually(lambda: database.execute("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"))
        slow.commit()
        database.insert({"payload": "second"}, queue="orders-late")
        time.sleep(1)
        assert 2000 <= shop.status()["consumed"] <= 3000
    database.wait_until_empty()
    assert shop.payloads("orders-late") == ["first", "second"]
    assert shop.payloads() == [str(n) for n in range(6000)]


def test_a_backlog_survives_kills_and_lost_connections(open_shop, database):
    shop = open_shop()
    database.insert_numbered(40_000)
    shop.add()
    for step, remaining in enumerate(range(35_000, 0, -10_000)):
        eventually(lambda limit=remaining: database.count() <= limit)
        if step % 2:
            shop.server.restart(kill=True)
        else:
            database.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'nixie' AND datname = current_database()")
    database.wait_until_empty()
    assert shop.payloads() == [str(n) for n in range(40_000)]
