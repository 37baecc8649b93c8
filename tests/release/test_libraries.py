"""A release's library tests, with its programs and the samples of its guides, pass with today's server.

They run twice: with the released library, as after a server upgrade, and with today's, as after a library upgrade. Between a
library's oldest and newest release, the second run has only the tests that the next release changed.
"""
import contextlib
import shutil
import sys

import pytest

from lib.blocked_workers import WORK, Fleet
from lib.client import Client
from lib.server import ROOT

from .conftest import FIRST_LIBRARIES, releases_since
from .released_tests import assert_pass, make_tree, next_release, patches_of, released_source, select_changed

FIRST_RELEASES = FIRST_LIBRARIES | {"contract": "21e1b961"}
SUITES = [(release, name) for name, first in FIRST_RELEASES.items() for release in releases_since(first)]


def with_released_suite(release, suite, folder, clients=ROOT / "clients", current_programs=("client", "server")):
    tree = make_tree(release, folder, clients)
    shutil.rmtree(tree / suite)
    shutil.copytree(release / suite, tree / suite)
    files = {f"{suite}/{path.name}" for path in (tree / suite).glob("*.py")}
    for file in files | {patch.file for patch in patches_of(release) if patch.file.startswith(f"{suite}/")}:
        (tree / file).write_text(released_source(release, file, current_programs))
    return tree


@pytest.mark.parametrize("release, folder", SUITES, indirect=["release"])
def test_released_programs_work_with_their_library(release, folder, tmp_path):
    suite = f"tests/libraries/{folder}"
    assert_pass(with_released_suite(release, suite, tmp_path, release / "clients", ["server"]), [suite], workers=2)


@pytest.mark.parametrize("release, folder", SUITES, indirect=["release"])
def test_released_programs_work_with_the_current_library(release, folder, tmp_path):
    suite = f"tests/libraries/{folder}"
    tree, tests = with_released_suite(release, suite, tmp_path / "tree"), [suite]
    if release.name != FIRST_RELEASES[folder] and (successor := next_release(release)):
        files = [path.relative_to(tree) for path in tree.glob(f"{suite}/test_*.py")]
        tests = select_changed(files, tree, with_released_suite(successor, suite, tmp_path / "next"))
    assert_pass(tree, tests, workers=2)


@pytest.mark.parametrize("release", releases_since("21e1b961"), indirect=True)
def test_a_released_worker_that_blocks_its_process_keeps_its_lease(release, start, tmp_path):
    """It sends a process id, but has no presence connection."""
    server = start(test_clock=False)
    program = ("import ctypes, nixie\n"
               "nixie.Worker('python', lambda _: (print('{\"event\": \"start\"}', flush=True), ctypes.PyDLL(None).sleep(60))).run()")
    commands = {"python": [sys.executable, "-c", program], "work": [release / "build/nixie", "work", "work", "--lease", "3600", "--", *WORK]}
    with contextlib.closing(Client(server)) as client, Fleet(client, tmp_path) as fleet:
        for name, command in commands.items():
            fleet.add(name, command, NIXIE_SERVER=f"127.0.0.1:{server.port}", PYTHONPATH=release / "clients/python")
        fleet.block()
        fleet.assert_each_job_ran_once()
