"""The doctor reports ordering keys in a queue that ignores them."""
import pytest


def is_reported(queue):
    return "D135" in [finding["code"] for finding in queue.client.get(f"/doctor?queue={queue.name}").json["findings"]]


def test_following_the_advice_orders_the_messages(queue):
    queue.enqueue(key="a")
    assert is_reported(queue)
    claimed = queue.claim()
    assert is_reported(queue)
    queue.succeed(claimed)
    assert is_reported(queue)

    queue.put(order="block")
    queue.batch([{"payload": "x", "key": "a"}] * 2)
    assert queue.claim() and not queue.claim() and not is_reported(queue)


@pytest.mark.parametrize("policy, key", [({}, None), ({"fair": True}, "a")])
def test_no_finding(queue, policy, key):
    queue.put(**policy)
    queue.enqueue(key=key)
    assert not is_reported(queue)
