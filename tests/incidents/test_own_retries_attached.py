"""Incidents 5 to 7 on other brokers, with a consumer's own retry after 45 seconds and with Nixie's default timers.

In incident 6, the operator states the length of the retry.
"""
import contextlib
import json
import sys

import pytest
from confluent_kafka import Producer

from incidents.adapter import PROGRAMS
from incidents.attached.source import SourceAdapter
from incidents.drill import Drill
from incidents.scenarios import early_redrive, partial_fix, relapse
from lib.kafka_client import TIMEOUT, KafkaClient, single_broker
from lib.pulsar import Namespace, Pulsar
from lib.pulsar_wire import Connection, entry
from lib.server import ROOT
from sources.rabbitmq.conftest import Broker, running_server

RETRY_SECONDS = 45


class OwnRetry(SourceAdapter):
    observe_options = ()
    own_retry_options = ("--observe", RETRY_SECONDS + 15)
    patience_seconds = 5 * RETRY_SECONDS

    def attach(self, url, fields, **options):
        """The consumer's headers have the names of these fields."""
        options.update({f"header-{field}": field for field in fields})
        self.add_source(url, "--dead", "orders.dead", *(f"--option={name}={value}" for name, value in options.items()))

    def command(self):
        return ["env", f"PYTHONPATH={ROOT / 'tests'}", f"RETRY_SECONDS={RETRY_SECONDS}", sys.executable, PROGRAMS / "own_retry_worker.py",
                *self.arguments]


class OnKafka(OwnRetry):
    allows_false_clock = False  # as in attached/spring_kafka.py

    def set_up(self):
        kafka = KafkaClient(self.drill.stack.enter_context(single_broker(self.drill.folder / "kafka")).bootstrap)
        for topic in "orders", "orders.retry", "orders.dead":
            kafka.create_topic(topic)
        self.producer, self.arguments = Producer(kafka.config), ["kafka", kafka.bootstrap]
        self.drill.stack.callback(delattr, self, "producer")
        self.attach(kafka.url, ["topic", "partition", "offset", "consumer", "error"])

    def publish(self, orders, key):
        for order in orders:
            self.producer.produce("orders", json.dumps(order), order["id"])
        assert self.producer.flush(TIMEOUT) == 0


class OnRabbitMQ(OwnRetry):
    def set_up(self):
        server = self.drill.stack.enter_context(running_server(self.drill.folder / "rabbitmq", has_statistics=True))
        self.broker, self.arguments = Broker(server), ["rabbitmq", f"amqp://guest:guest@127.0.0.1:{server.amqp_port}/?heartbeat=0"]
        self.broker.declare("orders")
        self.broker.declare("orders.dead")
        self.broker.declare("orders.wait", "orders", message_ttl=1000 * RETRY_SECONDS)
        (self.secrets / "rabbit").write_text(self.broker.secrets["rabbit"])
        self.attach(self.broker.url, ["topic", "error"], **self.broker.options)

    def publish(self, orders, key):
        self.broker.put("orders", map(json.dumps, orders))


class OnPulsar(OwnRetry):
    def set_up(self):
        (self.drill.folder / "pulsar").mkdir()
        broker = Pulsar(self.drill.folder / "pulsar")
        broker.start()
        self.drill.stack.callback(broker.kill)
        namespace = Namespace(broker)
        namespace.publish("orders.dead")
        self.producer = self.drill.stack.enter_context(Connection(broker.port))
        self.producer.producer(namespace.full("orders"))
        self.arguments = ["pulsar", str(broker.port), f"persistent://{namespace.name}"]
        self.attach(namespace.url, ["topic", "consumer", "error"], **{"admin-url": namespace.admin_url})

    def publish(self, orders, key):
        self.producer.send([entry(json.dumps(order).encode()) for order in orders])


@pytest.mark.parametrize("adapter", [OnKafka, OnRabbitMQ, OnPulsar])
@pytest.mark.parametrize("incident", [early_redrive, relapse, partial_fix])
def test_own_retry(incident, adapter, tmp_path):
    with contextlib.ExitStack() as stack:
        incident(Drill(adapter, tmp_path, stack))
