"""An unmodified Spring Boot worker under the OpenTelemetry Java agent. All tests share one JVM."""
import json
import pathlib

import pika
import pytest

from lib import runbook, sdk, sqs
from lib.access import SERVER_TOKEN
from lib.otel_worker import cause_of, replace, running, sample, server_with_token

SOURCE = pathlib.Path(__file__).resolve().parent / "spring"
GUIDE = "docs/workers/reporting-errors.md"


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with server_with_token(tmp_path_factory.mktemp("server")) as client:
        yield client


def send_messages(admin):
    client = sqs.connect(admin.server, aws_session_token=SERVER_TOKEN)
    dead = client.create_queue(QueueName="payments-dlq")["QueueUrl"]
    arn = client.get_queue_attributes(QueueUrl=dead, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    url = client.create_queue(QueueName="payments", Attributes={
        "VisibilityTimeout": "2", "RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 1})})["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="1")
    client.send_message(QueueUrl=url, MessageBody="2", MessageSystemAttributes={"AWSTraceHeader": {
        "DataType": "String", "StringValue": f"Root=1-{'a' * 8}-{'b' * 24};Parent={'c' * 16};Sampled=0"}})
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", admin.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("parcels", durable=True)
        channel.basic_publish("", "parcels", "3", pika.BasicProperties(content_type="text/plain", message_id="order-3"))
        channel.basic_publish("", "parcels", "4", pika.BasicProperties(
            content_type="text/plain", headers={"traceparent": f"00-{'d' * 32}-{'e' * 16}-01"}))


@pytest.fixture(scope="module")
def worker(admin, tmp_path_factory):
    folder = tmp_path_factory.mktemp("spring")
    *options, _ = sdk.java(SOURCE, folder)[1:]
    agent, = (SOURCE / "build").glob("opentelemetry-javaagent-*.jar")
    (folder / "opentelemetry-javaagent.jar").symlink_to(agent)
    properties = replace(replace(sample(GUIDE, "properties"), "8072", admin.server.port), "5672", admin.server.amqp_port)
    (folder / "application.properties").write_text(properties)
    command, = runbook.blocks("Spring", GUIDE)
    command = replace(command, "-jar worker.jar", " ".join(f"'{option}'" for option in options) + " shop.Worker")
    variables = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": SERVER_TOKEN,
                 "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true"}
    send_messages(admin)
    with running(admin, command, folder, variables) as process:
        yield process


@pytest.mark.parametrize("order", [1, 2], ids=["sampled", "unsampled"])
def test_sqs_listener(admin, worker, order):
    letter, cause = cause_of(worker, admin, f"no answer for order {order}")
    assert (letter["payload"], letter["error_class"]) == (str(order), "java.lang.IllegalStateException")
    assert letter["death"]["worker_version"] == "1.4.2"
    assert "IllegalStateException: no answer for order" in cause["title"]
    assert cause["culprit"] == "shop.Worker.charge (Worker.java)"


@pytest.mark.parametrize("order", [3, 4], ids=["message_id", "trace_context"])
def test_rabbit_listener(admin, worker, order):
    letter, cause = cause_of(worker, admin, f"no carrier for order {order}")
    assert (letter["payload"], letter["error_class"]) == (str(order), "java.lang.UnsupportedOperationException")
    assert "UnsupportedOperationException: no carrier for order" in cause["title"]
    assert cause["culprit"] == "shop.Worker.ship (Worker.java)"
