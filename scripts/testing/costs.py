"""The processor time of steps in their latest runs."""
from collections.abc import Sequence

from .results import Results
from .steps import Step

REMARKS = {"passed": "", "failed": " (failed)", "pending": " (never run)"}


def table(steps: Sequence[Step]) -> str:
    """One row for each step, and their sum. A failed run is marked, because it may have ended early or hung.

    A step that never ran has no time, so the sum is then only a lower bound.
    """
    results = Results.load()
    rows = [(step.name, results.of(step.name)) for step in steps]
    lines = [f"{name:<32} {record.cpu_seconds / 60:5.1f}{REMARKS[record.result]}" for name, record in rows]
    total = sum(record.cpu_seconds for _, record in rows)
    bound = "at least " if any(record.result == "pending" for _, record in rows) else ""
    return "\n".join([*lines, f"{len(rows)} steps: {bound}{total / 60:.0f} minutes of processor time"])
