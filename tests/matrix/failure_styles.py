"""Workers that differ from those of workers.py in how they receive a message, or in what they do when their handler fails."""
import contextlib

import pika

from lib.servicebus import Connection, Refused
from lib.servicebus_operations import Management, sequence
from lib.webhooks import Endpoint
from matrix import workers
from matrix.workers import SLOTS, Delivery


def silent(kind):
    """Lets the lease end."""
    return type(f"Silent{kind.__name__}", (kind,), {"fail": lambda self, delivery: None})


class Releasing(workers.HttpProcess):
    def fail(self, delivery):
        self.post(f"messages/{delivery.receipt['id']}/release", lease=delivery.receipt["lease"], delay_seconds=10)


def reporting(**members):
    class Reporting(workers.HttpProcess):
        def fail(self, delivery):
            self.post(f"messages/{delivery.receipt['id']}/fail", lease=delivery.receipt["lease"], **members)
    return Reporting


class Rejecting(workers.Amqp091):
    def fail(self, delivery):
        self.channel.basic_reject(delivery.receipt, requeue=False)
        self.round_trip()


class Republishing(workers.Amqp091):
    """Retries by sending a copy with a higher counter through a delay queue."""

    def on_message(self, _channel, method, properties, body):
        self.unread.append(Delivery(body.decode(), (properties.headers or {}).get("x-retries", 0) + 1, method.delivery_tag))

    def fail(self, delivery):
        self.channel.basic_publish("", f"{self.queue}-wait", delivery.body, pika.BasicProperties(headers={"x-retries": delivery.number}))
        self.ack(delivery)


class Getting(workers.Amqp091):
    """Has no prefetched messages, so those that wait for it count towards a length limit."""

    def connect(self):
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(self.node.server.host, self.node.server.amqp_port, heartbeat=0))
        self.channel = self.connection.channel()
        return self.connection._impl._transport._sock

    def receive(self, free):
        received = []
        while len(received) < free and (got := self.channel.basic_get(self.queue))[0]:
            received.append(Delivery(got[2].decode(), 0, got[0].delivery_tag))
        return received


class GettingRejecting(Getting, Rejecting):
    pass


class Closing(Getting):
    """Loses its connection with the message, as after a crash or a consumer timeout."""

    def receive(self, free):
        return super().receive(1)

    def fail(self, delivery):
        self.close()
        self.socket = self.connect()


class Postponing(workers.Sqs):
    def fail(self, delivery):
        self.call("ChangeMessageVisibility", QueueUrl=self.queue, ReceiptHandle=delivery.receipt, VisibilityTimeout=20)


class Abandoning(workers.ServiceBus):
    """Leaves no credit, so that no lock begins between two calls."""

    def receive(self, free):
        return [Delivery(r.body.decode(), r.message.delivery_count + 1, r) for r in self.receiver.drain(free)]


class DeadLettering(Abandoning):
    def fail(self, delivery):
        delivery.receipt.dead_letter("Invalid")


class Deferring(Abandoning):
    """Receives a deferred message again by its sequence number."""

    def __init__(self, node, queue):
        super().__init__(node, queue)
        self.management, self.deferred = Management(self.connection, queue), []

    def receive(self, free):
        received, numbers, self.deferred = super().receive(free), self.deferred[:free], self.deferred[free:]
        for number in numbers:
            with contextlib.suppress(Refused):  # it is a dead letter
                received += [Delivery(r.body.decode(), 0, r) for r in self.management.receive_deferred(number)]
        return received

    def ack(self, delivery):
        if delivery.receipt.delivery:
            delivery.receipt.complete()
        else:
            self.management.settle(delivery.receipt, "completed")

    def fail(self, delivery):
        if delivery.receipt.delivery:
            delivery.receipt.defer()
        else:
            self.management.settle(delivery.receipt, "defered")
        self.deferred.append(sequence(delivery.receipt))


class Sessions(Abandoning):
    """Accepts the sessions of both keys anew for each round, because their locks expire."""

    def connect(self):
        self.connection, self.receivers = Connection(self.node.server), []
        return self.connection.socket

    def receive(self, free):
        for receiver in self.receivers:
            receiver.close()
        self.receivers = [self.connection.receiver(self.queue, filters={"com.microsoft:session-filter": key}) for key in "ab"]
        return [Delivery(r.body.decode(), 0, r) for receiver in self.receivers for r in receiver.drain(1)]


class Undeliverable(workers.PlainAmqp1):
    def fail(self, delivery):
        delivery.receipt.defer()


class PlainRejecting(workers.PlainAmqp1):
    def fail(self, delivery):
        delivery.receipt.dead_letter()


def responding(status):
    class Responding(workers.Webhook):
        """Keeps the queue's default breaker."""

        def connect(self):
            self.endpoint, self.open_calls = Endpoint(), []
            self.node.call("PATCH", f"/queues/{self.queue}", {"push": {"url": self.endpoint.url, "timeout_seconds": 600},
                                                              "max_processing": SLOTS})

        def fail(self, delivery):
            self.respond(delivery, status)

        def close(self):
            """A closing endpoint would answer the calls that are on their way with a success."""
            self.node.call("PATCH", f"/queues/{self.queue}", {"push": None})
            for delivery in self.receive(SLOTS):
                self.fail(delivery)
            self.endpoint.server_close()
    return Responding
