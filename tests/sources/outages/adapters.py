"""An application on each kind of broker. Nixie reaches the broker through a lib.network.Network, and the application directly.

An adapter has the members that lib.collector.Collector needs, and:

    TRAFFIC             for the phases test, check and evidence: a pattern of a request that the source's reader never makes meanwhile
    dead_letter(bodies) makes dead letters of the application's queue
    consume()           acknowledges and returns all bodies that wait in that queue
    is_collected()      whether the broker has Nixie's acknowledgement of all dead letters
    create_dlq(name)    creates another dead-letter queue, and returns its name for `dead`
    park(dlq, bodies)   puts dead letters into it
    delete_dlq(dlq)     deletes it
"""
from lib import pulsar_wire as wire
from lib.kafka_client import unique
from lib.kafka_source import spring
from lib.pubsub_broker import NixieBroker, PubSubProxy
from lib.pulsar import Namespace
from lib.pulsar_source import DLQ, SUBSCRIPTION
from lib.servicebus_broker import DEAD, ServiceBusBroker
from lib.sqs_broker import SqsBroker
from sources.rabbitmq.conftest import Broker as RabbitBroker

OFFSET_FETCH, LIST_GROUPS, DESCRIBE_CONFIGS = 9, 16, 32


def kafka_request(api):
    return rb"\0\x%02x\0.{5}\0\x05nixie" % api


def pulsar_command(kind):
    return rb"^.{8}\x08\x%02x" % kind


class Adapter:
    TAKEN = "has taken"  # in the reason of a job whose letters were consumed
    secrets, options = {}, {}

    def dead_letter(self, bodies):
        self.put(self.work, bodies)
        self.fail(len(bodies))

    def consume(self):
        return self.take(self.work, count) if (count := self.depth(self.work)) else []

    def is_collected(self):
        return self.depth(self.dlq) == 0

    def create_dlq(self, name):
        return self.declare(name)

    def park(self, dlq, bodies):
        self.put(dlq, bodies)

    def delete_dlq(self, dlq):
        self.delete(dlq)

    def close(self):
        """Ends the adapter's own connections."""


class Kafka(Adapter):
    TRAFFIC = {"test": kafka_request(DESCRIBE_CONFIGS), "check": kafka_request(LIST_GROUPS), "evidence": kafka_request(OFFSET_FETCH)}

    def __init__(self, kafka, network):
        self.kafka, self.work, self.dlq, self.group, self.offset = kafka, kafka.create_topic(), kafka.create_topic(), unique("g"), 0
        port = network.route(int(kafka.bootstrap.rpartition(":")[2]), lambda port: b"127.0.0.1" + port.to_bytes(4, "big"))
        self.url = f"kafka://127.0.0.1:{port}"

    def dead_letter(self, bodies):
        positions = self.kafka.produce(self.work, bodies)
        self.kafka.produce(self.dlq, [{"value": body, "headers": spring(self.work, offset, group=self.group)}
                                      for body, (_, offset) in zip(self.consume(), positions, strict=True)])

    def consume(self):
        records = self.kafka.records(self.work)[self.offset:]
        self.offset += len(records)
        self.kafka.commit(self.group, self.work, self.offset)
        return [record.value().decode() for record in records]

    def is_collected(self):
        return True  # the position is in Nixie's log

    def create_dlq(self, name):
        return self.kafka.create_topic(name)

    def park(self, dlq, bodies):
        self.kafka.produce(dlq, bodies)

    def delete_dlq(self, dlq):
        self.kafka.delete_topic(dlq)


class Pulsar(Adapter):
    TRAFFIC = {"test": pulsar_command(wire.SUBSCRIBE), "check": rb"GET \S+/stats", "evidence": rb"GET \S+/internalStats"}
    work, dlq = "orders", DLQ

    def __init__(self, broker, network):
        self.namespace, self.consumer = Namespace(broker), None
        self.url = f"pulsar://127.0.0.1:{network.route(broker.port, lambda port: b'127.0.0.1:%d' % port)}/{self.namespace.name}"
        self.options = {"admin-url": f"http://127.0.0.1:{network.route(broker.admin_port)}"}
        self.namespace.admin("PUT", "orders/subscription/ship")

    def dead_letter(self, bodies):
        self.namespace.publish(DLQ, *(wire.entry(body.encode(), {"REAL_TOPIC": self.namespace.full(self.work)}) for body in bodies))

    def consume(self):
        if self.consumer is None:
            self.consumer = wire.Connection(self.namespace.broker.port)
            self.consumer.subscribe(self.namespace.full(self.work), "ship", wire.SHARED)
        count = self.namespace.backlog(self.work, "ship")
        messages = self.consumer.receive(count) if count else []
        for message in messages:
            self.consumer.acknowledge(message)
        return [message["value"].decode() for message in messages]

    def is_collected(self):
        return self.namespace.backlog(DLQ, SUBSCRIPTION) == 0

    def create_dlq(self, name):
        self.namespace.admin("PUT", name)
        return name

    def park(self, dlq, bodies):
        self.namespace.publish(dlq, *(wire.entry(body.encode()) for body in bodies))

    def delete_dlq(self, dlq):
        self.namespace.admin("DELETE", f"{dlq}?force=true")

    def close(self):
        if self.consumer:
            self.consumer.__exit__()


class RabbitMQ(Adapter, RabbitBroker):
    TAKEN = "has a consumer"  # this broker has no statistics, and so gives no proof
    QUEUE_DECLARE = rb"\0\x32\0\x0a"
    TRAFFIC = {"test": QUEUE_DECLARE, "check": rb"permission-test", "evidence": QUEUE_DECLARE + rb"...q\d+-work\x01"}

    def __init__(self, server, network):
        super().__init__(server)
        self.url = f"amqp://nixie@127.0.0.1:{network.route(server.amqp_port)}"
        self.options["management-url"] = f"http://127.0.0.1:{network.route(server.management_port)}"

    def consume(self):
        bodies = []
        for method, _, body in self.channel.consume(self.work, auto_ack=True, inactivity_timeout=1):
            if method is None:
                break
            bodies.append(body.decode())
        return bodies

    def close(self):
        self.connection.close()


class Sqs(Adapter, SqsBroker):
    ATTRIBUTES = rb'GetQueueAttributes.*-work"'
    TRAFFIC = {"test": rb"GetQueueAttributes", "check": ATTRIBUTES, "evidence": ATTRIBUTES}

    def __init__(self, endpoint, network):
        super().__init__(*endpoint)
        self.url = f"sqs+http://127.0.0.1:{network.route(self.server.port)}"

    def take(self, queue, count):
        return [message["Body"] for message in SqsBroker.consume(self, queue, count)]


class PubSub(Adapter, NixieBroker):
    TRAFFIC = {"test": rb"GET \S+/subscriptions", "check": rb"GET \S+/topics/work\b", "evidence": rb"GET \S+/timeSeries"}

    def __init__(self, server, network):
        super().__init__(server)
        self.monitoring = PubSubProxy(server.port)
        self.monitoring.hooks["timeSeries"] = lambda name, _: self.oldest_age(name, 86400 if self.depth(name) else 0)
        self.options = {"endpoint": f"http://127.0.0.1:{network.route(server.port)}",
                        "monitoring-endpoint": f"http://127.0.0.1:{network.route(self.monitoring.server_port)}"}

    def delete_dlq(self, dlq):
        self.call("DELETE", f"subscriptions/{dlq}")
        self.delete(dlq)

    def close(self):
        self.monitoring.server_close()


class ServiceBus(Adapter, ServiceBusBroker):
    TRAFFIC = {"test": rb"DeadLetterQueue", "check": rb"GET /work", "evidence": rb"peek-message"}

    def __init__(self, server, network):
        super().__init__(server)
        self.url = f"servicebus://127.0.0.1:{network.route(server.amqp_port)}"
        self.options["admin-url"] = f"http://127.0.0.1:{network.route(server.port)}"

    def create_dlq(self, name):
        return self.declare(name) + DEAD


ADAPTERS = {adapter.__name__.lower(): adapter for adapter in (Kafka, Pulsar, RabbitMQ, Sqs, PubSub, ServiceBus)}
