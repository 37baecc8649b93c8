"""GET /groups/{key}/differences. tests/unit/test_differences.c covers the statistics."""
import base64
import gzip
import json
import random

import pika
import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client, at
from lib.server import Server


def order(rng, **changes):
    """A payload whose fields have nothing to do with its outcome."""
    return {"price": 19.9, "country": rng.choice(["DE", "FR", "US"]), "amount": rng.randrange(100, 1000),
            "address": {"zip": str(rng.randrange(10000, 99999)), "city": rng.choice("ABC")},
            "items": [{"sku": rng.choice("ABCDE"), "count": 1} for _ in range(2)], **changes}


def message(payload, **fields):
    if isinstance(payload, bytes):
        return {"payload_base64": base64.b64encode(payload).decode(), **fields}
    return {"payload": payload if isinstance(payload, str) else json.dumps(payload), **fields}


def work(queue, messages, fails, **claim):
    """Enqueues and settles the messages. `fails` tells by index which ones die."""
    queue.batch(messages)
    failure = {"action": "fail", "permanent": True, "error": "boom"}
    claimed = queue.claim_many(len(messages), **claim)
    queue.settle([{"id": m["id"], **(failure if fails(i) else {"action": "succeed"})} for i, m in enumerate(claimed)])


def mix(queue, bad, good=lambda rng: message(order(rng))):
    """Every fourth of 120 messages is bad, and dies."""
    rng = random.Random(1)
    work(queue, [bad(rng) if i % 4 == 3 else good(rng) for i in range(120)], lambda i: i % 4 == 3)


def compare(queue):
    (group,) = queue.groups()
    reply = queue.client.get(f"/groups/{group['key']}/differences")
    assert reply.status == 200, reply
    return reply.json


def statements(queue):
    return [f"{d['field']} {d['description']}" for d in compare(queue)["differences"]]


def test_an_object_that_only_letters_have_stands_for_its_members(queue):
    mix(queue, lambda rng: message(order(rng, coupon={"kind": "gift", "code": "X1", "issuer": "shop"})))
    assert [s for s in statements(queue) if "coupon" in s] == ["payload.coupon is present"]


def test_a_value_with_both_shares(queue):
    rng = random.Random(1)
    work(queue, [message(order(rng, country="BR" if i % 6 == 5 or i in (1, 2, 3) else "DE")) for i in range(120)], lambda i: i % 6 == 5)
    assert compare(queue) == {"letters": 20, "succeeded": 100, "differences": [
        {"field": "payload.country", "kind": "value", "value": "BR", "description": 'is "BR"', "filter": 'payload.country:"BR"',
         "letters": {"matching": 20, "compared": 20}, "succeeded": {"matching": 3, "compared": 100}}]}


def without_address(rng):
    return message({name: value for name, value in order(rng).items() if name != "address"})


CASES = {
    "payload.address.zip is missing": lambda rng: message(order(rng, address={"city": rng.choice("ABC")})),
    "payload.address is missing": without_address,
    "payload.address is null": lambda rng: message(order(rng, address=None)),
    "payload.amount is a string": lambda rng: message(order(rng, amount=str(rng.randrange(1000)))),
    "payload.amount is at most -1": lambda rng: message(order(rng, amount=-rng.randrange(1, 4))),
    "payload.price is at least 20.5": lambda rng: message(order(rng, price=20.5 + rng.randrange(3))),
    "payload.amount is 12345678901234567891": lambda rng: message(order(rng, amount=12345678901234567891)),
    "payload.coupon is present": lambda rng: message(order(rng, coupon=str(rng.random()))),
    "payload.items is []": lambda rng: message(order(rng, items=[])),
    "payload.items.*.count is missing": lambda rng: message(order(rng, items=[{"sku": rng.choice("ABCDE"), "count": 1},
                                                                              {"sku": rng.choice("ABCDE")}])),
    r'payload."a.b \"c\"" is "*\n1..2"': lambda rng: message(order(rng, **{'a.b "c"': "*\n1..2"})),
    "payload is not JSON": lambda rng: message(json.dumps(order(rng))[:-1]),
    'header.tenant is "acme"': lambda rng: message(order(rng), headers={"tenant": "acme", "x-exception-message": "boom"}),
    'key is "k7"': lambda rng: message(order(rng), key="k7"),
    'content_type is "text/xml"': lambda rng: message(order(rng), properties={"content_type": "text/xml"}),
    "size is at least 1000 bytes": lambda rng: message(json.dumps(order(rng)).ljust(1000 + rng.randrange(3))),
}


@pytest.mark.parametrize("statement", CASES)
def test_only_the_real_difference_is_reported(queue, statement):
    mix(queue, CASES[statement])
    (difference,) = (d for d in compare(queue)["differences"] if d["field"] != "size" or statement.startswith("size"))
    assert f"{difference['field']} {difference['description']}" == statement
    assert (difference["letters"], difference["succeeded"]) == ({"matching": 30, "compared": 30}, {"matching": 0, "compared": 90})
    if difference["filter"]:
        assert len(queue.letters(difference["filter"], limit=100)) == 30


def test_the_largest_difference_is_first(queue):
    mix(queue, lambda rng: message(order(rng, **{"country": "BR"} if rng.random() < 0.6 else {}), headers={"tenant": "acme"}))
    assert statements(queue) == ['header.tenant is "acme"', 'payload.country is "BR"']


@pytest.mark.parametrize("wrap, field", [
    (lambda body: gzip.compress(json.dumps(body).encode()), "payload.country"),
    (lambda body: {"TopicArn": "arn", "Message": json.dumps(body)}, "payload.country"),
    (lambda body: {"data": json.dumps(body)}, "payload.data.country"),
    (lambda body: [[1, body], {}, None], "payload.args.1.country"),
])
def test_wrapped_payloads_are_compared_decoded(queue, wrap, field):
    mix(queue, lambda rng: message(wrap(order(rng, country="BR"))), lambda rng: message(wrap(order(rng))))
    assert [d["filter"] for d in compare(queue)["differences"]] == [f'{field}:"BR"']
    assert len(queue.letters(f'{field}:"BR"', limit=100)) == 30


def test_an_outage_has_no_differences(queue):
    """Counters and timestamps are higher in the letters, but explain nothing."""
    rng = random.Random(2)
    work(queue, [message(order(rng, id=1000 + i, at=1.7e9 + i + rng.random() * 5)) for i in range(800)], lambda i: i >= 500)
    assert compare(queue) == {"letters": 200, "succeeded": 400, "differences": []}


def test_successes_come_from_the_time_of_the_letters(queue):
    rng = random.Random(3)
    work(queue, [message(order(rng, day="Monday")) for _ in range(500)], lambda i: i % 10 == 9)
    work(queue, [message(order(rng, day="Tuesday")) for _ in range(500)], lambda i: False)
    assert compare(queue) == {"letters": 50, "succeeded": 400, "differences": []}


def test_later_successes_fill_the_sample(queue):
    work(queue, [message("x", idempotency_key=f"k{i}") if i % 2 else message("x") for i in range(60)], lambda i: i in (10, 30))
    assert compare(queue) == {"letters": 2, "succeeded": 58, "differences": []}


def test_redriven_letters_are_no_successes_to_compare_with(queue):
    work(queue, [message("x")] * 10, lambda i: True)
    queue.replay(queue.letters()[0])
    queue.succeed(queue.claim())
    assert compare(queue) == {"letters": 9, "succeeded": 0, "differences": []}


def test_large_payloads_are_compared_by_size(queue):
    work(queue, [message("x")] * 100, lambda i: False)
    for _ in range(4):
        queue.dead("x" * 600_000)
    assert statements(queue) == ["size is at least 600000 bytes"]


def test_payloads_that_subscriptions_share(client, queue):
    topic = f"/topics/{queue.name}"
    client.put(topic, {})
    for name in (queue.name, f"{queue.name}-other"):
        client.queue(name).put()
        client.put(f"{topic}/subscriptions/{name}", {})
    client.post(f"{topic}/messages", [message({"pad": "x" * 20_000, "kind": i % 2}) for i in range(40)])
    queue.settle([{"id": m["id"], **({"action": "fail", "permanent": True} if i % 2 else {"action": "succeed"})}
                  for i, m in enumerate(queue.claim_many(40))])
    assert statements(queue) == ["payload.kind is 1"]


def test_a_rejection_over_amqp_adds_no_differences(amqp_server):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", amqp_server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("differences-dlq", durable=True)
        channel.queue_declare("differences", durable=True,
                              arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "differences-dlq"})
        for i in range(40):
            channel.basic_publish("", "differences", "{}", pika.BasicProperties(headers={"tenant": i % 2}))
            tag = channel.basic_get("differences")[0].delivery_tag
            channel.basic_reject(tag, requeue=False) if i % 2 else channel.basic_ack(tag)
    assert statements(Client(amqp_server).queue("differences")) == ["header.tenant is 1"]


def test_worker_and_version(queue):
    for worker, version, failures in (("a", "1.4", 0), ("b", "1.4", 0), ("b", "1.5", 15), ("c", "1.5", 15)):
        work(queue, [message("x")] * 20, lambda i, failures=failures: i < failures, worker=worker, worker_version=version)
    (difference,) = compare(queue)["differences"]
    assert (difference["filter"], difference["succeeded"]) == ('version:"1.5"', {"matching": 10, "compared": 50})
    work(queue, [message("x")] * 200, lambda i: True, worker="broken", worker_version="1.4")
    assert statements(queue)[0] == 'worker is "broken"'


def test_workers_of_another_time_are_not_compared(start):
    client = Client(start())
    queue = client.queue("orders")
    for minutes, worker, failures in ((0, "old", 0), (30, "current", 20), (59, "new", 0)):
        client.get("/queues", now=at(60 * minutes))
        work(queue, [message("x")] * 60, lambda i, failures=failures: i < failures, worker=worker, worker_version=worker)
    assert compare(queue) == {"letters": 20, "succeeded": 160, "differences": []}


@pytest.mark.parametrize("mask, expected", [
    ("payload.address", ['payload.country is "BR"']),
    ("payload.country", ['payload.address.zip is "00000"']),
    ("payload", []),
])
def test_a_mask_of_the_letters_alone_is_no_difference(client, queue, mask, expected):
    dlq = client.queue(f"{queue.name}-dlq")
    dlq.put(mask=[mask])
    queue.put(dead_target={"queue": dlq.name})
    mix(queue, lambda rng: message(order(rng, country="BR", address={"zip": "00000", "city": rng.choice("ABC")})))
    assert statements(queue) == expected


def test_access_to_a_dead_letter_queue_is_not_enough(tmp_path):
    with Server(tmp_path / "data", "--token", SERVER_TOKEN, test_clock=False) as server:
        admin = Client(server, token=SERVER_TOKEN)
        admin.queue("dlq").put()
        admin.queue("orders").put(dead_target={"queue": "dlq"})
        mix(admin.queue("orders"), without_address)
        path = f"/groups/{admin.groups()[0]['key']}/differences"
        assert [grant(admin, "read", queues=[name]).get(path).status for name in ("orders", "dlq", "other")] == [200, 403, 404]
