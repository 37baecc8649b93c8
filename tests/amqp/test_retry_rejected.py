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


def celery_task(group="g", **links):
    return {"body": json.dumps([[], {}, {"chord": None, "chain": None} | links]), "task": "price", "id": "1", "group": group}


CALLBACK = {"task": "invoice"}
MEMBER = {"options": {"chord": CALLBACK}}


@pytest.mark.parametrize("task, policy, requeue, status", [
    (celery_task(chord=CALLBACK), {}, False, "dead"),
    (celery_task(None, chain=[MEMBER, {"options": {}}]), {}, False, "dead"),
    (celery_task(None, chain=[{"subtask_type": "chord", "kwargs": {"body": MEMBER}}]), {}, False, "dead"),
    (celery_task() | {"body": "pickled"}, {}, False, "dead"),
    ({"body": json.dumps({"task": "price", "taskset": "g", "chord": CALLBACK})}, {}, False, "dead"),
    (celery_task(chord=CALLBACK), {}, True, "pending"),
    (celery_task(chord=CALLBACK), {"retry_rejected": True}, False, "pending"),
    (celery_task(), {}, False, "pending"),
    (celery_task(None, chain=[{"options": {}}]), {}, False, "pending"),
], ids=["member", "chain in a chord", "nested chord", "pickle", "protocol 1", "requeued", "explicit", "group", "chain"])
def test_protect_does_not_retry_a_task_that_has_failed_its_chord(channel, orders, task, policy, requeue, status):
    orders.put(protect=True, backoff={"kind": "fixed", "base_seconds": 3600}, **policy)
    publish(channel, orders.name, **task)
    assert reject_all(channel, orders, requeue, "Timeout") == 1
    assert [message["status"] for message in orders.all()] == [status]


@pytest.mark.parametrize("has_exchange", [False, True])
@pytest.mark.parametrize("change", [{}, {"error_class": "Timeout"}, {"requeue": True}, {"final_rejections": False}, {"retry_rejected": True},
                                    {"headers": {"task": "bill", "id": "1", "argsrepr": "()"}}], ids=str)
def test_only_a_rejection_without_a_hook_is_final(channel, orders, has_exchange, change):
    work = orders.client.queue(f"{orders.name}.work")
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": orders.name}
    channel.queue_declare(work.name, durable=True, arguments=route if has_exchange else None)
    work.put(protect=True, final_rejections=change.get("final_rejections", True), retry_rejected=change.get("retry_rejected"),
             backoff={"kind": "fixed", "base_seconds": 3600, "jitter": "none"})
    publish(channel, work.name, **change.get("headers", {}))
    assert reject_all(channel, work, change.get("requeue", False), change.get("error_class")) == 1
    assert (work.counts()["pending"], work.info()["dead_letters"]) == ((1, 0) if change else (0, 1))


def test_a_requeue_before_a_final_rejection_makes_no_second_cause(channel, orders):
    def has_rejected_both():
        orders.client.post(f"{orders.path}/resume")  # the protection holds a lone retry
        if method := channel.basic_get(orders.name)[0]:
            channel.basic_reject(method.delivery_tag, requeue=False)
        return orders.counts()["dead"] == 2
    orders.put(protect=True, final_rejections=True, backoff=NO_BACKOFF)
    for _ in range(2):
        publish(channel, orders.name)
    channel.basic_reject(channel.basic_get(orders.name)[0].delivery_tag, requeue=True)
    eventually(has_rejected_both)
    assert [cause["count"] for cause in orders.groups()] == [2]
