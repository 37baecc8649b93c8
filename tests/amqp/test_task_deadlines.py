"""Deadlines of tasks and of dead-letter queues do not lose a dead letter unnoticed."""
import base64
import json

import pika
import pytest

from lib.client import Client
from lib.observe import eventually
from lib.server import run

CELERY = {"lang": "py", "task": "bill", "id": "f639c501", "argsrepr": "(1,)", "retries": 2, "expires": "2020-01-01T00:00:00+00:00"}
LARAVEL = {"uuid": "1", "displayName": "Bill", "maxTries": None, "retryUntil": 99, "data": {}}


def on_sqs(headers):
    return base64.b64encode(json.dumps({"body": "W1sxXSwge30sIHt9XQ==", "headers": headers}).encode())


FOREIGN = {"expires": "2020"}, b'{"maxTries": 1, "retryUntil": 99}'
CASES = [  # the published and the resent message
    (FOREIGN, FOREIGN),
    ((CELERY, b"[[1], {}, {}]"), ({**CELERY, "expires": None}, b"[[1], {}, {}]")),
    (({}, on_sqs(CELERY)), ({}, on_sqs({**CELERY, "expires": None}))),
    (({}, json.dumps(LARAVEL).encode()), ({}, json.dumps({**LARAVEL, "retryUntil": None}).encode())),
]


def receive(channel, queue):
    eventually(lambda: channel.queue_declare(queue, passive=True).method.message_count > 0)
    return channel.basic_get(queue)


def declare_work_queue(channel, name, **arguments):
    channel.queue_declare(name + ".dlq", durable=True, arguments=arguments)
    channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + ".dlq"})
    return name


def fail(channel, queue, headers, body):
    channel.basic_publish("", queue, body, pika.BasicProperties(headers=headers))
    channel.basic_reject(receive(channel, queue)[0].delivery_tag, requeue=False)
    channel.queue_declare(queue, passive=True)


def nixie(broker, *arguments):
    result = run(*arguments, "--server", f"http://127.0.0.1:{broker.port}", "-o", "ndjson")
    assert result.returncode == 0, result.stderr
    return [json.loads(line) for line in result.stdout.splitlines()]


@pytest.mark.parametrize("has_dlq", [False, True])
@pytest.mark.parametrize("action", ["redrive", "replay", "patch"])
def test_a_resent_task_has_no_deadline(broker, channel, queue, has_dlq, action):
    if has_dlq:
        queue = declare_work_queue(channel, queue + ".work")
    for published, _ in CASES:
        fail(channel, queue, *published)
    if action == "replay":
        nixie(broker, "replay", queue, *(str(id) for id in sorted(letter["id"] for letter in nixie(broker, "dead", queue))))
    else:
        nixie(broker, "redrive", queue, "--all", "--yes", "--no-wait", *(["--set", "header.x-fixed=1"] if action == "patch" else []))
    for _, expected in CASES:
        method, properties, body = receive(channel, queue)
        assert ({k: v for k, v in (properties.headers or {}).items() if not k.startswith("x-")}, body) == expected
        channel.basic_ack(method.delivery_tag)


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_large_or_shared_task_loses_its_deadline(broker, channel, queue, is_shared):
    def tasks(deadline, data="A" * 70000):
        celery = json.dumps({"body": data, "headers": {**CELERY, "expires": deadline}}).encode()
        return [celery, base64.b64encode(celery), json.dumps({**LARAVEL, "retryUntil": deadline, "data": data}).encode()]

    channel.exchange_declare(queue, "fanout")
    other = channel.queue_declare(queue + ".other", durable=True).method.queue
    work = declare_work_queue(channel, queue + ".work") if is_shared else queue
    for name in [work, other] if is_shared else [work]:
        channel.queue_bind(name, queue)
    for body in tasks(99):
        channel.basic_publish(queue, "", body)
        channel.basic_reject(receive(channel, work)[0].delivery_tag, requeue=False)
    channel.queue_declare(work, passive=True)
    nixie(broker, "redrive", work, "--all", "--yes", "--no-wait")
    assert [receive(channel, work)[2] == body for body in tasks(None)] == [True] * 3
    if is_shared:
        assert [receive(channel, other)[2] == body for body in tasks(99)] == [True] * 3


@pytest.mark.parametrize("keeps", [False, True])
def test_the_time_to_live_of_a_dlq_is_reported(broker, channel, queue, keeps):
    queue = declare_work_queue(channel, queue + ".work", **{"x-message-ttl": 3600000, "x-nixie-keep": keeps})
    fail(channel, queue, {}, b"order")
    api = Client(broker)
    expires_at = nixie(broker, "dead", queue)[0]["death"]["expires_at"]
    assert (expires_at is None) == keeps
    assert api.queue(queue + ".dlq").info()["soonest_expiry"] == expires_at
    fixes = [f["fix"] for f in api.get(f"/doctor?queue={queue}.dlq").json["findings"] if f["code"] == "D09"]
    assert ["time to live" in fix for fix in fixes] == ([] if keeps else [True])
    channel.queue_purge(queue + ".dlq")
