"""Two shards grant equal ids and delivery numbers. Neither accepts the other's lease, in any protocol."""
import contextlib
import dataclasses

import pytest

from lib.pubsub import RpcError
from lib.server import Server
from lib.servicebus import Refused
from lib.servicebus_operations import Management
from lib.sqs import Failure
from matrix.adapters import Http, PubSub, ServiceBus, Sqs
from matrix.cell import Cell, Node
from matrix.places import PLACES


@dataclasses.dataclass
class Shard:
    cell: Cell
    delivery: object

    def counts(self):
        counts = self.cell.info()["counts"]
        return counts["processing"], counts["succeeded"]


@pytest.fixture
def shards(tmp_path, protocol, monkeypatch):
    """Each has message 1 of the same queue in flight."""
    with contextlib.ExitStack() as stack:
        result = []
        for name in "ab":
            node = Node(stack.enter_context(Server(tmp_path / name, amqp="127.0.0.1:0")))
            stack.callback(node.disconnect)
            monkeypatch.setattr("matrix.cell.numbers", iter([1]))
            cell = Cell(node, None, protocol, protocol, PLACES[0])
            cell.send(name)
            result.append(Shard(cell, node.adapter(protocol).receive(cell.queue)))
        yield result


def complete(shard, delivery):
    """A client that has reconnected elsewhere."""
    node, queue, protocol = shard.cell.node, shard.cell.queue, shard.cell.consumer
    adapter = node.adapter(protocol)
    if protocol is ServiceBus:
        Management(adapter.connection, queue).settle(delivery.receipt, "completed")
    else:
        adapter.ack(queue, delivery)


@pytest.mark.parametrize("protocol, refusal", [(Sqs, Failure), (PubSub, RpcError), (ServiceBus, Refused)])
def test_a_receipt_settles_only_on_its_own_shard(shards, refusal):
    a, b = shards
    with contextlib.suppress(refusal):
        complete(b, a.delivery)
    assert b.counts() == (1, 0)
    complete(a, a.delivery)
    assert a.counts() == (0, 1)


@pytest.mark.parametrize("protocol", [Http])
def test_a_lease_is_stale_on_another_shard_and_valid_after_a_restart(shards):
    a, b = shards
    path, lease = f"/queues/{a.cell.queue}", a.delivery.receipt["lease"]
    for action, members in ("succeed", {}), ("fail", {}), ("release", {}), ("extend", {"lease_seconds": 60}):
        assert b.cell.node.call("POST", f"{path}/messages/1/{action}", {"lease": lease, **members}, expect=[409])["title"] == "stale lease"
    b.cell.node.call("POST", f"{path}/errors", {"receipt": lease, "error": "x"}, expect=[409])
    assert b.counts() == (1, 0)
    a.cell.node.restart()
    complete(a, a.delivery)
    b.cell.node.call("POST", f"{path}/messages/1/succeed", {"lease": "1-1"})  # the form of releases up to 0.10
    assert a.counts() == b.counts() == (0, 1)


@pytest.mark.parametrize("protocol", [PubSub])
def test_a_foreign_ack_is_no_repetition_of_a_successful_one(shards):
    a, b = shards
    client, name = b.cell.node.adapter(PubSub).client, f"projects/default/subscriptions/{b.cell.queue}"
    client.call("UpdateSubscription", subscription={"name": name, "enable_exactly_once_delivery": True},
                update_mask={"paths": ["enable_exactly_once_delivery"]})
    for _ in range(2):
        complete(b, b.delivery)
    with pytest.raises(RpcError):
        complete(b, a.delivery)
