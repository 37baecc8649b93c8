"""SQS and RabbitMQ sources in a cluster, with Nixie as the broker. They are in this folder because the cluster's log needs a Kafka broker."""
import types

import pika

from lib.client import Client
from lib.cluster import Cluster
from lib.collector import Collector, numbered
from lib.kafka_client import unique
from lib.observe import eventually
from lib.sqs_broker import SqsBroker, SqsProxy


def test_a_new_leader_drops_repeats_and_completes_a_redrive(kafka, start, tmp_path):
    server = start(test_clock=False)
    broker = SqsBroker(server, SqsBroker.connect(server))
    broker.put(broker.dlq, numbered(25))
    cluster = Cluster(tmp_path, kafka, unique(), "--secrets-dir", tmp_path / "secrets", nodes=2)
    cluster.init()
    with SqsProxy(server.port) as proxy:
        broker.url = proxy.url
        proxy.hooks.update(DeleteMessageBatch=lambda *_: (200, {}), SendMessageBatch=lambda *_: (503, {}))
        try:
            nixie = Collector(lambda *_, **__: cluster.start().leader(), tmp_path, broker)
            eventually(lambda: nixie.request("PUT", "/sources/orders", nixie.definition()).status < 300, 120)
            eventually(lambda: len(nixie.letters()) == 25, 120)
            nixie.redrive(topic=broker.work)
            nixie.wait(unsent=25)
            leader = cluster.leader()
            leader.kill()
            assert broker.depth(broker.dlq) == 25
            proxy.hooks.clear()
            broker.put(broker.dlq, ["later"])
            nixie.server = cluster.wait_for_leader(other_than=leader)
            cluster.wait_for_answer()
            nixie.assert_collected(["later"])
            nixie.wait(unsent=0)
            assert set(broker.take(broker.work, broker.depth(broker.work))) == set(numbered(25))
        finally:
            cluster.stop()


def test_a_new_leader_collects_the_rest_of_an_amqp_queue(kafka, start, tmp_path):
    server, payloads = start(test_clock=False, amqp="127.0.0.1:0"), numbered(800)

    def depth(queue):
        counts = Client(server).queue(queue).info()["counts"]
        return counts["pending"] + counts["processing"]

    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port)) as connection:
        connection.channel().queue_declare("dlq", durable=True)
    broker = types.SimpleNamespace(url=f"amqp://guest@127.0.0.1:{server.amqp_port}", secrets={"rabbit": "guest"},
                                   options={"password": "rabbit"}, dlq="dlq", depth=depth)
    cluster = Cluster(tmp_path, kafka, unique(), "--secrets-dir", tmp_path / "secrets", nodes=2)
    cluster.init()
    try:
        nixie = Collector(lambda *_, **__: cluster.start().leader(), tmp_path, broker)
        eventually(lambda: nixie.request("PUT", "/sources/orders", nixie.definition()).status < 300, 120)
        nixie.wait(state="running")
        leader = cluster.leader()
        for at in range(0, len(payloads), 100):
            Client(server).queue("dlq").batch([{"payload": payload} for payload in payloads[at:at + 100]])
            if at == len(payloads) // 2:
                leader.kill()
        nixie.server = cluster.wait_for_leader(other_than=leader)
        cluster.wait_for_answer()
        nixie.assert_collected(payloads)
    finally:
        cluster.stop()
