"""A message that kills a worker with several connections, or hangs it, is the only dead letter."""
import re
import socket
import time

import pytest

from lib.observe import eventually
from lib.servicebus import Connection
from lib.servicebus_operations import SESSION_FILTER
from lib.sqs import Failure
from matrix.adapters import Amqp, PubSub, ServiceBus, Sqs
from matrix.cell import Node
from matrix.streams import Amqp091, Amqp1

LEASE = 10
CLOSING_SECONDS = 0.5  # well below the time for which the server distrusts the other connections of a crashed worker


class PlainAmqp1(ServiceBus):
    def receive(self, queue):
        return super().receive(f"/queues/{queue}")


class RawAmqp(Amqp):
    def close(self):
        """Ends without the closing handshake."""
        self.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)


KINDS = [RawAmqp, PlainAmqp1, Sqs, PubSub, ServiceBus]


@pytest.fixture
def node(start):
    node = Node(start(amqp="127.0.0.1:0"))
    yield node
    node.disconnect()


def create(node, bodies, **policy):
    node.call("PUT", "/queues/jobs", {"lease_seconds": LEASE, "backoff": {"kind": "fixed", "base_seconds": 0}, **policy})
    for body in bodies:
        node.call("POST", "/queues/jobs/messages", {"payload": body, "key": body})


def counts(node):
    return node.call("GET", "/queues/jobs")["counts"]


def await_crash(node):
    def connections():
        return sum(map(int, re.findall(rb"^nixie_\w+_connections (\d+)", node.client.raw("GET", "/metrics").body, re.MULTILINE)))

    eventually(lambda: connections() == 1)
    node.advance(LEASE)
    eventually(lambda: counts(node)["processing"] == 0)


def crash(node, threads):
    for thread in threads:
        thread.close()
    await_crash(node)


@pytest.mark.parametrize("kind", KINDS)
def test_a_worker_with_a_connection_for_each_thread(node, kind):
    create(node, ["a", "poison", "b"], max_deliveries=3, retry_rejected=True)
    for _ in range(6):
        threads = [kind(node) for _ in range(3)]
        running = [(thread, delivery) for thread in threads if (delivery := thread.receive("jobs"))]
        if all(delivery.body != "poison" for _, delivery in running):
            for thread, delivery in running:
                thread.ack("jobs", delivery)
        crash(node, threads)
    assert [m["payload"] for m in node.call("GET", "/dead")["letters"]] == ["poison"]
    assert counts(node)["succeeded"] == 2
    assert "the worker died" in node.call("GET", "/groups")["groups"][0]["title"]


@pytest.mark.parametrize("kind", KINDS)
def test_the_next_last_attempt_waits_until_a_dead_worker_has_closed_all_connections(node, kind):
    create(node, ["poison", "a"], max_deliveries=2)
    threads = [kind(node), kind(node)]
    assert all(thread.receive("jobs") for thread in threads)
    crash(node, threads)
    first, second = kind(node), kind(node)
    assert first.receive("jobs").body == "poison" and not second.receive("jobs")
    crashed_at = time.monotonic()
    first.close()
    eventually(lambda: second.receive("jobs"))
    assert time.monotonic() - crashed_at > CLOSING_SECONDS
    second.close()


@pytest.mark.parametrize("stream", [Amqp091, Amqp1])
def test_an_idle_consumer_gets_a_last_attempt_once_it_has_survived_the_crash(node, stream):
    create(node, ["a"], max_deliveries=2)
    worker = RawAmqp(node)
    assert worker.receive("jobs")
    idle = [stream(node, "jobs", 1) for _ in range(3)]

    def received():
        return [body for consumer in idle for body, _ in consumer.receive()]

    assert received() == []
    crashed_at = time.monotonic()
    worker.close()
    eventually(lambda: received() == ["a"])
    assert time.monotonic() - crashed_at > CLOSING_SECONDS
    for consumer in idle:
        consumer.close()


def test_the_sessions_of_a_worker(node):
    create(node, ["a", "b"], max_deliveries=2, order="batch", protocols={"servicebus": {"requires_session": True}})
    with Connection(node.server) as worker:
        assert all(worker.receiver("jobs", filters={SESSION_FILTER: key}).receive() for key in "ab")
    await_crash(node)
    with Connection(node.server) as worker:
        first, second = (worker.receiver("jobs", filters={SESSION_FILTER: key}) for key in "ab")
        running = first.receive()
        assert not second.drain(1)
        running.complete()
        assert second.receive().body == b"b"


def test_a_clean_close_is_no_crash(node):
    create(node, ["a"], max_deliveries=2)
    for _ in range(3):
        worker = Amqp(node)
        worker.receive("jobs")
        crash(node, [worker])
    assert node.call("GET", "/groups")["groups"][0]["title"] == "delivery_limit"


def test_failing_by_silence_does_not_slow_a_consumer(node):
    create(node, "abc", max_deliveries=2)
    for _ in range(2):
        assert all(node.adapter(Sqs).receive("jobs") for _ in range(3))
        node.advance(LEASE)
    assert "died" not in node.call("GET", "/groups")["groups"][0]["title"]


def test_a_restart_during_such_failures_costs_one_lease(node):
    create(node, "abcd", max_deliveries=2)
    old = Sqs(node)
    assert all(old.receive("jobs") for _ in range(4))
    crash(node, [old])
    new = node.adapter(Sqs)
    assert new.receive("jobs") and not new.receive("jobs")
    node.advance(LEASE)
    assert all(new.receive("jobs") for _ in range(3))


@pytest.mark.parametrize("kind", KINDS)
def test_the_time_limit(node, kind):
    create(node, ["hangs"], max_attempt_seconds=60, lease_seconds=300, max_retries=1)
    assert node.adapter(kind).receive("jobs")
    node.advance(59)
    assert counts(node)["processing"] == 1
    node.advance(1)
    assert node.call("GET", "/dead")["letters"][0]["error_class"] == "attempt_timeout"


def test_a_late_sqs_heartbeat_does_not_revive_the_attempt(node):
    create(node, ["hangs"], max_attempt_seconds=5)
    sqs = node.adapter(Sqs)
    heartbeat = {"QueueUrl": "jobs", "ReceiptHandle": sqs.receive("jobs").receipt, "VisibilityTimeout": 600}
    node.advance(4)
    sqs.call("ChangeMessageVisibility", **heartbeat)
    node.advance(3)
    with pytest.raises(Failure, match="MessageNotInflight"):
        sqs.call("ChangeMessageVisibility", **heartbeat)
    assert node.call("GET", "/queues/jobs/messages")["messages"][0]["retry_count"] == 1


@pytest.mark.parametrize("before, after, processing", [(None, 60, 0), (60, None, 1), (60, 600, 1)])
def test_a_changed_limit_applies_to_a_delivery_without_a_lease(node, before, after, processing):
    create(node, ["hangs"], max_attempt_seconds=before)
    assert node.adapter(Amqp).receive("jobs")
    node.call("PATCH", "/queues/jobs", {"max_attempt_seconds": after})
    node.advance(100)
    assert counts(node)["processing"] == processing


def test_the_doctor_suggests_no_time_limit_for_a_delivery_that_may_only_wait(node):
    create(node, "abcdef")
    worker = node.adapter(Amqp)
    for _ in range(5):
        worker.ack("jobs", worker.receive("jobs"))
    assert worker.receive("jobs")
    node.advance(100)
    [fix] = [finding["fix"] for finding in node.call("GET", "/doctor")["findings"] if finding["code"] == "D130"]
    assert "max_attempt_seconds" not in fix
