"""The places where a dead letter can be stored. Each function creates a queue that allows DELIVERY_LIMIT deliveries of a message."""
import collections
import json

from matrix.adapters import Amqp, PubSub, Sqs

DELIVERY_LIMIT = 2


def in_place(node, queue, storage):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": DELIVERY_LIMIT})


def dead_target(node, queue, storage):
    node.call("PUT", f"/queues/{storage}", {})
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": DELIVERY_LIMIT, "dead_target": {"queue": storage}})


def exchange(node, queue, storage):
    channel = node.adapter(Amqp).channel
    channel.queue_declare(storage, durable=True)
    channel.queue_declare(queue, durable=True, arguments={
        "x-queue-type": "quorum", "x-delivery-limit": DELIVERY_LIMIT - 1,  # it counts redeliveries
        "x-dead-letter-exchange": "", "x-dead-letter-routing-key": storage})


def redrive_policy(node, queue, storage):
    call = node.adapter(Sqs).call
    call("CreateQueue", QueueName=storage)
    arn = call("GetQueueAttributes", QueueUrl=storage, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": DELIVERY_LIMIT})
    call("CreateQueue", QueueName=queue, Attributes={"RedrivePolicy": policy})


def dead_letter_topic(node, queue, storage):
    call, project = node.adapter(PubSub).client.call, "projects/default"
    topic, source = f"{project}/topics/{storage}", f"{project}/topics/{queue}-source"
    call("CreateTopic", name=topic)
    call("CreateTopic", name=source)
    call("CreateSubscription", name=f"{project}/subscriptions/{storage}", topic=topic, ack_deadline_seconds=300)
    call("CreateSubscription", name=f"{project}/subscriptions/{queue}", topic=source, ack_deadline_seconds=300,
         dead_letter_policy={"dead_letter_topic": topic, "max_delivery_attempts": DELIVERY_LIMIT})


Place = collections.namedtuple("Place", "create storage_suffix description only_for excluded", defaults=[None, ()])
PLACES = [
    Place(in_place, "", "The queue where the message failed (the default)"),
    Place(dead_target, "-dlq", "A dead-letter queue named by `dead_target` in the queue policy"),
    Place(exchange, "-dlq", "A queue behind an AMQP dead-letter exchange"),
    Place(redrive_policy, "-dlq", "A dead-letter queue named by an SQS `RedrivePolicy`"),
    Place(dead_letter_topic, "-dlq", "A subscription of a Pub/Sub dead-letter topic (tested with Pub/Sub clients; `nixie dump` needs `--all` for topics)", PubSub, ["Dump and apply"]),
]
