import pytest

from lib.server import Server
from lib.servicebus_broker import FLAGS, Relay, ServiceBusBroker, ServiceBusCollector


@pytest.fixture(scope="session")
def namespace(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("namespace") / "data", *FLAGS, test_clock=False, amqp="127.0.0.1:0") as server:
        yield server


@pytest.fixture
def broker(namespace):
    return ServiceBusBroker(namespace)


@pytest.fixture
def nixie(start, tmp_path, broker):
    return ServiceBusCollector(start, tmp_path, broker)


@pytest.fixture
def relay(broker):
    with Relay(broker.server.amqp_port) as server:
        broker.url = server.url
        yield server
