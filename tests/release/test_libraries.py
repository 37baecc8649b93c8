"""A release's library tests, with its programs and the samples of its guides, pass with today's server.

They run twice: with the released library, as after a server upgrade, and with today's, as after a library upgrade.
"""
import shutil

import pytest

from lib.server import ROOT

from .conftest import releases_since
from .released_tests import assert_pass, make_tree, released_source


@pytest.mark.parametrize("library", ["released", "current"])
@pytest.mark.parametrize("language", ["python", "typescript"])
@pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)
def test_released_programs_work(release, language, library, tmp_path):
    root, current_programs = (release, ["server"]) if library == "released" else (ROOT, ["client", "server"])
    tree, suite = make_tree(release, tmp_path, clients=root / "clients"), f"tests/libraries/{language}"
    shutil.rmtree(tree / suite)
    shutil.copytree(release / suite, tree / suite)
    for path in (tree / suite).glob("*.py"):
        path.write_text(released_source(release, f"{suite}/{path.name}", current_programs))
    assert_pass(tree, [suite], workers=2)


@pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)
def test_the_crash_drill_passes_with_the_released_libraries(release, tmp_path):
    """They send no process id."""
    tests = [f"tests/incidents/test_{kind}[{language}-01]" for kind in ("drills.py::test_drill", "fleet.py::test_fleet")
             for language in ("python", "typescript")]
    assert_pass(make_tree(release, tmp_path, clients=release / "clients"), tests, workers=2)
