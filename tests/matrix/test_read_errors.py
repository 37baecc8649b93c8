"""A large message is read twice: to verify it before the claim, and to deliver it. The disk can fail in between."""
import pytest

from lib.bad_disk import BadDisk
from lib.server import Server
from lib.webhooks import eventually
from matrix.adapters import ADAPTERS, Amqp, Http
from matrix.cell import Cell, Node
from matrix.places import PLACES

LARGE = "x" * (1024 * 1024 + 1)


@pytest.fixture
def disk(tmp_path):
    return BadDisk(tmp_path)


@pytest.fixture
def own_node(tmp_path, disk):
    with Server(tmp_path / "data", "--segment-bytes", "8M", "--payload-max", "2M", "--scrub-rate", "0", amqp="127.0.0.1:0",
                env=disk.env) as server:
        node = Node(server)
        yield node
        node.disconnect()


def prepare(node, disk, consumer):
    c = Cell(node, None, Http, consumer, PLACES[0])
    node.call("POST", f"/queues/{c.queue}/messages", [{"payload": LARGE, "headers": {"h": "NEEDLE"}}, {"payload": "after"}])
    for _ in range(20):  # until the log's buffers no longer have them
        node.call("POST", "/queues/other/messages", {"payload": "o" * 300})
    disk.lose("NEEDLE", after=1)
    return c


def assert_claimed_and_set_aside(c):
    letters = eventually(c.letters)
    assert [(m["error_class"], m["damaged"], m["deliveries"]) for m in letters] == [("DamagedData", True, 1)]


@pytest.mark.parametrize("consumer", ADAPTERS)
def test_it_is_withdrawn(own_node, disk, consumer):
    c = prepare(own_node, disk, consumer)
    assert eventually(c.drain) == ["after"]
    assert_claimed_and_set_aside(c)


@pytest.mark.parametrize("auto_ack", [False, True])
def test_it_takes_no_credit_and_does_not_succeed(own_node, disk, auto_ack):
    c = prepare(own_node, disk, Amqp)
    c.worker.channel.basic_qos(prefetch_count=1)
    assert next(c.worker.channel.consume(c.queue, auto_ack=auto_ack, inactivity_timeout=60))[2] == b"after"
    assert_claimed_and_set_aside(c)


def test_it_is_not_acknowledged_by_the_management_api(own_node, disk):
    c = prepare(own_node, disk, Http)
    got = own_node.call("POST", f"/api/queues/%2F/{c.queue}/get", {"count": 2, "ackmode": "ack_requeue_false", "encoding": "auto"})
    assert [m["payload"] for m in got] == ["after"]
    assert_claimed_and_set_aside(c)


def test_it_is_not_forwarded(own_node, disk):
    c = prepare(own_node, disk, Http)
    own_node.call("PUT", "/queues/target")
    own_node.call("PATCH", f"/queues/{c.queue}", {"forward_to": "target"})
    assert_claimed_and_set_aside(c)
    own_node.advance(60)
    assert eventually(lambda: c.drain("target")) == ["after"]
