"""The redrive scenario with real frameworks. Each application declares its own queues, publishes the messages and consumes them."""
import pathlib
import subprocess

import pytest

from lib.node import modules
from lib.observe import eventually
from lib.packages import install
from lib.scenario import run_scenario
from lib.server import environment

APPS = pathlib.Path(__file__).resolve().parent / "apps"
PYTHON = "/usr/bin/python3"


@pytest.fixture
def rabbitmq(rabbitmq_with_statistics):
    return rabbitmq_with_statistics


@pytest.fixture
def queue(broker):
    name = broker.work + "-app"
    broker.queues += [name, name + ".dlq", name + ".wait"]
    return name


@pytest.fixture
def scenario(nixie, broker, queue, tmp_path):
    """Runs the scenario with an application's command, and returns the origin and error that all its letters have."""
    processes = []

    def run(*command):
        def produce(count):
            arguments = [*command, broker.server.amqp_port, queue, count]
            processes.append(subprocess.Popen(list(map(str, arguments)), cwd=tmp_path, env=environment({"C_FORCE_ROOT": "1"})))
            eventually(lambda: (tmp_path / "ledger").exists() or processes[0].poll() is not None, 120)
            assert processes[0].poll() is None
            nixie.add(dead=[queue + ".dlq"])

        def fix():
            (tmp_path / "fixed").touch()
            nixie.add(dead=[queue + ".dlq"], observe_seconds=3)

        letters = run_scenario(nixie, produce, fix, tmp_path / "ledger", has_proof="management-url" in broker.options)
        summary, = {(letter["source"]["topic"], letter["last_error"]) for letter in letters}
        return summary

    yield run
    for process in processes:
        process.kill()
        process.wait()


@pytest.fixture(scope="module")
def spring(tmp_path_factory):
    source, classes = APPS / "spring", tmp_path_factory.mktemp("spring")
    install(source / "pom.xml", source / "build", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
    subprocess.run(["javac", "-cp", f"{source}/build/*", "-d", classes, source / "Shop.java"], check=True)
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{source}/build/*:{classes}", "Shop"]


@pytest.mark.parametrize("has_exchange", [True, False])
def test_spring_amqp(scenario, broker, queue, spring, has_exchange):
    if has_exchange:
        broker.permit_exchanges()
    assert scenario(*spring) == (queue, "no stock")


@pytest.mark.parametrize("has_exchange", [True, False])
def test_celery(scenario, broker, queue, has_exchange):
    if has_exchange:
        broker.permit_exchanges()
        del broker.options["management-url"]
    assert scenario(PYTHON, APPS / "celery_tasks.py")[0] == queue


def test_symfony_messenger(scenario, queue):
    assert scenario("php", APPS / "symfony.php") == (queue, "no stock")


def test_rascal(scenario, broker, queue):
    modules(APPS / "rascal")
    broker.permit_exchanges()
    assert scenario("node", APPS / "rascal/main.mjs") == (queue, "no stock")


@pytest.mark.parametrize("entry", ["reject", "publish"])
def test_a_wait_queue_chain(scenario, queue, entry):
    assert scenario(PYTHON, APPS / "wait_queue.py", entry)[0] == queue


def test_a_wait_queue_chain_without_the_management_api(scenario, broker, queue):
    broker.permit_exchanges()
    del broker.options["management-url"]
    assert scenario(PYTHON, APPS / "wait_queue.py", "publish")[0] == queue + ".wait"
