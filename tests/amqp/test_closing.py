"""The side that receives the last frame of a close handshake closes the socket, in AMQP 0-9-1 and 1.0."""
import re
import select
import socket
import subprocess

import pytest

from lib import servicebus
from lib.amqp_raw import CLOSE_OK, AmqpRaw, close, consume, message, queue_declare
from lib.client import tls_context
from lib.full_disk import eventually
from lib.server import Server


def close_091(server, **options):
    client = AmqpRaw(server, timeout=30, **options).login()
    client.send(close()).method(10, 51)
    return client.s


def close_10(server):
    client = servicebus.Raw(server)
    client.send(servicebus.CLOSE)
    client.expect(servicebus.CLOSE)
    client.file.close()
    return client.socket


def has_ended(server, connection):
    """The login takes several turns of the server, so an end that accompanies the last frame has arrived after it."""
    AmqpRaw(server, timeout=30).login().s.close()
    return bool(select.select([connection], [], [], 0)[0])


def stays_open(server, connect):
    """A stalled test may outlast the server's patience, but not every time."""
    for _ in range(5):
        with connect() as connection:
            if not has_ended(server, connection):
                return True
    return False


@pytest.mark.parametrize("closed", [close_091, close_10])
def test_the_client_closes_the_socket(broker, closed):
    assert stays_open(broker, lambda: closed(broker))
    with closed(broker) as connection:
        connection.shutdown(socket.SHUT_WR)
        assert connection.recv(1) == b""


def test_the_server_does_not_wait_forever(broker):
    for connection in [close_091(broker), close_10(broker)]:
        with connection:
            assert connection.recv(1) == b""


def test_a_close_that_crosses_the_servers(broker):
    def crossed():
        client = AmqpRaw(broker, timeout=30).login().send(queue_declare(7, "q"), close())
        client.method(10, 50)
        client.method(10, 51)
        return client.s

    assert stays_open(broker, crossed)


def test_the_server_closes_the_socket_after_its_own_close(broker):
    client = AmqpRaw(broker, timeout=30).login().send(queue_declare(7, "q"))
    client.method(10, 50)
    client.send(CLOSE_OK).is_gone()


def test_an_open_socket_keeps_nothing(broker, raw, channel, queue):
    holder = raw()
    holder.send(queue_declare(1, queue + ".own", bits=4)).method(50, 11)
    holder.send(consume(1, queue)).method(60, 21)
    holder.send(message(1, queue)).delivery()
    holder.send(close()).method(10, 51)
    declared = channel.queue_declare(queue, passive=True).method
    assert (declared.message_count, declared.consumer_count) == (1, 0)
    channel.queue_declare(queue + ".own", exclusive=True)


def test_tls(tmp_path):
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    "/CN=localhost", "-keyout", key, "-out", cert], check=True, capture_output=True)
    with Server(tmp_path / "data", "--tls-cert", cert, "--tls-key", key, "--amqps", "127.0.0.1:0", amqp="127.0.0.1:0") as server:
        def listening():
            return re.search(r"listening amqps \S+:(\d+)", server.stdout.decode())

        def closed():
            return close_091(server, port=int(listening()[1]), tls=tls_context(cert))

        eventually(listening)
        assert stays_open(server, closed)
        with closed() as connection, connection.unwrap() as plain:
            assert plain.recv(1) == b""


def test_a_shutdown_does_not_wait_for_the_socket(tmp_path):
    with Server(tmp_path / "data", "--log-level", "debug", amqp="127.0.0.1:0") as server:
        for _ in range(5):  # as in stays_open
            with close_091(server) as connection, close_10(server):
                peer = f"127.0.0.1:{connection.getsockname()[1]}"
                server.restart()
                if re.search(f"{peer}: .*gone: shutdown", server.stderr(all_starts=True)):
                    return
        pytest.fail(server.stderr(all_starts=True))
