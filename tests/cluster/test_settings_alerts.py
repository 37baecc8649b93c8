"""Settings that differ between nodes reach the chat after a minute, and the pager after ten."""
import pytest

from lib.alerting import bodies
from lib.clocked_cluster import ClockedCluster

OTHER_REGION = ("--sqs-region", "elsewhere")


@pytest.fixture
def site(broker, tmp_path):
    with ClockedCluster(broker, tmp_path) as site:
        yield site


def test_a_standby_without_receivers(site):
    site.start("a")
    site.start("b", flags=[])
    site.cluster.wait_for_differing_settings("b")
    site.wait(1, 58)
    assert bodies(site.chat) == []
    site.wait(2)
    [alert] = bodies(site.chat)
    assert (alert["problem"], alert["code"]) == ("settings", "D54")
    assert alert["summary"].endswith("settings of node b differ from the leader's: pager, chat")
    assert alert["fix"].endswith("only the leader's values apply, which are those of node a")
    site.wait(530)
    assert site.events() == []
    site.wait(10)
    assert site.events() == ["trigger"]
    site.nodes["b"].stop()
    site.start("b")
    site.cluster.wait_for_differing_settings()
    site.wait(1, 61)
    assert site.events() == ["trigger", "resolve"]
    assert [alert["state"] for alert in bodies(site.chat)] == ["failing", "healthy"]


def test_the_keys_of_service_bus_are_compared(site):
    site.start("a", flags=["--servicebus-key", "app:s3cret"])
    site.start("b", flags=[])
    site.cluster.wait_for_differing_settings("b")
    assert [node["different_settings"] for node in site.members()] == [[], ["servicebus-key"]]


def test_a_change_that_reaches_all_nodes_in_time_does_not_page(site):
    site.start("a")
    site.start("b", flags=[*site.flags, *OTHER_REGION])
    site.cluster.wait_for_differing_settings("b")
    site.wait(1, 60, 500)
    site.nodes["a"].stop()
    site.start("a", flags=[*site.flags, *OTHER_REGION])
    site.wait(1, 45, 45, 600)
    assert site.events() == [] and [alert["state"] for alert in bodies(site.chat)] == ["failing", "healthy"]


def test_one_difference_pages_once_whichever_node_leads(site):
    site.start("a", flags=[*site.flags, *OTHER_REGION])
    site.start("b", "c")
    site.cluster.wait_for_differing_settings("b", "c")
    site.wait(1, 60, 300)
    [alert] = bodies(site.chat)
    assert "node b differ" in alert["summary"] and "node c differ" in alert["summary"]
    site.hand_over("b")
    site.cluster.wait_for_differing_settings("a")
    site.wait(1, 240)
    assert site.events() == ["trigger"]
    site.hand_over("a")
    site.cluster.wait_for_differing_settings("b", "c")
    site.wait(1, 61, 600)
    assert site.events() == ["trigger"] and len(bodies(site.chat)) == 1
