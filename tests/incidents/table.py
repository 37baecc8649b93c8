"""A pytest plugin that collects the results of the cells and formats them."""
from incidents.cells import ALL_ROWS, CELLS, CONSUMERS

PASS, KNOWN_FAILURE, UNEXPECTED = "pass", "fail", "ERROR"


def cell_of(node_id):
    return node_id.partition("[")[2].removesuffix("]")


class Table:
    def __init__(self, cells):
        self.cells, self.results = cells, {}

    def pytest_runtest_logreport(self, report):
        cell = cell_of(report.nodeid)
        if hasattr(report, "wasxfail"):
            self.results[cell] = KNOWN_FAILURE
        elif not report.passed:
            self.results[cell] = UNEXPECTED
        elif report.when == "call":
            self.results[cell] = PASS

    def result(self, cell):
        """A cell that was skipped or did not run is an error."""
        return self.results.get(cell, UNEXPECTED)

    def is_as_listed(self):
        return all(self.result(cell) != UNEXPECTED for cell in self.cells)

    def __str__(self):
        results = {CELLS[cell]: self.result(cell) for cell in self.cells}
        rows = [["", *ALL_ROWS], *([consumer, *(results.get((consumer, row), "-") for row in ALL_ROWS)] for consumer in CONSUMERS)]
        lines = [f"{name:10}" + "".join(f"{value:>6}" for value in values) for name, *values in rows]
        return "\n".join([*lines, "", f"{list(results.values()).count(PASS)} of {len(results)} cells pass"])
