"""Selects the released tests of a library, so that each distinct test and each distinct library runs with one release only.

A test is the same in a later tree if its code is equal, and that tree still has the samples of the guides that the test names, and every
line of the suite's programs. It then runs there.
"""
import functools
import re
import shutil
import subprocess

import pytest

from lib.server import ROOT

from .changes import has_equal, pages_of, names_of_tests
from .conftest import FIRST_LIBRARIES, releases_since, sources
from .released_tests import make_tree, modules_of, next_release, patches_of, released_source, version_of

# The tests with the mark "all" run the libraries side by side.
FIRST_RELEASES = FIRST_LIBRARIES | {"all": "21e1b961"}
CASES = [(commit, library) for library, first in FIRST_RELEASES.items() for commit in releases_since(first)]
SUFFIXES = {"python": [".py"], "typescript": [".ts", ".cts", ".mjs"], "go": [".go"], "java": [".java"]}
FOLDERS = [f"tests/libraries/{name}" for name in [*FIRST_LIBRARIES, "contract"]]
SERVER, CLIENT_AND_SERVER = ("server",), ("client", "server")  # the programs of a run that are today's


@pytest.fixture
def release(request):
    """These tests need no released server."""
    return sources(request.param)


@pytest.fixture(scope="session")
def suites_of(tmp_path_factory):
    """suites_of(release, current_programs) returns a tree for comparisons."""
    return functools.cache(lambda release, programs: with_released_suites(release, tmp_path_factory.mktemp("suites"), programs))


def with_released_suites(release, folder, current_programs, clients=ROOT / "clients"):
    tree = make_tree(release, folder, clients)
    for suite in FOLDERS:
        shutil.rmtree(tree / suite)
        if (release / suite).exists():
            shutil.copytree(release / suite, tree / suite)
        files = {f"{suite}/{path.name}" for path in (tree / suite).glob("*.py")}
        for file in files | {patch.file for patch in patches_of(release) if patch.file.startswith(f"{suite}/")}:
            (tree / file).write_text(released_source(release, file, current_programs))
    return tree


def samples(tree, page):
    path = tree / (page if "/" in page else f"docs/workers/{page}")
    return set(re.findall(r"^```\w+\n(.*?)^```$", path.read_text(), re.MULTILINE | re.DOTALL)) if path.is_file() else set()


def keeps_lines(old, new):
    lines = iter(new.read_text().splitlines() if new.is_file() else [])
    return all(line in lines for line in old.read_text().splitlines())


def keeps_programs(tree, later, suite, library):
    """The programs are in the suite's subfolders, and among the example workers."""
    suffixes = SUFFIXES.get(library) or [suffix for suffixes in SUFFIXES.values() for suffix in suffixes]
    programs = [path for pattern in (f"{suite}/*/**/*", "examples/workers/*") for path in tree.glob(pattern) if path.suffix in suffixes]
    return all(keeps_lines(path, later / path.relative_to(tree)) for path in programs)


def distinct_tests(library, tree, *later):
    """The tests in the library's folder and in the contract suite that none of the later trees has. --library narrows them further."""
    modules, tests = {root: modules_of(root) for root in (tree, *later)}, []
    for suite in f"tests/libraries/{library}", "tests/libraries/contract":
        comparable = [root for root in later if keeps_programs(tree, root, suite, library)]
        for path in sorted(tree.glob(f"{suite}/test_*.py")):
            module = modules[tree].module(path.relative_to(tree / "tests"))
            for test in names_of_tests(module):
                pages = pages_of(test, module) - {"docs/runbook.md"}  # only the default argument of runbook.run
                if not any(has_equal(test, module, modules[root]) and all(samples(tree, page) <= samples(root, page) for page in pages)
                           for root in comparable):
                    tests.append(f"{path.relative_to(tree)}::{test}")
    return tests


def is_distinct(release, library):
    """Whether the next release lacks this library, apart from its version number and its README."""
    if not (successor := next_release(release)):
        return True
    versions = [f"-I{version_of(root).replace('.', '[.]')}" for root in (release, successor)]
    command = ["git", "diff", *versions, release.name, successor.name, "--", f"clients/{library}", ":!*.md"]
    return bool(subprocess.check_output(command, cwd=ROOT))


def basic_tests(library, tree):
    """The files that test the producer and the worker. Releases before 0.6 have no contract suite."""
    files = [f"tests/libraries/contract/test_{name}.py" for name in ("producer", "worker")]
    return files if (tree / files[0]).exists() else [f"tests/libraries/{library}/test_{library}_{name}.py" for name in ("client", "worker")]


def select_for_their_library(release, library, suites_of):
    """The release's distinct tests. A distinct library also gets the basic ones, because its tests may all be unchanged."""
    tree, *later = (suites_of(root, SERVER) for root in (release, next_release(release)) if root)
    files = basic_tests(library, tree) if library != "all" and is_distinct(release, library) else []
    return files + [test for test in distinct_tests(library, tree, *later) if test.partition("::")[0] not in files]


def select_for_todays_library(release, library, suites_of):
    """The release's distinct tests, without those that the layer `libraries` runs."""
    return distinct_tests(library, *(suites_of(root, CLIENT_AND_SERVER) for root in (release, next_release(release)) if root), ROOT)
