"""The setting election-timeout, and the reasons of failovers."""
import contextlib
import re

import pytest
import requests

from lib.cluster import Cluster, ClusterClient, wait_until
from lib.server import run


@pytest.fixture
def pair(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, tmp_path.name, nodes=2)
    cluster.init()
    yield cluster
    cluster.stop()


def reason(leader):
    """The reason in the metrics, which the log must have too."""
    with contextlib.closing(ClusterClient(leader)) as client:
        metrics = client.raw("GET", "/metrics").body.decode()
    found, = re.findall(r'^nixie_cluster_failover_age_seconds{reason="(\w+)"} \d+$', metrics, re.MULTILINE)
    assert f"the leader changed, reason: {found};" in leader.stderr()
    return found


def leader_and_standby(cluster):
    return sorted(cluster.nodes, key=lambda node: node is not cluster.leader())


def test_a_long_timeout_outlasts_a_stall_and_delays_no_hand_over(pair):
    pair.nodes = [pair.new_node(name, "--election-timeout", "5m", "--status-http", "127.0.0.1:0") for name in "ab"]
    first, second = leader_and_standby(pair.start())
    assert reason(first) == "initial"

    first.pause()
    status = "http://" + re.search(r"status port at (\S+)", second.stderr())[1]
    # The standby says so after 5 s. With the default timeout, it would be leading by then.
    wait_until(lambda: "knows no leader" in requests.get(f"{status}/readyz", timeout=60).text, "the standby misses the leader")
    first.resume()
    pair.wait_for_answer(through=second)
    assert second.epochs() == []

    pair.hand_over(second)
    assert reason(second) == "operator"


def test_each_failover_has_its_reason(pair):
    first, second = leader_and_standby(pair.start())
    first.kill()
    assert reason(pair.wait_for_leader(other_than=first)) == "timeout"

    second.kill()
    second.start()
    assert reason(second) == "restart"

    pair.start().hand_over(first)
    pair.wait_for_answer(through=second)
    first.stop()
    assert reason(pair.wait_for_leader(other_than=first)) == "shutdown"


@pytest.mark.parametrize("value", ["1.9", "301", "soon"])
def test_a_timeout_out_of_range_is_refused(tmp_path, value):
    done = run("serve", "--check", "--data", tmp_path, "--election-timeout", value)
    assert done.returncode == 2 and "must be from 2 to 300 seconds" in done.stderr
