"""The client property `x-nixie-no-ack-timeout`."""
import contextlib

import pika
import pytest

from lib.client import Client
from lib.observe import eventually


def test_only_the_time_limit_ends_a_delivery(start):
    server = start("--amqp-ack-timeout", "1s", test_clock=False, amqp="127.0.0.1:0")
    parameters = pika.ConnectionParameters("127.0.0.1", server.amqp_port, client_properties={"x-nixie-no-ack-timeout": True})
    with contextlib.closing(Client(server)) as client, pika.BlockingConnection(parameters) as connection:
        def hold(name, **policy):
            client.queue(name).put(**policy)
            client.queue(name).enqueue()
            channel = connection.channel()
            assert channel.basic_get(name)[0]
            return channel

        unlimited, limited = hold("unlimited"), hold("limited", max_attempt_seconds=2)
        with pytest.raises(pika.exceptions.ChannelClosedByBroker):
            eventually(limited.basic_qos)
        unlimited.basic_ack(1)
        eventually(lambda: client.queue("unlimited").counts()["succeeded"] == 1)
