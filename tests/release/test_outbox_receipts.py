"""The receipts that release 0.9 has stored still identify their rows. Needs PostgreSQL."""
import pytest

from lib import postgres
from lib.kafka import free_ports
from lib.outbox import Database, Shop, write_secrets

from .archives import unpack


@pytest.fixture
def database():
    with postgres.running(free_ports(1)[0]) as server:
        yield Database(server)


def test_rows_that_0_9_has_stored_are_not_stored_again(start, database, tmp_path):
    unpack("651b0673", tmp_path, "outbox")
    flags, data = ("--payload-max", "20000", *write_secrets(tmp_path / "secrets")), tmp_path / "outbox"
    shop = Shop(start(*flags, "--outbound", "off", data=data, test_clock=False), database)
    [uuid] = [letter["source"]["offset"] for letter in shop.queue("shop").letters() if letter["payload"] == "not a message"]
    shop.add(query="?probe=false")
    shop.client.post("/sources/shop/pause")
    shop.server.stop()

    def insert_stored_row():
        database.execute("INSERT INTO nixie_outbox (id, uuid, queue, message) OVERRIDING SYSTEM VALUE VALUES (2, %s, 'orders', 'not a message')",
                         uuid)

    insert_stored_row()  # as if 0.9 had been killed before its deletion
    shop.server = start(*flags, data=data, test_clock=False)
    shop.wait(state="paused", repeated=1, lag=0)
    shop.client.post("/sources/shop/resume")
    database.insert_numbered(2)  # the second has the same id, but another uuid
    database.wait_until_empty()
    insert_stored_row()  # as after a restore of the database
    shop.wait(consumed=2, collected=0, repeated=2)
