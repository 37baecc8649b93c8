"""pytest loads this module through an entry point, so the library does not depend on it."""
from collections.abc import Iterator

import pytest

from .testing import Server, temporary_server


@pytest.fixture
def nixie_server() -> Iterator[Server]:
    """An empty Nixie server, which gets the requests of every nixie.Client during the test."""
    with temporary_server() as server:
        yield server
