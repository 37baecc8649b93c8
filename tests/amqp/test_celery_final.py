"""The hooks of Celery and Dramatiq ask `protect` for a retry with `basic.reject`, on a connection that declares its nacks final."""
import contextlib

import pika
import pytest

from lib.client import Client

NOTE = "The task has declared this failure final.\n"
WAIT = {"backoff": {"kind": "fixed", "base_seconds": 3600}}


@pytest.fixture
def tasks(broker, queue):
    with contextlib.closing(Client(broker)) as client:
        tasks = client.queue(queue)
        tasks.put(protect=True, **WAIT)
        yield tasks


def status_after(broker, tasks, method, has_hook=True, requeue=False, note=""):
    parameters = pika.ConnectionParameters("127.0.0.1", broker.amqp_port, client_properties={"x-nixie-final-nack": has_hook})
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.basic_publish("", tasks.name, "[[], {}, {}]", pika.BasicProperties(headers={"task": "charge", "id": "1"}))
        tag = channel.basic_get(tasks.name)[0].delivery_tag
        report = {"sole_delivery": True, "error_class": "Timeout", "error": "no reply", "detail": "Timeout: no reply\n" + note}
        assert tasks.client.post(tasks.path + "/errors", report).status == 204
        getattr(channel, method)(tag, requeue=requeue)
    return tasks.all()[-1]["status"]


@pytest.mark.parametrize("has_hook, method, status", [
    (True, "basic_reject", "pending"), (True, "basic_nack", "dead"), (False, "basic_reject", "dead"), (False, "basic_nack", "dead")])
def test_only_the_reject_of_a_hook_asks_for_a_retry(broker, tasks, has_hook, method, status):
    assert status_after(broker, tasks, method, has_hook) == status


def test_the_hook_can_report_a_failure_as_final(broker, tasks):
    assert status_after(broker, tasks, "basic_reject", note=NOTE) == "dead"
    assert [(group["reason"], group["error_class"]) for group in tasks.groups()] == [("rejected", "Timeout")]


@pytest.mark.parametrize("policy", [{}, {"protect": True, "retry_rejected": False}])
def test_only_protect_grants_the_retry(broker, tasks, policy):
    tasks.put(**policy, **WAIT)
    assert status_after(broker, tasks, "basic_reject") == "dead"


def test_a_requeued_task_is_retried(broker, tasks):
    assert status_after(broker, tasks, "basic_reject", requeue=True, note=NOTE) == "pending"


def test_retry_rejected_brings_the_retries_back(broker, tasks):
    tasks.put(protect=True, retry_rejected=True, **WAIT)
    assert status_after(broker, tasks, "basic_nack", note=NOTE) == "pending"


def test_the_breaker_sees_final_failures(broker, tasks):
    tasks.put(protect=True, breaker={"min_outcomes": 2, "open_seconds": 3600})
    for _ in range(2):
        assert status_after(broker, tasks, "basic_nack", note=NOTE) == "dead"
    assert tasks.info()["breaker"]["state"] == "open"
