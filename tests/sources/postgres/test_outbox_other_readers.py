"""A second reader of a table is noticed, and an application that deletes its own rows is not mistaken for one."""
import json

from lib.alerting import Timeline, bodies, receiver
from lib.observe import eventually, findings
from lib.outbox import Shop, write_secrets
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
        shop = open_shop("--alerts-private", "--alerts-server", json.dumps([receiver(endpoint)]), test_clock=True)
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


def test_a_restored_server_pauses_only_beside_another_reader(shop, start, tmp_path):
    shop.wait(state="running")
    assert (done := run("--server", f"127.0.0.1:{shop.server.port}", "backup", tmp_path / "backup")).returncode == 0, done
    assert (done := run("restore", tmp_path / "backup", tmp_path / "restored")).returncode == 0, done
    restored = Shop(start(*write_secrets(tmp_path / "secrets"), data=tmp_path / "restored", test_clock=False), shop.database)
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
