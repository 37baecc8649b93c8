"""The alert `failing` reports a cause that keeps using up attempts, at any share."""
import pytest

from lib.traffic import Traffic, fail, one_in, pager, succeed
from lib.webhooks import Endpoint
from matrix.cell import Node

MINUTE = 60


@pytest.fixture
def traffic(start):
    with Endpoint(status=200) as endpoint:
        node = Node(start("--alerts-private", "--durability", "none"))
        yield Traffic(node, max_retries=1, alerts=[pager(endpoint, "failing"), pager(endpoint, "unhealthy")])
        node.disconnect()


def run(traffic, minutes, handler, step=MINUTE):
    traffic.run(minutes * MINUTE, one_in(150, handler), orders=150, step=step)


def test_thirty_deaths_in_an_hour_page_once_and_leave_the_queue_healthy(traffic):
    run(traffic, 29, fail)
    assert traffic.actions() == []
    run(traffic, 1, fail)
    assert traffic.actions() == ["trigger"] and traffic.failing_causes() == 1
    traffic.node.call("PATCH", "/queues/nixie.alerts", {"retention": {"succeeded_seconds": 86400}})
    run(traffic, 75, fail, step=150)
    assert traffic.actions() == ["trigger"]
    run(traffic, 40, succeed, step=300)
    assert traffic.actions() == ["trigger", "resolve"] and traffic.states == {"healthy"}


def test_a_declared_share_replaces_the_rule(traffic):
    traffic.node.call("PATCH", "/queues/orders", {"objectives": {"dead_share": 0.01}})
    run(traffic, 35, fail)
    assert traffic.actions() == [] and traffic.failing_causes() == 0


def test_permanent_failures_use_up_no_attempts(traffic):
    run(traffic, 35, lambda *args: fail(*args) | {"permanent": True})
    assert traffic.actions() == []


@pytest.mark.parametrize("minutes", [1, 5])
def test_a_stray_death_does_not_revive_an_outage(traffic, minutes):
    traffic.run(minutes * MINUTE, fail, step=10)
    run(traffic, 8, succeed)
    run(traffic, 2, fail)
    assert traffic.failing_causes() == 0
