import pytest

from lib.pubsub_broker import NixieBroker, PubSubCollector, PubSubProxy


@pytest.fixture
def broker(live):
    return NixieBroker(live)


@pytest.fixture
def nixie(start, tmp_path, broker):
    return PubSubCollector(start, tmp_path, broker)


@pytest.fixture
def proxy(broker):
    with PubSubProxy(broker.server.port) as server:
        broker.options["endpoint"] = server.url
        yield server
