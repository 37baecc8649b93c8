"""An SQS source in a cluster. It is in this folder because the cluster's log needs a Kafka broker."""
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
