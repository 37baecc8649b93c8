"""Incidents 1 to 3 with six workers behind one address, each as process 1 of a container."""
import contextlib

import pytest

from incidents.cells import CELLS, CONSUMERS, adapter_class
from incidents.fleet import FleetDrill
from incidents.scenarios import INCIDENTS

FLEET_CELLS = [cell for cell, (consumer, row) in CELLS.items() if row <= 3 and CONSUMERS[consumer][0].startswith("adapters.")]


@pytest.mark.filterwarnings("ignore:SelectableGroups")  # from Debian's Celery
@pytest.mark.parametrize("cell", [pytest.param(cell, marks=[pytest.mark.quick] if cell == "python-01" else []) for cell in FLEET_CELLS])
def test_fleet(cell, tmp_path):
    consumer, row = CELLS[cell]
    adapter = adapter_class(consumer)
    adapter.install()
    with contextlib.ExitStack() as stack:
        INCIDENTS[row](FleetDrill(adapter, tmp_path, stack))
