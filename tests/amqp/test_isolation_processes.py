"""Isolation of suspects among AMQP connections from one address."""
import contextlib
import socket

import pika
import pytest

from lib.client import Client
from lib.observe import eventually


class Consumer:
    def __init__(self, broker, queue, process=None, prefetch=10, **options):
        properties = {"x-nixie-process": process} if process else None
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.amqp_port, client_properties=properties))
        self.channel, self.held = self.connection.channel(), {}
        self.channel.basic_qos(prefetch_count=prefetch)
        self.channel.basic_consume(queue, lambda _c, method, _p, body: self.held.update({body.decode(): method.delivery_tag}), **options)

    def bodies(self):
        """The round trip follows all deliveries that the server has made so far."""
        self.channel.queue_declare("", exclusive=True)
        self.connection.process_data_events()
        return list(self.held)

    def expect(self, *bodies):
        eventually(lambda: len(self.bodies()) >= len(bodies))
        assert self.bodies() == list(bodies)

    def ack(self, body):
        self.channel.basic_ack(self.held.pop(body))


@pytest.fixture
def consume(broker):
    with contextlib.ExitStack() as stack:
        def factory(*arguments, **options):
            consumer = Consumer(broker, *arguments, **options)
            stack.callback(consumer.connection.close)
            return consumer
        yield factory


@pytest.fixture
def jobs(broker, queue):
    """A queue with the suspects s1 and s2."""
    with contextlib.closing(Client(broker)) as client:
        jobs = client.queue(queue)
        jobs.put(max_deliveries=2)
        jobs.enqueue("s1")
        jobs.enqueue("s2")
        doomed = Consumer(broker, queue)
        doomed.expect("s1", "s2")
        doomed.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)
        eventually(lambda: jobs.counts()["ready"] == 2)
        yield jobs


def test_other_connections_of_the_address_go_on(consume, jobs):
    first = consume(jobs.name)
    first.expect("s1")
    second = consume(jobs.name)
    jobs.enqueue("healthy")
    second.expect("healthy")
    first.ack("s1")
    eventually(lambda: "s2" in first.bodies() + second.bodies())


def test_a_process_id_covers_all_its_connections(consume, jobs):
    first = consume(jobs.name, "a1")
    first.expect("s1")
    sibling, other = consume(jobs.name, "a1"), consume(jobs.name, "b2")
    for body in "h1", "h2":
        jobs.enqueue(body)
    other.expect("h1", "h2")
    assert sibling.bodies() == []


def test_a_requeue_is_no_crash_of_a_known_process(consume, jobs):
    consumer = consume(jobs.name, "c3")
    consumer.expect("s1")
    consumer.channel.basic_reject(consumer.held.pop("s1"), requeue=True)
    eventually(jobs.letters)
    [letter] = jobs.letters()
    assert (letter["reason"], letter.get("error_class")) == ("delivery_limit", None)


@pytest.mark.parametrize("is_exclusive", [True, False])
def test_only_an_exclusive_consumer_stays_behind_a_suspect(consume, jobs, is_exclusive):
    running = jobs.claim()
    jobs.enqueue("healthy")
    consumer = consume(jobs.name, exclusive=is_exclusive)
    passed = [] if is_exclusive else ["healthy"]
    consumer.expect(*passed)
    for body in passed:
        consumer.ack(body)
    jobs.succeed(running)
    consumer.expect("s2")


def test_a_requeued_batch_holds_back_no_other_queue_of_its_process(consume, broker, queue, channel):
    with contextlib.closing(Client(broker)) as client:
        batches, other = client.queue(queue), client.queue(f"{queue}.other")
        channel.queue_declare(other.name, durable=True)
        other.enqueue("busy")
        neighbor = consume(other.name, "batch1")
        neighbor.expect("busy")
        batches.put(protect=True)
        batches.batch([{"payload": "s1"}, {"payload": "s2"}])
        listener = consume(batches.name, "batch1")
        for _ in range(2):
            eventually(lambda: len(listener.bodies()) == 2)
            listener.channel.basic_nack(max(listener.held.values()), multiple=True)
            listener.held.clear()
        listener.expect("s1")
        other.enqueue("healthy")
        assert neighbor.bodies() == ["busy", "healthy"] and listener.bodies() == ["s1"]
