"""Runs every incident with every consumer."""
import contextlib

import pytest

from incidents.cells import CELLS, FAILING, QUICK, adapter_class
from incidents.drill import Drill
from incidents.fleet import NamedFleetDrill
from incidents.scenarios import INCIDENTS, bad_worker
from incidents.verdict import judge


@pytest.mark.filterwarnings("ignore:SelectableGroups")  # from Debian's Celery
@pytest.mark.parametrize("cell", [pytest.param(cell, marks=[pytest.mark.quick] if cell in QUICK else []) for cell in CELLS])
def test_drill(cell, tmp_path):
    consumer, row = CELLS[cell]
    adapter = adapter_class(consumer)
    adapter.install()
    with contextlib.ExitStack() as stack:
        drill = (NamedFleetDrill if INCIDENTS[row] is bad_worker else Drill)(adapter, tmp_path, stack)
        judge(lambda: INCIDENTS[row](drill), FAILING.get(cell))
