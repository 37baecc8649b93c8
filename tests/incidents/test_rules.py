"""The rules of the list of known failures, and of the table."""
import types

import pytest

from incidents.cells import CELLS, CONSUMERS, QUICK, SIMULATED_IN_GATE, parse_failing
from incidents.scenarios import INCIDENTS
from incidents.table import Table
from incidents.verdict import Missed, judge

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("error, listed, raised", [
    (None, None, None),
    (None, "in-order", pytest.fail.Exception),
    (Missed("in-order", ""), "in-order", pytest.xfail.Exception),
    (Missed("in-order", ""), None, Missed),
    (Missed("true-counts", ""), "in-order", Missed),
    (AssertionError("the consumer exited"), "in-order", AssertionError),
], ids=["passes", "listed but passes", "known failure", "not listed", "another expectation", "broken set-up"])
def test_verdict(error, listed, raised):
    def run():
        if error:
            raise error

    try:
        judge(run, listed)
    except BaseException as outcome:
        assert type(outcome) is raised
    else:
        assert raised is None


@pytest.mark.parametrize("text", ["kafka-02 in-order", "pika-09", "pika-09 in order", "pika-09 in-order\npika-09 unattended"])
def test_invalid_list(text):
    with pytest.raises(ValueError):
        parse_failing(text)


@pytest.mark.parametrize("reports, passes, is_as_listed", [
    ([{"when": "call", "passed": True}], 1, True),
    ([{"when": "call", "passed": False, "wasxfail": "in-order"}, {"when": "teardown", "passed": True}], 0, True),
    ([{"when": "call", "passed": False}], 0, False),
    ([{"when": "call", "passed": True}, {"when": "teardown", "passed": False}], 0, False),
    ([{"when": "setup", "passed": True}], 0, False),
], ids=["passed", "known failure", "failed or skipped", "broken clean-up", "not run"])
def test_table(reports, passes, is_as_listed):
    table = Table(["pika-09"])
    for report in reports:
        table.pytest_runtest_logreport(types.SimpleNamespace(nodeid="test_drill[pika-09]", **report))
    assert str(table).endswith(f"\n{passes} of 1 cells pass")
    assert table.is_as_listed() == is_as_listed


def test_quick_cells_cover_every_incident_without_another_broker():
    assert {CELLS[cell][1] for cell in QUICK} == INCIDENTS.keys() - SIMULATED_IN_GATE
    assert not any(CONSUMERS[CELLS[cell][0]][0].startswith("attached.") for cell in QUICK)
