"""Today's crash drill passes with the libraries of each release."""
import pytest

from .conftest import FIRST_LIBRARIES, releases_since
from .released_tests import assert_pass, make_tree


@pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)
def test_the_crash_drill_passes_with_the_released_libraries(release, tmp_path):
    """Those of 0.4 and 0.5 send no process id."""
    tree = make_tree(release, tmp_path, clients=release / "clients")
    tests = [f"tests/incidents/test_{kind}[{language}-01]" for kind in ("drills.py::test_drill", "fleet.py::test_fleet")
             for language, first in FIRST_LIBRARIES.items() if release.name in releases_since(first)]
    assert_pass(tree, tests, workers=2)
