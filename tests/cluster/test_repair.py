"""Nodes repair damaged bytes from the topic of a real Kafka cluster."""
import urllib.request

from lib.client import Client
from lib.cluster import Cluster, wait_until
from lib.kafka import free_ports
from lib.storage import compact_past, fill, flip, locate, overwrite

FIRST = "segment-0000000000000001"


def node_metric(port, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as reply:
        return next(float(line.split()[1]) for line in reply.read().decode().splitlines() if line.startswith(name + " "))


def test_repair_from_the_topic(kafka, tmp_path):
    cluster = Cluster(tmp_path, kafka, "repair", "--payload-max", "64K", nodes=0)
    cluster.init("--segment-bytes", "256K")
    port, = free_ports(1)
    leader = cluster.new_node("a", "--scrub-rate", "0")
    standby = cluster.new_node("b", "--scrub-interval", "1", "--status-http", f"127.0.0.1:{port}")
    try:
        cluster.nodes.append(leader.start())
        cluster.wait_for_answer()
        cluster.nodes.append(standby.start())
        fill(leader, "q", 600)
        original = (leader.data / FIRST).read_bytes()
        # The checkpoint `replica` holds its log position at offset 48. A start reads later frames from the topic anyway.
        wait_until(lambda: (standby.data / "replica").exists()
                   and int.from_bytes((standby.data / "replica").read_bytes()[48:56], "little") > 3 * len(original), "the standby has the log")

        overwrite(standby.data / FIRST, 8192, bytes(4096))
        wait_until(lambda: node_metric(port, "nixie_log_repairs_total") > 0, "the scrub of the standby repairs its log")
        assert (standby.data / FIRST).read_bytes() == original and node_metric(port, "nixie_damaged_records") == 0

        standby.stop()
        overwrite(standby.data / FIRST, 0, bytes(4096))
        standby.start()
        assert "rewrote damaged data from the topic" in standby.stderr() and (standby.data / FIRST).read_bytes() == original

        # Without a scrub, compaction is the first to read this payload. It must not replicate the loss.
        file, at = locate(leader.data, "q-00100-")
        flip(file, at + 20)
        compact_past(leader, 1)
        assert "rewrote damaged data from the topic" in leader.stderr()
        queue = Client(leader).queue("q")
        for letter in queue.letters():
            queue.replay(letter)
        assert sorted(m["payload"] for m in queue.claim_many(600)) == [f"q-{i:05}-" + "x" * 1000 for i in range(600)]
    finally:
        cluster.stop()
