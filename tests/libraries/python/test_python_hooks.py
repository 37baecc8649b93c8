"""Real workers, made from the code of the guides, give their dead letters the exception and its culprit."""
# ruff: noqa: F811
import json
import socket
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pika
import pytest

from lib.client import encode
from lib.observe import eventually
from lib.python_hooks import PATIENT, broker, celery_packages, end_visibility, expect, packages, sqs_queue  # noqa: F401
from lib.python_library import AWS, SHOP_CAUSE, causes, samples


def test_boto3(program, broker):
    client, url = sqs_queue(broker, "orders")
    for order in "bad", "good":
        client.send_message(QueueUrl=url, MessageBody=order)
    worker = program(*samples("hooks.md#boto3"), broker, SQS_ENDPOINT=broker.url, QUEUE_URL=url, NIXIE_WORKER_VERSION="2.1", **AWS)
    queue = broker.client.queue("orders")
    end_visibility(worker, queue, lambda: queue.counts()["succeeded"] == 1)
    expect(worker, queue, SHOP_CAUSE)
    assert queue.letters()[0]["death"]["worker_version"] == "2.1"


def test_pika(program, broker):
    with pika.BlockingConnection(pika.URLParameters(broker.amqp_url)) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        for order, message_id in ("bad", "reused"), ("bad", "reused"), ("bad", "1"), ("bad", b"\xff"), ("bad", None), ("good", "a"):
            channel.basic_publish("", "orders", order, pika.BasicProperties(message_id=message_id))
    worker = program(PATIENT + samples("hooks.md#pika")[0], broker, AMQP_URL=broker.amqp_url)
    expect(worker, broker.client.queue("orders"), *[SHOP_CAUSE] * 5)


@pytest.mark.parametrize("message_id", ["order-1", None])
def test_pika_report_that_arrives_after_the_rejection(nixie, broker, message_id):
    queue = broker.client.queue("orders")
    with pika.BlockingConnection(pika.URLParameters(broker.amqp_url)) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        channel.basic_publish("", "orders", "bad", pika.BasicProperties(message_id=message_id))
        method, properties, _ = next(channel.consume("orders", arguments={"x-nixie-ids": True}))
        channel.basic_reject(method.delivery_tag, requeue=False)
        eventually(queue.letters)
    fail_in(nixie.hooks.pika("orders", properties, reporter=nixie.Reporter(nixie.Client(broker.url))))
    eventually(lambda: [cause[0] for cause in causes(queue)] == ["RuntimeError"])


def test_pubsub(program, broker):
    api, topic = "/v1/projects/shop", "projects/shop/topics/"
    for method, path, body in [
            ("PUT", "/topics/orders", {}), ("PUT", "/topics/dead", {}), ("PUT", "/subscriptions/dead", {"topic": topic + "dead"}),
            ("PUT", "/subscriptions/billing", {"topic": topic + "orders", "deadLetterPolicy": {"deadLetterTopic": topic + "dead"}}),
            ("POST", "/topics/orders:publish", {"messages": [{"data": "YmFk"}, {"data": "Z29vZA=="}]})]:
        assert broker.client.raw(method, api + path, json.dumps(body).encode()).status == 200
    address = f"127.0.0.1:{broker.port}"
    worker = program(*samples("hooks.md#pubsub-sdk"), broker, packages("pubsub/clients/python"), PUBSUB_EMULATOR_HOST=address,
                     NO_GCE_CHECK="true", GCE_METADATA_HOST=address, GCE_METADATA_IP=address)
    expect(worker, broker.client.queue("//shop/billing"), SHOP_CAUSE)


SERVICEBUS_SENDER = """
import os
from azure.servicebus import ServiceBusClient, ServiceBusMessage

with ServiceBusClient.from_connection_string(os.environ["SERVICEBUS_CONNECTION_STRING"]).get_queue_sender("orders") as sender:
    sender.send_messages([ServiceBusMessage("bad"), ServiceBusMessage("good")])
"""


@pytest.mark.parametrize("name, receiver", [("orders", 'get_queue_receiver("orders")'),
                                            ("orders/Subscriptions/billing", 'get_subscription_receiver("orders", "billing")')])
def test_servicebus(program, broker, name, receiver):
    if name != "orders":
        assert broker.client.put("/topics/orders", {"type": "fanout"}).status == 201
        assert broker.client.put(f"/topics/orders/subscriptions/{encode(name)}", {}).status == 201
    queue = broker.client.queue(name)
    queue.put(max_deliveries=2, backoff={"kind": "fixed", "base_seconds": 0})
    address = f"Endpoint=sb://127.0.0.1:{broker.amqp_port};SharedAccessKeyName=Root;SharedAccessKey=secret;UseDevelopmentEmulator=true"
    source = SERVICEBUS_SENDER + samples("hooks.md#service-bus-sdk")[0].replace('get_queue_receiver("orders")', receiver)
    worker = program(source, broker, packages("servicebus/clients/python", "-7.15"), SERVICEBUS_CONNECTION_STRING=address)
    expect(worker, queue, SHOP_CAUSE)


CELERY_AMQP = """
import os, time, kombu

app.conf.task_queues = [kombu.Queue("billing", kombu.Exchange("shop", "topic"), "bill.*")]
app.conf.update(task_default_queue="billing", worker_max_tasks_per_child=2, worker_lost_wait=0.1)

@app.task
def reject():
    try:
        charge("bad")
    except TimeoutError as error:
        raise celery.exceptions.Reject(error, requeue=False)

@app.task
def crash():
    os.kill(os.getpid(), 9)

@app.task(time_limit=0.2)
def hang():
    time.sleep(600)

for task in bill.s("bad"), bill.s("good"), reject.s(), crash.s(), hang.s():
    task.apply_async(routing_key="bill.eu")
"""
CELERY_SQS = """
app.conf.broker_transport_options = {"is_secure": False}
bill.max_retries = 0
bill.delay("bad")
bill.delay("good")
"""
CELERY_MAIN = 'app.worker_main(["worker", "--pool=prefork", "--concurrency=1", "--without-mingle", "--without-gossip"])\n'


def test_celery_over_amqp(program, broker, celery_packages):
    worker = program(PATIENT + samples("celery.md")[0] + CELERY_AMQP + CELERY_MAIN, broker, *celery_packages,
                     CELERY_BROKER_URL=broker.amqp_url)
    queue = broker.client.queue("billing")

    def is_complete():
        found = causes(queue)
        return [cause[0] for cause in found[2:]] == ["TimeLimitExceeded", "WorkerLostError"] and found[:2] == [SHOP_CAUSE] * 2

    worker.until(is_complete, lambda: causes(queue))
    worker.until(lambda: queue.counts()["succeeded"] == 3, queue.counts)  # one success and two retries


CELERY_ONE_TASK = """
import sys, time

@app.task(time_limit={limit})
def job():
    {body}

job.delay()
"""


@pytest.mark.parametrize("pool, limit, body, error_class", [("gevent", 0.1, "time.sleep(600)", "TimeLimitExceeded"),
                                                            ("prefork", None, "sys.exit(3)", "SystemExit")])
def test_celery_task_that_its_pool_ends(program, broker, pool, limit, body, error_class):
    patch = "import gevent.monkey\ngevent.monkey.patch_all()\n" if pool == "gevent" else ""
    source = patch + PATIENT + samples("celery.md")[0] + CELERY_ONE_TASK.format(limit=limit, body=body) + CELERY_MAIN.replace("prefork", pool)
    worker = program(source, broker, packages("libraries/python/celery"), CELERY_BROKER_URL=broker.amqp_url)
    queue = broker.client.queue("celery")
    worker.until(lambda: [cause[0] for cause in causes(queue)] == [error_class], lambda: causes(queue))
    assert queue.letters()[0]["deliveries"] == 1


def test_celery_time_limits_of_two_tasks_are_two_causes(program, broker):
    task = CELERY_ONE_TASK.format(limit=0.1, body="time.sleep(600)")
    source = PATIENT + samples("celery.md")[0] + task + task.replace("job", "other") + CELERY_MAIN
    worker = program(source, broker, CELERY_BROKER_URL=broker.amqp_url)
    queue = broker.client.queue("celery")
    worker.until(lambda: [cause[0] for cause in causes(queue)] == ["TimeLimitExceeded"] * 2, lambda: causes(queue))
    assert sorted(group["culprit"].split()[0].rpartition(".")[2] for group in queue.groups()) == ["job", "other"]


def test_celery_over_sqs(program, broker, celery_packages):
    sqs_queue(broker, "celery")
    worker = program(samples("celery.md")[0] + CELERY_SQS + CELERY_MAIN, broker, *celery_packages,
                     CELERY_BROKER_URL=f"sqs://key:secret@127.0.0.1:{broker.port}", **AWS)
    queue = broker.client.queue("celery")
    end_visibility(worker, queue, lambda: queue.counts()["succeeded"] == 1)
    expect(worker, queue, SHOP_CAUSE)


def record(message_id, body, queue):
    return {"messageId": message_id, "body": body, "eventSource": "aws:sqs", "eventSourceARN": f"arn:aws:sqs:us-east-1:000000000000:{queue}"}


def test_lambda(program, broker):
    client, url = sqs_queue(broker, "orders")
    ids = [client.send_message(QueueUrl=url, MessageBody=order)["MessageId"] for order in ("bad", "good")]
    events = [{"Records": [record(ids[0], "bad", "orders"), record(ids[1], "good", "orders")]},
              {"Records": [record(str(i), order, "orders.fifo") for i, order in enumerate(["good", "bad", "good"])]}]
    failed = client.receive_message(QueueUrl=url)["Messages"][0]
    runtime = f"import json, signal\nprint(json.dumps([handler(event, None) for event in {events}]), flush=True)\nsignal.pause()\n"
    worker = program(samples("hooks.md#aws-lambda")[0].replace("partial=False", "partial=True") + runtime, broker)
    response = json.dumps([
        {"batchItemFailures": [{"itemIdentifier": ids[0]}]}, {"batchItemFailures": [{"itemIdentifier": "1"}, {"itemIdentifier": "2"}]}])
    worker.until(lambda: response in worker.output.read_text(), lambda: f"expected {response}")
    client.change_message_visibility(QueueUrl=url, ReceiptHandle=failed["ReceiptHandle"], VisibilityTimeout=0)
    expect(worker, broker.client.queue("orders"), SHOP_CAUSE, succeeded=0)


def fail_in(hook):
    error = RuntimeError("the handler failed")
    with pytest.raises(RuntimeError) as caught, hook:
        raise error
    assert caught.value is error


@pytest.mark.parametrize("stage", ["name resolution", "reply"])
def test_an_outage_delays_only_the_first_message(nixie, proxy, monkeypatch, caplog, stage):
    recovered, resolve = threading.Event(), socket.getaddrinfo
    if stage == "name resolution":
        monkeypatch.setattr(socket, "getaddrinfo", lambda *arguments: recovered.wait(120) and resolve(*arguments))
    proxy.intercept = lambda _path, _forward: recovered.wait(120) and (202, b"")
    reporter = nixie.Reporter(nixie.Client(proxy.address, timeout=600), timeout=0.1)
    for number in range(300):
        fail_in(nixie.hooks.sqs("https://sqs.example/1/orders", {"MessageId": f"m{number}"}, reporter=reporter))
    assert caplog.text.count("did not answer") == 1
    dropped = caplog.text.count("dropped an error report")
    assert dropped in (43, 44)  # the backlog holds 256, and one may be in flight
    recovered.set()
    eventually(lambda: len(proxy.requests) == 300 - dropped)
    assert proxy.requests[0][1] == "/queues/orders/errors"


def test_only_a_late_report_has_a_timestamp(nixie, proxy, monkeypatch):
    def refuse_once(_path, _forward):
        monkeypatch.setattr(nixie._reporter, "LATE_SECONDS", 0)
        return 503 if len(proxy.requests) == 1 else 202, b""

    monkeypatch.setattr(nixie._reporter, "LATE_SECONDS", 600)
    proxy.intercept = refuse_once
    nixie.Reporter(nixie.Client(proxy.address), timeout=120).report("orders", "a", ValueError())
    assert ["timestamp_ms" in json.loads(body) for _, _, body in proxy.requests] == [False, True]


@pytest.fixture
def recorder(nixie):
    class Recorder(nixie.Reporter):
        def report(self, queue, message_id, error):
            self.reported.append((queue, message_id, type(error)))

    reporter = Recorder()
    reporter.reported = []
    return reporter


def divide(record):
    return 1 / int(record["body"])


async def divide_async(record):
    return divide(record)


@pytest.mark.parametrize("handler", [divide, lambda record: divide_async(record),
                                     lambda record: ThreadPoolExecutor(1).submit(divide, record)],
                         ids=["function", "wrapped coroutine", "future"])
def test_lambda_reports_and_returns_a_failure(nixie, recorder, handler):
    response = nixie.hooks.lambda_batch(handler, partial=True, reporter=recorder)({"Records": [record("7", "0", "orders")]})
    assert response == {"batchItemFailures": [{"itemIdentifier": "7"}]} and recorder.reported == [("orders", "7", ZeroDivisionError)]


@pytest.mark.parametrize("queue_name, count", [("orders", 2), ("orders.fifo", 1)])
def test_lambda_without_partial_responses_raises_after_its_reports(nixie, recorder, queue_name, count):
    handler = nixie.hooks.lambda_batch(partial=False, reporter=recorder)(divide)
    records = [record(id, body, queue_name) for id, body in zip("abc", "10x", strict=True)]
    assert handler({"Records": records[:1]}) == {"batchItemFailures": []}
    with pytest.raises(ZeroDivisionError):
        handler({"Records": records})
    assert recorder.reported == [(queue_name, "b", ZeroDivisionError), (queue_name, "c", ValueError)][:count]


def test_lambda_refuses_a_generator_and_an_undeclared_mapping(nixie):
    with pytest.raises(TypeError, match="generator"):
        nixie.hooks.lambda_batch(lambda record: (yield record), partial=True)
    for options in {}, {"partial": "false"}:
        with pytest.raises(TypeError, match="ReportBatchItemFailures"):
            nixie.hooks.lambda_batch(divide, **options)


def test_a_hook_that_cannot_report_only_logs(nixie, proxy, monkeypatch, caplog):
    proxy.intercept = lambda _path, _forward: (403, b"")
    monkeypatch.setenv("NIXIE_SERVER", "not an address")
    refused = nixie.Reporter(nixie.Client(proxy.address), timeout=120)
    for hook, logged in [(nixie.hooks.sqs("q", {"MessageId": "1"}, reporter=nixie.Reporter(timeout=120)), "HOST:PORT"),
                         (nixie.hooks.sqs("q", types.SimpleNamespace(message_id="1"), reporter=refused), "403"),
                         (nixie.hooks.pika("q", pika.BasicProperties(), reporter=refused), "no message ID"),
                         (nixie.hooks.servicebus(None, None, reporter=refused), "entity_path")]:
        fail_in(hook)
        assert logged in caplog.text
    with pytest.raises(KeyboardInterrupt), nixie.hooks.sqs("q", {"MessageId": "2"}, reporter=refused):
        raise KeyboardInterrupt
    assert len(proxy.requests) == 2
