"""Requests about sources that the server refuses. With `--outbound off`, no source connects."""
import pika
import pytest

from lib.client import Client
from lib.management import Management
from lib.observe import eventually
from lib.server import run
from lib.sqs import Failure, Raw


@pytest.fixture
def server(start):
    return start("--outbound", "off", amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def client(server):
    client = Client(server, timeout=60)
    assert client.put("/sources/orders?probe=false", {"url": f"kafka://127.0.0.1:{server.port}", "dead": ["dlt"]}).status == 201
    return client


@pytest.fixture
def channel(server):
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port)) as connection:
        yield connection.channel()


def test_no_protocol_deletes_the_queue_of_a_source(server, client, channel):
    advice, sqs = "remove the source first", Raw(server, "json")
    assert advice in Management(server)("DELETE", "queues/%2F/orders", expect=400)["reason"]
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=advice):
        channel.queue_delete("orders")
    with pytest.raises(Failure, match=advice):
        sqs("DeleteQueue", **sqs("GetQueueUrl", QueueName="orders"))
    reply = client.delete("/queues/orders")
    assert reply.status == 409 and advice in reply.json["detail"]
    client.delete("/sources/orders")
    assert client.delete("/queues/orders").status == 204


def test_the_queue_expires_only_after_its_source_is_removed(client, channel):
    channel.queue_declare("orders", durable=True, arguments={"x-expires": 1})
    channel.queue_declare("other", durable=True, arguments={"x-expires": 50})
    eventually(lambda: client.get("/queues/other").status == 404, 60)
    assert client.get("/queues/orders").status == 200
    client.delete("/sources/orders")
    eventually(lambda: client.get("/queues/orders").status == 404, 60)


def test_an_invalid_option_is_reported_without_repetition(server):
    address = f"127.0.0.1:{server.port}"
    done = run("source", "add", "orders", f"kafka://{address}", "--dead=dlt", "--option=payload-format=xml", "--server", f"http://{address}")
    assert "payload-format must be protobuf" in done.stderr and done.stderr.count("invalid") == 1
