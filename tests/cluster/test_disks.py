"""What the nodes' directories hold: a full one, a new one, one from before, a wrong one."""
import time

import pytest

from lib.client import Client
from lib.cluster import LOST, ClusterClient, wait_until
from lib.failover import check_failover
from lib.server import Server, StartFailed, run

SMALL = ("--payload-max", "50000")  # what segments of 256 KiB can hold


def segments(node):
    return sorted(f.name for f in node.data.iterdir() if f.name.startswith("segment-"))


def bench(node):
    """Several segments' worth of messages, which are all settled."""
    done = run("bench", "-m", "batch-cycle", "-b", "50", "-c", "4", "-n", "2000", "-s", "1000", env={"NIXIE_SERVER": node.url}, timeout=120)
    assert done.returncode == 0, done


@pytest.fixture
def small(new_cluster):
    cluster = new_cluster(*SMALL)
    cluster.init("--segment-bytes", "256K")
    return cluster.start()


def test_a_new_node_gets_all_and_can_lead(cluster):
    ids = Client(cluster.nodes[0]).queue("kept").batch([{"payload": "x" * 1000}] * 1000)["ids"]
    new = cluster.new_node("d")
    cluster.nodes.append(new)
    new.start()
    cluster.wait_for_answer(through=new)
    for node in cluster.nodes[:3]:
        node.stop()
    cluster.wait_for_answer(through=new)
    assert cluster.leader() is new
    assert [m["id"] for m in Client(new).queue("kept").all()] == ids


def test_a_new_node_after_the_log_was_cleaned(small):
    """The topic begins later by then."""
    ids = Client(small.nodes[0]).queue("kept").batch([{"payload": "x" * 100}] * 100)["ids"]
    first = segments(small.leader())[0]
    Client(small.nodes[0]).queue("bench").put(retention={"succeeded_seconds": 1, "succeeded_max": 0})
    bench(small.nodes[0])
    wait_until(lambda: all(first not in segments(n) for n in small.nodes), "each node cleans its log")
    new = small.new_node("d")
    small.nodes.append(new)
    new.start()
    for node in small.nodes[:3]:
        node.stop()
    small.wait_for_answer(through=new)
    assert small.leader() is new
    assert [m["id"] for m in Client(new).queue("kept").all()] == ids
    assert first not in segments(new)


def test_a_node_that_was_away_while_the_log_was_cleaned(small):
    """What it needs next is gone from the topic: it begins anew by itself."""
    away = next(n for n in small.nodes if n is not small.leader())
    wait_until(lambda: segments(away), "the standby has a log")
    away.stop()
    Client(small.leader()).queue("bench").put(retention={"succeeded_seconds": 1, "succeeded_max": 0})
    held = segments(away)
    bench(small.leader())
    wait_until(lambda: held[-1] < segments(small.leader())[0], "the leader cleans its log")
    away.start()
    for node in small.nodes:
        if node is not away:
            node.stop()
    small.wait_for_answer(through=away)
    assert small.leader() is away


def test_the_log_of_a_server_becomes_that_of_a_cluster(new_cluster, tmp_path):
    cluster = new_cluster()
    alone = Server(tmp_path / "a", test_clock=False).start()
    queue = Client(alone).queue("kept")
    ids = queue.batch([{"payload": str(i)} for i in range(100)])["ids"]
    queue.succeed(queue.claim())
    alone.stop()
    assert "100 messages" in cluster.init("--data", tmp_path / "a").stdout
    cluster.start()
    for node in cluster.nodes:
        assert [m["id"] for m in ClusterClient(node).queue("kept").all()] == ids
    leader = cluster.leader()
    leader.stop()
    cluster.wait_for_answer()
    assert [m["id"] for m in Client(cluster.leader()).queue("kept").all()] == ids
    assert cluster.leader() is not leader


def test_a_directory_with_a_log_of_its_own(new_cluster, tmp_path):
    cluster = new_cluster(nodes=1)
    cluster.init()
    alone = Server(tmp_path / "a", test_clock=False).start()
    Client(alone).queue("kept").enqueue("still here")
    alone.stop()
    with pytest.raises(StartFailed, match="a log of its own"):
        cluster.nodes[0].start()
    with Server(tmp_path / "a", test_clock=False) as alone:
        assert Client(alone).queue("kept").claim()["payload"] == "still here"


def test_segments_that_are_too_small(new_cluster):
    """Each node says so before it could lead."""
    cluster = new_cluster(nodes=2)
    cluster.init("--segment-bytes", "256K")
    for node in cluster.nodes:
        node.spawn()
    for node in cluster.nodes:
        assert node.wait() == 1
        assert "too small for --payload-max" in node.stderr()
        assert not node.epochs()


def fill_up(client):
    """Until it takes no more."""
    while (reply := client.post("/queues/kept/messages", [{"payload": "x" * 40000}] * 3)).status == 201:
        pass
    assert reply.status in (503, 507), reply


def test_a_leader_without_room(new_cluster, mount_disk, tell):
    """It has little, the others have enough: one of them leads then."""
    cluster = new_cluster(*SMALL)
    cluster.init("--segment-bytes", "256K")
    small = cluster.nodes[0]
    small.data = mount_disk(12) / "data"
    small.start()
    cluster.wait_for_answer(through=small)
    assert cluster.leader() is small
    cluster.start()
    try:
        fill_up(Client(small))
    except LOST:
        pass
    begin = time.monotonic()
    cluster.wait_for_leader(other_than=small)  # until then, a small message may still fit
    cluster.wait_for_answer(through=cluster.nodes[1])
    tell("leader's disk full", time.monotonic() - begin)
    assert cluster.leader() is not small
    check_failover(cluster.leader(), "disk_full", alerts=True)
    cluster.wait_for_answer(through=small)  # it stands by
