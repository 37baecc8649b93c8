"""Fills a release's server over SQS, and reads the data back."""
import json

from .storage import picture

ARN = "arn:aws:sqs:us-east-1:000000000000:"
FIFO = {"FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup"}
ATTRIBUTES = {"text": {"DataType": "String", "StringValue": "é"}, "bytes": {"DataType": "Binary", "BinaryValue": "AP8="},
              "price": {"DataType": "Number.eur", "StringValue": "1.50"}}
SOURCES = {"orders": {}, "orders.fifo": FIFO}
STATISTICS = ["/stats?from=10m", "/stats?from=10m&queue=orders", "/stats?from=10m&queue=jobs"]


def send(sqs, queue, body, **members):
    return sqs("SendMessage", QueueUrl=queue, MessageBody=body, MessageGroupId="g", MessageAttributes=ATTRIBUTES, **members)["MessageId"]


def receive(sqs, queue, **members):
    return sqs("ReceiveMessage", QueueUrl=queue, AttributeNames=["All"], MessageAttributeNames=["All"], **members).get("Messages", [])


def fill_over_sqs(sqs, queue, kind):
    """Leaves two dead letters, one message in flight and two waiting. Returns the receipts and the ids by body."""
    sqs("CreateQueue", QueueName=f"dead-{queue}", Attributes={
        **kind, "RedriveAllowPolicy": json.dumps({"redrivePermission": "byQueue", "sourceQueueArns": [ARN + queue]})})
    sqs("CreateQueue", QueueName=queue, tags={"team": "shop", "empty": ""}, Attributes={
        **kind, "VisibilityTimeout": "3600", "MaximumMessageSize": "2048", "MessageRetentionPeriod": "7200",
        "ReceiveMessageWaitTimeSeconds": "1", "SqsManagedSseEnabled": "true", "Policy": '{"Version": "2012-10-17"}',
        "RedrivePolicy": json.dumps({"deadLetterTargetArn": f"{ARN}dead-{queue}", "maxReceiveCount": 1})})
    ids = {body: send(sqs, queue, body) for body in ("failed", "slow", "in flight", "first", "second")}
    messages = receive(sqs, queue, MaxNumberOfMessages=2, VisibilityTimeout=0) + receive(sqs, queue)
    return {m["Body"]: m["ReceiptHandle"] for m in messages}, ids


def snapshot(client, sqs):
    queues = [url.rpartition("/")[2] for url in sqs("ListQueues")["QueueUrls"]]
    result = picture(client)
    result["audit"] = {entry["number"]: entry for entry in result.pop("/audit?limit=1000")["entries"]}  # a restore adds an entry
    for queue in result["queues"].values():
        queue.pop("no_worker_since", None)  # measured from the start of the server
    for queue in queues:
        result[queue] = sqs("GetQueueAttributes", QueueUrl=queue, AttributeNames=["All"]) | sqs("ListQueueTags", QueueUrl=queue)
    return result
