"""Copies of messages that have left a queue with a mask."""
import json

from lib.observe import eventually

IBAN, HIDDEN = "ACCOUNT-of-Ann", "[masked]"
MASK = ["payload.customer.iban", "header.auth*"]
PAYLOAD = json.dumps({"customer": {"iban": IBAN}, "n": 1})


def die(queue, payload=PAYLOAD, error=f"no account {IBAN} here", error_class="Invalid", **fields):
    queue.enqueue(payload, **fields)
    return queue.fail(queue.claim(), permanent=True, error_class=error_class, error=error)


def redrive(source, to, **fields):
    plan = {"queue": source.name, "all": True, "to": to.name, "sample": 0, "force": True, **fields}
    assert source.client.post("/redrives", plan).status == 202
    eventually(lambda: to.list(status="pending"))


def redrive_out_of_a_masked_queue(client):
    """Leaves a message in `work` that has a first origin, and whose origin alone names the masked queue."""
    first, work, masked, left, right = (client.queue(name) for name in ("first", "work", "masked", "left", "right"))
    assert client.put("/topics/dead", {}).status == 201
    for subscriber in (left, right):
        assert client.put(f"/topics/dead/subscriptions/{subscriber.name}", {}).status == 201
    first.put()
    work.put(protocols={"amqp": {"arguments": {"x-dead-letter-exchange": "dead"}}})
    masked.put(mask=MASK)

    die(first, error="failed")
    redrive(first, work)
    work.fail(work.claim(), permanent=True)
    left.succeed(left.claim())
    right.fail(right.claim(), permanent=True)
    redrive(right, masked, patch=[{"op": "set", "path": "payload.n", "value": 2}])  # its copy keeps only the first origin
    masked.fail(masked.claim(), permanent=True)
    redrive(masked, work)


def check_that_a_fan_out_keeps_the_mask(client):
    work = client.queue("work")
    work.fail(work.claim(), permanent=True)
    for subscriber in ("left", "right"):
        [letter] = [m for m in client.queue(subscriber).all() if json.loads(m["payload"])["n"] == 2]
        assert json.loads(letter["payload"])["customer"] == {"iban": HIDDEN}
