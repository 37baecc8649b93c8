"""boto3 as in docs/workers/hooks.md, on a queue with a redrive policy."""
import json

from incidents.adapter import Adapter
from lib import sqs
from lib.python_library import AWS


class Consumer(Adapter):
    dead_letter_queue = "orders-dead"
    retry_seconds = 6
    has_three_deliveries = True

    def set_up(self):
        self.client = sqs.connect(self.drill.server, aws_session_token=self.drill.token)
        self.client.create_queue(QueueName=self.dead_letter_queue)
        attributes = {"RedrivePolicy": self.redrive_policy(3), "VisibilityTimeout": "2"}
        self.url = self.client.create_queue(QueueName=self.queue, Attributes=attributes)["QueueUrl"]
        self.variables.update(AWS, QUEUE_URL=self.url)

    def redrive_policy(self, attempts):
        arn = f"arn:aws:sqs:us-east-1:000000000000:{self.dead_letter_queue}"
        return json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": attempts})

    def command(self):
        return self.python("boto3_worker.py")

    def publish(self, orders, key):
        entries = [{"Id": order["id"], "MessageBody": json.dumps(order), **({"MessageGroupId": key} if key else {})} for order in orders]
        for start in range(0, len(entries), 10):
            assert not self.client.send_message_batch(QueueUrl=self.url, Entries=entries[start:start + 10]).get("Failed")

    def allow_attempts(self, count):
        self.client.set_queue_attributes(QueueUrl=self.url, Attributes={"RedrivePolicy": self.redrive_policy(count)})

    def allow_three_deliveries(self):
        self.allow_attempts(3)

    def limit_time(self, seconds):
        self.client.set_queue_attributes(QueueUrl=self.url, Attributes={"VisibilityTimeout": str(seconds)})
