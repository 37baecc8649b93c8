"""A standby's relay leaves the socket of a closed AMQP connection to the client, as the leader does."""
import select
import socket

from lib.amqp_raw import AmqpRaw, close
from lib.cluster import Cluster


def test_the_client_closes_the_socket_on_every_node(broker, tmp_path):
    def stays_open(node):
        client = AmqpRaw(node, timeout=30).login()
        client.send(close()).method(10, 51)
        AmqpRaw(node, timeout=30).login().s.close()  # an end that accompanies close-ok has arrived after this
        is_open = not select.select([client.s], [], [], 0)[0]
        client.s.shutdown(socket.SHUT_WR)
        client.is_gone()
        return is_open

    cluster = Cluster(tmp_path, broker, "close", nodes=2)
    cluster.init()
    try:
        for node in cluster.start().nodes:
            assert any(stays_open(node) for _ in range(5))  # a stalled test may outlast the server's patience
    finally:
        cluster.stop()
