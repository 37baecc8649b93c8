"""A worker reports its error by the id that its protocol gave it, at any time and wherever the letter is stored."""
import pytest

from lib.client import check_group
from lib.observe import eventually, metric
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Cell
from matrix.places import PLACES

IDS = {
    Http: lambda delivery: str(delivery.receipt["id"]),
    Amqp: lambda delivery: delivery.properties["message_id"],
    Sqs: lambda delivery: delivery.native["MessageId"],
    PubSub: lambda delivery: delivery.native["message_id"],
    ServiceBus: lambda delivery: delivery.receipt.message.id,
}
CELLS = [pytest.param(protocol, place, id=f"{protocol.__name__}-{place.create.__name__}")
         for protocol in IDS for place in PLACES if place.only_for in (None, protocol)]


@pytest.mark.parametrize("protocol, place", CELLS)
def test_an_error_reaches_its_attempt_and_its_cause(node, spare, protocol, place):
    c = Cell(node, spare, protocol, protocol, place)

    def report(delivery, error):
        body = {"message_id": IDS[protocol](delivery), "error_class": "Declined", "error": error, "version": "1.2"}
        assert node.client.post(f"/queues/{c.queue}/errors", body).status in (202, 204)
        eventually(lambda: metric(node.client, "nixie_error_reports_waiting") == 0)

    for is_late in (False, True):
        c.send("x", **({"properties": {"message_id": f"order-{is_late}"}} if protocol is Amqp else {}))
        for error in ("first card", "second card"):
            delivery = c.receive()
            if not is_late:
                report(delivery, error)
            c.worker.fail(c.queue, delivery)
            if is_late:
                report(delivery, error)
        assert c.drain() == []

    letters = c.letters()
    assert [(m["error_class"], m["last_error"]) for m in letters] == [("Declined", "second card")] * 2
    for letter in letters:
        attempts = node.call("GET", f"/queues/{c.queue}/messages/{letter['id']}/attempts")["attempts"]
        assert [a["error"] for a in attempts if a.get("error_class")] == ["first card", "second card"]
    [cause] = node.call("GET", f"/groups?q=queue:{c.queue}&all=yes")["groups"]
    check_group(cause)
    assert (cause["title"], cause["count"], cause["total"], cause["last_hour"]) == ("Declined: second card", 2, 2, 2)
    assert cause["versions"] == [{"version": "1.2", "count": 2, "total": 2}]
