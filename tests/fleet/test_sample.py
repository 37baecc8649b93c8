"""The runs of the gate. Their fleets are small, and their figures are far from the limits."""
import pytest

from fleet.ordered import OrderedSimulation
from fleet.simulation import simulate


@pytest.mark.parametrize("protocol, incident, attempts, seed", [
    ("http", "host", 5, 10),
    ("http", "canary", 3, 6),
    ("http", "crash", 3, 2),
    ("amqp", "host", 5, 10),
    ("amqp", "bug", 5, 12),
    ("amqp", "outage", 5, 10),
    ("sqs", "outage", 5, 10),
    ("sqs", "tenant", 5, 3),
    ("sqs", "flood", 5, 3),
    ("sqs", "crash", 3, 2),
])
def test_limits(tmp_path, protocol, incident, attempts, seed):
    assert not simulate(tmp_path, protocol, incident, attempts, seed)


@pytest.mark.parametrize("protocol, incident, seed, exceeded", [
    ("http", "host", 10, {"dead"}),
    ("amqp", "host", 10, {"dead"}),
    ("sqs", "outage", 10, {"dead", "calls"}),
])
def test_an_unprotected_queue_exceeds_the_limits(tmp_path, protocol, incident, seed, exceeded):
    assert simulate(tmp_path, protocol, incident, 5, seed, protects=False).keys() >= exceeded


@pytest.mark.parametrize("protects, exceeded", [(True, set()), (False, {"dead"})])
def test_an_outage_in_a_fifo_queue(tmp_path, protects, exceeded):
    assert simulate(tmp_path, "fifo", "outage", 3, 2, protects, OrderedSimulation).keys() == exceeded
