"""Released programs, built from the project's history by scripts/released."""
import pathlib
import re
import subprocess

import pytest

from lib.server import ROOT, Server

FORMATS = re.findall(r"^\| \d+ \| `([0-9a-f]+)` \|.*\| (\S+) \|$", (ROOT / "src/log/FORMAT.md").read_text(), re.MULTILINE)
VERSIONS = dict(FORMATS)  # release numbers by commit
RELEASES = list(VERSIONS)
FIRST_LIBRARIES = {"python": "22a81d51", "typescript": "22a81d51", "go": "21e1b961", "java": "21e1b961"}  # the release that added each


def pytest_itemcollected(item):
    """Tests that need the program of a release before the last two belong to the layer old_releases."""
    if hasattr(item, "callspec") and item.callspec.params.get("release") in RELEASES[:-2]:
        item.add_marker("old_release")


def releases_since(commit):
    return RELEASES[RELEASES.index(commit):]


class Released(Server):
    """A server of an earlier release."""

    def __init__(self, program, data, *flags, **options):
        super().__init__(data, *flags, **options)
        self.program = str(program)

    def command(self):
        return [self.program, *super().command()[1:]]


def build(commit):
    """Returns the tree of a release; its program is build/nixie."""
    done = subprocess.run([ROOT / "scripts/released", commit], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 0, done.stderr
    return pathlib.Path(done.stdout.strip())


@pytest.fixture(scope="session", params=RELEASES)
def release(request):
    return build(request.param)
