"""From an alert at night, on a phone, to the redrive next morning: for each kind of queue, behind nginx with a path prefix."""
import contextlib
import json
import time

import pika
import pytest

from desk.nginx import Nginx
from lib import sqs
from lib.alert_receiver import Receiver
from lib.client import at

TOTAL = 25
PAYLOADS = [json.dumps({"order": order, "customer": {"id": "acme"}}) for order in range(TOTAL)]


class Http:
    """`fail` dead-letters all payloads and returns texts that a dead letter's page must show. `receive` processes available messages."""

    queue = "orders"
    outcome = "succeeded"

    def __init__(self, client, _request):
        self.orders = client.queue(self.queue)
        self.orders.put()

    def fail(self):
        for payload in PAYLOADS:
            self.orders.dead(payload, error="card declined")
        return ["card declined"]

    def receive(self):
        return [self.orders.succeed(message)["payload"] for message in self.orders.claim_many(TOTAL)]


class AmqpExchangeInVhost:
    queue = "//shop/orders"
    outcome = "succeeded"

    def __init__(self, client, request):
        client.put("/vhosts/shop", {})
        parameters = pika.ConnectionParameters("127.0.0.1", client.server.amqp_port, "shop", heartbeat=0)
        self.channel = channel = pika.BlockingConnection(parameters).channel()
        request.addfinalizer(channel.connection.close)
        channel.confirm_delivery()
        for exchange, queue, arguments in ("dlx", "orders-dlq", {}), ("shop-events", "orders", {"x-dead-letter-exchange": "dlx"}):
            channel.exchange_declare(exchange, "topic", durable=True)
            channel.queue_declare(queue, durable=True, arguments=arguments)
            channel.queue_bind(queue, exchange, "#")

    def fail(self):
        properties = {"message_id": "msg-4711", "correlation_id": "corr-77", "type": "OrderCreated"}
        for payload in PAYLOADS:
            self.channel.basic_publish("shop-events", "order.eu", payload, pika.BasicProperties(delivery_mode=2, **properties))
            self.channel.basic_reject(self.channel.basic_get("orders")[0].delivery_tag, requeue=False)
        return ["shop-events", "order.eu", *properties.values()]

    def receive(self):
        method, _, body = self.channel.basic_get("orders")
        if method is None:
            return []
        self.channel.basic_ack(method.delivery_tag)
        return [body.decode()]


class SqsFifo:
    queue = "orders.fifo"
    outcome = "succeeded"

    def __init__(self, client, _request):
        self.sqs = sqs.connect(client.server)
        fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
        dlq = self.sqs.create_queue(QueueName="orders-dlq.fifo", Attributes=fifo)["QueueUrl"]
        arn = self.sqs.get_queue_attributes(QueueUrl=dlq, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 1})
        self.url = self.sqs.create_queue(QueueName=self.queue, Attributes={**fifo, "RedrivePolicy": policy})["QueueUrl"]

    def fail(self):
        for payload in PAYLOADS:
            sent = self.sqs.send_message(QueueUrl=self.url, MessageBody=payload, MessageGroupId="acme")
            (message,) = self.sqs.receive_message(QueueUrl=self.url)["Messages"]
            self.sqs.change_message_visibility(QueueUrl=self.url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
        return [sent["MessageId"]]

    def receive(self):
        messages = self.sqs.receive_message(QueueUrl=self.url).get("Messages", [])
        for message in messages:
            self.sqs.delete_message(QueueUrl=self.url, ReceiptHandle=message["ReceiptHandle"])
        return [message["Body"] for message in messages]


class KafkaSource:
    queue = "orders"
    outcome = "not returned"

    def __init__(self, client, request):
        self.kafka = request.getfixturevalue("kafka")
        self.topic = self.kafka.create_topic()
        self.dead_topic = self.kafka.create_topic(f"{self.topic}-dlt")
        self.offset = TOTAL
        source = {"url": self.kafka.url, "dead": [self.dead_topic], "allow": [self.topic], "observe_seconds": 15}
        assert client.put(f"/sources/{self.queue}", source).status == 201

    def fail(self):
        self.kafka.produce(self.topic, PAYLOADS)
        headers = {"kafka_dlt-original-topic": self.topic, "kafka_dlt-original-partition": bytes(4),
                   "kafka_dlt-original-consumer-group": "billing", "kafka_dlt-exception-fqcn": "java.net.SocketTimeoutException"}
        self.kafka.produce(self.dead_topic, [{"value": payload, "headers": {**headers, "kafka_dlt-original-offset": offset.to_bytes(8)}}
                                             for offset, payload in enumerate(PAYLOADS)])
        return [f"Topic {self.topic} Partition 0 Offset {TOTAL - 1} Consumer billing"]

    def receive(self):
        records = self.kafka.records(self.topic)[self.offset:]
        self.offset += len(records)
        if records:
            self.kafka.commit("billing", self.topic, self.offset)
        return [record.value().decode() for record in records]


class Clock:
    """The server's test clock, which starts at 02:00."""

    def __init__(self, client):
        self.client, self.seconds = client, 0
        self.advance(2 * 3600)

    def advance(self, seconds):
        self.seconds += seconds
        self.client.get("/queues", now=at(self.seconds))

    def run_until(self, condition):
        deadline = time.monotonic() + 120
        while not condition():
            assert time.monotonic() < deadline
            self.advance(1)
            time.sleep(0.05)


@pytest.mark.parametrize("kind", [Http, AmqpExchangeInVhost, SqsFifo, KafkaSource])
def test_from_the_alert_to_the_redrive(browser, serve, tmp_path, request, kind):
    with Nginx(tmp_path) as nginx, contextlib.closing(Receiver()) as pager:
        client = serve("--alerts-private", "--desk-url", nginx.url, "--http-names", "nixie.test", test_clock=True, amqp="127.0.0.1:0")
        clock = Clock(client)
        system = kind(client, request)
        queue = client.queue(system.queue)
        assert client.patch(queue.path, {"alerts": [{"kind": "new_group", "url": pager.url}]}).status == 200
        clock.advance(60)
        properties = system.fail()
        clock.run_until(lambda: pager.got and queue.info()["dead_letters"] == TOTAL)
        received = []

        def work(total):
            def is_settled():
                received.extend(system.receive())
                return len(received) >= total and client.get("/redrives/1").json["state"] in ("stopped", "done")

            clock.run_until(is_settled)
            assert len(received) == total

        browser.run("proxy.incident", client, nginx.start(client.server), link=json.loads(pager.got[0][1])["link"], queue=system.queue,
                    properties=properties, outcome=system.outcome, work=work, advanceClock=clock.advance)
        assert sorted(received) == sorted(PAYLOADS)
