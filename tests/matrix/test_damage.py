"""No protocol delivers a message that is damaged on the disk."""
import pytest

from lib.server import Server
from lib.storage import flip, locate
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
