"""Nodes whose disk hangs. The simulator checks the time limits."""
import contextlib

import pytest

from lib.client import Client
from lib.cluster import Cluster, wait_until
from lib.failover import check_failover
from lib.hung_disk import HungDisk
from lib.kafka import free_ports
from lib.observe import findings, metric
from lib.server import Server


@pytest.fixture
def nodes(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, tmp_path.name, "--payload-max", "100K", nodes=0)
    cluster.init("--segment-bytes", "256K")
    yield cluster
    for node in cluster.nodes:
        node.kill()


def join(cluster, *flags):
    """Starts a node on a disk that can hang. Its status port is `node.status`."""
    name, status = "abc"[len(cluster.nodes)], Server(cluster.directory / "unused")
    status.host, (status.port,) = "127.0.0.1", free_ports(1)
    node = cluster.new_node(name, "--status-http", f"127.0.0.1:{status.port}", *flags)
    node.status, node.disk = status, HungDisk(cluster.directory, name)
    cluster.nodes.append(node.start(env=node.disk.env))
    return node


def readiness(node):
    """The role of a ready node, or else the reason. None while it restarts."""
    with contextlib.closing(Client(node.status)) as client, contextlib.suppress(ConnectionError):
        reply = client.get("/readyz").json
        return reply.get("role") or reply["detail"]
    return None


def test_a_hung_leader_hands_over_to_the_node_whose_disk_works(nodes):
    a = join(nodes, "--disk-timeout", 5)
    nodes.wait_for_answer(through=a)
    acknowledged = Client(a).queue("orders").enqueue("kept")["id"]
    b, c = join(nodes, "--disk-timeout", 1), join(nodes)
    wait_until(lambda: readiness(b) == readiness(c) == "standby", "both standbys are ready")

    b.disk.hang()
    wait_until(lambda: readiness(b) == "node b has a hung disk", "b is not ready")
    leader = Client(b)  # it still relays
    wait_until(lambda: metric(leader, 'nixie_cluster_disk_hung{node="b"}') == 1, "the leader knows of b")
    wait_until(lambda: "D116" in findings(leader), "the doctor reports b")

    a.disk.hang()
    assert nodes.wait_for_leader(other_than=a) is c
    nodes.wait_for_answer(through=c)
    check_failover(c, "disk_hung", alerts=True)
    assert readiness(a) == "node a has a hung disk"
    assert Client(a.status).get("/healthz").status == 200
    assert metric(Client(a.status), "nixie_node_disk_hung") == 1
    assert findings(Client(a.status)) == {"D116": "critical"}
    wait_until(lambda: [n["name"] for n in Client(c).get("/cluster").json["nodes"] if n["hung"] and not n["away"]] == ["a", "b"],
               "the new leader knows of both")

    a.disk.recover()
    b.disk.recover()
    wait_until(lambda: readiness(a) == readiness(b) == "standby", "both are ready again")
    assert Client(a).queue("orders").claim()["id"] == acknowledged


def test_the_node_with_the_same_settings_succeeds_a_hung_leader(nodes):
    a = join(nodes, "--disk-timeout", 2)
    nodes.wait_for_answer(through=a)
    join(nodes, "--amqp-user", "other:s3cret")
    c = join(nodes)
    wait_until(lambda: readiness(c) == "standby", "c is ready")
    nodes.wait_for_differing_settings("b")
    a.disk.hang()
    assert nodes.wait_for_leader(other_than=a) is c
