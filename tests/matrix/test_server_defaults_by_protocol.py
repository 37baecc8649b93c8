"""A server default reaches the queues of every protocol, but never replaces a limit that a protocol has set."""
import json

import pytest

from lib.atom import Atom
from lib.server import Server
from matrix import adapters
from matrix.cell import Node, numbers

DEFAULTS = {"max_retries": "8", "lease_seconds": "7", "backoff.jitter": "full", "max_attempt_seconds": "20"}
BUILT_IN_LEASE = 300


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    flags = [text for name, value in DEFAULTS.items() for text in (f"--default.{name}", value)]
    with Server(tmp_path_factory.mktemp("defaults") / "data", *flags, amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


def settings_of(node, queue):
    shown = {s["name"]: s["value"] for s in node.call("GET", f"/queues/{queue}/effective")["settings"]}
    return shown["max_attempts"], shown["lease_seconds"], shown["backoff"]["jitter"], shown.get("max_attempt_seconds")


@pytest.fixture
def queue():
    return f"defaults-{next(numbers)}"


@pytest.mark.parametrize("arguments, time_limit", [({}, 20), ({"x-consumer-timeout": 600_000}, None)])
def test_an_amqp_queue_inherits_all_that_it_does_not_declare(node, queue, arguments, time_limit):
    node.adapter(adapters.Amqp).channel.queue_declare(queue, durable=True, arguments=arguments)
    assert settings_of(node, queue) == (8, 7, "full", time_limit)


@pytest.mark.parametrize("limit, deliveries", [(2, 3), (12, 13), (None, 8)])
def test_a_declared_delivery_limit_comes_first(node, queue, limit, deliveries):
    """A quorum queue's own default of 20 is no declaration."""
    channel = node.adapter(adapters.Amqp).channel
    channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum", **({"x-delivery-limit": limit} if limit else {})})
    node.call("PATCH", f"/queues/{queue}", {"retry_rejected": True, "backoff": {"kind": "fixed", "base_seconds": 0}})
    assert node.call("PATCH", f"/queues/{queue}?dry_run=true", {"retry_rejected": True})["action"] == "none"
    channel.basic_publish("", queue, "x")
    count = 0
    while method := channel.basic_get(queue)[0]:
        count += 1
        channel.basic_nack(method.delivery_tag, requeue=True)
    assert count == deliveries


def test_an_sqs_queue_keeps_its_attributes(node, queue):
    node.adapter(adapters.Sqs).call("CreateQueue", QueueName=queue, Attributes={"VisibilityTimeout": str(BUILT_IN_LEASE)})
    assert settings_of(node, queue) == (None, BUILT_IN_LEASE, "none", BUILT_IN_LEASE)


def test_sqs_declares_only_what_it_sets_on_another_queue(node, queue):
    call = node.adapter(adapters.Sqs).call
    node.call("PUT", f"/queues/{queue}", {})
    call("TagQueue", QueueUrl=queue, Tags={"team": "billing"})
    assert settings_of(node, queue) == (8, 7, "full", 20)
    call("CreateQueue", QueueName=f"{queue}-dlq")
    arn = call("GetQueueAttributes", QueueUrl=f"{queue}-dlq", AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    call("SetQueueAttributes", QueueUrl=queue, Attributes={
        "VisibilityTimeout": str(BUILT_IN_LEASE), "RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 12})})
    assert settings_of(node, queue) == (12, BUILT_IN_LEASE, "full", BUILT_IN_LEASE)


def test_a_subscription_keeps_its_settings(node, queue):
    call, project = node.adapter(adapters.PubSub).client.call, "projects/default"
    topic = f"{project}/topics/{queue}"
    call("CreateTopic", name=topic)
    call("CreateSubscription", name=f"{project}/subscriptions/{queue}", topic=topic, ack_deadline_seconds=BUILT_IN_LEASE,
         dead_letter_policy={"dead_letter_topic": topic, "max_delivery_attempts": 3})
    assert settings_of(node, queue) == (3, BUILT_IN_LEASE, "none", BUILT_IN_LEASE)


def test_a_service_bus_queue_keeps_its_settings(node, queue):
    admin = Atom(node.server)
    admin.create(queue, "Queue", LockDuration="PT5M", MaxDeliveryCount=12)
    admin.client.close()
    assert settings_of(node, queue) == (12, BUILT_IN_LEASE, "none", BUILT_IN_LEASE)
