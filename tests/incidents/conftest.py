import pytest

from incidents.cells import CELLS, LIBRARIES


def pytest_itemcollected(item):
    if hasattr(item, "callspec") and (cell := item.callspec.params.get("cell")):
        item.add_marker(pytest.mark.library(LIBRARIES[CELLS[cell][0]]))


def pytest_configure(config):
    config.addinivalue_line("markers", "quick: the drills of the gate, which need no JVM")
