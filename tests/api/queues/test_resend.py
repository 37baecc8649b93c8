"""A seek that only resends, and the plan of every seek."""
import json

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client, at
from lib.server import run
from lib.webhooks import Endpoint, eventually

HOUR = 3600


@pytest.fixture
def client(start):
    return Client(start("--push-allow", "127.0.0.1"), now=at(0))


def seek(queue, expect=200, **body):
    reply = queue.client.post(queue.path + "/seek", body)
    assert reply.status == expect, reply
    return reply.json


def counts(reply):
    return reply["discarded"], reply["restored"]


def advance(client, second):
    client.now = at(second)
    client.get("/queues")


def deliver(queue, second, payload="x", **fields):
    advance(queue.client, second)
    message = queue.enqueue(payload, **fields)
    queue.succeed(queue.claim())
    return message


def command(client, *args):
    return run(*args, "--server", f"{client.server.host}:{client.server.port}")


def test_resending_webhooks_keeps_an_older_event_that_awaits_a_retry(client):
    with Endpoint() as endpoint:
        queue = client.queue("customer")
        queue.put(push={"url": endpoint.url}, retention={"succeeded_seconds": 168 * HOUR},
                  backoff={"kind": "fixed", "base_seconds": 30 * HOUR, "jitter": "none"})
        queue.enqueue("monday")
        endpoint.take().respond(500)
        eventually(lambda: queue.counts()["processing"] == 0)
        advance(client, 24 * HOUR)
        queue.enqueue("tuesday")
        first = endpoint.take().respond()
        eventually(lambda: queue.counts()["succeeded"] == 1)
        plan = command(client, "seek", "customer", at(24 * HOUR), "--discard", "--dry-run", "-o", "table").stdout
        assert "permanently discards 1 unfinished message and sends 1 message again. Retention reaches" in plan

        for target in [at(24 * HOUR)], ["--id", first.headers["webhook-id"]]:
            done = command(client, "seek", "customer", *target, "--yes", "--json")
            assert counts(json.loads(done.stdout)) == (0, 1) and "discards 0 unfinished messages" in done.stderr
            again = endpoint.take().respond()
            assert again.body == b"tuesday" and again.headers["webhook-id"] != first.headers["webhook-id"]
            eventually(lambda: queue.counts()["succeeded"] == 1)
        advance(client, 30 * HOUR)
        assert endpoint.take().respond().body == b"monday"
        eventually(lambda: queue.counts()["succeeded"] == 2)


@pytest.mark.parametrize("order", ["none", "block"])
def test_a_resend_leaves_every_unfinished_message_as_it_is(client, order):
    queue = client.queue("orders")
    queue.put(order=order, backoff={"kind": "fixed", "base_seconds": HOUR, "jitter": "none"})
    queue.enqueue("older", delay_seconds=HOUR)
    deliver(queue, 1, "delivered", key="k")
    queue.enqueue("retrying")
    queue.fail(queue.claim())
    queue.dead("dead")
    queue.enqueue("held", key="k")
    held = queue.claim()
    before = [m for m in queue.all() if m["payload"] != "delivered"]
    assert counts(seek(queue, time=at(1), resend_only=True)) == (0, 1)
    assert counts(seek(queue, time=at(1), resend_only=True)) == (0, 0)
    assert [m for m in queue.all() if m["payload"] != "delivered"] == before
    if order == "block":
        assert queue.claim() is None
    queue.succeed(held)
    assert queue.claim()["payload"] == "delivered"
    client.check_conservation()


def test_one_message_is_resent_by_its_id(client):
    queue = client.queue("orders")
    wanted = [deliver(queue, 0, payload) for payload in "abc"][1]
    for _ in range(2):
        assert counts(seek(queue, id=wanted["id"])) == (0, 1)
        seek(queue, 409, id=wanted["id"])
        [again] = queue.claim_many(9)
        assert queue.succeed(again)["payload"] == "b"
    seek(queue, 409, id=queue.dead()["id"])
    seek(queue, 404, id=deliver(client.queue("other"), 0)["id"])


def test_an_archive_supplies_a_resend(client):
    client.put("/topics/events", {})
    client.queue("history").put(archive={}, ttl_seconds=100)
    queue = client.queue("orders")
    queue.put(retention={"succeeded_max": 0})
    for name in "history", "orders":
        client.put(f"/topics/events/subscriptions/{name}", {})
    client.post("/topics/events/messages", [{"payload": payload} for payload in "abc"])
    first, second = (queue.succeed(m) for m in queue.claim_many(2))
    advance(client, 10)
    assert counts(seek(queue, id=second["publish_id"])) == (0, 1)
    plan = seek(queue, time=at(0), resend_only=True, dry_run=True)
    assert counts(plan) == counts(seek(queue, time=at(0), resend_only=True)) == (0, 1) and plan["retention_reaches"]
    assert [m["payload"] for m in queue.claim_many(9)] == ["c", "b", first["payload"]]
    assert not seek(queue, time=at(-1), dry_run=True)["retention_reaches"]
    advance(client, 150)
    assert [seek(queue, time=at(second), dry_run=True)["retention_reaches"] for second in (0, 60)] == [False, True]


def test_a_resend_pushes_no_message_out_of_a_full_queue(client):
    queue = client.queue("orders")
    queue.put()
    assert client.put("/policies/short", {"pattern": "orders", "definition": {"max-length": 1}}).status < 300
    deliver(queue, 0)
    queue.enqueue("waiting")
    seek(queue, 429, time=at(0), resend_only=True)
    assert queue.claim()["payload"] == "waiting"


def test_a_plan_changes_nothing_and_its_fence_spares_later_messages(client):
    queue = client.queue("orders")
    deliver(queue, 0)
    queue.batch([{"payload": "x"}] * 1000)
    queue.batch([{"payload": "x"}] * 500)
    audit = client.audit()
    plan = seek(queue, time="now", dry_run=True)
    assert counts(plan) == (1500, 0) and queue.counts()["pending"] == 1500 and client.audit() == audit
    queue.enqueue("later")
    assert seek(queue, time="now", fence=plan["fence"]) == {"discarded": 1500, "restored": 0}
    assert queue.claim()["payload"] == "later"


@pytest.mark.parametrize("retention", [{"succeeded_seconds": 100}, {"succeeded_max": 1}])
def test_a_plan_knows_what_retention_has_removed(client, retention):
    def reaches(second):
        return seek(queue, time=at(second), dry_run=True)["retention_reaches"]

    queue = client.queue("orders")
    queue.put(retention=retention)
    deliver(queue, 10)
    assert reaches(0) and not reaches(-2 * HOUR)
    deliver(queue, 200)
    advance(client, 210)
    assert not reaches(10) and reaches(201)
    queue.put(retention={"succeeded_seconds": HOUR})
    assert not reaches(10)
    client.close()
    client.server.restart()
    assert not reaches(10) and reaches(201)
    assert "Retention does not reach back that far" in command(client, "seek", "orders", at(10), "--yes").stderr


@pytest.mark.parametrize("body", [{"id": 1, "time": "now"}, {"id": 0}, {"id": 1, "resend_only": False}, {"snapshot": ""},
                                  {"time": "now", "snapshot": "s"}, {"resend_only": True}, {"time": "now", "dry_run": 1}])
def test_invalid_request(queue, body):
    queue.enqueue()
    seek(queue, 422, **body)


def test_a_snapshot_needs_permission(start):
    admin = Client(start(env={"NIXIE_TOKEN": SERVER_TOKEN}), token=SERVER_TOKEN)
    admin.queue("orders").put()
    seek(grant(admin, "operate", queues=["orders"]).queue("orders"), 403, snapshot="snapshot:other", dry_run=True)
    seek(admin.queue("orders"), 404, snapshot="snapshot:other")


@pytest.mark.parametrize("arguments, status", [
    ({"x-max-length": 9}, 409), ({"x-max-length-bytes": 99}, 409), ({}, 200), ({"x-max-length": 9, "x-nixie-keep": True}, 200),
    ({"x-max-length": 9, "x-overflow": "reject-publish"}, 200), ({"x-max-length": 9, "x-dead-letter-exchange": "amq.fanout"}, 200)])
def test_a_resend_is_refused_if_a_later_publish_could_drop_a_message_for_it(client, arguments, status):
    client.post("/definitions", {"queues": [{"name": "orders", "durable": True, "auto_delete": False, "arguments": arguments}]})
    queue = client.queue("orders")
    delivered = deliver(queue, 0)
    seek(queue, status, id=delivered["id"], dry_run=True)
    reply = seek(queue, status, time=at(0), resend_only=True)
    if status == 409:
        assert "drops its oldest messages" in reply["detail"] and counts(seek(queue, time=at(0))) == (0, 1)


@pytest.mark.parametrize("names", [("history", "orders"), ("orders", "history")])
@pytest.mark.parametrize("route", ["/queues/orders/messages", "/topics/other/messages"])
def test_an_archive_extends_the_reach_only_for_the_messages_that_it_received(client, names, route):
    def send(second, path="/topics/events/messages"):
        advance(client, second)
        client.post(path, [{"payload": "x"}] * 2)
        for message in queue.claim_many(9):
            queue.succeed(message)

    def reaches(second):
        return seek(queue, time=at(second), resend_only=True, dry_run=True)["retention_reaches"]

    queue = client.queue("orders")
    queue.put(retention={"succeeded_max": 0})
    client.queue("history").put(archive={}, ttl_seconds=HOUR)
    for topic, subscribers in ("events", names), ("other", ["orders"]):
        client.put(f"/topics/{topic}", {})
        for name in subscribers:
            client.put(f"/topics/{topic}/subscriptions/{name}", {})
    send(10)
    assert counts(seek(queue, time=at(0), resend_only=True)) == (0, 2)
    send(15)
    assert reaches(5)
    send(20, route)
    assert not reaches(5)
    send(30)
    send(40)
    assert not reaches(20) and reaches(31)
    client.close()
    client.server.restart()
    assert not reaches(20)


@pytest.mark.parametrize("limit", ["max_messages", "max_bytes"])
def test_a_resend_that_does_not_fit(client, limit):
    queue = client.queue("orders")
    for _ in range(2):
        queue.batch([{"payload": "x"}] * 1000)
        queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(1000)])
    queue.enqueue("x")
    queue.put(**{limit: 2001})
    assert seek(queue, time=at(0), resend_only=True, dry_run=True)["fits"]
    queue.put(**{limit: 1501})
    plan = seek(queue, time=at(0), resend_only=True, dry_run=True)
    assert (plan["restored"], plan["fits"], plan["room"]) == (2000, False, 1500)
    assert "only 1,500 of" in command(client, "seek", "orders", at(0), "--dry-run", "-o", "table").stdout
    done = command(client, "seek", "orders", at(0), "--yes")
    assert done.returncode != 0 and "only 1,500 of" in done.stderr and "later time" in done.stderr and queue.counts()["pending"] == 1

    detail = seek(queue, 429, time=at(0), resend_only=True)["detail"]
    sent = queue.counts()["pending"] - 1
    assert sent > 0 and detail.endswith(f"messages already sent again: {sent}")
    assert seek(queue, 429, time=at(0), dry_run=True) and "already" not in seek(queue, 429, time=at(0))["detail"]


def test_a_webhook_id_resends_only_its_own_event(client):
    def resend(webhook_id):
        return command(client, "seek", "customer", "--id", webhook_id, "--yes")

    def receive():
        webhook_id = endpoint.take().respond().headers["webhook-id"]
        eventually(lambda: queue.counts()["succeeded"] == 1)
        return webhook_id

    with Endpoint() as endpoint:
        queue = client.queue("customer")
        queue.put(push={"url": endpoint.url})
        queue.enqueue("event")
        first = receive()
        number = first.split("_")[2]
        assert "no such message" in resend(f"msg_{'0' * 16}_{number}").stderr
        assert resend(f"msg_0_{number}").returncode == 2
        seek(queue, 422, webhook_id=f"msg_0_{number}")
        seek(queue, 422, webhook_id=first, id=1)
        assert resend(first).returncode == 0
        second = receive()
        assert resend(second).returncode == 0
        receive()
        assert "use its latest id or webhook-id, or its publish_id" in resend(second).stderr
