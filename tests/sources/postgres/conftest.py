"""A real PostgreSQL server for the tests of outbox sources. Each test has its own database."""
import contextlib

import pytest

from lib import postgres as postgres_module
from lib.collector import certificate
from lib.kafka import free_ports
from lib.network import Network
from lib.outbox import Database, Shop, write_secrets


@pytest.fixture(scope="session")
def identity(tmp_path_factory):
    return certificate(tmp_path_factory.mktemp("tls"), "database")


@pytest.fixture(scope="session")
def postgres(identity):
    with postgres_module.running(free_ports(1)[0], identity) as server:
        yield server


@pytest.fixture
def database(postgres):
    return Database(postgres)


@pytest.fixture
def network():
    with contextlib.closing(Network()) as network:
        yield network


@pytest.fixture
def open_shop(start, database, tmp_path):
    """Starts a server that has no source yet."""
    def factory(*flags, token=None, secrets=None, test_clock=False, **options):
        flags = *flags, *write_secrets(tmp_path / "secrets", **secrets or {}), *(["--token", token] if token else [])
        return Shop(start(*flags, test_clock=test_clock, **options), database, token)

    return factory


@pytest.fixture
def shop(open_shop):
    shop = open_shop("--payload-max", "1M")
    shop.add()
    return shop
