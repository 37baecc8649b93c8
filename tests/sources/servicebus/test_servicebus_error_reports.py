"""A worker on another Service Bus namespace reports its errors by MessageId."""
from lib.client import encode
from lib.observe import eventually
from lib.servicebus_broker import DEAD


def test_the_full_name_tells_subscriptions_of_two_topics_apart(nixie, broker):
    def report(name):
        return nixie.request("POST", f"/queues/{encode(name)}/errors", {"message_id": "order-1", "error": name}).status

    paths = [broker.subscribe(f"{broker.work}-{topic}", "billing") for topic in ("orders", "refunds")]
    for path in paths:
        broker.put(path + DEAD, [path], properties={"message_id": "order-1"})
    assert report(paths[0]) == 202
    nixie.collect(2, dead=paths)
    assert report(paths[1]) in (202, 204)
    eventually(lambda: {m["payload"]: m["last_error"] for m in nixie.letters()} == {path: path for path in paths})
    assert report("billing") == 409
