"""Clients that ask for messages and do not read them, one for each kind of large reply.

Each function sends its request and returns a socket, and a function that reads the reply and returns whether it has a message.
"""
import json
import socket
import struct
import unittest.mock

from proton import Message, int32, ulong

from lib import amqp_raw, pubsub, servicebus
from lib.raw import Raw, request

MARK = b"x" * 1000  # part of every large payload
TIMEOUT = 60


def narrow_connection(address, timeout=None):
    """The kernel sizes the server's send buffer by the segment size. On loopback, it would otherwise take megabytes."""
    s = socket.socket()
    s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
    s.settimeout(TIMEOUT)
    s.connect(address)
    return s


def narrow_sockets():
    return unittest.mock.patch("socket.create_connection", narrow_connection)


def over_http(server, method, path, body=None, *headers, tls=None):
    data = request(method, path, None if body is None else json.dumps(body).encode(), *headers)
    raw = Raw(server, tls=tls).send(data)

    def read():
        reply = raw.reply()
        assert reply.status == 200, reply
        if MARK not in reply.body:  # the wait has ended
            raw.send(data)
        return MARK in reply.body

    return raw.s, read


def http_claim(server, queue, tls=None):
    return over_http(server, "POST", f"/queues/{queue}/claim", {"count": 100, "wait_seconds": 20}, tls=tls)


def http_claim_without_wait(server, queue):
    return over_http(server, "POST", f"/queues/{queue}/claim", {"count": 100})


def http_settle_with_claim(server, queue):
    return over_http(server, "POST", f"/queues/{queue}/settle", {"items": [], "claim": {"count": 100, "wait_seconds": 20}})


def http_list(server, queue):
    return over_http(server, "GET", f"/queues/{queue}/messages?limit=2")


def http_message(server, queue):
    return over_http(server, "GET", "/messages/1")


def http_search(server, queue):
    return over_http(server, "GET", f"/dead?queue={queue}")


def http_export(server, queue):
    raw = Raw(server).send(request("GET", f"/queues/{queue}/export"))
    return raw.s, lambda: MARK in raw.s.recv(65536)


def management(server, queue, mode):
    return over_http(server, "POST", f"/api/queues/%2F/{queue}/get", {"count": 100, "ackmode": mode, "encoding": "auto"},
                     "Authorization: Basic Z3Vlc3Q6Z3Vlc3Q=")


def management_peek(server, queue):
    return management(server, queue, "ack_requeue_true")


def management_get(server, queue):
    return management(server, queue, "ack_requeue_false")


def sqs_receive(server, queue):
    return over_http(server, "POST", "/", {"QueueUrl": queue, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 20},
                     "X-Amz-Target: AmazonSQS.ReceiveMessage", "Content-Type: application/x-amz-json-1.0")


def amqp_consume(server, queue):
    c = amqp_raw.AmqpRaw(server).login().channel().send(amqp_raw.consume(1, queue, "tag"))
    c.method(60, 21)
    return c.s, lambda: MARK in c.delivery()[2]


def amqp_get(server, queue):
    c = amqp_raw.AmqpRaw(server).login().channel().send(amqp_raw.get(1, queue))

    def read():
        if c.frame()[2][:4] == struct.pack(">HH", 60, 72):  # get-empty
            c.send(amqp_raw.get(1, queue))
            return False
        c.frame()
        return MARK in c.frame()[2]

    return c.s, read


def subscription(queue):
    return f"projects/default/subscriptions/{queue}"


def has_pubsub_message(response):
    return any(MARK in received["message"]["data"] for received in response["received_messages"])


def pubsub_pull(server, queue):
    c = pubsub.Client(server)
    calls = [c.start("Pull", subscription=subscription(queue), max_messages=100)]

    def read():
        if has_pubsub_message(calls[-1].result()):
            return True
        calls.append(c.start("Pull", subscription=subscription(queue), max_messages=100))
        return False

    return c.socket, read


def pubsub_streaming_pull(server, queue, window=2**30):
    c = pubsub.Client(server, window=window)
    call = c.stream(subscription=subscription(queue), stream_ack_deadline_seconds=600)
    return c.socket, lambda: has_pubsub_message(call.receive())


def pubsub_without_window(server, queue):
    return pubsub_streaming_pull(server, queue, window=100)


def pubsub_rest_pull(server, queue):
    data = request("POST", f"/v1/{subscription(queue)}:pull", b'{"maxMessages": 100}', "Content-Type: application/json")
    raw = Raw(server).send(data)

    def read():
        if raw.reply().json.get("receivedMessages"):
            return True
        raw.send(data)
        return False

    return raw.s, read


def servicebus_receive(server, queue, **options):
    c = servicebus.Connection(server)
    receiver = c.receiver(queue, **options)
    receiver.link.flow(100)
    c.flush()
    return c.socket, lambda: MARK in receiver.receive().body


def servicebus_browse(server, queue):
    return servicebus_receive(server, queue, browse=True)


def servicebus_receive_letters(server, queue):
    return servicebus_receive(server, f"{queue}/$deadletterqueue")


def servicebus_without_window(server, queue):
    c = servicebus.Raw(server, window=1, frame_max=1024)
    c.attach_receiver(queue)
    c.flow(window=1, handle=0, credit=100)
    return c.socket, None


def servicebus_peek(server, queue):
    c = servicebus.Connection(server)
    sender, receiver = c.sender(f"{queue}/$management"), c.receiver(f"{queue}/$management")
    receiver.link.flow(1)
    sender.start(Message(id=ulong(1), body={"from-sequence-number": 0, "message-count": int32(100)},
                         properties={"operation": "com.microsoft:peek-message"}))
    c.flush()
    return c.socket, lambda: MARK in bytes(receiver.receive().message.body["messages"][0]["message"])
