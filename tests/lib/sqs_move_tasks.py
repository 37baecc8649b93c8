"""SQS queues with dead letters, and a client that supports message move tasks."""
import json
import time

import botocore.session

from lib.server import ROOT
from lib.sqs import connect

MODELS = ROOT / "tests/sqs/models"


class Shop:
    """Queues of one server, and what is done with them."""

    def __init__(self, server, name, **credentials):
        session = botocore.session.Session()
        session.set_config_variable("data_path", str(MODELS))
        self.server, self.name = server, name
        self.sqs = connect(server, botocore_session=session, **credentials)

    def queue(self, end, **attributes):
        """Makes one; returns its URL and ARN."""
        url = self.sqs.create_queue(QueueName=f"{self.name}-{end}", Attributes=attributes)["QueueUrl"]
        return url, self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]

    def source(self, end, dead):
        """One whose messages die when they are received once."""
        policy = json.dumps({"deadLetterTargetArn": dead[1], "maxReceiveCount": 1})
        return self.queue(end, RedrivePolicy=policy)

    def die(self, queue, dead, *bodies):
        """The messages move to the dead-letter queue."""
        before = self.count(dead)
        for body in bodies:
            self.sqs.send_message(QueueUrl=queue[0], MessageBody=body)
        for _ in bodies:
            (m,) = self.sqs.receive_message(QueueUrl=queue[0], WaitTimeSeconds=10)["Messages"]
            self.sqs.change_message_visibility(QueueUrl=queue[0], ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
        assert self.count(dead) == before + len(bodies)

    def count(self, queue):
        names = ["ApproximateNumberOfMessages"]
        return int(self.sqs.get_queue_attributes(QueueUrl=queue[0], AttributeNames=names)["Attributes"][names[0]])

    def bodies(self, queue):
        """Receives and deletes all there is."""
        found = []
        while messages := self.sqs.receive_message(QueueUrl=queue[0], MaxNumberOfMessages=10).get("Messages"):
            for m in messages:
                found.append(m["Body"])
                self.sqs.delete_message(QueueUrl=queue[0], ReceiptHandle=m["ReceiptHandle"])
        return found

    def start(self, queue, **members):
        return self.sqs.start_message_move_task(SourceArn=queue[1], **members)["TaskHandle"]

    def tasks(self, queue, most=10):
        return self.sqs.list_message_move_tasks(SourceArn=queue[1], MaxResults=most).get("Results", [])

    def wait(self, queue, status):
        """Until the newest task is so; returns it."""
        deadline = time.monotonic() + 30
        while (task := self.tasks(queue, 1)[0])["Status"] != status:
            assert task["Status"] == "RUNNING" and time.monotonic() < deadline, task
            time.sleep(0.01)
        return task
