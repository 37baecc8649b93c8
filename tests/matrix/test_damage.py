"""No protocol delivers a message that is damaged on the disk."""
import pika
import pytest

from lib.client import Client
from lib.server import Server
from lib.storage import flip, locate
from lib.webhooks import eventually
from matrix.adapters import ADAPTERS, Http
from matrix.cell import Cell, Node
from matrix.places import PLACES


@pytest.fixture(scope="module")
def own_node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("damage") / "data", "--segment-bytes", "8M", "--push-allow", "127.0.0.1",
                amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


@pytest.mark.parametrize("consumer", ADAPTERS)
def test_a_damaged_message_is_passed_over(own_node, consumer):
    c = Cell(own_node, None, Http, consumer, PLACES[0])
    own_node.call("POST", f"/queues/{c.queue}/pause")
    c.send("before", f"damaged in {c.queue}", "after")
    for _ in range(20):  # until the log's buffers no longer have them
        own_node.call("POST", "/queues/other/messages", {"payload": "o" * 300})
    flip(*locate(own_node.server.data, f"damaged in {c.queue}"))
    own_node.call("POST", f"/queues/{c.queue}/resume")
    assert c.drain() == ["before", "after"]
    assert [(m["error_class"], m["damaged"]) for m in c.letters()] == [("DamagedData", True)]


def test_an_amqp_body_that_goes_bad_while_it_is_sent_is_not_completed(tmp_path):
    with Server(tmp_path / "data", "--segment-bytes", "32M", "--payload-max", "24M", amqp="127.0.0.1:0", test_clock=False) as server:
        q, received = Client(server).queue("q"), []
        q.put()
        connection = pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port, heartbeat=0))
        connection.channel().basic_consume("q", lambda *delivery: received.append(delivery))
        q.enqueue("x" * 24_000_000 + "THE END")  # more than the sockets hold while the client does not read
        place = locate(server.data, "THE END")
        eventually(lambda: q.counts()["processing"] == 1)
        flip(*place)
        with pytest.raises(pika.exceptions.AMQPConnectionError):
            while not received:
                connection.process_data_events(1)
        eventually(lambda: q.letters("error:DamagedData"))
