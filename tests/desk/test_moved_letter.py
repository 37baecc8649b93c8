"""The page of a letter that is stored in a dead-letter queue."""
import pytest

from desk.conftest import Desk
from lib.access import SERVER_TOKEN, grant


@pytest.mark.parametrize("queues", ["orders", "*"])
def test_the_key_is_parked_in_the_source_queue(packages, tmp_path, queues):
    desk = Desk(tmp_path, token=SERVER_TOKEN)
    try:
        desk.client.queue("dlq").put()
        desk.client.queue("orders").put(order="block", dead_target={"queue": "dlq"})
        (letter,) = desk.bury("orders", 1, "Timeout", str, key="customer")
        desk.play("moved_letter", id=letter, token=grant(desk.client, "operate", queues=[queues]).token)
        assert [k["key"] for k in desk.client.get("/queues/orders/parked").json["keys"]] == ["customer"]
    finally:
        desk.server.stop()
