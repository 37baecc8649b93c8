"""Without a key, the protection uses the name of a message's task."""
import base64
import json
import random

import pytest

from lib.crew import Crew

ONE_SECOND = {"kind": "fixed", "base_seconds": 1, "jitter": "none"}


def encoded(value):
    return base64.b64encode(json.dumps(value).encode()).decode()


def wrapped(body, **headers):
    return {"payload": encoded({"body": encoded(body), "headers": headers, "properties": {"body_encoding": "base64"}})}


def celery(name):
    return {"payload": "[[], {}, {}]", "headers": {"task": name, "id": "1"}}


FORMATS = {
    "celery": celery,
    "celery on sqs": lambda name: wrapped([[], {}, {}], task=name, id="1"),
    "protocol 1": lambda name: {"payload": json.dumps({"task": name, "id": "1", "args": []})},
    "protocol 1 on sqs": lambda name: wrapped({"task": name, "id": "1", "args": []}),
    "dramatiq": lambda name: {"payload": json.dumps({"queue_name": "q", "actor_name": name, "message_id": "1"})},
    "dramatiq on sqs": lambda name: {"payload": encoded({"queue_name": "q", "actor_name": name, "message_id": "1"})},
    "laravel": lambda name: {"payload": json.dumps({"uuid": "1", "displayName": name, "maxTries": None})},
    "taskiq": lambda name: {"payload": "{}", "headers": {"task_name": name, "task_id": "1"}},
}


def failing(message):
    return message | {"headers": message.get("headers", {}) | {"fails": "yes"}}


def after_healthy_traffic(world, task=celery, **policy):
    queue = world.queue(**{"protect": True, "backoff": ONE_SECOND, **policy})
    crew = Crew(world, queue, "a", slots=20, succeeds=lambda _, message: "fails" not in message.get("headers", {}))
    crew.work(5, task("mail"), *[task("resize")] * 4)
    return queue, crew


def in_outage(world, task=celery, **policy):
    queue, crew = after_healthy_traffic(world, task, **policy)
    crew.work(20, failing(task("mail")), *[task("resize")] * 4)
    return queue, crew


@pytest.mark.parametrize("task", FORMATS.values(), ids=FORMATS)
def test_the_outage_of_one_task_kills_nothing(world, task):
    queue, crew = in_outage(world, task)
    assert queue.counts()["dead"] == 0
    assert queue.info()["slowdown"]["summary"].startswith('the retries of task "mail" are slowed: every attempt has failed since')
    assert not any(message.get("key") for message in queue.all())
    crew.succeeds = lambda *_: True
    crew.work(4, task("mail"))
    crew.rest(0)
    assert queue.counts()["succeeded"] == 129 and "slowdown" not in queue.info()


@pytest.mark.parametrize("task", [lambda name: {"payload": json.dumps({"task": name, "id": "1"})},
                                  lambda name: {"payload": "text", "headers": {"task": name}},
                                  lambda name: celery(name) | {"key": "tenant"}], ids=["member", "header", "key"])
def test_other_messages_and_those_with_a_key_have_no_name(world, task):
    queue, _ = in_outage(world, task)
    assert queue.counts()["dead"] >= 10 and "slowdown" not in queue.info()


def test_a_mask_hides_the_name(world):
    queue, _ = in_outage(world, mask=["header.task"])
    assert queue.info()["slowdown"]["summary"].startswith("the retries of a task are slowed")


@pytest.mark.parametrize("task", ["celery", "celery on sqs"])
def test_a_restart_kills_nothing(world, task):
    queue, crew = in_outage(world, FORMATS[task])
    crew.rest(0)
    world.client.close()
    world.server.restart(kill=True)
    crew.work(15, *[FORMATS[task]("resize")] * 4)
    assert queue.counts()["dead"] == 0


def test_a_task_that_always_fails_dies_after_outage_seconds(world):
    queue, crew = in_outage(world, outage_seconds=30)
    crew.work(45, celery("resize"))
    assert queue.counts()["dead"] == 20


def test_a_bug_in_some_calls_kills_them_promptly(world):
    queue, crew = after_healthy_traffic(world)
    calls = random.Random(1).choices([celery("mail"), failing(celery("mail"))], k=40)
    for call in calls:
        crew.work(1, call, *[celery("resize")] * 4)
    crew.work(10, celery("mail"))
    assert queue.counts()["dead"] == calls.count(failing(celery("mail")))


def test_the_successes_of_prefetched_tasks_count(world):
    queue, crew = after_healthy_traffic(world)
    crew.work(1, *[failing(celery("mail")), celery("mail")] * 5)
    crew.work(12, *[celery("resize")] * 4)
    assert queue.counts()["dead"] == 5


@pytest.mark.parametrize("gap", [31, 61])
def test_failures_further_apart_than_half_of_outage_seconds_are_no_outage(world, gap):
    queue, crew = after_healthy_traffic(world, outage_seconds=60)
    for count in range(1, 5):
        crew.work(1, failing(celery("mail")))
        crew.work(10, *[celery("resize")] * 4)
        assert queue.counts()["dead"] == count
        crew.rest(gap)


def test_the_outage_of_the_only_task_is_that_of_the_queue(world):
    queue = world.queue(protect=True, backoff=ONE_SECOND)
    crew = Crew(world, queue, "a", succeeds=lambda *_: False)
    for _ in range(6):
        crew.work(1, celery("mail"))
        crew.work(4)
    assert queue.info()["slowdown"]["summary"].startswith("retries are suspended: many new messages have failed")


@pytest.mark.parametrize("mail", [celery("mail"), {"payload": "mail", "key": "mail"}], ids=["name", "key"])
def test_its_retries_do_not_fill_the_queue(world, mail):
    queue, crew = after_healthy_traffic(world, max_messages=40)
    crew.work(60, failing(mail), *[celery("resize")] * 4)  # a refused batch would raise
    assert queue.counts()["dead"] >= 30


def test_the_name_does_not_order_messages(world):
    queue, crew = in_outage(world, order="block")
    crew.rest(0)
    assert queue.counts()["dead"] == 0
    sent = [queue.enqueue(**celery("mail"))["id"] for _ in range(3)]
    assert set(sent) <= {message["id"] for message in queue.claim_many(20)}
