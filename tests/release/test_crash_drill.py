"""Today's crash drill passes with each distinct released library."""
import pytest

from .conftest import FIRST_LIBRARIES, releases_since
from .library_suites import is_distinct, release  # noqa: F401
from .released_tests import UNCHANGED, assert_pass, make_tree


@pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)
def test_the_crash_drill_passes_with_the_released_libraries(release, tmp_path):  # noqa: F811
    """Those of 0.4 and 0.5 send no process id."""
    libraries = [name for name, first in FIRST_LIBRARIES.items() if release.name in releases_since(first) and is_distinct(release, name)]
    tests = [f"tests/incidents/test_{kind}[{library}-01]" for kind in ("drills.py::test_drill", "fleet.py::test_fleet")
             for library in libraries] or pytest.skip(UNCHANGED)
    assert_pass(make_tree(release, tmp_path, clients=release / "clients"), tests, workers=2)
