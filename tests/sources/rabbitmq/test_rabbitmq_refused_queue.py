"""A dead-letter queue that becomes unreadable. A second Nixie is the broker."""
import time
import types

import pika

from lib.collector import Collector, frozen
from lib.observe import eventually


def test_no_observation_period_ends_while_another_client_has_the_queue(start, tmp_path):
    peer = start(amqp="127.0.0.1:0", test_clock=False)
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", peer.amqp_port, heartbeat=0)) as connection:
        channel = connection.channel()
        for queue in "work", "dlq":
            channel.queue_declare(queue, durable=True)
        channel.basic_publish("", "dlq", b"a")
        broker = types.SimpleNamespace(url=f"amqp://127.0.0.1:{peer.amqp_port}", secrets={}, options={}, work="work", dlq="dlq")
        nixie = Collector(start, tmp_path, broker)
        nixie.collect(1, observe_seconds=1)
        nixie.wait(lag=0)
        with frozen(nixie.server.process):  # so that it cannot be the first to consume the new queue
            channel.queue_delete(broker.dlq)
            channel.queue_declare(broker.dlq, durable=True)
            channel.basic_consume(broker.dlq, lambda *_: None, exclusive=True)
        eventually(lambda: "ACCESS_REFUSED" in str(nixie.status()["warning"]), 60)
        nixie.redrive(topic=broker.work)
        nixie.wait(sent=1)
        time.sleep(3)
        assert nixie.call("GET", "/queues/orders")["counts"]["processing"] == 1
