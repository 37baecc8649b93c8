"""One server under the test clock for the folder."""
import itertools

import pytest

from lib.client import T0, Client
from lib.server import Server
from lib.servicebus import Connection, create_queue

names = itertools.count(1)


@pytest.fixture(scope="session")
def broker(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("servicebus") / "data", amqp="127.0.0.1:0").start()
    yield server
    server.stop()


@pytest.fixture
def http(broker):
    """Nixie's own API on the same server. The test clock starts at T0."""
    client = Client(broker, now=T0)
    client.get("/queues")
    yield client
    assert broker.is_running(), broker.stderr()
    client.check_conservation()
    client.close()


@pytest.fixture
def name():
    return f"sb-{next(names)}"


@pytest.fixture
def queue(http, name):
    return create_queue(http, name)


@pytest.fixture
def amqp(broker, http):
    with Connection(broker) as connection:
        yield connection
