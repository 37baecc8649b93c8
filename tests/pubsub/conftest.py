"""Pub/Sub clients on the shared servers."""
import itertools

import pytest

from lib.pubsub import Client
from lib.server import Server
from pubsub.data_plane import Bench

numbers = itertools.count(1)


@pytest.fixture
def pubsub(server, client):
    """On the server with the test clock, which stands at T0 and is moved through `client`."""
    client.get("/queues")
    with Client(server) as c:
        yield c


@pytest.fixture
def live_pubsub(live):
    """On the real clock."""
    with Client(live) as c:
        yield c


@pytest.fixture
def project():
    """The name of a project that no other test uses."""
    return f"projects/p{next(numbers)}"


@pytest.fixture(scope="session")
def shared_bench(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("bench") / "data") as server:
        yield Bench(server)


@pytest.fixture
def bench(shared_bench):
    """On a shared server whose clock only moves forward. The test's streams end with it."""
    yield shared_bench
    shared_bench.api.check_conservation()
    shared_bench.api.queues.clear()
    shared_bench.close()
