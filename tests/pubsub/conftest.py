"""Pub/Sub clients on the shared servers."""
import itertools

import pytest

from lib.pubsub import Client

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
