"""Every incident over every protocol, with the seeds in FLEET_SEEDS."""
import os

import pytest

from fleet.ordered import ORDERED_INCIDENTS, OrderedSimulation
from fleet.protocols import ORDERED_PROTOCOLS, PROTOCOLS
from fleet.scenario import INCIDENTS
from fleet.simulation import simulate

SEEDS = os.environ.get("FLEET_SEEDS", "1 2 3").split()


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("incident, attempts", [*((incident, 5) for incident in INCIDENTS), ("canary", 3), ("crash", 3)])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_limits(tmp_path, protocol, incident, attempts, seed):
    assert not simulate(tmp_path, protocol, incident, attempts, seed)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("incident, attempts", [*((incident, 5) for incident in ORDERED_INCIDENTS), ("outage", 3), ("release", 3)])
@pytest.mark.parametrize("protocol", ORDERED_PROTOCOLS)
def test_limits_of_ordered_batches(tmp_path, protocol, incident, attempts, seed):
    assert not simulate(tmp_path, protocol, incident, attempts, seed, kind=OrderedSimulation)
