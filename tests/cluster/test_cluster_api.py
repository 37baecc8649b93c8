"""What people and tools see of a cluster: the API, the command line, metrics, /readyz and the doctor."""
import json

import pytest
import requests

from lib.cluster import Cluster, wait_until
from lib.server import run


@pytest.fixture(scope="module")
def cluster(kafka, tmp_path_factory):
    """One for all tests of this file."""
    c = Cluster(tmp_path_factory.mktemp("cluster"), kafka, "api")
    c.init("--segment-bytes", "4M")
    c.start()
    yield c
    c.stop()


@pytest.fixture(autouse=True)
def settled(cluster):
    """An earlier test may have left a node restarting."""
    settle(cluster)


def get(node, path, **options):
    return requests.get(node.url + path, timeout=60, **options)


def healthy_view(node):
    """Waits until the node shows three nodes that could lead, and recent confirmations from Kafka."""
    def view():
        found = get(node, "/cluster").json()
        fit = [n for n in found.get("nodes", []) if not (n["away"] or n["incomplete"]) and n["heard_ms_ago"] < 2000]
        return len(fit) == 3 and found["confirmed_ms_ago"] < 1500 and found

    return wait_until(view, f"{node.name} shows a healthy cluster")


def settle(cluster):
    for node in cluster.nodes:
        healthy_view(node)


def lead(cluster, name):
    return requests.post(f"{cluster.leader().url}/cluster/lead", json={"node": name}, timeout=60)


def cli(node, *args, **options):
    return run(*args, env={"NIXIE_SERVER": node.url}, timeout=60, **options)


def findings(cluster):
    """Of the server, by their codes."""
    return {f["code"]: f["fact"] for f in get(cluster.leader(), "/doctor").json()["findings"] if f["queue"] is None}


def others(cluster):
    leader = cluster.leader()
    return [n for n in cluster.nodes if n is not leader]


def test_every_node_shows_the_same(cluster):
    leader = cluster.leader()
    for node in cluster.nodes:
        view = healthy_view(node)
        assert (view["leader"], view["count"], sorted(n["name"] for n in view["nodes"])) == (leader.name, 3, ["a", "b", "c"])
        assert [n["name"] for n in view["nodes"] if n["leads"]] == [leader.name] and view["confirmed_ms_ago"] < 10000
        assert not any(n["away"] or n["full"] for n in view["nodes"])
        assert {n["name"]: n["addresses"]["http"] for n in view["nodes"]} == {n.name: n.http for n in cluster.nodes}


def test_metrics(cluster):
    lines = dict(line.rsplit(" ", 1) for line in get(cluster.leader(), "/metrics").text.splitlines() if line.startswith("nixie_cluster_"))
    name = cluster.leader().name
    assert {line for line in lines if "leader" in line and lines[line] == "1"} == {f'nixie_cluster_leader{{node="{name}"}}'}
    assert [lines[f'nixie_cluster_node_up{{node="{n}"}}'] for n in "abc"] == ["1"] * 3
    assert all(f'nixie_cluster_behind_bytes{{node="{n}"}}' in lines for n in "abc")
    assert int(lines["nixie_cluster_epoch"]) > 0 and 0 <= float(lines["nixie_cluster_confirmed_age_seconds"]) < 10


def test_a_healthy_cluster_has_no_findings(cluster):
    assert not findings(cluster).keys() & {"D25", "D26", "D27", "D28"}


@pytest.mark.parametrize("body, status, title", [
    ({"node": "nobody"}, 404, "no such node"), ({}, 422, "invalid fields"), ({"node": 7}, 422, "invalid fields"),
    ({"node": "b", "colour": 1}, 422, "invalid fields"), ([], 422, "invalid fields")])
def test_what_cannot_lead(cluster, body, status, title):
    reply = requests.post(f"{cluster.leader().url}/cluster/lead", json=body, timeout=60)
    assert (reply.status_code, reply.json()["title"]) == (status, title)


def test_the_leader_leads_already(cluster):
    reply = lead(cluster, cluster.leader().name)
    assert (reply.status_code, reply.json()["title"]) == (409, "leads already")


def test_another_node_leads(cluster):
    before, node = cluster.leader(), others(cluster)[0]
    reply = requests.post(f"{before.url}/cluster/lead", json={"node": node.name, "reason": "new kernel"}, headers={"Nixie-Actor": "ann"}, timeout=60)
    assert reply.status_code == 202 and reply.json()["leader"] == before.name
    wait_until(lambda: cluster.leader() is node, "the hand-over")
    entry = get(node, "/audit?order=newest&limit=1").json()["entries"][0]
    assert (entry["action"], entry["scope"], entry["actor"], entry["reason"]) == ("leader_changed", node.name, "ann", "new kernel")
    assert entry["result"] == "completed"


def test_on_the_command_line(cluster):
    """Asked through the one that stands by, and through the one that leads."""
    for is_through_leader in False, True:
        settle(cluster)
        standby, node = others(cluster)
        through = cluster.leader() if is_through_leader else standby
        done = cli(through, "cluster", "lead", node.name, "-o", "json")
        assert done.returncode == 0, done.stderr
        assert [n["name"] for n in json.loads(done.stdout) if n["leads"]] == [node.name] == [cluster.leader().name]


def test_a_node_that_is_away(cluster):
    node = others(cluster)[0]
    node.kill()
    try:
        wait_until(lambda: f"node {node.name} is unreachable" in findings(cluster).get("D25", ""), "the doctor reports the node")
        reply = lead(cluster, node.name)
        assert (reply.status_code, reply.json()["title"]) == (409, "node is unfit")
        assert f'nixie_cluster_node_up{{node="{node.name}"}} 0' in get(cluster.leader(), "/metrics").text
        assert "away" in cli(cluster.leader(), "cluster", "-o", "table").stdout
    finally:
        node.start()
    wait_until(lambda: "D25" not in findings(cluster), "the finding ends")


def test_nothing_is_confirmed(cluster, kafka):
    """Who asks for messages waits; who asks how it is gets an answer."""
    leader = cluster.leader()
    wait_until(lambda: get(leader, "/readyz").status_code == 200, "the leader is ready")
    for broker in kafka.brokers.values():
        broker.pause()
    try:
        wait_until(lambda: get(leader, "/readyz").status_code == 503, "the leader is not ready")
        reply = get(leader, "/readyz")
        assert "writes are not being confirmed" in reply.json()["detail"]
        assert get(leader, "/healthz").status_code == 200
        assert get(leader, "/cluster").json()["confirmed_ms_ago"] > 1500
        series = [line for line in get(leader, "/metrics").text.splitlines() if not line.startswith("#")]
        assert series and all(line.startswith("nixie_cluster_") for line in series)
        assert "Kafka has confirmed no writes" in cli(leader, "cluster").stderr
        with pytest.raises(requests.Timeout):
            requests.get(f"{leader.url}/queues", timeout=1)
    finally:
        for broker in kafka.brokers.values():
            broker.resume()
    wait_until(lambda: get(cluster.leader(), "/readyz").status_code == 200, "the leader is ready again")
