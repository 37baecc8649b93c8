"""The policy member `retry_rejected`."""
import contextlib
import json

import pika
import pytest

from lib.client import Client
from lib.observe import eventually

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}
BREAKER = {"min_outcomes": 2, "open_seconds": 3600}


@pytest.fixture
def orders(broker, queue):
    with contextlib.closing(Client(broker)) as client:
        yield client.queue(queue)


def publish(channel, name, body="order", **headers):
    channel.basic_publish("", name, body, pika.BasicProperties(headers=headers))


def reject_all(channel, orders, requeue=False, error_class=None):
    """Returns the number of deliveries."""
    for count in range(50):
        method = channel.basic_get(orders.name)[0]
        if method is None:
            return count
        if error_class:
            assert orders.client.post(orders.path + "/errors", {"sole_delivery": True, "error_class": error_class, "error": "no"}).status == 204
        channel.basic_reject(method.delivery_tag, requeue=requeue)
    pytest.fail("the message is redelivered without end")


@pytest.mark.parametrize("requeue", [False, True])
@pytest.mark.parametrize("headers, error_class", [({}, None), ({}, "Timeout"), ({"task": "bill", "id": "1", "argsrepr": "()"}, None)])
def test_the_last_attempt_has_the_cause_of_a_plain_rejection(channel, orders, requeue, headers, error_class):
    publish(channel, orders.name, **headers)
    assert reject_all(channel, orders, error_class=error_class) == 1
    orders.put(retry_rejected=True, backoff=NO_BACKOFF, max_retries=4)
    publish(channel, orders.name, **headers)
    assert reject_all(channel, orders, requeue, error_class) == 4
    assert [(group["reason"], group["count"]) for group in orders.groups()] == [("rejected", 2)]


@pytest.mark.parametrize("error_class, status", [("Invalid", "dead"), ("Timeout", "pending")])
def test_rules_and_the_backoff_apply(channel, orders, error_class, status):
    orders.put(retry_rejected=True, backoff={"kind": "fixed", "base_seconds": 3600}, rules=[{"error": "Invalid", "action": "dead"}])
    publish(channel, orders.name)
    assert reject_all(channel, orders, error_class=error_class) == 1
    assert [message["status"] for message in orders.all()] == [status]


def dramatiq(**options):
    return {"body": json.dumps({"actor_name": "bill", "message_id": "1", "options": options})}


UNLOCK = {"task": "celery.chord_unlock", "id": "1"}
FAULT = {"x-exception-message": "down", "x-exception-stacktrace": "java.io.IOException: down", "x-original-exchange": "",
         "x-original-routingKey": "orders"}


@pytest.mark.parametrize("policy, target_policy, original, copy, state", [
    ({}, {"role": "delay"}, {}, {"retries": 1}, "open"),
    ({}, {}, {}, FAULT, "open"),
    ({}, {"error_queue": True}, {}, FAULT, "open"),
    ({}, {}, dramatiq(), dramatiq(retries=1, eta=5), "open"),
    ({"retry_rejected": False}, {}, {}, {"retries": 1}, "closed"),
    ({"breaker": BREAKER | {"error": "Timeout"}}, {}, {}, {"retries": 1}, "closed"),
    ({}, {}, {}, {}, "closed"),  # the next stage of a pipeline
    ({}, {}, dramatiq(retries=1, eta=5), dramatiq(retries=1), "closed"),
    ({}, {}, UNLOCK, UNLOCK | {"retries": 1}, "closed")])
def test_the_breaker_counts_republished_failures(channel, orders, policy, target_policy, original, copy, state):
    orders.put(**{"retry_rejected": True, "breaker": BREAKER} | policy)
    orders.client.queue(orders.name + ".next").put(**target_policy)
    for _ in range(2):
        publish(channel, orders.name, **original)
        method = channel.basic_get(orders.name)[0]
        publish(channel, orders.name + ".next", **copy)
        channel.basic_ack(method.delivery_tag)
    channel.basic_qos()
    assert ((orders.info()["breaker"] or {}).get("state", "closed"), orders.counts()["succeeded"]) == (state, 2)


def test_a_message_that_was_republished_and_rejected_is_not_retried_twice(channel, orders):
    orders.put(retry_rejected=True, backoff=NO_BACKOFF, breaker=BREAKER | {"min_outcomes": 1})
    publish(channel, orders.name)
    method = channel.basic_get(orders.name)[0]
    publish(channel, orders.name, retries=1)
    channel.basic_reject(method.delivery_tag, requeue=False)
    channel.basic_qos()
    assert (orders.info()["breaker"]["state"], orders.counts()["pending"]) == ("open", 1)


@pytest.mark.parametrize("has_exchange", [False, True])
@pytest.mark.parametrize("change, is_retried", [
    ({}, False), ({"error_class": "Timeout"}, False), ({"headers": {"task": "bill", "id": "1", "argsrepr": "()"}}, False),
    ({"error_class": "Timeout", "rules": [{"error": "Timeout", "action": "release"}]}, False),
    ({"requeue": True}, True), ({"retry_rejected": True}, True)], ids=str)
def test_a_rejection_is_final_whatever_was_reported(channel, orders, has_exchange, change, is_retried):
    work = orders.client.queue(f"{orders.name}.work")
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": orders.name}
    channel.queue_declare(work.name, durable=True, arguments=route if has_exchange else None)
    work.put(protect=True, retry_rejected=change.get("retry_rejected"), rules=change.get("rules"),
             backoff={"kind": "fixed", "base_seconds": 3600, "jitter": "none"})
    publish(channel, work.name, **change.get("headers", {}))
    assert reject_all(channel, work, change.get("requeue", False), change.get("error_class")) == 1
    assert (work.counts()["pending"], work.info()["dead_letters"]) == ((1, 0) if is_retried else (0, 1))


@pytest.mark.parametrize("error_class", [None, "Timeout"])
def test_final_rejections_open_a_declared_breaker(channel, orders, error_class):
    orders.put(protect=True, breaker=BREAKER)
    for _ in range(5):
        publish(channel, orders.name)
    assert reject_all(channel, orders, error_class=error_class) == 2
    assert (orders.counts()["dead"], orders.counts()["pending"]) == (2, 3)


def test_the_doctor_names_a_dramatiq_hook_that_asks_for_no_retry(channel, orders):
    def advice():
        return [finding["fix"] for finding in orders.client.get(f"/doctor?queue={orders.name}").json["findings"] if finding["code"] == "D04"]
    orders.put(protect=True)
    publish(channel, orders.name, **dramatiq())
    assert (reject_all(channel, orders), advice()) == (1, [])
    publish(channel, orders.name, **dramatiq())
    assert (reject_all(channel, orders, error_class="Timeout"), advice()) == (1, ["upgrade the Python library in the workers"])
    orders.put(protect=True, retry_rejected=True)
    assert advice() == []


def test_final_rejections_accepts_only_true_and_is_not_stored(orders):
    orders.put(final_rejections=True)
    assert "final_rejections" not in orders.info()["policy"]
    refusal = orders.client.put(orders.path, {"final_rejections": False})
    assert refusal.status == 422 and "retry_rejected" in refusal.json["errors"][0]["message"]


def test_a_requeue_before_a_final_rejection_makes_no_second_cause(channel, orders):
    def has_rejected_both():
        orders.client.post(f"{orders.path}/resume")  # the protection holds a lone retry
        if method := channel.basic_get(orders.name)[0]:
            channel.basic_reject(method.delivery_tag, requeue=False)
        return orders.counts()["dead"] == 2
    orders.put(protect=True, backoff=NO_BACKOFF)
    for _ in range(2):
        publish(channel, orders.name)
    channel.basic_reject(channel.basic_get(orders.name)[0].delivery_tag, requeue=True)
    eventually(has_rejected_both)
    assert [cause["count"] for cause in orders.groups()] == [2]
