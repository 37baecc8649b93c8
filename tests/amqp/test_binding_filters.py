"""The binding argument x-nixie-filter."""
import pika
import pytest


def test_a_filter_selects_by_headers(channel, queue):
    channel.queue_bind(queue, "amq.direct", queue, arguments={"x-nixie-filter": 'attributes.n = "1"'})
    for n in 2, 1:
        channel.basic_publish("amq.direct", queue, str(n), pika.BasicProperties(headers={"n": n}))
    assert next(channel.consume(queue, inactivity_timeout=30))[2] == b"1"


@pytest.mark.parametrize("value, reason", [("attributes.n", "at byte 12: expected = or !="), (1, "must be a string")])
def test_an_invalid_filter_closes_the_channel(channel, queue, value, reason):
    with pytest.raises(pika.exceptions.ChannelClosedByBroker) as closed:
        channel.queue_bind(queue, "amq.direct", queue, arguments={"x-nixie-filter": value})
    assert closed.value.reply_code == 406 and reason in closed.value.reply_text
