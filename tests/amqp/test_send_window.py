"""Output that is larger than the socket's buffers arrives whole and in order, while the send window grows."""
import random
import socket
import ssl

import pytest

from lib.amqp_raw import AmqpRaw, ack, cancel, consume, message, queue_declare
from lib.brokers import NixieBroker
from lib.collector import certificate

DURABLE = 2


@pytest.fixture(scope="module")
def tls_files(tmp_path_factory):
    return certificate(tmp_path_factory.mktemp("tls"), "server", "DNS:localhost")


@pytest.fixture(scope="module")
def broker(tmp_path_factory, tls_files):
    flags = ["--segment-bytes", "64M", "--tls-cert", tls_files[0], "--tls-key", tls_files[1], "--amqps", "127.0.0.1:0"]
    with NixieBroker(tmp_path_factory.mktemp("window"), *flags) as b:
        yield b


def fill(session, queue, bodies):
    session.send(queue_declare(1, queue, bits=DURABLE)).method(50, 11)
    for body in bodies:
        session.send(message(1, queue, body))
    session.send(queue_declare(1, queue, bits=DURABLE)).method(50, 11)


@pytest.mark.parametrize("is_tls", [False, True], ids=["plain", "tls"])
def test_deliveries_arrive_whole_and_in_order(broker, raw, tls_files, is_tls):
    rng = random.Random(1)
    bodies = [rng.randbytes(1_500_000 if i % 150 == 149 else rng.choice([1, 5000, 70_000, 140_000])) for i in range(400)]
    queue = f"window-{is_tls}"
    if is_tls:
        port = int(broker.stdout.decode().partition(" amqps ")[2].split()[0].rpartition(":")[2])
        session = AmqpRaw(broker, timeout=30, port=port, tls=ssl.create_default_context(cafile=tls_files[0])).login().channel()
    else:
        session = raw()
    with session.s:
        session.s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
        fill(session, queue, bodies)
        session.send(consume(1, queue, "c")).method(60, 21)
        for tag, body in enumerate(bodies, 1):
            assert session.delivery() == (1, tag, body)
            session.send(ack(1, tag))
        session.send(cancel(1, "c")).method(60, 31)
