"""A node is a member from its first report until it is removed. The nodes have the test clock, which only the alerts follow."""
import json
import shutil

import pytest

from lib.cluster import wait_until
from lib.clocked_cluster import ClockedCluster
from lib.server import Server, run


@pytest.fixture
def site(broker, tmp_path):
    with ClockedCluster(broker, tmp_path) as site:
        yield site


def test_an_absent_member_pages_once_through_restarts_and_hand_overs(site):
    site.start("a", "b", "c", "d")
    site.nodes["c"].kill()
    site.await_members(a="up", b="up", c="away", d="up")
    site.wait(1, 30)
    assert site.summaries() == ["node c is unreachable"]
    site.stop_all()
    shutil.rmtree(site.nodes["b"].data)
    site.start("b", "a", "d")  # the leader reads the old reports of c again
    site.await_members(a="up", b="up", c="away", d="up")
    site.wait(1, 61, 61)
    site.hand_over("d")
    site.wait(1, 61, 61)
    assert site.events() == ["trigger"]
    site.start("c")
    site.wait(1, 61)
    assert site.events() == ["trigger", "resolve"]


def test_a_member_that_does_not_return_after_a_restart_of_all_pages(site):
    site.start("a", "b", "c")
    site.stop_all()
    site.start("a", "b")
    site.await_members(a="up", b="up", c="away")
    [absent] = [node for node in site.members() if node["away"]]
    assert absent["version"] == site.members()[0]["version"]
    site.wait(1, 30)
    assert site.summaries() == ["node c is unreachable"]


def test_removal_ends_the_page_for_good(site):
    site.start("a", "b", "c")
    site.nodes["c"].stop()
    site.await_members(a="up", b="up", c="away")
    site.wait(1, 30)
    done = site.cli("cluster", "remove", "c", "--yes", "--reason", "replaced", "--actor", "ann")
    assert sorted(json.loads(line)["name"] for line in done.stdout.splitlines()) == ["a", "b"]
    [entry] = site.client.get("/audit?action=node_removed").json["entries"]
    assert (entry["scope"], entry["actor"], entry["reason"]) == ("c", "ann", "replaced")
    site.wait(1, 61)
    assert site.events() == ["trigger", "resolve"]
    metrics = site.client.raw("GET", "/metrics").body.decode()
    assert "\nnixie_cluster_members 2\n" in metrics and 'node="c"' not in metrics
    site.hand_over("b")
    site.stop_all()
    shutil.rmtree(site.nodes["a"].data)
    site.start("a", "b")  # the leader reads the old reports of c again
    site.await_members(a="up", b="up")
    site.wait(1, 61, 61)
    assert site.events() == ["trigger", "resolve"]
    site.start("c")
    site.await_members(a="up", b="up", c="up")


def test_only_a_stopped_member_can_be_removed(site):
    site.start("a", "b")
    for name, status, title in ("a", 409, "node is live"), ("b", 409, "node is live"), ("x", 404, "no such node"), (7, 422, "invalid fields"):
        reply = site.client.post("/cluster/remove", {"node": name})
        assert (reply.status, reply.json["title"]) == (status, title)
    refused = site.cli("cluster", "remove", "b", "--yes")
    assert refused.returncode != 0 and "stop it first" in refused.stderr
    assert site.client.get("/audit?action=node_removed").json["entries"] == []
    site.nodes["b"].stop()
    assert site.cli("cluster", "remove", "b", "--yes").returncode == 0  # it waits for the node's silence
    site.await_members(a="up")
    assert site.client.get("/sources").json["sources"] == []


def test_a_cluster_made_from_another_has_its_own_members(site, broker, tmp_path):
    site.start("a", "b", "c")
    site.nodes["c"].stop()
    site.await_members(a="up", b="up", c="away")
    site.wait(1, 30)
    assert site.events() == ["trigger"]
    site.stop_all()
    data, url = site.nodes["a"].data, f"kafka://{broker.bootstrap}/{site.topic}-next"
    assert run("cluster", "leave", data).returncode == 0 and run("log", "check", data).returncode == 0
    assert run("cluster", "init", url, "--data", data).returncode == 0
    with Server(data, "--cluster", url, "--node", "x") as node:
        wait_until(lambda: "leads, epoch" in node.stderr(), "the node leads")
        shown = run("cluster", "--server", f"127.0.0.1:{node.port}").stdout
        assert [json.loads(line)["name"] for line in shown.splitlines()] == ["x"]
