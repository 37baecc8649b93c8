"""A second reader of a table is noticed, and an application that deletes its own rows is not mistaken for one."""
import json

import psycopg
import pytest

from lib.alerting import Timeline, bodies, server_pager
from lib.observe import eventually, findings
from lib.outbox import PASSWORD, Shop, write_secrets
from lib.server import run
from lib.webhooks import Endpoint


def warns(shop):
    return "another reader" in (shop.status()["warning"] or "")


def delete_after_the_read(shop):
    """The deletion commits only when the source has stored the row, and waits for its lock."""
    database = shop.database
    with database.connect() as other:
        shop.client.post("/sources/shop/pause")
        shop.wait(state="paused")
        consumed = shop.status()["consumed"]
        database.insert({"payload": "x"})
        other.execute("DELETE FROM nixie_outbox")
        shop.client.post("/sources/shop/resume")
        shop.wait(consumed=consumed + 1)


def test_rows_that_keep_disappearing_warn_and_page(open_shop):
    with Endpoint(200) as endpoint:
        shop = open_shop(*server_pager(endpoint), test_clock=True)
        line = Timeline(shop.server)
        shop.add()
        for _ in range(3):
            for _ in range(3):
                delete_after_the_read(shop)
            shop.database.insert({"payload": "intact"})
            shop.database.wait_until_empty()
            line.wait(600)
        assert (warns(shop), shop.status()["lost"], line.alerts()) == (False, 0, [])

        for _ in range(7):
            delete_after_the_read(shop)
        eventually(lambda: warns(shop) and shop.status()["lost"] >= 5)
        assert findings(shop.client)["D63"] == "critical"
        line.wait(10, 10)
        line.await_delivery()
        assert "another reader" in json.dumps(bodies(endpoint))
        line.wait(600)
        eventually(lambda: not warns(shop))


def warnings_of(reply):
    return [note["message"] for note in reply["notes"] if "nother" in note["message"]]


def test_two_servers_notice_each_other_until_one_stops_reading(shop, open_shop):
    shop.wait(state="running")
    assert warnings_of(shop.add(query="?dry_run=true")) == []
    second = open_shop()
    eventually(lambda: warnings_of(second.add(query="?dry_run=true", outbox="public.nixie_outbox")))
    second.add()
    eventually(lambda: warns(shop) and warns(second))
    second.client.post("/sources/shop/pause")
    eventually(lambda: not warns(shop))


def test_seeing_another_reader_pages_although_no_row_is_missing(shop, open_shop):
    with Endpoint(200) as endpoint:
        second = open_shop(*server_pager(endpoint), test_clock=True)
        line = Timeline(second.server)
        second.add()
        eventually(lambda: warns(second))
        eventually(lambda: line.wait(10) or line.alerts())
        line.await_delivery()
        assert "another reader" in json.dumps(bodies(endpoint)) and second.status()["lost"] == 0


@pytest.fixture
def start_restored(shop, start, tmp_path):
    """Starts a server from a backup of `shop`."""
    shop.wait(state="running")
    assert (done := run("--server", f"127.0.0.1:{shop.server.port}", "backup", tmp_path / "backup")).returncode == 0, done
    assert (done := run("restore", "--replace", tmp_path / "backup", tmp_path / "restored")).returncode == 0, done
    return lambda: Shop(start(*write_secrets(tmp_path / "secrets"), data=tmp_path / "restored", test_clock=False), shop.database)


def test_a_restored_server_pauses_if_its_rows_keep_disappearing(shop, start_restored):
    shop.server.stop()
    restored = start_restored()
    for _ in range(5):
        restored.wait(state="running", lost=0)
        delete_after_the_read(restored)
    restored.wait(state="paused", lost=5)


def test_a_restored_server_does_not_take_its_predecessors_last_statement_for_a_reader(shop, start_restored, database):
    """A pool keeps that session. The lock delays the restored server's first look until just after the statement."""
    sessions = "FROM pg_stat_activity WHERE usename = 'nixie' AND datname = current_database()"
    query = f"SELECT max(split_part(query, '*/', 1)) {sessions} AND strpos(query, '/*') = 1"
    comments = []
    eventually(lambda: comments.append(database.execute(query)) or comments[-1])
    shop.server.stop()
    database.insert_numbered(1)
    with psycopg.connect(database.url(), password=PASSWORD, autocommit=True) as pooled:
        with database.connect() as locker:
            locker.execute("LOCK nixie_outbox")
            restored = start_restored()
            eventually(lambda: database.execute(f"SELECT count(*) {sessions} AND wait_event_type = 'Lock'"))
            pooled.execute(f"{comments[-1]}*/ SELECT 1")
        restored.wait(state="running", consumed=1, warning=None)


def test_a_restored_server_pauses_only_beside_another_reader(shop, start_restored):
    restored = start_restored()
    restored.wait(state="paused")
    shop.database.insert_numbered(5)
    shop.database.wait_until_empty()
    assert (len(shop.payloads()), restored.status()["consumed"]) == (5, 0)

    shop.server.stop()
    eventually(lambda: shop.database.execute("SELECT count(*) FROM pg_stat_activity WHERE usename = 'nixie' "
                                             "AND datname = current_database()") == 1)
    shop.database.insert_numbered(1)
    eventually(lambda: restored.client.post("/sources/shop/resume") and restored.status()["consumed"] == 1)


def test_a_database_that_hides_its_sessions_is_read(open_shop, database):
    database.execute("REVOKE SELECT ON pg_stat_activity FROM PUBLIC")
    shop = open_shop()
    shop.add()
    database.insert_numbered(1)
    shop.wait(state="running", consumed=1, lag=0, errors=0)
