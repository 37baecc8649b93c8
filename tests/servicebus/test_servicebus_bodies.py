"""A value or sequence body is JSON for filters, masks and the display."""
import json

from lib.servicebus import message

CARD = "4000-0000-0000-0002"


def test_a_map_body(amqp, queue):
    body = {"order": 61000, "card": CARD, "items": [{"sku": "A-1"}]}
    amqp.sender(queue.name).send(message(body))
    (shown,) = queue.list(q="payload.items.sku:A-1 text:61000")
    assert (shown["decoded"]["format"], shown["decoded"]["value"]) == ("amqp", body)
    assert queue.list(q="-payload.order:61000") == []
    queue.put(mask=["payload.card"])
    (shown,) = queue.list(q="payload.order:61000")
    assert shown["decoded"]["value"] == {**body, "card": "[masked]"} and CARD not in json.dumps(shown)
    assert amqp.receiver(queue.name).receive().body == body
