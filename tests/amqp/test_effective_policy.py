"""The effective policy names the origin of each value."""
import json

import pika
import pytest

from lib.client import Client
from lib.server import Server, run
from lib.sqs import connect


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("effective") / "data", test_clock=False) as server:
        yield Client(server)


def effective(api, queue):
    done = run("queues", queue, "--effective", "-o", "json", "--server", f"http://127.0.0.1:{api.server.port}")
    return {s["name"]: (s["value"], s["origin"], s["source"]) for s in json.loads(done.stdout)}


def findings(api, queue):
    return str([(f["code"], f["fact"]) for f in api.get(f"/doctor?queue={queue}").json["findings"]])


def test_origins_follow_the_precedence(api):
    arguments = {"x-queue-type": "quorum", "x-max-length": 5, "x-message-ttl": 90000, "x-dead-letter-exchange": "dead"}
    api.queue("mixed").put(ttl_seconds=60, dead_target={"queue": "other"}, protocols={"amqp": {"arguments": arguments}})
    api.put("/policies/limits", {"pattern": "^mixed$", "definition": {"max-length": 9, "message-ttl": 1500}})
    got = effective(api, "mixed")
    assert got["lease_seconds"] == (300, "default", None)
    assert got["ttl_seconds"] == (1.5, "pattern", "limits")
    assert got["max_ready_messages"] == (5, "amqp", "x-max-length")
    assert got["max_returns"] == (20, "amqp", "x-queue-type")
    assert got["dead_target"] == (None, "amqp", "x-dead-letter-exchange")
    found = findings(api, "mixed")
    assert "1.5 (from the pattern policy limits)" in found and found.count("D29") == 2 and "D07" not in found
    api.delete("/policies/limits")
    got = effective(api, "mixed")
    assert (got["ttl_seconds"], got["max_ttl_seconds"]) == ((60, "queue", "ttl_seconds"), (90, "amqp", "x-message-ttl"))


def test_sqs_attributes(api):
    sqs = connect(api.server)
    url = sqs.create_queue(QueueName="dlq")["QueueUrl"]
    arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    sqs.create_queue(QueueName="thumbs", Attributes={"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 2})})
    got = effective(api, "thumbs")
    assert (got["max_attempts"], got["lease_seconds"]) == ((2, "sqs", "RedrivePolicy"), (30, "sqs", "VisibilityTimeout"))
    assert "2 attempts (from SQS RedrivePolicy)" in findings(api, "thumbs")


def test_an_undeclared_queue_honors_amqp_priorities(broker, channel):
    broker.request("PUT", "/queues/undeclared", {})
    for priority in (0, 9):
        channel.basic_publish("", "undeclared", str(priority).encode(), pika.BasicProperties(priority=priority))
    assert channel.basic_get("undeclared", auto_ack=True)[2] == b"9"
