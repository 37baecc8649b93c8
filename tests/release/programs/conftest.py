"""Programs that follow the previous release's manual."""
import pytest

from ..conftest import PREVIOUS, build
from .breaks import SKIP_REASON, announced_breaks, listed_breaks


@pytest.fixture(scope="session")
def previous():
    """The tree of the previous release. Its program is build/nixie."""
    return build(PREVIOUS)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if title := listed_breaks().get(f"{item.path.name}::{item.name}"):
        assert title in announced_breaks(), f"CHANGELOG.md has no breaking change {title!r} with an upgrade step"
        pytest.skip(f"{SKIP_REASON}: {title}")
