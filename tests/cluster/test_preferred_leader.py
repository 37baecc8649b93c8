"""The setting preferred-leader."""
from lib.client import Client
from lib.failover import check_failover
from lib.server import run


def test_preferred_node_takes_over_with_all_messages(new_cluster):
    cluster = new_cluster(nodes=1)
    cluster.init()
    first = cluster.start().leader()
    preferred = cluster.new_node("b", "--preferred-leader")
    cluster.nodes.append(preferred)
    cluster.start()

    assert cluster.wait_for_leader(other_than=first) is preferred
    assert "node b is the preferred leader" in first.stderr()
    cluster.wait_for_answer(through=first)
    check_failover(preferred, "preferred", alerts=False)
    assert Client(first).get("/queues/probe").json["counts"]["pending"] >= 3


def test_setting_requires_a_cluster(tmp_path):
    done = run("serve", "--check", "--data", tmp_path, "--preferred-leader")
    assert done.returncode == 2 and "--preferred-leader requires --cluster" in done.stderr
