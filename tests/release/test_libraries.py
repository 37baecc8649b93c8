"""A release's library, with its tests, programs and the samples of its guides, works with today's server, as after a server upgrade."""
import contextlib
import pathlib
import sys

import pytest

from lib.blocked_workers import WORK, Fleet
from lib.client import Client

from .changes import names_of_tests
from .conftest import FIRST_LIBRARIES, build, releases_since, sources
from .library_suites import CASES, SERVER, is_distinct, release, select_for_their_library, suites_of, with_released_suites  # noqa: F401
from .released_tests import UNCHANGED, assert_pass, modules_of


@pytest.mark.parametrize("release, library", CASES, indirect=["release"])
def test_released_programs_work_with_their_library(release, library, suites_of, tmp_path):  # noqa: F811
    tests = select_for_their_library(release, library, suites_of) or pytest.skip(UNCHANGED)
    assert_pass(with_released_suites(release, tmp_path, SERVER, release / "clients"), tests, workers=2, library=library)


@pytest.mark.parametrize("release", releases_since("21e1b961"), indirect=True)
def test_a_released_worker_that_blocks_its_process_keeps_its_lease(release, start, tmp_path):  # noqa: F811
    """It sends a process id, but has no presence connection."""
    build(release.name)
    server = start(test_clock=False)
    program = ("import ctypes, nixie\n"
               "nixie.Worker('python', lambda _: (print('{\"event\": \"start\"}', flush=True), ctypes.PyDLL(None).sleep(60))).run()")
    commands = {"python": [sys.executable, "-c", program], "work": [release / "build/nixie", "work", "work", "--lease", "3600", "--", *WORK]}
    with contextlib.closing(Client(server)) as client, Fleet(client, tmp_path) as fleet:
        for name, command in commands.items():
            fleet.add(name, command, NIXIE_SERVER=f"127.0.0.1:{server.port}", PYTHONPATH=release / "clients/python")
        fleet.block()
        fleet.assert_each_job_ran_once()


@pytest.mark.parametrize("library", FIRST_LIBRARIES)
def test_no_released_test_or_library_is_left_out(library, suites_of):  # noqa: F811
    def names_in(root, tests):
        """Expands the whole files among the tests."""
        modules = modules_of(root)
        return {name for file, _, test in (test.partition("::") for test in tests)
                for name in ([test] if test else names_of_tests(modules.module(pathlib.Path(file).relative_to("tests"))))}

    running = set()
    for root in map(sources, reversed(releases_since(FIRST_LIBRARIES[library]))):
        selected = select_for_their_library(root, library, suites_of)
        running |= names_in(root, selected)
        files = [str(path.relative_to(root)) for suite in (library, "contract") for path in root.glob(f"tests/libraries/{suite}/test_*.py")]
        assert files and names_in(root, files) <= running
        assert len(set(selected)) == len(selected) and (selected or not is_distinct(root, library))
