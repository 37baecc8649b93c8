"""The processor time of steps: the latest recorded one, or an estimate for a step that has no record."""
from collections.abc import Sequence

from .results import ESTIMATES, Results
from .steps import ROOT, Step


def estimates() -> dict[str, int]:
    rows = (line.split("\t") for line in (ROOT / ESTIMATES).read_text().splitlines() if not line.startswith("#"))
    return {name: int(seconds) for name, seconds in rows}


def table(steps: Sequence[Step]) -> str:
    """One row for each step, and their sum."""
    known = {name: (seconds, "estimated") for name, seconds in estimates().items()}
    known |= {name: (record.cpu_seconds, "recorded") for name, record in Results.load().records.items() if record.result == "passed"}
    rows = [(step.name, *known.get(step.name, (0, "unknown"))) for step in steps]
    lines = [f"{name:<32} {seconds / 60:5.1f} {kind}" for name, seconds, kind in rows]
    total, estimated = sum(row[1] for row in rows), sum(row[1] for row in rows if row[2] == "estimated")
    lines.append(f"{len(rows)} steps: {total / 60:.0f} minutes of processor time, of which {estimated / 60:.0f} are estimated")
    return "\n".join(lines)
