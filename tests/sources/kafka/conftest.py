"""Kafka brokers for the tests of Kafka sources. lib/kafka_client.py explains how to reuse a running broker."""
import pytest

from lib.kafka_client import KafkaClient, shared_broker, single_broker
from lib.kafka_oauth import OAuthListener


@pytest.fixture(scope="session")
def oauth_listener(tmp_path_factory):
    return OAuthListener(tmp_path_factory.mktemp("oauth"))


@pytest.fixture(scope="session")
def kafka(oauth_listener):
    """A client of the session's broker. Tests use unique topic and group names, and never stop it."""
    with shared_broker(oauth_listener.add_to) as client:
        yield client


@pytest.fixture
def listener(kafka, oauth_listener):
    """The OAUTHBEARER listener of the session's broker, without any logins yet."""
    if oauth_listener.address is None:
        pytest.skip("the broker of TEST_KAFKA has no OAUTHBEARER listener")
    oauth_listener.reset()
    return oauth_listener


@pytest.fixture(scope="module")
def private_kafka(tmp_path_factory):
    """A client of a broker that tests may disrupt: `.broker` has kill(), pause() and resume(), and `.cluster.start()` restarts it."""
    with single_broker(tmp_path_factory.mktemp("kafka")) as cluster:
        client = KafkaClient(cluster.bootstrap)
        client.cluster, client.broker = cluster, cluster.brokers[1]
        yield client
