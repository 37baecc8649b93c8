"""One broker of each kind, started when a selected test needs it. Fixtures are named after the connectors."""
import contextlib

import pytest

from lib.collector import Collector
from lib.kafka_admin import AUTHORIZER
from lib.kafka_client import KafkaClient, single_broker
from lib.network import Network
from lib.sqs_broker import SqsBroker
from sources.outages.adapters import ADAPTERS
from sources.pulsar.conftest import pulsar  # noqa: F401
from sources.rabbitmq.conftest import rabbitmq  # noqa: F401
from sources.servicebus.conftest import namespace as servicebus  # noqa: F401


@pytest.fixture(scope="session")
def kafka(tmp_path_factory):
    with single_broker(tmp_path_factory.mktemp("kafka"), AUTHORIZER) as cluster:
        client = KafkaClient(cluster.bootstrap)
        client.cluster = cluster
        yield client


@pytest.fixture(scope="session")
def sqs(live):
    return live, SqsBroker.connect(live)


@pytest.fixture(scope="session")
def pubsub(live):
    return live


@pytest.fixture
def network():
    with contextlib.closing(Network()) as made:
        yield made


@pytest.fixture
def app(request, connector, network):
    with contextlib.closing(ADAPTERS[connector](request.getfixturevalue(connector), network)) as adapter:
        adapter.dead_letter(["a", "b"])
        yield adapter


@pytest.fixture
def nixie(app, start, tmp_path):
    return Collector(start, tmp_path, app)
