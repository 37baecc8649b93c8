"""One adapter per protocol. To add a protocol to the matrix and the manual, add a class to ADAPTERS.

`produces` and `consumes` say how the protocol expresses each capability that a feature may need (features.py). An Unsupported entry
excludes the cells that need it, and is allowed only if the protocol has no way to express the capability.
"""
import base64
import dataclasses
import decimal
import json
import re

import pika
from proton import decimal128, symbol, timestamp

from lib.pubsub import Client as PubsubClient
from lib.servicebus import Connection, dec, message
from lib.servicebus_operations import T0_MS
from lib.sqs import Raw
from lib.webhooks import Endpoint, eventually


class Unsupported(str):
    """The reason why a protocol cannot express a capability."""


@dataclasses.dataclass
class Delivery:
    body: str
    headers: dict
    properties: dict
    native: object  # the message as the protocol presents it, without delivery state
    receipt: object


PROPERTIES = ("message_id", "correlation_id", "content_type")


def given(**fields):
    return {name: value for name, value in fields.items() if value is not None}


def b64(data):
    return base64.b64encode(data).decode()


class Adapter:
    def __init__(self, node):
        self.node = node

    def report_error(self, queue, delivery):
        """Fails an attempt in a way that the circuit breaker counts."""
        self.fail(queue, delivery)

    def close(self):
        pass


class Http(Adapter):
    name = "HTTP"
    produces = {"priority": "`priority`", "key": "`key`", "delay": "`delay_seconds`", "ttl": "`ttl_seconds`",
                "headers": "`headers` or `header_list`", "nested": "`headers` or `header_list`", "properties": "`properties`"}
    consumes = {"headers": "`headers` or `header_list`", "nested": "`headers` or `header_list`", "properties": "`properties`",
                "failure": "`fail`", "error": "`fail`"}

    @classmethod
    def encode(cls, value):
        match value:
            case dict():
                return {"type": "table", "value": [{"name": k, **cls.encode(v)} for k, v in value.items()]}
            case list():
                return {"type": "array", "value": [cls.encode(v) for v in value]}
            case bytes():
                return {"type": "binary", "value": {"base64": b64(value)}}
            case decimal.Decimal():
                return {"type": "decimal", "value": str(value)}
        return {"type": {str: "string", int: "int64", bool: "boolean", type(None): "null"}[type(value)], "value": value}

    @classmethod
    def decode(cls, item):
        match item["type"], item["value"]:
            case "table", entries:
                return {str(e["name"]): cls.decode(e) for e in entries}
            case "array", entries:
                return [cls.decode(e) for e in entries]
            case "binary", value:
                return base64.b64decode(value["base64"])
            case "decimal", value:
                return decimal.Decimal(value)
        return item["value"]

    def send(self, queue, body, key=None, priority=None, delay=None, ttl=None, headers=None, properties=None):
        self.node.call("POST", f"/queues/{queue}/messages", given(
            payload=body, key=key, priority=priority, delay_seconds=delay, ttl_seconds=ttl, properties=properties,
            header_list=headers and self.encode(headers)["value"]))

    def receive(self, queue):
        m = self.node.call("POST", f"/queues/{queue}/claim")["message"]
        if m is None:
            return None
        if "header_list" in m:
            headers = self.decode({"type": "table", "value": m["header_list"]})
        else:
            headers = {k: base64.b64decode(v["base64"]) if isinstance(v, dict) and set(v) == {"base64"} else v
                       for k, v in m.get("headers", {}).items()}
        properties = {k: v for k, v in (m["properties"] or {}).items() if k in PROPERTIES}
        native = json.dumps([properties, *map(m.get, ("payload", "key", "priority", "headers", "header_list"))])
        return Delivery(m["payload"], headers, properties, native, m)

    def settle(self, queue, delivery, action):
        self.node.call("POST", f"/queues/{queue}/messages/{delivery.receipt['id']}/{action}", {"lease": delivery.receipt["lease"]})

    def ack(self, queue, delivery):
        self.settle(queue, delivery, "succeed")

    def fail(self, queue, delivery):
        self.settle(queue, delivery, "fail")


class Amqp(Adapter):
    name = "AMQP 0-9-1"
    produces = {"priority": "`priority`", "key": "Header `x-nixie-key`", "delay": "Header `x-nixie-delay`", "ttl": "`expiration`",
                "headers": "`headers`", "nested": "`headers`", "properties": "Basic properties"}
    consumes = {"headers": "`headers`", "nested": "`headers`", "properties": "Basic properties", "failure": "`basic.nack` with requeue",
                "error": "[`fail` over HTTP](amqp.md#settling-over-http), because a nack carries no error"}
    ADDED_BY_SERVER = ("x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count")

    def __init__(self, node):
        super().__init__(node)
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(node.server.host, node.server.amqp_port, heartbeat=0))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def close(self):
        self.connection.close()

    def send(self, queue, body, key=None, priority=None, delay=None, ttl=None, headers=None, properties=None):
        headers = (headers or {}) | given(**{"x-nixie-key": key, "x-nixie-delay": delay and delay * 1000})
        self.channel.basic_publish("", queue, body, pika.BasicProperties(
            delivery_mode=2, priority=priority, expiration=ttl and str(ttl * 1000), headers=headers or None, **(properties or {})))

    def receive(self, queue):
        method, p, body = self.channel.basic_get(queue)
        if method is None:
            return None
        p.headers = {k: v for k, v in (p.headers or {}).items() if not k.startswith(self.ADDED_BY_SERVER)}
        properties = given(**{name: getattr(p, name) for name in PROPERTIES})
        native = repr([method.exchange, method.routing_key, vars(p), body])
        return Delivery(body.decode(), p.headers, properties, native, method.delivery_tag)

    def wait_until_processed(self):
        self.channel.basic_qos()

    def ack(self, queue, delivery):
        self.channel.basic_ack(delivery.receipt)
        self.wait_until_processed()

    def fail(self, queue, delivery):
        self.channel.basic_nack(delivery.receipt, requeue=True)
        self.wait_until_processed()

    def report_error(self, queue, delivery):
        [m] = self.node.call("GET", f"/queues/{queue}/messages?status=processing")["messages"]
        self.node.call("POST", f"/queues/{queue}/messages/{m['id']}/fail")
        self.ack(queue, delivery)


class Sqs(Adapter):
    name = "SQS"
    produces = {"priority": Unsupported("SQS has no priorities"), "key": "`MessageGroupId`", "delay": "`DelaySeconds`",
                "ttl": Unsupported("SQS sets retention per queue"), "headers": "Message attributes",
                "nested": Unsupported("attributes are non-empty strings, numbers or bytes"), "properties": "`Nixie.*` attributes"}
    consumes = {"headers": "Message attributes", "properties": "`Nixie.*` attributes",
                "nested": Unsupported("attributes have no such types, so values arrive as JSON text, and null and empty ones are omitted"),
                "failure": "Visibility timeout of 0", "error": "Visibility timeout of 0"}
    ATTRIBUTES = dict(zip(PROPERTIES, ("Nixie.MessageId", "Nixie.CorrelationId", "Nixie.ContentType"), strict=True))

    def __init__(self, node):
        super().__init__(node)
        self.call = Raw(node.server, "json")

    def close(self):
        self.call.close()

    @staticmethod
    def encode(value):
        if isinstance(value, bytes):
            return {"DataType": "Binary", "BinaryValue": b64(value)}
        return {"DataType": "String" if isinstance(value, str) else "Number", "StringValue": str(value)}

    @staticmethod
    def decode(attribute):
        if attribute["DataType"] == "Binary":
            return base64.b64decode(attribute["BinaryValue"])
        text = attribute["StringValue"]
        return json.loads(text, parse_float=decimal.Decimal) if attribute["DataType"] == "Number" else text

    def send(self, queue, body, key=None, delay=None, headers=None, properties=None):
        values = (headers or {}) | {self.ATTRIBUTES[k]: v for k, v in (properties or {}).items()}
        self.call("SendMessage", QueueUrl=queue, MessageBody=body, MessageAttributes={k: self.encode(v) for k, v in values.items()},
                  **given(MessageGroupId=key, DelaySeconds=delay))

    def receive(self, queue):
        reply = self.call("ReceiveMessage", QueueUrl=queue, MessageAttributeNames=["All"],
                          AttributeNames=["MessageGroupId", "SentTimestamp"])
        if not reply.get("Messages"):
            return None
        [m] = reply["Messages"]
        receipt = m.pop("ReceiptHandle")
        headers = {k: self.decode(v) for k, v in m.get("MessageAttributes", {}).items()}
        properties = {name: headers.pop(attribute) for name, attribute in self.ATTRIBUTES.items() if attribute in headers}
        return Delivery(m["Body"], headers, properties, m, receipt)

    def ack(self, queue, delivery):
        self.call("DeleteMessage", QueueUrl=queue, ReceiptHandle=delivery.receipt)

    def fail(self, queue, delivery):
        self.call("ChangeMessageVisibility", QueueUrl=queue, ReceiptHandle=delivery.receipt, VisibilityTimeout=0)


class PubSub(Adapter):
    """Publishes through a topic that has the queue's name."""

    name = "Pub/Sub"
    STRINGS = Unsupported("attributes are strings")
    produces = {"priority": Unsupported("Pub/Sub has no priorities"), "key": "`ordering_key`", "delay": Unsupported("Pub/Sub has no delays"),
                "ttl": Unsupported("Pub/Sub sets retention per subscription"), "headers": STRINGS, "nested": STRINGS,
                "properties": "`Nixie.*` attributes"}
    consumes = {"headers": Unsupported("numbers arrive as text, and bytes in base64"),
                "nested": Unsupported("values arrive as JSON text, and null ones are omitted"),
                "properties": "`Nixie.*` attributes", "failure": "Nack", "error": "Nack"}

    def __init__(self, node):
        super().__init__(node)
        self.client = PubsubClient(node.server)
        self.topics = set()

    def close(self):
        self.client.close()

    def send(self, queue, body, key=None, headers=None, properties=None):
        topic = f"projects/default/topics/{queue}"
        if queue not in self.topics:
            self.topics.add(queue)
            self.client.call("CreateTopic", name=topic)
            self.node.call("PUT", f"/topics/{queue}/subscriptions/{queue}")
        attributes = {k: str(v) for k, v in (headers or {}).items()} | {Sqs.ATTRIBUTES[k]: v for k, v in (properties or {}).items()}
        self.client.call("Publish", topic=topic, messages=[{"data": body, "ordering_key": key, "attributes": attributes}])

    def call(self, method, queue, **fields):
        return self.client.call(method, subscription=f"projects/default/subscriptions/{queue}", **fields)

    def receive(self, queue):
        received = self.call("Pull", queue, max_messages=1, return_immediately=True)["received_messages"]
        if not received:
            return None
        m = received[0]["message"]
        headers = {name: int(value) if value.isdigit() else value for name, value in m["attributes"].items()}
        properties = {name: headers.pop(attribute) for name, attribute in Sqs.ATTRIBUTES.items() if attribute in headers}
        return Delivery(m["data"].decode(), headers, properties, m, received[0]["ack_id"])

    def ack(self, queue, delivery):
        self.call("Acknowledge", queue, ack_ids=[delivery.receipt])

    def fail(self, queue, delivery):
        self.call("ModifyAckDeadline", queue, ack_ids=[delivery.receipt], ack_deadline_seconds=0)


class ServiceBus(Adapter):
    name = "Service Bus"
    produces = {"priority": "`priority` in the AMQP header", "key": "`SessionId`", "delay": "`ScheduledEnqueueTime`", "ttl": "`TimeToLive`",
                "headers": "Application properties", "nested": "Application properties", "properties": "Message properties"}
    consumes = {"headers": "Application properties, with other protocols' decimals as text", "nested": "Application properties",
                "properties": "Message properties", "failure": "Abandon", "error": "Abandon"}
    FIELDS = dict(zip(PROPERTIES, ("id", "correlation_id", "content_type"), strict=True))

    def __init__(self, node):
        super().__init__(node)
        self.cell, self.connection, self.links = None, None, {}

    def close(self):
        if self.connection:
            self.connection.socket.close()

    def link(self, role, queue):
        """Each cell has a new connection, because the client sends no heartbeats."""
        if (cell := queue.removesuffix("-dlq")) != self.cell:
            self.close()
            self.cell, self.connection, self.links = cell, Connection(self.node.server), {}
        if (role, queue) not in self.links:
            self.links[role, queue] = role(self.connection, queue)
        return self.links[role, queue]

    def send(self, queue, body, key=None, priority=None, delay=None, ttl=None, headers=None, properties=None):
        due = delay and {symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 1000 * (self.node.seconds + delay))}
        values = headers and {k: dec(v) if isinstance(v, decimal.Decimal) else v for k, v in headers.items()}
        fields = given(group_id=key, priority=priority, ttl=ttl, annotations=due, properties=values)
        fields |= {self.FIELDS[k]: v for k, v in (properties or {}).items()}
        self.link(Connection.sender, queue).send(message(body.encode(), **fields))

    @staticmethod
    def value_of(value):
        """Proton leaves a decimal encoded. The scenarios send no negative ones."""
        if not isinstance(value, decimal128):
            return value
        exponent, coefficient = divmod(int.from_bytes(value, "big"), 1 << 113)
        return decimal.Decimal(coefficient).scaleb(exponent - 6176)

    def receive(self, queue):
        for received in self.link(Connection.receiver, queue).drain(1):
            m = received.message
            properties = {name: value for name, field in self.FIELDS.items() if (value := getattr(m, field)) not in (None, "None")}
            if re.fullmatch("[0-9a-f]{32}", m.id):  # assigned by the server
                del properties["message_id"]
            headers = {k: self.value_of(v) for k, v in received.properties.items() if not k.startswith("DeadLetter")}
            native = repr([m.id, properties, m.group_id, m.priority, m.ttl, received.properties, received.body])
            return Delivery(received.body.decode(), headers, properties, native, received)
        return None

    def ack(self, queue, delivery):
        delivery.receipt.complete()

    def fail(self, queue, delivery):
        delivery.receipt.abandon()


class Push(Adapter):
    """Only consumes. The scenarios pull one message at a time, so each `receive` turns push on for one free slot."""

    name = "Webhook push"
    consumes = {"headers": Unsupported("only the Pub/Sub formats carry headers, as strings"),
                "nested": Unsupported("the Pub/Sub formats carry them as JSON text"),
                "properties": Unsupported("only the content type is sent"), "failure": "An error status", "error": "An error status"}

    def __init__(self, node):
        super().__init__(node)
        self.endpoint = Endpoint()

    def close(self):
        self.endpoint.server_close()

    def in_flight(self, queue):
        return self.node.call("GET", f"/queues/{queue}")["counts"]["processing"]

    def receive(self, queue):
        path = f"/queues/{queue}"
        info = self.node.call("GET", path)
        before = info["counts"]["processing"]
        push = {"url": self.endpoint.url, "format": "pubsub", "timeout_seconds": 600}
        self.node.call("PUT", path, info["policy"] | {"push": push, "max_processing": before + 1})
        request = self.endpoint.take() if self.in_flight(queue) > before else None
        self.node.call("PUT", path, info["policy"] | {"push": None})
        if request is None:
            return None
        m = json.loads(request.body)["message"]
        headers = {name: int(value) if value.isdigit() else value for name, value in m["attributes"].items()}
        return Delivery(base64.b64decode(m["data"]).decode(), headers, {}, m, request)

    def respond(self, queue, delivery, status):
        before = self.in_flight(queue)
        delivery.receipt.respond(status)
        eventually(lambda: self.in_flight(queue) < before)

    def ack(self, queue, delivery):
        self.respond(queue, delivery, 200)

    def fail(self, queue, delivery):
        self.respond(queue, delivery, 500)


ADAPTERS = [Http, Amqp, Sqs, PubSub, ServiceBus]
CONSUMERS = [*ADAPTERS, Push]
