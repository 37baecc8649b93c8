"""Symfony Messenger's failed messages, with Nixie as the broker (docs/guides/error-queues.md)."""
import base64

import pika
import pytest

from lib.client import Client
from lib.observe import eventually
from lib.server import has_amqp
from lib.sqs_move_tasks import Shop

STAMP = "Symfony\\Component\\Messenger\\Stamp\\"


def text(value):
    return f's:{len(value)}:"{value}";'


def stamp(name, member, value):
    kind = STAMP + name
    private = f"\0{kind}\0{member}"
    return f'{text(kind)}a:1:{{i:0;O:{len(kind)}:"{kind}":1:{{{text(private)}{value}}}}}'


FAILED = stamp("SentToFailureTransportStamp", "originalReceiverName", text("async"))
RETRIED = stamp("RedeliveryStamp", "retryCount", "i:1;")


def envelope(order, *stamps):
    """The output of Symfony's PHP serializer."""
    kind = "Symfony\\Component\\Messenger\\Envelope"
    members = text(f"\0{kind}\0stamps") + f'a:{len(stamps)}:{{{"".join(stamps)}}}' + text(f"\0{kind}\0message")
    serialized = f'O:{len(kind)}:"{kind}":2:{{{members}O:3:"Job":1:{{s:1:"n";i:{order};}}}}'
    return serialized.replace("\\", "\\\\").replace('"', '\\"').replace("\0", "\\0")


class Application(Shop):
    def __init__(self, server):
        super().__init__(server, "app")
        self.api = Client(server)
        self.failed = self.queue("failed")
        self.work = self.source("work", self.failed)

    def send(self, queue, body, **members):
        self.sqs.send_message(QueueUrl=queue[0], MessageBody=body, **members)

    def receive(self):
        message, = self.sqs.receive_message(QueueUrl=self.work[0], WaitTimeSeconds=20, VisibilityTimeout=600,
                                            MessageAttributeNames=["All"])["Messages"]
        return message

    def delete(self, message):
        self.sqs.delete_message(QueueUrl=self.work[0], ReceiptHandle=message["ReceiptHandle"])

    def redrive_failures(self):
        """Returns the job's path."""
        self.api.queue("app-failed").put(error_queue=True)
        for order in 1, 2:
            self.send(self.failed, envelope(order, FAILED, RETRIED))
        job = self.api.call("POST", "/redrives", {"queue": "app-failed", "to": "app-work", "all": True, "sample": 1, "hold": True}).json
        return f"/redrives/{job['id']}"


@pytest.fixture
def app(start):
    return Application(start(test_clock=False))


def test_a_move_task_removes_only_symfonys_failure_state(app):
    other = {"x-exception-message": {"DataType": "String", "StringValue": "no stock"}}
    app.send(app.failed, envelope(1, FAILED, RETRIED))
    app.send(app.failed, envelope(2, RETRIED))
    app.send(app.failed, "other", MessageAttributes=other)
    app.sqs.start_message_move_task(SourceArn=app.failed[1], DestinationArn=app.work[1])
    moved = {message["Body"]: message for message in (app.receive() for _ in range(3))}
    assert moved.keys() == {envelope(1), envelope(2, RETRIED), "other"}
    assert moved["other"]["MessageAttributes"] == other


def test_a_second_failure_without_the_mark_is_no_success(app):
    job = app.redrive_failures()
    message = app.receive()
    app.send(app.failed, envelope(3, FAILED))
    assert app.api.call("GET", job).json["died_again"] == 0
    app.send(app.failed, envelope(1, FAILED))
    app.delete(message)
    assert {"succeeded": 0, "died_again": 1}.items() <= app.api.call("GET", job).json.items()


@pytest.mark.parametrize("order, is_encoded", [(1, False), (1, True), (3, False)])
def test_a_retry_without_the_mark_stays_open_in_the_job(app, order, is_encoded):
    job = app.redrive_failures()
    message = app.receive()
    retry = envelope(order, RETRIED)
    app.send(app.work, base64.b64encode(retry.encode()).decode() if is_encoded else retry)
    app.delete(message)
    assert app.api.call("GET", job).json["open"] == (order == 1)
    app.delete(app.receive())
    eventually(lambda: app.api.call("GET", job).json["state"] == "stopped")
    assert app.api.call("GET", job).json["succeeded"] == 1


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
@pytest.mark.parametrize("body, warns", [(envelope(1), True), ("other", False)])
def test_the_plan_warns_of_letters_that_symfony_rejected(start, body, warns):
    server = start(test_clock=False, amqp="127.0.0.1:0")
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port, heartbeat=0)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("work", durable=True)
        channel.basic_publish("", "work", body)
        channel.basic_nack(channel.basic_get("work")[0].delivery_tag, requeue=False)
    plan = Client(server).call("POST", "/redrives", {"queue": "work", "all": True, "dry_run": True}).json
    assert plan["selected"] == 1
    assert ("possible_duplicate" in [warning["code"] for warning in plan["warnings"]]) == warns


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
def test_the_letters_of_all_attempts_are_sent_once_on_request(start):
    server = start(test_clock=False, amqp="127.0.0.1:0")
    api, second_retry = Client(server), stamp("RedeliveryStamp", "retryCount", "i:2;")
    api.queue("failed").put(error_queue=True)
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port, heartbeat=0)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("work", durable=True)
        for order in 1, 2:
            channel.basic_publish("", "work", envelope(order))
            for queue, stamps in ("work", [RETRIED]), ("work", [second_retry]), ("failed", [FAILED, second_retry]):
                delivery = channel.basic_get("work")[0]
                channel.basic_publish("", queue, envelope(order, *stamps))
                channel.basic_nack(delivery.delivery_tag, requeue=False)
    eventually(lambda: len(api.queue("work").letters()) == 8)
    job = api.call("POST", "/redrives", {"queue": "work", "all": True, "once": True}).json
    eventually(lambda: api.call("GET", f"/redrives/{job['id']}").json["discarded"] == 6)
    assert [m["payload"] for m in api.queue("work").claim_many(8)] == [envelope(1), envelope(2)]
