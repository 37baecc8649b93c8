"""A cluster of release 0.10, which stored no members, is upgraded one node at a time."""
# ruff: noqa: F811
import subprocess

import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.alerting import bodies
from lib.clocked_cluster import ClockedCluster
from lib.cluster import wait_until

from .cluster_data import program  # noqa: F401

pytestmark = pytest.mark.parametrize("release", ["1c7c6cb1"], indirect=True)


@pytest.fixture
def site(program, broker, tmp_path):
    with ClockedCluster(broker, tmp_path) as site:
        site.start("a", "b", "c", program=str(program))
        yield site


def restart(site, name, **options):
    site.nodes[name].stop()
    site.start(name, **options)


def test_a_rolling_upgrade_needs_no_action_and_alerts_nobody(site):
    for name in "cba":
        site.client.queue("orders").enqueue(f"before {name}")
        restart(site, name)
        site.await_members(a="up", b="up", c="up")
        site.wait(1, 61, 600)
    assert site.client.queue("orders").counts()["pending"] == 3
    assert site.events() == [] and [alert for alert in bodies(site.chat) if alert["kind"] == "server"] == []
    site.stop_all()
    site.start("a", "b")
    site.await_members(a="up", b="up", c="away")


def test_the_page_for_a_missing_node_stays_open_until_it_is_removed(site):
    site.nodes["c"].kill()
    site.await_members(a="up", b="up", c="away")
    site.wait(1, 30)
    assert site.events() == ["trigger"]
    site.stop_all()
    site.start("a", "b")
    site.await_members(a="up", b="up", c="away")
    assert [member["behind_bytes"] for member in site.members() if member["away"]] == [0]  # unknown
    site.wait(1, 61, 61)
    assert site.events() == ["trigger"]
    assert site.cli("cluster", "remove", "c", "--yes").returncode == 0
    site.wait(1, 61)
    assert site.events() == ["trigger", "resolve"]


def test_a_removal_says_that_the_leader_is_too_old(site):
    site.nodes["c"].stop()
    refused = site.cli("cluster", "remove", "c", "--yes")
    assert refused.returncode == 1 and "upgrade it first" in refused.stderr


def test_removing_an_old_node_completes_the_upgrade(site):
    site.nodes["c"].stop()
    for name in "ab":
        restart(site, name)
    site.start("c", program=site.nodes["c"].program)
    site.nodes["c"].stop()
    own_alert = {"alerts": [{"kind": "objective", "url": site.chat.url, "share_incidents": True}]}  # needs record format 11
    assert site.client.put("/queues/orders", own_alert).json["title"] == "upgrade incomplete"
    assert site.cli("cluster", "remove", "c", "--yes").returncode == 0
    assert site.client.put("/queues/orders", own_alert).status == 201


def test_an_old_leader_keeps_the_members_through_compaction(site, program, tmp_path):
    restart(site, "b")
    site.hand_over("b")
    site.start("d")
    site.nodes["c"].stop()
    site.nodes["d"].stop()
    assert site.cli("cluster", "remove", "d", "--yes").returncode == 0
    site.hand_over("a")
    site.cluster.wait_for_answer()
    newest = max(site.nodes["a"].data.glob("segment-*"))
    for _ in range(30):
        site.client.queue("large").enqueue("x" * 900_000)
    assert site.client.delete("/queues/large?discard=true").status in (200, 204)
    wait_until(lambda: site.client.get("/queues") and not newest.exists(), "the old leader has compacted the list's segment")
    assert site.client.get("/sources").json["sources"] == [] and site.client.get("/audit").status == 200
    subprocess.run([program, "backup", tmp_path / "backup", "--server", site.nodes["a"].url], check=True)
    site.stop_all()
    site.start("a", "b")
    site.await_members(a="up", b="up", c="away")
