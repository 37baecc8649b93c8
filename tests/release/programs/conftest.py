"""Programs that follow the previous release's manual."""
import pytest

from ..conftest import PREVIOUS, build
from .breaks import SKIP_REASON, announced_breaks, listed_breaks

ADVICE = """If users gain from this break, add an entry under "Breaking changes" in CHANGELOG.md, and this line to
tests/release/programs/breaks.tsv. See "Compatibility" in CONTRIBUTING.md.

{}\tTITLE OF THE ENTRY"""


@pytest.fixture(scope="session")
def previous():
    """The tree of the previous release. Its program is build/nixie."""
    return build(PREVIOUS)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if title := listed_breaks().get(f"{item.path.name}::{item.name}"):
        assert title in announced_breaks(), f"CHANGELOG.md has no breaking change {title!r} with an upgrade step"
        pytest.skip(f"{SKIP_REASON}: {title}")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.failed and call.when == "call" and item.path.name != "test_breaks.py":
        report.sections.append(("A program for the previous release no longer works", ADVICE.format(f"{item.path.name}::{item.name}")))
