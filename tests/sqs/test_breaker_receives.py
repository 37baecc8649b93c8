"""The circuit breaker's probes do not count against maxReceiveCount."""
import pytest

from lib.sqs_queue import Queue


@pytest.mark.parametrize("kind", ["", ".fifo"])
def test_probes_do_not_move_a_message_to_the_dead_letter_queue(raw, client, name, kind):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if kind else {}
    queue, dead = Queue(raw, client, name + kind, **fifo), Queue(raw, client, f"{name}-dead{kind}", **fifo)
    queue.dies_into(dead, 2)
    path = f"/queues/{queue.name}"
    assert client.put(path, {**client.get(path).json["policy"], "breaker": {"min_outcomes": 1}}).status == 200
    queue.send("healthy", MessageGroupId="A")
    for returns_early in [False, True] * 3:
        [message] = queue.receive(VisibilityTimeout=5)
        if returns_early:
            queue.hide(message, 0)
        queue.pass_time(5)
        assert queue.receive() == []
        queue.pass_time(30)
    queue.delete(queue.receive()[0])
    assert dead.bodies() == [] and client.get(path).json["breaker"]["state"] == "closed"
