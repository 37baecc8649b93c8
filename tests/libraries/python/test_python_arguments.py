"""Duplicates, cancellation, conversion of arguments, and messages for unit tests."""
import uuid
from datetime import timedelta

import pytest
from lib import guides
from lib.client import seconds


@pytest.fixture
def producer(nixie, proxy):
    return nixie.Client(proxy.address, timeout=timedelta(minutes=2))


def test_conversions(producer, queue):
    id = producer.enqueue(queue.name, {"a": [1]}, key=7, idempotency_key=uuid.uuid4(), delay_seconds=1.2, ttl_seconds=timedelta(minutes=1))
    message = queue.read(id, now=None)
    created, available, expires = (seconds(message[name]) for name in ("created_at", "available_at", "expires_at"))
    assert (message["payload"], message["key"], available - created, expires - created) == ('{"a": [1]}', "7", 2, 60)


def test_wrong_arguments(nixie, producer, proxy):
    for call, message in [(lambda: producer.enqueue_batch("q", [("a", "b")]), "pair"),
                          (lambda: producer.enqueue({"a": 1}, "q"), "queue name"),
                          (lambda: producer.enqueue("q", "x", delay_seconds=float("inf")), "delay_seconds"),
                          (lambda: producer.cancel("q", None), "message_id"),
                          (lambda: nixie.Client(timeout="5s"), "timeout"),
                          (lambda: nixie.Worker("q", lambda: None), "one argument"),
                          (lambda: nixie.Worker("q", print, grace_seconds="5s"), "grace_seconds"),
                          (lambda: nixie.Client(proxy.address).enqueue_batch("q", {"to": "ada"}), "list of payloads"),
                          (lambda: nixie.Worker("q", print, version=2), "version"),
                          (lambda: nixie.Worker("q", print, client=proxy.address), "nixie.Client")]:
        with pytest.raises((TypeError, ValueError), match=message):
            call()
    assert not proxy.requests


def test_messages_without_a_server(nixie):
    exec(guides.samples("writing-a-worker.md#test-a-handler", "python")[0], {})
    message = nixie.Message.create(b"\xff", key=7, headers={"a": 1}, lease_lost=True)
    assert (message.payload, message.key, message.headers, message.lease_lost) == (b"\xff", "7", {"a": 1}, True)
    assert not nixie.Message({"id": 1, "queue": "q", "payload": "x"}).lease_lost


def test_endless_retries_have_a_finite_key_window(nixie, proxy, queue):
    nixie.Client(proxy.address, retry_seconds=float("inf")).enqueue(queue.name, "x")
    assert b'"nixie-retry:604800:' in proxy.requests[0][2]
