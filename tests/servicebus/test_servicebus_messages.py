"""A message is the same through AMQP 1.0, and sensible through the other protocols."""
import uuid

import pika
import pytest
from proton import UNDESCRIBED, Array, Data, byte, char, float32, int32, short, symbol, timestamp, ubyte, uint, ulong, ushort

from lib.servicebus import (
    ANNOTATIONS,
    APPLICATION_PROPERTIES,
    DATA,
    FOOTER,
    PROPERTIES,
    SEQUENCE,
    VALUE,
    create_queue,
    described,
    encode,
    message,
    sections,
)
from lib.servicebus_operations import T0_MS, move_clock

ID = uuid.UUID("00112233-4455-6677-8899-aabbccddeeff")
TYPED = {"null": None, "bool": True, "ubyte": ubyte(1), "ushort": ushort(2), "uint": uint(3), "ulong": ulong(2**64 - 1), "byte": byte(-1),
         "short": short(-2), "int": int32(-3), "long": -4, "float": float32(0.5), "double": 0.1, "char": char("é"),
         "time": timestamp(1234567), "uuid": ID, "binary": b"\xff", "string": "text", "symbol": symbol("s"), "list": [uint(1), "a"],
         "map": {"k": symbol("v"), 1: 2}, "array": Array(UNDESCRIBED, Data.INT, 1, 2), "span": described(0x13700000001, 5), "n" * 300: 1}
FIELDS = [ID, b"user", "to", "subject", "reply", ulong(9), symbol("text/plain"), symbol("gzip"), timestamp(4000000000001),
          timestamp(1001), "session", uint(2), "reply-session"]
BODIES = {"data": [(DATA, b"abc")], "empty": [(DATA, b"")], "parts": [(DATA, b"ab"), (DATA, b""), (DATA, b"c")],
          "empty parts": [(DATA, b""), (DATA, b"")], "string": [(VALUE, "é")], "binary": [(VALUE, b"\0")], "null": [(VALUE, None)],
          "map": [(VALUE, {"a": uint(1)})], "sequences": [(SEQUENCE, [1]), (SEQUENCE, ["b"])], "none": []}


def sender_parts(received):
    """The sections as text, which shows their types, without what the broker adds."""
    found = sections(received.encoded)
    annotations = {k: v for k, v in dict(found)[ANNOTATIONS].items() if not k.startswith("x-opt-")}
    return repr([(ANNOTATIONS, annotations)] + [(int(d), v) for d, v in found if d > ANNOTATIONS])


@pytest.mark.parametrize("body", BODIES.values(), ids=BODIES)
def test_a_message_is_unchanged_after_redrive_export_and_import(amqp, http, queue, body):
    sent = [(ANNOTATIONS, {symbol("x-mine"): uint(1)}), (PROPERTIES, FIELDS), (APPLICATION_PROPERTIES, TYPED), *body,
            (FOOTER, {symbol("sum"): b"1"})]
    encoded = b"".join(encode(*s) for s in sent)
    expected = repr([(int(d), v) for d, v in sections(encoded)])
    amqp.sender(queue.name).send(encoded)
    receiver = amqp.receiver(queue.name)
    received = receiver.receive()
    assert sender_parts(received) == expected
    received.dead_letter("Reason")

    letter, = http.letters(f"queue:{queue.name}", exact="yes")
    del letter["created_at"]
    copy = create_queue(http, f"{queue.name}-copy")
    http.take_in(copy.name, [{**letter, "created_at_ms": letter["created_at_ms"] - 1}], new_ids=True)  # else it is a known letter
    for q in (queue, copy):
        q.replay(q.list(status="dead")[0])
        assert sender_parts(amqp.receiver(q.name).receive()) == expected


def test_the_broker_replaces_its_own_annotations(amqp, queue):
    amqp.sender(queue.name).send(message(annotations={symbol("x-opt-sequence-number"): -1, symbol("x-opt-partition-key"): "p"}))
    received = amqp.receiver(queue.name).receive()
    assert received.encoded.count(b"x-opt-sequence-number") == 1
    assert received.annotations["x-opt-sequence-number"] > 0 and received.annotations["x-opt-partition-key"] == "p"


def test_an_edit_changes_only_what_it_names(amqp, queue):
    amqp.sender(queue.name).send(message({"a": 1}, properties={"kept": uint(1), "changed": uint(2), "removed": ID}))
    receiver = amqp.receiver(queue.name)
    receiver.receive().dead_letter()
    queue.edit(queue.list(status="dead")[0], payload="text", headers={"kept": 1, "changed": "two"})
    received = receiver.receive()
    assert (received.body, repr(received.properties)) == (b"text", repr({"kept": uint(1), "changed": "two"}))


def test_through_http(amqp, queue):
    amqp.sender(queue.name).send(message("text", id=ID, correlation_id=ulong(7), content_type="text/plain", group_id="k",
                                         properties={"n": uint(1), "id": ID, "list": [symbol("a")]}))
    m = queue.claim()
    assert (m["payload"], m["key"], m["headers"]) == ("text", "k", {"n": 1, "id": str(ID), "list": ["a"]})
    assert m["properties"].items() >= {"message_id": str(ID), "correlation_id": "7", "content_type": "text/plain"}.items()

    queue.enqueue("hello", key="k2", properties={"message_id": "m"}, headers={"n": 1, "nested": {"a": [1.5, None]}})
    received = amqp.receiver(queue.name).receive()
    assert (received.body, received.message.id, received.message.group_id) == (b"hello", "m", "k2")
    assert received.properties == {"n": 1, "nested": {"a": [1.5, None]}}
    received.abandon(n=ID)
    assert queue.list(status="pending")[0]["headers"] == {"nested": {"a": [1.5, None]}, "n": str(ID)}


def test_through_amqp_0_9_1_on_the_same_port(broker, amqp, queue):
    amqp.sender(queue.name).send(message(b"one", id="m", reply_to="back", subject="kind", properties={"n": uint(1)}))
    with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        _, properties, body = channel.basic_get(queue.name, auto_ack=True)
        assert (body, properties.message_id, properties.reply_to, properties.type) == (b"one", "m", "back", "kind")
        assert properties.headers == {"n": 1}
        channel.basic_publish("", queue.name, b"two", pika.BasicProperties(correlation_id="c", timestamp=5, headers={"s": "t"}))
    received = amqp.receiver(queue.name).receive()
    assert (received.body, received.message.correlation_id, received.message.creation_time) == (b"two", "c", 5)
    assert received.properties == {"s": "t"} and received.message.subject is None


def test_delivery_annotations_return_with_the_current_lock_token(amqp, queue):
    amqp.sender(queue.name).send(message(instructions={symbol("hop"): 3, symbol("x-opt-lock-token"): "stale"}))
    receiver = amqp.receiver(queue.name)
    receiver.receive().abandon(changed=True)
    received = receiver.receive()
    assert received.message.instructions["hop"] == 3 and b"stale" not in received.encoded and received.lock_token


@pytest.mark.parametrize("scheduled, enqueued", [(8000, 8000), (-8000, 0)])
def test_a_scheduled_message_is_enqueued_when_it_is_due(amqp, http, queue, scheduled, enqueued):
    amqp.sender(queue.name).send(message(annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + scheduled)}))
    move_clock(http, 60)
    assert amqp.receiver(queue.name).receive().annotations["x-opt-enqueued-time"] == T0_MS + enqueued
