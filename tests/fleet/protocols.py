"""A worker's connection in each protocol.

`exchange(results, free)` takes pairs of a receipt and its outcome, and the number of messages that the worker has room for. It returns
pairs of a message's number and its receipt. `close()` drops the connection, as a crash does."""
import contextlib
import json
import socket
import struct

from fleet.scenario import FAILURE, OK, SKIPPED
from lib import amqp_raw, sqs
from lib.client import Client

QUEUE = "jobs"
LEASE_SECONDS = 20


def request(client, queue, method, path, body=None, headers=None):
    """Calls a route of the queue, without the client's expensive checks of the reply's form."""
    reply = client.raw(method, f"/queues/{queue}{path}", json.dumps(body).encode() if body else None, headers)
    assert reply.status in (200, 201), reply
    return json.loads(reply.body)


class Http:
    """A named worker with a version, which reports its failures."""
    queue = QUEUE
    detection_seconds = 0  # until the server learns of a failure

    @staticmethod
    def create_queue(client, attempts):
        request(client, QUEUE, "PUT", "", {"max_retries": attempts, "lease_seconds": LEASE_SECONDS})

    def __init__(self, server, name, version, _slots):
        self.client, self.identity = Client(server, timeout=120), {"worker": name, "worker_version": version}

    def exchange(self, results, free):
        actions = {OK: {"action": "succeed"}, SKIPPED: {"action": "release"},
                   FAILURE: {"action": "fail", "error_class": "ServerError", "error": "the attempt failed"}}
        body = {"items": [receipt | actions[outcome] for receipt, outcome in results]}
        if free:
            body["claim"] = {"count": free, **self.identity}
        reply = request(self.client, QUEUE, "POST", "/settle", body)
        assert not any("error" in result for result in reply["results"]), reply
        return [(int(message["payload"]), {"id": message["id"], "lease": message["lease"]}) for message in reply.get("messages", [])]

    def close(self):
        self.client.close()


class Amqp:
    """An unnamed consumer that prefetches twice as many messages as it can run, and fails one by rejecting it."""
    queue = QUEUE
    detection_seconds = 0

    @staticmethod
    def create_queue(client, attempts):
        connection = amqp_raw.AmqpRaw(client.server, timeout=120).login().channel()
        arguments = amqp_raw.table([("x-delivery-limit", b"I" + struct.pack(">i", attempts - 1))])
        connection.send(amqp_raw.queue_declare(1, QUEUE, arguments, bits=2)).method(50, 11)  # durable
        connection.s.close()
        request(client, QUEUE, "PATCH", "", {"max_retries": attempts, "retry_rejected": True})

    def __init__(self, server, _name, _version, slots):
        self.connection = amqp_raw.AmqpRaw(server, timeout=120).login().channel().channel(2)
        self.connection.send(amqp_raw.qos(1, 2 * slots)).method(60, 11)
        self.connection.send(amqp_raw.consume(1, QUEUE)).method(60, 21)

    def exchange(self, results, _free):
        frames = [amqp_raw.ack(1, tag) if outcome == OK else amqp_raw.method(1, 60, 90, struct.pack(">QB", tag, False))
                  for tag, outcome in results]
        # The server may reply to a request before it delivers what the settlements made room for.
        return self._round_trip(*frames) + (self._round_trip() if frames else [])

    def _round_trip(self, *frames):
        """Returns the deliveries that precede the reply to a request on the idle channel 2."""
        self.connection.send(*frames, amqp_raw.qos(2, 1))
        deliveries = []
        while (frame := self.connection.frame())[1] != 2:
            method = frame[2]
            assert struct.unpack_from(">HH", method) == (60, 60), frame
            tag, = struct.unpack_from(">Q", method, 5 + method[4])
            _header, body = self.connection.frame(), self.connection.frame()
            deliveries.append((int(body[2]), tag))
        return deliveries

    def close(self):
        """Waits for the server's end, so that it notices the loss in this simulated second."""
        with self.connection.s as connection, contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_WR)
            while connection.recv(65536):
                pass


class Sqs:
    """An unnamed poller, which fails a message by letting its visibility timeout end."""
    queue, attributes = QUEUE, {}
    detection_seconds = LEASE_SECONDS

    @classmethod
    def create_queue(cls, client, attempts):
        policy = {"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:000000000000:dead-{cls.queue}", "maxReceiveCount": attempts}
        with contextlib.closing(sqs.Raw(client.server, "json")) as call:
            call("CreateQueue", QueueName=f"dead-{cls.queue}", Attributes=cls.attributes)
            call("CreateQueue", QueueName=cls.queue,
                 Attributes=cls.attributes | {"RedrivePolicy": json.dumps(policy), "VisibilityTimeout": str(LEASE_SECONDS)})

    def __init__(self, server, _name, _version, _slots):
        self.call, self.url = sqs.Raw(server, "json"), f"http://127.0.0.1:{server.port}/000000000000/{self.queue}"

    def exchange(self, results, free):
        if entries := [{"Id": str(n), "ReceiptHandle": receipt} for n, (receipt, outcome) in enumerate(results) if outcome == OK]:
            assert not self.call("DeleteMessageBatch", QueueUrl=self.url, Entries=entries).get("Failed")
        messages = []
        # A short batch does not mean that the queue is empty, so a poller with room asks again.
        while free and (batch := self.call("ReceiveMessage", QueueUrl=self.url, MaxNumberOfMessages=free).get("Messages")):
            messages += batch
            free -= len(batch)
        return [(int(message["Body"]), message["ReceiptHandle"]) for message in messages]

    def close(self):
        self.call.close()


class Fifo(Sqs):
    """A poller of a FIFO queue, which also lets the visibility timeout of a skipped message end."""
    queue, attributes = f"{QUEUE}.fifo", {"FifoQueue": "true"}


class HttpBatches(Http):
    """A worker of a queue with `order: batch`, which releases a skipped message."""

    @staticmethod
    def create_queue(client, attempts):
        request(client, QUEUE, "PUT", "", {"order": "batch", "max_retries": attempts, "lease_seconds": LEASE_SECONDS})


PROTOCOLS = {"http": Http, "amqp": Amqp, "sqs": Sqs}
ORDERED_PROTOCOLS = {"fifo": Fifo, "batches": HttpBatches}
