"""Only a breaking change with an upgrade step excuses a test, and the list of breaks has no stale line."""
import pathlib
import subprocess
import sys

from ..conftest import PREVIOUS, VERSIONS
from .breaks import announced_breaks, listed_breaks

CHANGELOG = f"""# Changelog

## Unreleased

### Breaking changes

- **With a step.** It changes something.
  Upgrade: do this.
- **Without a step.** It changes something.
- **With an empty step.** It changes something. Upgrade:
- **On one line.** It changes something. Upgrade: do this.

### Fixed

- **Under another heading.** It changes something. Upgrade: do this.

## {VERSIONS[PREVIOUS]}.0

### Breaking changes

- **Already released.** It changes something. Upgrade: do this.
"""


def test_only_new_breaking_changes_with_an_upgrade_step_count():
    assert announced_breaks(CHANGELOG) == {"With a step", "On one line"}


def test_each_listed_break_names_a_test():
    folder = pathlib.Path(__file__).parent
    files = {test.partition("::")[0] for test in listed_breaks()} | {pathlib.Path(__file__).name}
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", *files]
    listing = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    assert listing.returncode == 0, listing.stdout + listing.stderr
    collected = {line.partition(f"{folder.name}/")[2] for line in listing.stdout.splitlines()}
    assert "test_breaks.py::test_each_listed_break_names_a_test" in collected
    assert set(listed_breaks()) - collected == set()
