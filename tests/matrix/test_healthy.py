"""An ordinary, healthy application of any protocol gets no warning from the doctor, also after a day."""
import json
import os
import subprocess
import sys

import pytest

from lib.atom import Atom
from lib.observe import eventually, findings
from lib.server import run
from lib.source_client import SourceClient
from lib.sqs import connect
from lib.webhooks import Endpoint
from matrix.adapters import Amqp, Http, PubSub, ServiceBus
from matrix.cell import Node

HOUR = 3600
TASKS = """
import os
from celery import Celery

app = Celery("tasks", broker=os.environ["BROKER"], backend="rpc://")


@app.task
def add(a, b):
    return a + b
"""


@pytest.fixture
def node(start):
    node = Node(start("--push-allow", "127.0.0.1", amqp="127.0.0.1:0"))
    yield node
    node.disconnect()


def diagnose(server):
    done = run("doctor", "--json", "--server", f"http://{server.host}:{server.port}")
    return done.returncode, [(f["code"], f["queue"], f["fact"]) for f in json.loads(done.stdout) if f["severity"] != "info"]


def check_healthy(node):
    for seconds in 0, 5 * HOUR, 24 * HOUR:
        node.advance(seconds)
        assert diagnose(node.server) == (0, [])


def process(adapter, queue):
    adapter.send(queue, "order")
    adapter.ack(queue, adapter.receive(queue))


def test_http(node):
    process(node.adapter(Http), "orders")
    check_healthy(node)


def test_a_missing_worker_is_still_critical(node):
    node.adapter(Http).send("orders", "order")
    node.advance(HOUR)
    status, problems = diagnose(node.server)
    assert (status, [code for code, _, _ in problems]) == (11, ["D06", "D132"])


@pytest.mark.parametrize("extends", [True, False])
def test_slow_attempts_are_a_warning_only_if_they_lose_their_leases(node, extends):
    def claim(**members):
        return node.call("POST", "/queues/orders/claim", {"count": 100, **members})["messages"]

    node.call("PUT", "/queues/orders", {"lease_seconds": 10, "backoff": {"kind": "fixed", "base_seconds": 0}})
    for _ in range(100):
        node.adapter(Http).send("orders", "order")
    messages = claim()
    if extends:
        node.call("POST", "/queues/orders/settle", {"items": [{"id": m["id"], "action": "extend", "lease_seconds": 60} for m in messages]})
    node.advance(20)
    messages = claim() or messages
    node.call("POST", "/queues/orders/settle", {"items": [{"id": m["id"], "action": "succeed"} for m in messages]})
    assert findings(node.client)["D05"] == ("info" if extends else "warn")


def test_pika(node):
    amqp = node.adapter(Amqp)
    amqp.channel.queue_declare("dead", durable=True)
    for queue, arguments in {"classic": {}, "quorum": {"x-queue-type": "quorum"}, "latest": {"x-max-length": 1, "x-message-ttl": 60000},
                             "guarded": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}}.items():
        amqp.channel.queue_declare(queue, durable=True, arguments=arguments)
        process(amqp, queue)
    for body in "dropped", "expired":
        amqp.send("latest", body)
    node.advance(61)  # a longer jump of the clock would date the expiry hours after the first drop
    check_healthy(node)


@pytest.mark.heavy
def test_celery(node, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    options = {"cwd": tmp_path, "stdin": subprocess.DEVNULL,
               "env": os.environ | {"BROKER": f"amqp://127.0.0.1:{node.server.amqp_port}", "C_FORCE_ROOT": "1"}}
    client = "from tasks import add; assert add.delay(1, 2).get(timeout=120) == 3"
    with subprocess.Popen([sys.executable, "-m", "celery", "-A", "tasks", "worker", "--pool", "solo"], **options) as worker:
        try:
            subprocess.run([sys.executable, "-c", "from tasks import add; add.delay(0, 0)"], check=True, **options)
            subprocess.run([sys.executable, "-c", client], check=True, **options)
            eventually(lambda: node.call("GET", "/queues/celery")["conservation"]["succeeded_total"] == 2)  # a result can precede its ack
            check_healthy(node)
        finally:
            worker.kill()


@pytest.mark.parametrize("has_redrive_policy", [False, True])
def test_boto3(node, has_redrive_policy):
    sqs = connect(node.server)
    for suffix, attributes, members in ("", {}, {}), (".fifo", {"FifoQueue": "true"}, {"MessageGroupId": "a", "MessageDeduplicationId": "1"}):
        if has_redrive_policy:
            dead = sqs.create_queue(QueueName="dead" + suffix, Attributes=attributes)["QueueUrl"]
            arn = sqs.get_queue_attributes(QueueUrl=dead, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
            attributes["RedrivePolicy"] = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 3})
        url = sqs.create_queue(QueueName="orders" + suffix, Attributes=attributes)["QueueUrl"]
        sqs.send_message(QueueUrl=url, MessageBody="order", **members)
        [message] = sqs.receive_message(QueueUrl=url)["Messages"]
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    check_healthy(node)


def test_pubsub(node):
    pubsub = node.adapter(PubSub)
    orders, dead = (pubsub.client.call("CreateTopic", name=f"projects/default/topics/{name}")["name"] for name in ("orders", "dead"))
    with Endpoint(status=200) as endpoint:
        for name, fields in {"plain": {}, "guarded": {"dead_letter_policy": {"dead_letter_topic": dead}}, "failures": {"topic": dead},
                             "pushed": {"push_config": {"push_endpoint": endpoint.url}}}.items():
            pubsub.client.call("CreateSubscription", name=f"projects/default/subscriptions/{name}", **{"topic": orders} | fields)
        pubsub.client.call("Publish", topic=orders, messages=[{"data": "order"}])
        for name in "plain", "guarded":
            pubsub.ack(name, pubsub.receive(name))
        eventually(lambda: node.call("GET", "/queues/pushed")["counts"]["succeeded"])
        check_healthy(node)


def test_service_bus(node):
    atom = Atom(node.server)
    atom.create("orders", "Queue")
    atom.create("sessions", "Queue", RequiresSession="true")
    atom.create("events", "Topic")
    atom.create("events/Subscriptions/billing", "Subscription")
    process(node.adapter(ServiceBus), "orders")
    check_healthy(node)


def test_webhook(node):
    with Endpoint(status=200) as endpoint:
        node.cli("push", "orders", endpoint.url)
        node.adapter(Http).send("orders", "order")
        eventually(lambda: node.call("GET", "/queues/orders")["counts"]["succeeded"])
        check_healthy(node)


def test_source(node, start):
    channel = node.adapter(Amqp).channel
    channel.queue_declare("dead", durable=True)
    channel.queue_declare("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    channel.basic_publish("", "work", b"order")
    channel.basic_reject(channel.basic_get("work")[0].delivery_tag, requeue=False)
    collector = SourceClient(start(test_clock=False), url=f"amqp://127.0.0.1:{node.server.amqp_port}", dead=["dead"])
    collector.add()
    collector.letters(1)
    assert diagnose(collector.server) == (0, [])
