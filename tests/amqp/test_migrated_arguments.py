"""Arguments in the forms that RabbitMQ accepts and exports."""
import json

import pika
import pytest

from lib.client import Client
from lib.server import run


@pytest.fixture
def server(start):
    return start(amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def channel(server):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        yield connection.channel()


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_consumer_timeout_may_be_a_string(server, channel, kind):
    channel.queue_declare("q", durable=True, arguments={"x-queue-type": kind, "x-consumer-timeout": "7200000"})
    assert '"consumer-timeout": 7200000' in json.dumps(Client(server).get("/queues/q").json)


def test_an_exported_presence_binding_is_reported_with_its_remedy(server, channel):
    def report(value):
        binding = {"source": "amq.headers", "vhost": "/", "destination": "q", "destination_type": "queue", "routing_key": "",
                   "arguments": {"invoice-id": value}}
        done = run("import-rabbitmq", "-", "-o", "table", "--server", f"127.0.0.1:{server.port}",
                   stdin=json.dumps({"bindings": [binding]}).encode())
        assert done.returncode == 0, done
        return [line for line in done.stdout.splitlines() if line.startswith("warning")]

    channel.queue_declare("q", durable=True)
    (line,) = report("undefined")
    assert "invoice-id" in line and "null and import again" in line
    assert report(None) == []
    channel.basic_publish("amq.headers", "", b"a", pika.BasicProperties(headers={"invoice-id": 1}))
    assert channel.basic_get("q")[2] == b"a"
