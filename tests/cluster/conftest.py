"""Three brokers of Kafka for all tests, and three nodes for each."""
import itertools
import shutil

import pytest

from lib.cluster import Cluster
from lib.kafka import VERSION, Kafka, NotFetched, install
from lib.rabbitmq import CACHE

topics = itertools.count(1)
times = pytest.StashKey[dict]()


@pytest.fixture(scope="session")
def kafka_cache():
    """The directory in which Kafka is installed."""
    cache = CACHE / "nixie"
    needed = ["java"] if (cache / f"kafka-{VERSION}" / "complete").exists() else ["java", "mvn"]
    for program in needed:
        if shutil.which(program) is None:
            pytest.skip(f"Kafka needs {program}: scripts/setup test installs it")
    try:
        install(cache)
    except NotFetched as e:
        pytest.skip(f"no Kafka: {e}")
    return cache


@pytest.fixture(scope="module")
def broker(tmp_path_factory, kafka_cache):
    """A Kafka cluster of one broker, which a test may stop."""
    with Kafka(tmp_path_factory.mktemp("broker"), kafka_cache, brokers=1) as k:
        yield k


@pytest.fixture(scope="session")
def kafka(tmp_path_factory, kafka_cache):
    with Kafka(tmp_path_factory.mktemp("kafka"), kafka_cache) as k:
        yield k


@pytest.fixture
def new_cluster(kafka, tmp_path):
    """new_cluster(*flags): nodes on a topic of their own, which neither was made nor started. They are stopped after the test."""
    made = []

    def make(*flags, **options):
        made.append(Cluster(tmp_path, kafka, f"t{next(topics)}", *flags, **options))
        return made[-1]

    yield make
    kafka.start()  # a test may have ended brokers
    for cluster in made:
        cluster.stop()


@pytest.fixture
def cluster(new_cluster):
    c = new_cluster()
    c.init()
    return c.start()


@pytest.fixture
def tell(request):
    """tell(fault, seconds): how long it took from the fault until the next answer; all are printed at the end."""
    return request.config.stash.setdefault(times, {}).setdefault


def pytest_terminal_summary(terminalreporter, config):
    for fault, seconds in config.stash.get(times, {}).items():
        terminalreporter.write_line(f"| {fault:<40} {seconds:6.1f} s")
