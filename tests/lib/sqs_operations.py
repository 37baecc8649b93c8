"""A request for each SQS operation, for tests of access control."""
import json
import re

import pytest

from lib.client import Client
from lib.sqs import Failure

# Operation: the right that it needs (None: no right), and its members. $NAME stands for a value of the queue under test.
URL = {"QueueUrl": "$QUEUE"}
RECEIPT = {"ReceiptHandle": "$RECEIPT"}
OPERATIONS = {
    "AddPermission": ("configure", {**URL, "Label": "new", "AWSAccountIds": ["111122223333"], "Actions": ["SendMessage"]}),
    "CancelMessageMoveTask": ("read", {"TaskHandle": "$TASK"}),
    "ChangeMessageVisibility": ("read", {**URL, **RECEIPT, "VisibilityTimeout": 0}),
    "ChangeMessageVisibilityBatch": ("read", {**URL, "Entries": [{"Id": "a", **RECEIPT, "VisibilityTimeout": 0}]}),
    "CreateQueue": ("configure", {"QueueName": "$QUEUE"}),
    "DeleteMessage": ("read", {**URL, **RECEIPT}),
    "DeleteMessageBatch": ("read", {**URL, "Entries": [{"Id": "a", **RECEIPT}]}),
    "DeleteQueue": ("configure", URL),
    "GetCallerIdentity": (None, {}),
    "GetQueueAttributes": ("any", {**URL, "AttributeNames": ["All"]}),
    "GetQueueUrl": ("any", {"QueueName": "$QUEUE"}),
    "ListDeadLetterSourceQueues": ("any", URL),
    "ListMessageMoveTasks": ("any", {"SourceArn": "$ARN"}),
    "ListQueueTags": ("any", URL),
    "ListQueues": (None, {}),
    "PurgeQueue": ("read", URL),
    "ReceiveMessage": ("read", URL),
    "RemovePermission": ("configure", {**URL, "Label": "old"}),
    "SendMessage": ("write", {**URL, "MessageBody": "a"}),
    "SendMessageBatch": ("write", {**URL, "Entries": [{"Id": "a", "MessageBody": "a"}]}),
    "SetQueueAttributes": ("configure", {**URL, "Attributes": {"DelaySeconds": "1"}}),
    "StartMessageMoveTask": ("read", {"SourceArn": "$ARN", "DestinationArn": "arn:aws:sqs:us-east-1:000000000000:own"}),
    "TagQueue": ("configure", {**URL, "Tags": {"new": "1"}}),
    "UntagQueue": ("configure", {**URL, "TagKeys": ["old"]}),
}


def arn(queue):
    return "arn:aws:sqs:us-east-1:000000000000:" + queue


def redrive_policy(target):
    return {"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn(target), "maxReceiveCount": 1})}


def assert_denied(user, action, **members):
    with pytest.raises(Failure) as e:
        user(action, **members)
    assert (e.value.status, e.value.code) == (403, "AccessDenied")


def dead_letter(admin, source, target, batches=1):
    """Creates both queues, and moves ten messages a batch to the target. Returns their receipt handles."""
    admin("CreateQueue", QueueName=target)
    admin("CreateQueue", QueueName=source, Attributes=redrive_policy(target))
    messages = []
    for _ in range(batches):
        admin("SendMessageBatch", QueueUrl=source, Entries=[{"Id": str(i), "MessageBody": "a"} for i in range(10)])
        messages += admin("ReceiveMessage", QueueUrl=source, MaxNumberOfMessages=10, VisibilityTimeout=0)["Messages"]
    return [m["ReceiptHandle"] for m in messages]


def prepare(server, admin, queue, members, token=None):
    """Sets up a queue on which every operation can succeed, and substitutes its values in the members."""
    dead_letter(admin, f"{queue}-source", queue)
    admin("TagQueue", QueueUrl=queue, Tags={"old": "1"})
    admin("AddPermission", QueueUrl=queue, Label="old", AWSAccountIds=["111122223333"], Actions=["SendMessage"])
    (message,) = admin("ReceiveMessage", QueueUrl=queue, VisibilityTimeout=3600)["Messages"]
    values = {"QUEUE": queue, "ARN": arn(queue), "RECEIPT": message["ReceiptHandle"]}
    if "TaskHandle" in members:  # a full destination keeps the task running
        full = Client(server, token=token).queue(f"{queue}-full")
        full.put(max_messages=1)
        full.enqueue("a")
        values["TASK"] = admin("StartMessageMoveTask", SourceArn=arn(queue), DestinationArn=arn(f"{queue}-full"))["TaskHandle"]
    return json.loads(re.sub(r"\$(\w+)", lambda match: values[match[1]], json.dumps(members)))
