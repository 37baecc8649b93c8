"""Searches that run off the event loop give the same results as a plain evaluation, whatever happens meanwhile."""
import json
import random
import socket

import pytest

from lib.client import NOTHING, T0, Client
from lib.server import Server

PROGRESS = {"Nixie-Progress": "yes"}
COUNT = 2600  # more than one page reads


def make_order(rng, n):
    order = {"n": n, "name": rng.choice(["Müller", "Meier", "Иван"]), "items": [{"sku": f"S{rng.randrange(9)}"}]}
    if n % 97 == 0:
        order["padding"] = "x" * 6000  # shared between the copies
    return order


def fail_all(queue, detail):
    while claimed := queue.claim_many(1000, worker="w1"):
        queue.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True, "error": "boom",
                       "detail": detail(json.loads(m["payload"]))} for m in claimed])


def detail_of(order):
    return "frame\n" * (order["n"] % 11 == 0) * 900 + f"in handler_{order['n'] % 5}"  # some exceed the guessed size


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    """The same orders dead in `plain`, moved to a dead-letter queue with a mask from `masked`, and succeeded in `done`."""
    server = Server(tmp_path_factory.mktemp("search") / "data").start()
    client, rng = Client(server, now=T0), random.Random(1)
    client.queue("dlq").put()
    client.queue("masked").put(mask=["payload.name"], dead_target={"queue": "dlq"})
    client.put("/topics/orders", {})
    for name in ("plain", "masked", "done"):
        assert client.put(f"/topics/orders/subscriptions/{name}", {}).status < 300
    orders = [make_order(rng, n) for n in range(COUNT)]
    for start in range(0, COUNT, 650):
        batch = [{"payload": json.dumps(order), "headers": {"odd": order["n"] % 2}} for order in orders[start:start + 650]]
        assert client.post("/topics/orders/messages", batch).status == 201
    for name in ("plain", "masked"):
        fail_all(client.queue(name), detail_of)
    while claimed := client.queue("done").claim_many(1000):
        client.queue("done").settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in claimed])
    yield client, orders
    client.close()
    server.stop()


def numbers(messages):
    return sorted(json.loads(m["payload"])["n"] for m in messages)


def succeeded(queue, q):
    found, page = [], {"next": 0}
    while page["next"] is not None:
        page = queue.client._page(f"{queue.path}/messages", NOTHING, {"status": "succeeded", "q": q, "after": page["next"], "limit": 700})
        found += page["messages"]
    return found


@pytest.mark.parametrize("q, test, reads_name", [
    ("payload.n:2599", lambda o: o["n"] == 2599, False),
    ("payload.n:>1900 header.odd:1", lambda o: o["n"] > 1900 and o["n"] % 2, False),
    ("-payload.items.sku:S3", lambda o: o["items"][0]["sku"] != "S3", False),
    ("payload.padding:x* OR payload.n:5", lambda o: "padding" in o or o["n"] == 5, False),
    ("size:>5000 payload.n:<300", lambda o: "padding" in o and o["n"] < 300, False),
    ("text:MÜLLER", lambda o: o["name"] == "Müller", True),
    ("-payload.name:Иван", lambda o: o["name"] != "Иван", True),
])
def test_pages_totals_plans_and_lists_agree(world, q, test, reads_name):
    client, orders = world
    expected = [o["n"] for o in orders if test(o)]
    assert numbers(client.queue("plain").letters(q, limit=700)) == expected
    assert numbers(succeeded(client.queue("done"), q)) == expected
    assert client.dead(q, total="yes", limit=1)["total"] == len(expected) * (1 if reads_name else 2)
    plan = client.post("/redrives", {"queue": "masked", "filter": q, "dry_run": True}).json
    assert (plan["selected"], plan.get("unjudged", 0)) == ((0, COUNT) if reads_name else (len(expected), 0))


def test_errors_and_terms_that_stay_on_the_loop(world):
    queue = world[0].queue("plain")
    for q in ("text:handler_3", "text:handler_3 worker:w1 message:boom", "text:handler_3 OR worker:w2"):
        assert numbers(queue.letters(q, limit=700, order="oldest")) == list(range(3, COUNT, 5)), q


def test_letters_that_change_during_a_search(start):
    queue = Client(start(), now=T0).queue("q")
    for n in range(0, 8000, 1000):
        queue.batch([{"payload": json.dumps({"n": n + i})} for i in range(1000)])
    fail_all(queue, lambda order: "before")
    first = queue.client.get("/dead?q=text:before&total=yes&limit=1", headers=PROGRESS)
    passed = first.json["matched"]
    assert first.status == 202 and 0 < passed < 7000
    assert queue.client.post("/discards", {"queue": "q", "filter": f"payload.n:<{8000 - passed} payload.n:>99", "why": "test"}).status == 202
    while queue.counts()["dead"] > passed + 100:
        pass
    reply = first
    while reply.status == 202:
        reply = queue.client.get(f"/scans/{first.json['scan']}")
    assert reply.json["total"] == passed + 100


def test_a_client_may_leave_during_a_search(world):
    client = world[0]
    for _ in range(30):
        with socket.create_connection((client.server.host, client.server.port)) as s:
            s.sendall(b"GET /dead?q=text:nothing&total=yes HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert client.get("/healthz").status == 200
    assert client.dead("text:nothing", total="yes")["total"] == 0
