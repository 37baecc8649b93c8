"""`protect` does not retry a failure that Celery has made final."""
import contextlib
import json
import pickle
import zlib

import pika
import pytest

from lib.client import Client

HEADERS = {"task": "charge", "id": "1"}
REFUND = [{"task": "refund", "args": [], "options": {}}]
NOTE = "The task has declared this failure final.\n"


@pytest.fixture
def tasks(broker, queue):
    with contextlib.closing(Client(broker)) as client:
        tasks = client.queue(queue)
        tasks.put(protect=True, backoff={"kind": "fixed", "base_seconds": 3600})
        yield tasks


def receive(channel, tasks, body, headers=HEADERS):
    channel.basic_publish("", tasks.name, body, pika.BasicProperties(headers=headers))
    return channel.basic_get(tasks.name)[0].delivery_tag


def status_after_rejection(channel, tasks, body, headers=HEADERS, requeue=False, detail="KeyError: 'rate'\n"):
    tag = receive(channel, tasks, body, headers)
    report = {"sole_delivery": True, "error_class": "KeyError", "error": "rate", "detail": detail}
    assert tasks.client.post(tasks.path + "/errors", report).status == 204
    channel.basic_reject(tag, requeue=requeue)
    channel.basic_qos()
    return tasks.all()[-1]["status"]


def task(errbacks):
    return ["errbacks"], {}, {"callbacks": None, "errbacks": errbacks, "chain": None, "chord": None}


def protocol_1(errbacks):
    return {"task": "charge", "id": "1", "args": [], "errbacks": errbacks}


def pickled(protocol, *args):
    return lambda errbacks: pickle.dumps((args, *task(errbacks)[1:]), protocol)


FORMATS = {
    "json": (lambda errbacks: json.dumps(task(errbacks)), HEADERS),
    "compressed": (lambda errbacks: zlib.compress(json.dumps(task(errbacks)).encode()), HEADERS),
    "protocol 1": (lambda errbacks: json.dumps(protocol_1(errbacks)), {}),
    "pickle 2": (pickled(2), HEADERS),
    "pickle 2 with many objects": (pickled(2, *map(str, range(300))), HEADERS),
    "pickle 4": (pickled(4, "no errbacks", []), HEADERS),
    "pickled protocol 1": (lambda errbacks: pickle.dumps(protocol_1(errbacks), 4), {}),
}


@pytest.mark.parametrize("body, headers", FORMATS.values(), ids=FORMATS)
def test_a_task_with_error_callbacks_is_dead_at_once(channel, tasks, body, headers):
    assert status_after_rejection(channel, tasks, body(None), headers) == "pending"
    assert status_after_rejection(channel, tasks, body(REFUND), headers) == "dead"
    assert [(group["reason"], group["error_class"]) for group in tasks.groups()] == [("rejected", "KeyError")]


def test_the_hook_can_report_a_failure_as_final(channel, tasks):
    assert status_after_rejection(channel, tasks, json.dumps(task(None)), detail="KeyError: 'rate'\n" + NOTE) == "dead"


@pytest.mark.parametrize("is_declared, method, status", [(True, "basic_nack", "dead"), (True, "basic_reject", "pending"),
                                                         (False, "basic_nack", "pending")])
def test_a_client_can_declare_its_nacks_final(broker, tasks, is_declared, method, status):
    parameters = pika.ConnectionParameters("127.0.0.1", broker.amqp_port, client_properties={"x-nixie-final-nack": is_declared})
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        getattr(channel, method)(receive(channel, tasks, "order"), requeue=False)
    assert [message["status"] for message in tasks.all()] == [status]


def test_a_requeued_task_is_retried(channel, tasks):
    assert status_after_rejection(channel, tasks, json.dumps(task(REFUND)), requeue=True) == "pending"


def test_retry_rejected_brings_the_retries_back(channel, tasks):
    tasks.put(protect=True, retry_rejected=True, backoff={"kind": "fixed", "base_seconds": 3600})
    assert status_after_rejection(channel, tasks, json.dumps(task(REFUND)), detail="KeyError: 'rate'\n" + NOTE) == "pending"


def test_the_breaker_sees_final_failures(channel, tasks):
    tasks.put(protect=True, breaker={"min_outcomes": 2, "open_seconds": 3600})
    for _ in range(2):
        assert status_after_rejection(channel, tasks, json.dumps(task(REFUND))) == "dead"
    assert tasks.info()["breaker"]["state"] == "open"
