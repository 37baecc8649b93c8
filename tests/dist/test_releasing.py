"""The workflows and the version command."""
import subprocess

import pytest

from lib.machine import output
from lib.release_files import TOOLS, VERSION
from lib.server import ROOT


@pytest.fixture
def copy(tmp_path):
    output("scripts/packaging/copy_source", tmp_path, cwd=ROOT)
    output("git", "add", "--all", cwd=tmp_path)
    return tmp_path


def status_of(copy, *args):
    return subprocess.run([copy / "scripts/version", *args], capture_output=True).returncode


def test_actionlint_accepts_the_workflows():
    assert output(TOOLS / "actionlint-1.7/bin/actionlint", "ci.yml", "release.yml", cwd=ROOT / ".github/workflows") == ""


def test_one_command_sets_the_version_everywhere(copy):
    assert (status_of(copy, "--check", VERSION), status_of(copy, "--check", "12.34.5")) == (0, 1)
    assert [status_of(copy, version) for version in ("v1.2.3", "1.2", "1.02.3", "1.2.3-rc1", "")] == [2] * 5
    assert output("git", "diff", cwd=copy) == ""

    assert status_of(copy, "12.34.5") == status_of(copy, "--check", "12.34.5") == 0
    assert output(copy / "scripts/version") == output("dpkg-parsechangelog", "--show-field=Version", cwd=copy) == "12.34.5\n"
    third_party_locks = [":!examples/*/package-lock.json", ":!bench/*/package-lock.json"]  # their versions can equal Nixie's by chance
    unchanged = output("git", "grep", "-lIwF", VERSION, "--", ":!tests", ":!CHANGELOG.md", *third_party_locks, cwd=copy)
    assert unchanged == "debian/changelog\n"
