"""The topic that holds the log, and the brokers that keep it."""
import time

import pytest

from lib.client import Client
from lib.cluster import ClusterClient

SAFE = {"retention_ms": -1, "retention_bytes": -1, "cleanup_policy": "delete"}


@pytest.mark.parametrize("setting", [{"retention_ms": 604800000}, {"cleanup_policy": "compact"}, {"retention_bytes": 1000000},
                                     {"unclean_leader_election_enable": "true"}], ids=lambda s: next(iter(s)))
def test_a_topic_that_would_lose_messages(new_cluster, kafka, setting):
    cluster = new_cluster(nodes=0)
    kafka.make_topic(cluster.topic, **{**SAFE, **setting})
    name = next(iter(setting)).replace("_", ".")
    assert f"the topic has {name}=" in cluster.init(expect=1).stderr


def test_a_topic_that_is_in_use(cluster):
    assert "the topic is not empty" in cluster.init(expect=1).stderr


def test_a_killed_broker(cluster, kafka, tell):
    queue = Client(cluster.nodes[0]).queue("kept")
    ids = queue.batch([{"payload": str(i)} for i in range(100)])["ids"]
    kafka.leader(cluster.topic).kill()
    tell("broker that leads the partition killed", cluster.wait_for_answer())
    assert [m["id"] for m in ClusterClient(cluster.nodes[1]).queue("kept").all()] == ids
    kafka.start()


@pytest.mark.parametrize("are_running", [True, False], ids=["running", "stopped"])
def test_a_topic_made_anew(cluster, kafka, are_running):
    """Nobody goes on with another log than the one that it has."""
    kept = Client(cluster.nodes[0]).queue("kept")
    for i in range(200):  # more records than the nodes write into the new one before they notice
        kept.enqueue("still here")
    if not are_running:
        cluster.stop()
    begin = time.monotonic()
    kafka.delete_topic(cluster.topic)
    kafka.make_topic(cluster.topic, **SAFE)
    was_missing = are_running and time.monotonic() - begin > 4  # for long enough that a node stops for that reason
    for node in cluster.nodes:
        if not are_running:
            node.spawn()
        assert node.wait(60) == 1
        assert "recreated" in node.stderr() or (was_missing and "there is no topic" in node.stderr())
