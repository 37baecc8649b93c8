"""A message that is republished, delayed or forwarded keeps its place in its job and in its key
(src/engine/redrive/README.md#successors)."""
import itertools
import json

import pytest

from lib.client import Client, at
from lib.jobs import Jobs, bury, counts, finish
from lib.observe import eventually
from lib.storage import SMALL, compact_past


class Shop:
    """The queue `work`, and the delay queue `wait`, which leads there after ten seconds."""

    def __init__(self, server):
        self.server = server
        self.connect()
        self.work.put()
        self.wait.put(protocols=leads_to("work", **{"x-message-ttl": 10_000}))

    def connect(self):
        self.api = Client(self.server, now=at(0))
        self.jobs, self.work, self.wait = Jobs(self.api), self.api.queue("work"), self.api.queue("wait")

    def restart(self, kill=True):
        self.server.restart(kill)
        self.connect()

    def redrive(self, letters=1, **fields):
        bury(self.work, letters)
        self.job = self.jobs.read_sent(self.jobs.redrive(queue="work", **fields))

    def outcome(self):
        return counts(self.api.get(f"/redrives/{self.job['id']}").json, "open", "succeeded", "died_again")


def leads_to(queue, **more):
    return {"amqp": {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue, **more}}}


@pytest.fixture
def shop(start):
    shop = Shop(start(*SMALL))
    yield shop
    shop.api.check_conservation()


@pytest.mark.parametrize("copy, outcome", [
    ({"headers": {"x-retry-count": 1}}, (1, 0, 0)),
    ({"headers": {"Attempt": "2"}}, (1, 0, 0)),
    ({"headers": {"NServiceBus.FailedQ": "work"}}, (0, 0, 1)),
    ({}, (1, 0, 0)),
    ({"headers": {"retries": 0, "retry-at": 1_800_000_000}}, (1, 0, 0)),
    ({"headers": {"retries": 1}, "payload": "other"}, (0, 1, 0)),
    ({"headers": {"retries": 1}, "key": "other"}, (0, 1, 0))])
def test_which_copy_takes_over(shop, copy, outcome):
    shop.redrive()
    original = shop.work.claim()
    shop.restart()
    shop.wait.enqueue(**copy)
    shop.work.succeed(original)
    shop.restart()
    assert shop.outcome() == outcome


@pytest.mark.parametrize("last, end", [({"NServiceBus.ProcessingEnded": "now"}, (0, 1, 0)), ({}, (0, 0, 0)), ({"retries": 1}, (0, 0, 0))])
def test_an_audit_copy_is_a_success_and_a_parked_one_is_not(shop, last, end):
    shop.redrive()
    for destination, more, outcome in (shop.work, {}, (1, 0, 0)), (shop.api.queue("unread"), last, end):
        message = shop.work.claim()
        destination.enqueue(headers={"NServiceBus.Retries": "1", **more})
        shop.work.succeed(message)
        assert shop.outcome() == outcome


def test_each_of_many_equal_messages_has_one_successor(shop):
    shop.redrive(300, sample=0)
    for retries in 1, 2:
        claimed = shop.work.claim_many(300)
        for _ in range(6):
            shop.work.batch([{"payload": "x", "headers": {"retries": retries}}] * 50)
        shop.work.settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in claimed])
        assert shop.outcome() == (300, 0, 0)
    finish(shop.work, "fail", 100, permanent=True)
    finish(shop.work)
    assert shop.outcome() == (0, 200, 100)
    assert {letter["death"]["redrive_count"] for letter in shop.work.letters()} == {1}


def test_a_retry_inherits_the_mask(shop):
    card = '{"card": "4000123412341234"}'
    shop.work.put(mask=["payload.card"])
    shop.work.enqueue(card)
    shop.work.claim()
    assert "4000" not in shop.wait.read(shop.wait.enqueue(card, headers={"retries": 1}))["payload"]


@pytest.mark.parametrize("order", ["block", "park"])
@pytest.mark.parametrize("way", ["same queue", "delay queue", "rejection"])
def test_only_a_republished_retry_with_park_keeps_its_position(shop, order, way):
    shop.work.put(order=order, protocols=leads_to("wait"))
    for event in "created", "paid":
        shop.work.enqueue(event, key="a")
    first = shop.work.claim()
    if way == "rejection":
        shop.work.fail(first, permanent=True)
    else:
        queue, delay = (shop.work, 10) if way == "same queue" else (shop.wait, 0)
        queue.enqueue("created", key="a", headers={"retries": 1}, delay_seconds=delay)
        shop.work.succeed(first)
    shop.restart()
    if order == "block" or way == "rejection":
        assert shop.work.claim()["payload"] == "paid"
        return
    shop.work.put(order=order, max_messages=1)
    assert shop.work.claim(now=at(5)) is None and shop.work.counts()["parked"] == 0
    for event in "created", "paid":
        assert shop.work.succeed(shop.work.claim(now=at(11)))["payload"] == event


@pytest.mark.parametrize("has_dlq", [False, True])
@pytest.mark.parametrize("way", ["work", "wait"])
def test_a_rejected_original_does_not_park_its_retry(shop, way, has_dlq):
    shop.api.queue("dlq").put()
    shop.work.put(order="park", **({"dead_target": {"queue": "dlq"}} if has_dlq else {}))
    for event in "created", "paid":
        shop.work.enqueue(event, key="a")
    shop.work.fail(shop.work.claim(), permanent=True)
    shop.job = shop.jobs.read_sent(shop.jobs.redrive(queue="work"))
    original = shop.work.claim()
    shop.api.queue(way).enqueue("created", key="a", headers={"retries": 1})
    shop.restart()
    shop.work.fail(original, permanent=True)
    shop.restart()
    assert shop.work.counts()["parked"] == 0
    for event in "created", "paid":
        assert shop.work.succeed(shop.work.claim(now=at(11)))["payload"] == event
    assert shop.outcome() == (0, 1, 0)


@pytest.mark.parametrize("taken, seconds, outcome", [(1, 0, (0, 0, 0)), (20, 0, (0, 0, 0)), (20, 3600, (0, 0, 0))])
def test_a_parking_lot_that_was_once_read_is_no_work_queue(shop, taken, seconds, outcome):
    other = shop.api.queue("other")
    other.batch([{"payload": "x"}] * taken)
    finish(other)
    shop.redrive()
    original = shop.work.claim(now=at(seconds))
    other.enqueue(headers={"retries": 1}, now=at(seconds))
    shop.work.succeed(original, now=at(seconds))
    assert shop.outcome() == outcome


def test_a_deleted_retry_releases_its_key(shop):
    shop.work.put(order="park")
    for event in "created", "paid":
        shop.work.enqueue(event, key="a")
    first = shop.work.claim()
    shop.wait.enqueue("created", key="a", headers={"retries": 1})
    shop.work.succeed(first)
    assert shop.work.claim() is None
    shop.wait.delete(discard=True)
    assert shop.work.claim()["payload"] == "paid"


def test_a_parking_lot_with_a_time_to_live_holds_no_key(shop):
    shop.work.put(order="park")
    shop.api.queue("archive").put()
    shop.api.queue("lot").put(protocols=leads_to("archive", **{"x-message-ttl": 10_000}))
    for event in "created", "paid":
        shop.work.enqueue(event, key="a")
    first = shop.work.claim()
    shop.api.queue("lot").enqueue("created", key="a", headers={"retries": 1})
    shop.work.succeed(first)
    assert shop.work.claim()["payload"] == "paid"


def test_a_resent_letter_that_expires_into_a_dlq_is_a_letter(shop):
    shop.api.queue("dlq").put()
    shop.api.queue("idle").put(protocols=leads_to("dlq", **{"x-message-ttl": 10_000}))
    shop.redrive(to="idle")
    assert len(shop.api.queue("idle").letters(now=at(11))) == 1 and shop.outcome() == (0, 0, 1)


@pytest.mark.parametrize("is_rejected", [False, True])
@pytest.mark.parametrize("named", ["work", "wait"])
def test_a_deleted_delay_queue_hands_a_retry_back_to_its_work_queue(shop, is_rejected, named):
    shop.redrive()
    message = shop.work.claim()
    if is_rejected:
        shop.work.put(dead_target={"queue": "wait"})
        shop.work.fail(message, permanent=True)
    else:
        shop.wait.enqueue(headers={"retries": 1})
        shop.work.succeed(message)
    assert shop.api.raw("DELETE", "/api/queues/%2F/wait").status == 204
    shop.restart()
    letter, = shop.work.letters()
    shop.api.queue(named).replay(letter)
    assert shop.work.claim()["id"] == letter["id"]


def test_an_original_that_is_not_acknowledged_keeps_its_redrive_count(shop):
    shop.redrive()
    original = shop.work.claim()
    shop.wait.enqueue(headers={"retries": 1})
    assert shop.work.fail(original, permanent=True)["death"]["redrive_count"] == 1


def test_dramatiq_counts_in_the_payload(shop):
    def task(queue, **options):
        return json.dumps({"queue_name": queue, "actor_name": "bill", "options": options, "message_id": "7f"})

    bury(shop.work, 1, payload=task("work"))
    shop.job = shop.jobs.read_sent(shop.jobs.redrive(queue="work"))
    for copy in task("work.DQ", retries=1, eta=5), task("work", retries=1):
        message = shop.work.claim()
        shop.work.enqueue(copy)
        shop.work.succeed(message)
    assert shop.outcome() == (1, 0, 0)


@pytest.mark.parametrize("argument_bytes", [1, 100_000])
def test_a_redrive_resets_dramatiqs_count(client, queue, argument_bytes):
    task = {"queue_name": "work", "actor_name": "bill", "args": ["x" * argument_bytes], "options": {"max_retries": 20}, "message_id": "7f"}
    bury(queue, 1, payload=json.dumps({**task, "options": {"retries": 20, "max_retries": 20}}))
    jobs = Jobs(client)
    jobs.read_sent(jobs.redrive(queue=queue.name))
    assert json.loads(queue.succeed(queue.claim())["payload"]) == task


@pytest.mark.parametrize("count, members, kept", [(10, {}, 0), (11, {}, 10), (30, {}, 10), (101, {}, 10), (30, {"sample": 0}, 0),
                                                  (2, {"sample": 1}, 1)])
def test_a_sample_keeps_dramatiqs_count(client, queue, count, members, kept):
    bury(queue, count, payload=json.dumps({"actor_name": "bill", "options": {"retries": 20}, "message_timestamp": 1}))
    jobs, options = Jobs(client), []
    assert jobs.plan(queue=queue.name, **members)["sample"] == kept
    jobs.redrive(queue=queue.name, **members)

    def work():
        for message in queue.claim_many(count):
            options.append(json.loads(message["payload"])["options"])
            queue.succeed(message)
        return len(options) == count
    eventually(work)
    assert options == [{"retries": 20}] * kept + [{}] * (count - kept)


def forward_to_two(shop, **second):
    shop.api.put("/topics/events", {})
    for name, policy in ("a", {}), ("b", second):
        shop.api.queue(name).put(**policy)
        assert shop.api.put(f"/topics/events/subscriptions/{name}", {}).status == 201
    shop.api.queue("relay").put(forward_to="events")


@pytest.mark.parametrize("first, second", itertools.product(["succeed", "fail"], repeat=2))
def test_a_fan_out_counts_once(shop, first, second):
    forward_to_two(shop)
    shop.redrive(2, to="relay")
    for queue, verb, is_open in ("a", first, first == "succeed"), ("b", second, False):
        assert len(finish(shop.api.queue(queue), verb, **({"permanent": True} if verb == "fail" else {}))) == 2
        compact_past(shop.server, shop.api.get("/backup").json["first_segment"])
        shop.restart(kill=queue == "b")
        assert shop.outcome() == ((2, 0, 0) if is_open else (0, 0, 2) if "fail" in (first, second) else (0, 2, 0))


def test_a_copy_that_dies_on_arrival_counts(shop):
    forward_to_two(shop, max_messages=1, overflow="dead")
    shop.api.queue("b").enqueue()
    shop.redrive(to="relay")
    assert len(finish(shop.api.queue("a"))) == 1
    shop.restart()
    assert shop.outcome() == (0, 0, 1)


@pytest.mark.parametrize("destination, outcome", [("errors", (0, 0, 1)), ("next-stage", (0, 0, 0))])
def test_a_letter_that_keeps_its_old_failure_headers_can_fail_again(shop, destination, outcome):
    headers = {"NServiceBus.FailedQ": "work"}
    errors = shop.api.queue("errors")
    errors.put(error_queue=True)
    shop.work.enqueue(headers=headers)
    shop.work.fail(shop.work.claim(), permanent=True)
    shop.job = shop.jobs.read_sent(shop.jobs.redrive(queue="work"))
    message = shop.work.claim()
    assert message["headers"] == headers
    shop.api.queue(destination).enqueue(headers=headers)
    shop.work.succeed(message)
    assert shop.outcome() == outcome
