"""The retention period of a queue is a time to live, which limits what a job sends."""
import contextlib

import pytest

from lib.client import Client
from lib.collector import numbered
from lib.observe import eventually
from lib.sqs_broker import error, only_for


@pytest.fixture
def queue(nixie, broker, proxy):
    """Takes five letters at first, of the twelve that Nixie has."""
    broker.put(broker.dlq, numbered(12))
    nixie.collect(12)
    return broker.declare(broker.work + "-short", MessageRetentionPeriod="600")


def count_requests(proxy, action, queue):
    return sum(r.headers["x-amz-target"].endswith(action) and f'/{queue}"'.encode() in r.body for r in proxy.requests)


def await_current_counts(proxy, queue):
    """Nixie reads them once a second, so this takes longer than they lag."""
    readings = count_requests(proxy, "GetQueueAttributes", queue)
    eventually(lambda: count_requests(proxy, "GetQueueAttributes", queue) > readings + 8, 120)


def test_letters_follow_only_as_the_consumer_deletes_them(nixie, broker, proxy, queue):
    assert "has a retention period of 600 seconds" in str(nixie.plan_findings(topic=queue))
    job = nixie.redrive(topic=queue, without_evidence=True)
    nixie.wait_for_job(job, lambda job: "can expire" in str(job["waiting_for"]))
    held = broker.receive(queue, 5)
    await_current_counts(proxy, queue)
    assert broker.depth(queue) == 5
    for message in held:
        broker.client.delete_message(QueueUrl=broker.urls[queue], ReceiptHandle=message["ReceiptHandle"])
    assert sorted(m["Body"] for m in held + broker.consume(queue, 7)) == numbered(12)


def test_a_queue_whose_settings_are_forbidden_gets_all_letters(nixie, broker, proxy, queue):
    proxy.hooks["GetQueueAttributes"] = only_for(queue, error(403, "AccessDenied"))
    assert "letters could expire there" in str(nixie.plan_findings(topic=queue))
    nixie.redrive(topic=queue)
    assert sorted(broker.take(queue, 12)) == numbered(12)


def test_a_failed_reading_does_not_lift_the_limit(nixie, broker, proxy, queue):
    proxy.hooks["GetQueueAttributes"] = only_for(queue, error(500, "InternalError"))
    nixie.redrive(topic=queue, without_evidence=True)
    assert "InternalError" in nixie.await_retries() and broker.depth(queue) == 0
    proxy.hooks.clear()
    nixie.wait(sent=5)
    await_current_counts(proxy, queue)
    assert broker.depth(queue) == 5


def test_the_default_retention_period_holds_back_no_ordinary_job(nixie, broker):
    with contextlib.closing(Client(broker.server)) as client:
        for _ in range(6):
            client.queue(broker.dlq).batch([{"payload": body} for body in numbered(500)])
    nixie.add()
    nixie.wait(collected=3000)
    nixie.redrive(topic=broker.work)
    nixie.wait(sent=3000)
    assert broker.depth(broker.work) == 3000


def test_one_reading_serves_many_rounds(nixie, fifo, proxy):
    fifo.put(fifo.dlq, numbered(200), MessageGroupId="one")  # each round has one letter of a group
    nixie.collect(200, dead=[fifo.dlq])
    nixie.redrive(topic=fifo.work, without_evidence=True)
    nixie.wait(sent=200)
    assert count_requests(proxy, "GetQueueAttributes", fifo.work) < count_requests(proxy, "SendMessageBatch", fifo.work) / 4
