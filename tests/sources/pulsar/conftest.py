import contextlib

import pytest

from lib.pulsar import Namespace, Pulsar
from lib.pulsar_proxy import Proxy
from lib.pulsar_source import Source


@pytest.fixture(scope="session")
def pulsar(tmp_path_factory):
    broker = Pulsar(tmp_path_factory.mktemp("pulsar"))
    broker.start()
    yield broker
    broker.kill()


@pytest.fixture
def namespace(pulsar):
    return Namespace(pulsar)


@pytest.fixture
def proxy(namespace):
    with contextlib.closing(Proxy(namespace)) as proxy:
        yield proxy


@pytest.fixture
def secrets(tmp_path):
    (tmp_path / "secrets").mkdir()
    return tmp_path / "secrets"


@pytest.fixture
def source(start, namespace, secrets):
    return Source(start("--secrets-dir", secrets, "--segment-bytes", "64M", test_clock=False), namespace)
