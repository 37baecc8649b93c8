"""An AMQP declaration does not disable the priorities of HTTP producers."""
import pytest


@pytest.mark.parametrize("queue, arguments, order", [("as-sent", {}, "950"), ("capped", {"x-max-priority": 5}, "590")])
def test_priority_applies_after_a_declaration(broker, channel, queue, arguments, order):
    channel.queue_declare(queue, durable=True, arguments=arguments)
    for priority in "059":
        broker.request("POST", f"/queues/{queue}/messages", {"payload": priority, "priority": int(priority)})
    assert "".join(channel.basic_get(queue, auto_ack=True)[2].decode() for _ in order) == order
