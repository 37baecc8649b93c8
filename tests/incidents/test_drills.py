"""Runs every incident with every consumer."""
import contextlib
import importlib

import pytest

from incidents.cells import CELLS, CONSUMERS, FAILING, QUICK
from incidents.drill import Drill
from incidents.scenarios import INCIDENTS, two_bugs
from incidents.verdict import judge


@pytest.mark.filterwarnings("ignore:SelectableGroups")  # from Debian's Celery
@pytest.mark.parametrize("cell", [pytest.param(cell, marks=[pytest.mark.quick] if cell in QUICK else []) for cell in CELLS])
def test_drill(cell, tmp_path, request):
    consumer, row = CELLS[cell]
    module = importlib.import_module(f"incidents.{CONSUMERS[consumer][0]}")
    with contextlib.ExitStack() as stack:
        drill = Drill(module.Consumer, tmp_path, stack, request, has_false_clock=INCIDENTS[row] is two_bugs)
        judge(lambda: INCIDENTS[row](drill), FAILING.get(cell))
