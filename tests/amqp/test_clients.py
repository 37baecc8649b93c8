"""Clients and frameworks that reconnect by themselves resume after the server was down (clients/README.md)."""
import contextlib
import functools
import json
import pathlib
import sys
import uuid

import pika
import pytest

from lib import restarts, sdk
from lib.client import Client
from lib.node import modules
from lib.python_hooks import packages
from lib.server import ROOT

pytestmark = pytest.mark.heavy

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = HERE / "clients"
PYTHON_PACKAGES = {"aio-pika": None, "kombu": None, "celery": "libraries/python/celery", "dramatiq": "libraries/python/tasks"}
NODE_PACKAGES = {"amqplib": "conformance/node", "cloudamqp": "conformance/node", "nestjs": "libraries/typescript/nestjs",
                 "rascal": "sources/rabbitmq/apps/rascal"}


def bill(client):
    """A message in the framework's format, as its body and headers."""
    task_id = str(uuid.uuid4())
    if client == "celery":
        return [[], {}, {}], {"task": "bill", "id": task_id}
    if client == "dramatiq":
        return {"queue_name": "orders", "actor_name": "bill", "args": [], "kwargs": {}, "options": {}, "message_id": task_id}, {}
    return {"pattern": "bill", "data": 1}, {}


def publish(server, exchange, body, headers):
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2, headers=headers)
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish(exchange, "orders", json.dumps(body), properties, mandatory=True)


@pytest.fixture
def server(start):
    return start(amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def assert_resumes(server, tmp_path):
    def run(command, client, **variables):
        with contextlib.closing(Client(server)) as http:
            http.queue("orders").put()
        with sdk.running_group([*command, client, server.amqp_port], tmp_path, variables) as worker:
            publish(server, "", *bill(client))
            restarts.assert_resumes(server, worker, lambda: publish(server, "", *bill(client)),
                                    lambda: restarts.count_succeeded(server, "orders"))

    return run


@pytest.fixture(scope="module")
def java(tmp_path_factory):
    return sdk.java(CLIENTS / "java", tmp_path_factory.mktemp("java"))


@pytest.mark.parametrize("client", PYTHON_PACKAGES)
def test_python(client, assert_resumes):
    folder = PYTHON_PACKAGES[client]
    assert_resumes([sys.executable, CLIENTS / "python/main.py"], client, PYTHONPATH=packages(folder) if folder else "")


@pytest.mark.parametrize("client", NODE_PACKAGES)
def test_javascript(client, assert_resumes):
    assert_resumes(["node", CLIENTS / "javascript/main.cjs"], client, NODE_PATH=modules(ROOT / "tests" / NODE_PACKAGES[client]).parent)


@pytest.mark.parametrize("client", ["java", "java-amqp1", "spring", "jms"])
def test_java(client, java, assert_resumes):
    assert_resumes(java, client)


def test_watermill(server, tmp_path):
    """The program publishes the first order itself."""
    (tmp_path / "fixed").touch()
    command = [*sdk.go(HERE / "watermill", tmp_path), f"amqp://127.0.0.1:{server.amqp_port}", 1, tmp_path / "fixed"]
    with sdk.running(command, tmp_path, {}) as worker:
        restarts.assert_resumes(server, worker, functools.partial(publish, server, "orders", 1, {}),
                                lambda: min(restarts.count_succeeded(server, f"orders_{name}") for name in ("billing", "mail")))
