"""Evidence from the management API's statistics, against RabbitMQ 4.2."""
import itertools
import time

import pytest

from lib.collector import frozen, numbered
from lib.observe import eventually


@pytest.fixture
def rabbitmq(rabbitmq_with_statistics):
    return rabbitmq_with_statistics


def await_statistics(broker, queue):
    eventually(lambda: "messages_unacknowledged" in broker.server.manage(f"queues/%2F/{queue}", "GET"), 120)


def is_decided(job):
    return job["state"] != "sampling" or "-hung have not acknowledged" in str(job["waiting_for"])


def test_a_steady_backlog_passes_and_a_hung_consumer_does_not(nixie, broker):
    busy, hung = (broker.declare(f"{broker.work}-{name}", broker.dlq) for name in ("busy", "hung"))
    for queue in busy, hung:
        broker.put(queue, ["a", "b"])
        broker.fail(2, queue)
    nixie.collect(4, observe_seconds=12)  # longer than the interval of the statistics
    broker.put(busy, ["other"] * 20)
    for queue in busy, hung:
        await_statistics(broker, queue)

    worker = broker.connection.channel()
    worker.basic_qos(prefetch_count=1)
    deliveries = worker.consume(busy)
    worker.basic_ack(next(deliveries)[0].delivery_tag)
    broker.connection.channel().basic_consume(hung, lambda *_: None)
    paths = [f"/redrives/{nixie.redrive(all=False, filter=f'topic:{queue}', sample=1)['id']}" for queue in (busy, hung)]

    def work():
        """Adds two messages for each that it takes, so that the depth never falls."""
        method, _, _ = next(deliveries)
        broker.put(busy, ["other"] * 2)
        worker.basic_ack(method.delivery_tag)
        return all(is_decided(nixie.call("GET", path)) for path in paths)
    eventually(work, 180)
    passed, waiting = (nixie.call("GET", path) for path in paths)
    assert passed["state"] != "stopped", passed
    assert (passed["not_returned"], passed["unverified"], waiting["state"]) == (1, 0, "sampling"), waiting


def test_a_falling_backlog_holds_the_sample_only_until_the_messages_ahead_are_settled(nixie, broker):
    """The depth falls at every reading, so only the statistics show that the consumer has passed the sample."""
    broker.put(broker.dlq, ["letter"] * 2)
    nixie.collect(2, observe_seconds=6)
    broker.put(broker.work, ["ahead"] * 1500)
    await_statistics(broker, broker.work)
    worker = broker.connection.channel()
    worker.basic_qos(prefetch_count=1)
    deliveries, bodies = worker.consume(broker.work, inactivity_timeout=60), set()
    path = f"/redrives/{nixie.redrive(topic=broker.work, sample=1)['id']}"

    def work():
        for method, _, body in itertools.islice(deliveries, 5):
            bodies.add(body)
            worker.basic_ack(method.delivery_tag)
        broker.put(broker.work, ["live"] * 4)
        time.sleep(0.05)
        return nixie.call("GET", path)["sent"] == 2
    eventually(work, 300)
    assert b"letter" in bodies and broker.depth(broker.work) > 20
    assert nixie.call("GET", path)["unverified"] == 0


def test_statistics_count_although_the_api_failed_at_the_first_reading(nixie, broker):
    broker.put(broker.work, ["a", "b"])
    broker.fail(2)
    nixie.collect(2)
    broker.server.manage("users/nixie", password="a-dummy-password", tags="")
    path = f"/redrives/{nixie.redrive(sample=1)['id']}"

    def await_reason(text):
        eventually(lambda: text in str(nixie.call("GET", path)["waiting_for"]), 120)

    (method, _, _), = broker.receive(broker.work, 1)
    await_reason("unverified")
    broker.server.manage("users/nixie", password="a-dummy-password", tags="management")
    await_reason("have not acknowledged")
    broker.channel.basic_ack(method.delivery_tag)
    broker.channel.tx_commit()
    await_reason("has taken the sample")


def test_purged_messages_are_no_longer_ahead_of_the_sample(nixie, broker):
    broker.put(broker.dlq, ["letter"] * 2)
    nixie.collect(2, observe_seconds=6)
    broker.put(broker.work, ["ahead"] * 10_000)
    worker = broker.connection.channel()
    worker.basic_qos(prefetch_count=1)
    deliveries = worker.consume(broker.work, inactivity_timeout=60)
    path = f"/redrives/{nixie.redrive(topic=broker.work, sample=1)['id']}"

    def work():
        broker.put(broker.work, ["live"] * 2)
        worker.basic_ack(next(deliveries)[0].delivery_tag)
        time.sleep(0.05)
        return nixie.call("GET", path)
    eventually(lambda: "have not acknowledged" in str(work()["waiting_for"]), 120)
    broker.channel.queue_purge(broker.work)
    eventually(lambda: work()["sent"] == 2, 120)


def test_a_purge_is_no_proof(nixie, broker):
    broker.put(broker.dlq, numbered(3))
    nixie.collect(3, observe_seconds=1)
    await_statistics(broker, broker.work)
    path = f"/redrives/{nixie.redrive(topic=broker.work)['id']}"
    eventually(lambda: "has no consumer" in str(nixie.call("GET", path)["waiting_for"]), 120)
    broker.channel.queue_purge(broker.work)
    eventually(lambda: nixie.call("GET", path)["state"] == "done", 120)
    job = nixie.call("GET", path)
    assert job["unverified"] == 3 and "by a purge" in job["missing_proof"], job


def test_the_counters_of_a_priority_queue_are_no_proof(nixie, broker):
    queue = broker.declare(broker.work + "-priorities", broker.dlq, max_priority=5)
    broker.put(broker.dlq, ["letter"])
    nixie.collect(1, observe_seconds=6)
    broker.put(queue, ["live"] * 5, priority=5)
    worker = broker.connection.channel()
    worker.basic_qos(prefetch_count=1)
    deliveries = worker.consume(queue, inactivity_timeout=60)
    await_statistics(broker, queue)
    path = f"/redrives/{nixie.redrive(topic=queue)['id']}"

    def work():
        broker.put(queue, ["live"], priority=5)
        method, _, body = next(deliveries)
        assert body == b"live"
        worker.basic_ack(method.delivery_tag)
        return nixie.call("GET", path)["state"] == "done"
    eventually(work, 180)
    job = nixie.call("GET", path)
    assert job["unverified"] == 1 and "higher priority" in job["missing_proof"], job


def test_consumers_that_hide_a_letter_give_no_proof(nixie, broker):
    """One does not acknowledge at all. In two busy queues, other messages pass a letter that is kept or requeued."""
    reasons = {"auto": "does not acknowledge", "keeps": "hold more unacknowledged", "requeues": "keep requeuing", "healthy": None}
    queues = {name: broker.declare(f"{broker.work}-{name}", broker.dlq) for name in reasons}
    for queue in queues.values():
        broker.put(queue, ["letter"] * 12)
        broker.fail(12, queue)
    nixie.collect(48, observe_seconds=12)
    worker, latest = broker.connection.channel(), {}

    def handle(_channel, method, _properties, body):
        """The latest live message stays unacknowledged, so no queue is ever empty."""
        name = method.consumer_tag
        if body == b"live":
            if name in latest:
                worker.basic_ack(latest[name])
            latest[name] = method.delivery_tag
        elif name == "requeues":
            broker.connection.call_later(0.5, lambda: worker.basic_reject(method.delivery_tag))
        elif name == "healthy":
            worker.basic_ack(method.delivery_tag)

    def work():
        for queue in queues.values():
            broker.put(queue, ["live"])
        broker.connection.sleep(0.2)
        return True

    for name, queue in queues.items():
        worker.basic_consume(queue, handle if name != "auto" else lambda *_: None, auto_ack=name == "auto", consumer_tag=name)
    work()
    for queue in queues.values():
        await_statistics(broker, queue)
    eventually(lambda: "does not acknowledge" in str(nixie.redrive(dry_run=True, topic=queues["auto"])["warnings"]), 120)
    paths = {name: f"/redrives/{nixie.redrive(all=False, filter=f'topic:{queue}', sample=10)['id']}" for name, queue in queues.items()}
    eventually(lambda: work() and all(nixie.call("GET", path)["state"] != "sampling" for path in paths.values()), 180)
    for name, reason in reasons.items():
        job = nixie.call("GET", paths[name])
        assert (job["state"], job["unverified"]) == (("stopped", 10) if reason else ("running", 0)), job
        assert reason is None or reason in job["stop_reason"], job


def test_a_time_to_live_waits_for_a_consumer_and_expiry_is_no_proof(nixie, broker):
    queue = broker.declare(broker.work + "-expiring", message_ttl=3000)
    broker.put(broker.dlq, numbered(3))
    nixie.collect(3, observe_seconds=1)
    await_statistics(broker, queue)
    path = f"/redrives/{nixie.redrive(topic=queue, sample=1)['id']}"
    eventually(lambda: "has no consumer, so the letters could expire" in str(nixie.call("GET", path)["waiting_for"]), 120)
    assert nixie.status()["sent"] == 0

    with frozen(nixie.server.process):  # so that the letter comes after the message that occupies the consumer
        worker = broker.connection.channel()
        worker.basic_qos(prefetch_count=1)
        worker.basic_consume(queue, lambda *_: None)
        broker.put(queue, ["live"])
    eventually(lambda: nixie.call("GET", path)["state"] == "stopped", 120)
    job = nixie.call("GET", path)
    assert "may have expired" in job["stop_reason"] and (job["unverified"], job["remaining"]) == (1, 2)
