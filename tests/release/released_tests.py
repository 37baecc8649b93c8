"""Runs the tests of a release in a temporary tree, with today's fixtures and tests/lib."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import warnings

import pytest

from lib.files import copy_input
from lib.server import NIXIE, ROOT

from . import exemptions
from .changes import changed_tests
from .conftest import VERSIONS, releases_since, sources
from .modules import Tree

HERE = ROOT / "tests/release"
PATCHES = exemptions.parse((HERE / "exemptions.txt").read_text())
UNCHANGED = "no test has changed since"  # scripts/testing/steps.py allows this reason for a skip
SECOND_RUN = "passed only in a second run"  # and it counts this warning as flaky
REWORDED = [line.split("\t") for line in (HERE / "reworded.tsv").read_text().splitlines() if not line.startswith("#")]


def patches_of(release):
    return [patch for patch in PATCHES if VERSIONS[release.name] in patch.releases]


def reworded(source, programs):
    """A text that already has the new wording stays, even if that contains the old one."""
    for program, old, new in sorted(REWORDED, key=lambda row: -len(row[1])):
        if program in programs:
            parts = source.split(new) if old in new else [source]
            source = new.join(part.replace(old, new) for part in parts)
    return source


def released_source(release, file, programs=("client", "server")):
    """Returns a released file with the rewordings and exemptions for the current version of the given programs."""
    source = reworded((release / file).read_text(), programs)
    for patch in patches_of(release):
        if patch.file == file and patch.program in programs:
            source = patch.apply(source)
    return source


def downloaded_packages() -> set[pathlib.Path]:
    """The folders of third-party packages, which are too large to copy for each test."""
    lists = subprocess.check_output(["git", "ls-files", "tests/*/pom.xml", "tests/*/requirements*.txt"], cwd=ROOT, text=True)
    return {packages for name in lists.splitlines() for packages in (ROOT / name).parent.glob("build*")}


def version_of(root):
    return re.search(r"^  version: '(.*?)'", (root / "meson.build").read_text(), re.MULTILINE)[1]


def make_tree(release, folder, clients=ROOT / "clients"):
    """Mirrors today's tree, with the release's manual and examples, and a writable tests/. `released` links to the release's tree."""
    links = {entry.name: entry for entry in ROOT.iterdir() if entry.name not in ("docs", "tests", ".git")}
    links |= {name: release / name for name in ("README.md", "examples")} | {"clients": clients, "released": release}
    folder.mkdir(exist_ok=True)
    for name, target in links.items():
        (folder / name).symlink_to(target)
    shutil.copytree(release / "docs", folder / "docs")
    if (release / "clients/java").exists():  # a project names the version of the library that it installs
        guide = folder / "docs/workers/java.md"
        guide.write_text(guide.read_text().replace(version_of(release), version_of(clients.parent)))
    unused = shutil.ignore_patterns("fuzz", "sim", "unit", "node_modules", "__pycache__", "build", "build-*")
    for root in (release, ROOT):  # released tests may need files that have since been removed
        shutil.copytree(root / "tests", folder / "tests", ignore=unused, copy_function=copy_input, dirs_exist_ok=True)
    for packages in downloaded_packages():
        (folder / packages.relative_to(ROOT)).symlink_to(packages)
    return folder


def next_release(release):
    """Returns its tree, or None for the newest release."""
    return next((sources(commit) for commit in releases_since(release.name)[1:]), None)


def modules_of(root):
    """A moved page is no change. The source that runs keeps the old address, because it reads the released manual."""
    return Tree(root / "tests", lambda source: reworded(source, ["manual"])) if root != ROOT else Tree(ROOT / "tests")


def select_changed(files, tree, *later):
    """Returns the tests of the files that have no equal in any of the later trees, which run the others. Skips if there are none."""
    trees = [modules_of(root) for root in (tree, *later)]
    tests = [f"{file}::{test}" for file in sorted(files) for test in changed_tests(file.relative_to("tests"), *trees)]
    if not tests:
        pytest.skip(UNCHANGED)
    return tests


def assert_pass(tree, tests, workers, nixie=NIXIE, library=None):
    """Released tests cannot be made to wait longer on a busy machine, so those that fail get a second run in a single process.

    With `library`, only the tests with that mark run.
    """
    options = [f"--library={library}"] if library else []

    def run(*arguments):
        return subprocess.run([sys.executable, "-m", "pytest", "-q", "--tb=short", *options, *arguments], cwd=tree, text=True,
                              env={**os.environ, "NIXIE": str(nixie), "PYTHONDONTWRITEBYTECODE": "1"},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    first = done = run("-n", str(workers), *tests)
    print(done.stdout)
    if library and done.returncode == pytest.ExitCode.NO_TESTS_COLLECTED:
        pytest.skip(UNCHANGED)
    failed = set(re.findall(r"^(?:FAILED|ERROR) (tests/[^\s\[]+)", done.stdout, re.MULTILINE))
    if done.returncode == pytest.ExitCode.TESTS_FAILED and failed and all("::" in test for test in failed):
        done = run(*sorted(failed))
    assert done.returncode == 0 and re.search(r"^\d+ passed", done.stdout, re.MULTILINE), done.stdout[-20000:]
    if done is not first:
        warnings.warn(f"{SECOND_RUN}: {' '.join(sorted(failed))}\n{first.stdout[-20000:]}", stacklevel=1)
