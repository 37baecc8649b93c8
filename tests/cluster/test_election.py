"""The setting election-timeout, and the reasons of failovers."""
import re
import uuid

import pytest
import requests

from lib.cluster import Cluster, wait_until
from lib.failover import check_failover
from lib.server import run


@pytest.fixture
def pair(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, uuid.uuid4().hex, nodes=2)
    cluster.init()
    yield cluster
    cluster.stop()


def leader_and_standby(cluster):
    return sorted(cluster.nodes, key=lambda node: node is not cluster.leader())


def test_a_long_timeout_outlasts_a_stall_and_delays_no_hand_over(pair):
    pair.nodes = [pair.new_node(name, "--election-timeout", "5m", "--status-http", "127.0.0.1:0") for name in "ab"]
    first, second = leader_and_standby(pair.start())
    check_failover(first, "initial", alerts=False)

    first.pause()
    status = "http://" + re.search(r"status port at (\S+)", second.stderr())[1]
    # The standby says so after 5 s. With the default timeout, it would be leading by then.
    wait_until(lambda: "knows no leader" in requests.get(f"{status}/readyz", timeout=60).text, "the standby misses the leader")
    first.resume()
    pair.wait_for_answer(through=second)
    assert second.epochs() == []

    pair.hand_over(second)
    check_failover(second, "operator", alerts=False)


def test_each_failover_has_its_reason(pair):
    first, second = leader_and_standby(pair.start())
    first.kill()
    check_failover(pair.wait_for_leader(other_than=first), "timeout", alerts=True)

    second.kill()
    second.start()
    check_failover(second, "restart", alerts=True)

    pair.start().hand_over(first)
    pair.wait_for_answer(through=second)
    first.stop()
    check_failover(pair.wait_for_leader(other_than=first), "shutdown", alerts=False)


@pytest.mark.parametrize("has_successor", [True, False])
def test_a_long_timeout_does_not_apply_after_a_planned_stop(pair, has_successor):
    pair.nodes = pair.nodes[:1 + has_successor]
    leader, *standbys = leader_and_standby(pair.start())
    for node in *standbys, leader:  # the leader has not yet noticed that its successor is gone
        node.stop()
    pair.nodes.append(pair.new_node("c", "--election-timeout", "5m").spawn())
    check_failover(pair.wait_for_leader(other_than=leader), "shutdown", alerts=False)


@pytest.mark.parametrize("value", ["1.9", "301", "soon"])
def test_a_timeout_out_of_range_is_refused(tmp_path, value):
    done = run("serve", "--check", "--data", tmp_path, "--election-timeout", value)
    assert done.returncode == 2 and "must be from 2 to 300 seconds" in done.stderr
