"""A copy that enters the queue from which a job took its letter is no success (docs/reference/delivery.md#republished-retries)."""
import pytest

from lib.observe import eventually
from matrix.adapters import ADAPTERS


@pytest.mark.parametrize("role", [None, "work"])
@pytest.mark.parametrize("protocol", ADAPTERS, ids=lambda kind: kind.__name__)
def test_it_has_died_again_unless_the_queue_is_declared_for_work(node, protocol, role):
    client, sender = node.adapter(protocol), protocol(node)
    lot, work = (f"{name}-{protocol.__name__.lower()}-{role}".lower() for name in ("lot", "returns"))
    node.call("PUT", f"/queues/{work}")
    node.call("PUT", f"/queues/{lot}", {"role": role} if role else {})
    sender.send(lot, "order")
    message = node.call("POST", f"/queues/{lot}/claim")["message"]
    node.call("POST", f"/queues/{lot}/messages/{message['id']}/fail", {"lease": message["lease"], "permanent": True})
    path = f"/redrives/{node.call('POST', '/redrives', {'queue': lot, 'to': work, 'all': True})['id']}"
    eventually(lambda: node.call("GET", path)["open"] == 1)

    delivery = client.receive(work)
    sender.send(lot, delivery.body)
    sender.close()
    client.ack(work, delivery)
    job = node.call("GET", path)
    assert (job["succeeded"], job["died_again"], job["open"]) == ((1, 0, 0) if role else (0, 1, 0))
    assert ("returned_copy" in [warning["code"] for warning in job["warnings"]]) == (role is None)
