import pytest

from lib.collector import Collector
from lib.sqs_broker import SqsBroker, SqsProxy


@pytest.fixture(scope="session")
def endpoint(live):
    """An SQS server and a client for it."""
    return live, SqsBroker.connect(live)


@pytest.fixture
def broker(endpoint):
    return SqsBroker(*endpoint)


@pytest.fixture
def fifo(endpoint):
    return SqsBroker(*endpoint, ".fifo")


@pytest.fixture
def nixie(start, tmp_path, broker):
    return Collector(start, tmp_path, broker)


@pytest.fixture
def proxy(broker):
    with SqsProxy(broker.server.port) as server:
        broker.url = server.url
        yield server
