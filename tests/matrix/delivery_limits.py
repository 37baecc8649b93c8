"""Each protocol's way to limit deliveries."""
import json

import pytest

from lib.atom import Atom
from lib.server import Server
from matrix import adapters, workers
from matrix.cell import Node


def max_deliveries(node, queue, limit):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": limit, "max_retries": 100})


def x_delivery_limit(node, queue, limit):
    node.adapter(adapters.Amqp).channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum",
                                                                                      "x-delivery-limit": limit - 1})
    node.call("PATCH", f"/queues/{queue}", {"max_retries": 100})  # which limits the attempts that time out


def max_deliveries_of_quorum_queue(node, queue, limit):
    """Only quorum queues send x-delivery-count."""
    x_delivery_limit(node, queue, 100)
    node.call("PATCH", f"/queues/{queue}", {"max_deliveries": limit, "max_retries": 100})


def max_receive_count(node, queue, limit):
    call = node.adapter(adapters.Sqs).call
    call("CreateQueue", QueueName=f"{queue}-dlq")
    arn = call("GetQueueAttributes", QueueUrl=f"{queue}-dlq", AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    call("CreateQueue", QueueName=queue, Attributes={"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": limit})})


def max_delivery_count(node, queue, limit):
    admin = Atom(node.server)
    admin.create(queue, "Queue", MaxDeliveryCount=limit)
    admin.client.close()


def max_delivery_attempts(node, queue, limit):
    """Nixie also accepts the limits below 5, which Google refuses."""
    call, project = node.adapter(adapters.PubSub).client.call, "projects/default"
    dead_letter_policy = {"dead_letter_topic": f"{project}/topics/{queue}-dlq", "max_delivery_attempts": limit}
    for name, policy in (f"{queue}-dlq", None), (queue, dead_letter_policy):
        call("CreateTopic", name=f"{project}/topics/{name}")
        call("CreateSubscription", name=f"{project}/subscriptions/{name}", topic=f"{project}/topics/{name}", dead_letter_policy=policy)


def max_deliveries_of_subscription(node, queue, limit):
    """Only a subscription with a dead-letter policy sends delivery_attempt."""
    max_delivery_attempts(node, queue, 100)
    node.call("PATCH", f"/queues/{queue}", {"max_deliveries": limit})


PROTOCOLS = {
    "http_process": (workers.HttpProcess, max_deliveries),
    "http_name": (workers.NamedHttp, max_deliveries),
    "amqp_delivery_limit": (workers.Amqp091, x_delivery_limit),
    "amqp_max_deliveries": (workers.Amqp091, max_deliveries_of_quorum_queue),
    "amqp1": (workers.PlainAmqp1, max_deliveries),
    "sqs": (workers.Sqs, max_receive_count),
    "servicebus": (workers.ServiceBus, max_delivery_count),
    "pubsub_pull": (workers.Pull, max_delivery_attempts),
    "pubsub_max_deliveries": (workers.Pull, max_deliveries_of_subscription),
    "pubsub_stream": (workers.StreamingPull, max_delivery_attempts),
    "webhook": (workers.Webhook, max_deliveries),
}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("limits") / "data", "--durability", "none", "--push-allow", "127.0.0.1", "--idle-timeout", "3600",
                amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()
