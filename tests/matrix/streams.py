"""One class per streaming protocol: a consumer that stays attached, on a connection of its own."""
import pika

from lib.pubsub import Client as PubsubClient, RpcError
from lib.servicebus import Connection, Refused
from pubsub.data_plane import Stream


class Excluded(Exception):
    """The server refused the consumer."""


class Amqp091:
    def __init__(self, node, queue, credit):
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(node.server.host, node.server.amqp_port, heartbeat=0))
        self.channel, self.unread = self.connection.channel(), []
        self.channel.basic_qos(prefetch_count=credit)
        try:
            self.channel.basic_consume(queue, lambda _, method, __, body: self.unread.append((body.decode(), method.delivery_tag)))
        except pika.exceptions.ChannelClosedByBroker as error:
            self.close()
            raise Excluded from error

    def receive(self):
        """Returns (body, receipt) for each new delivery."""
        self.channel.basic_qos()  # answered after the deliveries that are due
        self.connection.process_data_events(0)
        received, self.unread = self.unread, []
        return received

    def ack(self, receipt):
        self.channel.basic_ack(receipt)

    def close(self):
        if self.connection.is_open:
            self.connection.close()


class Amqp1:
    def __init__(self, node, queue, credit):
        self.connection, self.queue, self.is_open = Connection(node.server), queue, True
        try:
            self.receiver = self.connection.receiver(queue)
        except Refused as error:
            self.close()
            raise Excluded from error
        self.receiver.link.flow(credit)

    def receive(self):
        self.connection.sender(self.queue).close()  # two round trips span a whole iteration of the server's loop
        received = [self.receiver.receive() for _ in range(self.receiver.link.queued)]
        return [(r.body.decode(), r) for r in received]

    def ack(self, receipt):
        receipt.complete()

    def close(self):
        if self.is_open:
            self.connection.close()
        self.is_open = False


class StreamingPull:
    def __init__(self, node, queue, credit):
        self.client, self.is_open = PubsubClient(node.server), True
        try:
            self.stream = Stream(self.client.stream(subscription=f"projects/default/subscriptions/{queue}", protocol_version=1,
                                                    stream_ack_deadline_seconds=600, max_outstanding_messages=credit))
        except RpcError as error:
            self.client.close()
            raise Excluded from error

    def receive(self):
        return [(r["message"]["data"].decode(), r["ack_id"]) for r in self.stream.settled()]

    def ack(self, receipt):
        self.stream.call.send(ack_ids=[receipt])
        assert self.stream.call.receive()["received_messages"] == []  # every request is answered

    def close(self):
        if self.is_open:
            self.stream.call.half_close()
            while self.stream.call.receive() is not None:
                pass
            self.client.close()
        self.is_open = False


STREAMS = [Amqp091, Amqp1, StreamingPull]
