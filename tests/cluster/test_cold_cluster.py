"""Neither a leader nor a standby waits for the disk on its event loop."""
from lib.cluster import Cluster
from lib.cold import COUNT, ColdServer
from lib.observe import eventually


def test_replication_and_a_hand_over(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, "cold", "--scrub-rate", "0", nodes=2)
    cluster.init()

    def start_cold(node):
        def start(*_flags, env, **_options):
            node.env.update(env)
            return node.start()

        (tmp_path / f"{node.name}-calls").mkdir()
        return ColdServer(start, tmp_path / f"{node.name}-calls")

    try:
        nodes = [start_cold(node) for node in cluster.nodes]
        cluster.wait_for_answer()
        standby, leader = sorted(nodes, key=lambda cold: cold.server is cluster.leader())
        queue = leader.fill("q", fails=True)
        leader.fill("backlog")
        for cold in nodes:
            cold.evict()
        assert leader.client.post("/redrives", {"queue": "q", "all": True}).status == 202
        eventually(lambda: queue.counts()["pending"] == COUNT)
        assert standby.client.get("/cluster").status == 200
        leader.assert_read_in_background()
        assert standby.blocking_reads() == 0

        cluster.hand_over(standby.server)
        cluster.wait_for_answer()
        standby.client.close()
        standby.client.connect()
        assert len(standby.client.queue("backlog").claim_many(COUNT)) == COUNT
        leader.server.stop()
        eventually(lambda: standby.client.post("/cluster/remove", {"node": leader.server.name}).status == 200)
        standby.assert_read_in_background()
    finally:
        cluster.stop()
