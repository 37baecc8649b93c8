"""After any of the alternatives that D04 offers, messages survive an outage of almost 15 minutes, however their consumer fails them."""
import pytest

from lib.advice import alternatives
from matrix import places
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import numbers

MESSAGES = 25


class Rejecting(Amqp):
    def fail(self, _queue, delivery):
        self.channel.basic_reject(delivery.receipt, requeue=False)
        self.wait_until_processed()


class Republishing(Rejecting):
    def fail(self, queue, delivery):
        if delivery.headers.get("retries"):
            super().fail(queue, delivery)
        else:
            self.send(queue, delivery.body, headers={"retries": 1})
            self.ack(queue, delivery)


class RepublishingSqs(Sqs):
    def fail(self, queue, delivery):
        self.send(queue, delivery.body, headers={"retries": delivery.headers.get("retries", 0) + 1})
        self.ack(queue, delivery)


class DeadLettering(ServiceBus):
    def fail(self, _queue, delivery):
        delivery.receipt.dead_letter()


class SilentSqs(Sqs):
    def fail(self, _queue, _delivery):
        """The visibility timeout ends the attempt."""


def classic(node, queue, _storage):
    node.adapter(Amqp).channel.queue_declare(queue, durable=True)


def with_retry_rejected(node, queue, storage):
    places.exchange(node, queue, storage)
    node.cli("queues", queue, "--set=retry_rejected=true")


def sqs_with_retry_rejected(node, queue, storage):
    places.redrive_policy(node, queue, storage)
    node.cli("queues", queue, "--set=retry_rejected=true")


def servicebus(node, queue, _storage):
    node.call("PUT", f"/queues/{queue}", {"protocols": {"servicebus": {}}, "backoff": {"kind": "fixed", "base_seconds": 0}})


def advice(node, queue, rejects=False):
    found = node.call("GET", f"/doctor?queue={queue}")["findings"]
    fixes = [finding["fix"] for finding in found if finding["code"] == "D04"]
    more = ["--set=retry_rejected=true"] * (rejects and any("also needs retry_rejected" in fix for fix in fixes))
    return [option + more for fix in fixes for option in alternatives(fix)]


@pytest.mark.parametrize("consumer, create", [
    (Http, places.in_place), (Rejecting, classic), (Republishing, classic), (Amqp, places.exchange), (Rejecting, with_retry_rejected),
    (Sqs, places.redrive_policy), (SilentSqs, places.redrive_policy), (PubSub, places.dead_letter_topic), (ServiceBus, servicebus),
    (DeadLettering, with_retry_rejected), (RepublishingSqs, sqs_with_retry_rejected)])
def test_following_the_advice_saves_the_messages(node, consumer, create, monkeypatch):
    monkeypatch.setattr(places, "DELIVERY_LIMIT", 3)  # a lower one leaves no delivery for a probe

    def new_queue():
        name = f"outage-{next(numbers)}"
        create(node, name, name + "-dlq")
        return name

    worker, options = node.adapter(consumer), advice(node, new_queue(), issubclass(consumer, Rejecting))
    assert options
    for option in options:
        queue = new_queue()
        node.cli("queues", queue, *option)
        assert advice(node, queue) == []
        node.call("POST", f"/queues/{queue}/messages", [{"payload": str(n)} for n in range(MESSAGES)])
        for _ in range(14):
            for _attempt in range(3):
                for delivery in list(iter(lambda queue=queue: worker.receive(queue), None)):
                    worker.fail(queue, delivery)
            node.advance(60)
        assert node.call("GET", f"/queues/{queue}")["breaker"] or "breaker" not in str(option)
        done = []
        for _ in range(8):
            node.advance(60)
            while delivery := worker.receive(queue):
                worker.ack(queue, delivery)
                done.append(int(delivery.body))
        assert sorted(done) == list(range(MESSAGES)), option
