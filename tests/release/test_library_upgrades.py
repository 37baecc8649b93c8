"""A release's library tests, with its programs and the samples of its guides, pass with today's library, as after its upgrade."""
import pytest

from .library_suites import CASES, CLIENT_AND_SERVER, release, select_for_todays_library, suites_of, with_released_suites  # noqa: F401
from .released_tests import UNCHANGED, assert_pass


@pytest.mark.parametrize("release, library", [pytest.param(*case, marks=pytest.mark.library(case[1])) for case in CASES],
                         indirect=["release"])
def test_released_programs_work_with_the_current_library(release, library, suites_of, tmp_path):  # noqa: F811
    tests = select_for_todays_library(release, library, suites_of) or pytest.skip(UNCHANGED)
    assert_pass(with_released_suites(release, tmp_path, CLIENT_AND_SERVER), tests, workers=2, library=library)
