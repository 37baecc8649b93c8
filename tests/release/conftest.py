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
    """Tests that need the program of a release before the last two belong to the layer old_releases.

    A test uses today's library of its parameter `language`, or of its file's name, as in test_python_*.py. Others need the mark `library`.
    """
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if parameters.get("release") in RELEASES[:-2]:
        item.add_marker("old_release")
    if (language := parameters.get("language") or item.path.stem.split("_")[1]) in FIRST_LIBRARIES:
        item.add_marker(pytest.mark.library(language))


def releases_since(commit):
    return RELEASES[RELEASES.index(commit):]


class Released(Server):
    """A server of an earlier release."""

    def __init__(self, program, data, *flags, **options):
        super().__init__(data, *flags, **options)
        self.program = str(program)

    def command(self):
        return [self.program, *super().command()[1:]]


def build(commit, *options):
    """Returns the tree of a release; its program is build/nixie."""
    done = subprocess.run([ROOT / "scripts/released", *options, commit], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 0, done.stderr
    return pathlib.Path(done.stdout.strip())


def sources(commit):
    """Returns the tree of a release, without building its program."""
    return build(commit, "--sources")


@pytest.fixture(scope="session", params=RELEASES)
def release(request):
    return build(request.param)
