"""The frames that the SDKs depend on, flow control, and limits."""
import struct

import pytest
from proton import Message, symbol, uint, ulong

from lib import servicebus as sb
from lib.servicebus import Connection, Raw, described, encode, message


@pytest.fixture
def raw(broker, http):
    with Raw(broker) as r:
        yield r


def test_every_field_is_written(raw, queue):
    assert sorted(raw.mechanisms) == ["ANONYMOUS", "MSSBCBS", "PLAIN"]
    attach = raw.attach_receiver(f"amqps://h/{queue.name}", target="me")
    source, target = attach[5].value, attach[6].value
    assert [len(f) for f in (raw.open, raw.begin, attach, source, target)] == [10, 8, 14, 11, 7]
    assert (source[0], target[0], attach[9]) == (f"amqps://h/{queue.name}", "me", 0) and attach[10] > 0
    queue.enqueue()
    raw.flow(handle=0, credit=1)
    _, transfer, payload = raw.read()
    found = dict(sb.sections(payload))
    assert (len(transfer), found[sb.HEADER][4], len(found[sb.PROPERTIES])) == (11, 0, 13)
    assert found[0x71] == {"x-opt-lock-token": sb.lock_token_of(transfer[2])}


def test_a_refusal_echoes_the_modes_and_then_detaches(raw):
    raw.send(sb.ATTACH, "r", uint(3), True, sb.proton.ubyte(1), sb.proton.ubyte(1), described(sb.SOURCE, ["missing"]))
    assert raw.expect(sb.ATTACH)[2:7] == [False, 1, 1, None, None]
    _, closed, error = raw.expect(sb.DETACH)
    assert closed and error.value[0] == "amqp:not-found" and len(error.value) == 3


def test_a_batch_is_atomic_and_has_one_answer(raw, queue):
    def batch(*messages):
        return encode(sb.PROPERTIES, ["outer"]) + b"".join(encode(sb.DATA, m) for m in messages)
    raw.attach_sender(queue.name)
    raw.transfer(0, batch(encode(sb.DATA, b"good"), b"\xff"), form=sb.BATCH_FORMAT)
    assert raw.expect(sb.DISPOSITION)[4].descriptor == sb.REJECTED and queue.counts()["pending"] == 0
    raw.transfer(1, batch(*[encode(sb.DATA, b"%d" % i) for i in range(1500)]), form=sb.BATCH_FORMAT)
    assert raw.expect(sb.DISPOSITION)[4].descriptor == sb.ACCEPTED and queue.counts()["pending"] == 1500
    assert [m["payload"] for m in queue.claim_many(2)] == ["0", "1"]


def test_split_and_aborted_transfers(raw, queue):
    raw.attach_sender(queue.name)
    whole = encode(sb.DATA, b"whole")
    raw.transfer(0, whole[:4], more=True)
    raw.transfer(0, b"", aborted=True)
    raw.transfer(1, whole[:4], more=True)
    raw.send(sb.TRANSFER, uint(0), payload=whole[4:])
    assert raw.expect(sb.DISPOSITION)[1] == 1
    assert [m["payload"] for m in queue.list()] == ["whole"]


def test_a_large_message_in_small_frames(broker, queue):
    body = bytes(range(256)) * 900
    with Connection(broker, frame_max=512, sasl=False) as amqp:
        amqp.sender(queue.name).send(message(body), message(body))
        assert [r.body for r in amqp.receiver(queue.name).drain()] == [body, body]


def test_a_closed_window_holds_transfers_and_the_drain_answer(broker, queue):
    queue.enqueue("x" * 600)
    with Raw(broker, window=1, frame_max=512) as raw:
        raw.attach_receiver(queue.name)
        raw.flow(window=1, handle=0, credit=5, drain=True)
        assert raw.expect(sb.TRANSFER)[5] is True
        raw.flow(seen=1, window=0, echo=True)
        assert raw.expect(sb.FLOW)[2:5] == [1, raw.begin[3], None]
        raw.flow(seen=1, window=100)
        while raw.expect(sb.TRANSFER)[5]:
            pass
        assert raw.expect(sb.FLOW)[4:9] == [0, 5, 0, None, True]


def test_a_range_of_outcomes_and_a_detached_link(raw, queue):
    queue.batch([{"payload": "x"}] * 3)
    raw.attach_receiver(queue.name)
    raw.flow(handle=0, credit=3)
    assert [raw.expect(sb.TRANSFER)[1] for _ in range(3)] == [0, 1, 2]
    raw.send(sb.DISPOSITION, True, uint(0), uint(1), False, described(sb.ACCEPTED, []))
    assert raw.expect(sb.DISPOSITION)[:4] == [False, 0, 1, True]
    raw.send(sb.DETACH, uint(0), True)
    raw.send(sb.DISPOSITION, True, uint(0), uint(2**31), False, described(sb.ACCEPTED, []))
    raw.send(sb.END)
    raw.expect(sb.DETACH)
    raw.expect(sb.END)
    assert (queue.counts()["succeeded"], queue.counts()["processing"]) == (2, 1)


@pytest.mark.parametrize(("reply_to", "handle"), [(None, 1), ("second", 2), ("r2", 2)])
def test_a_reply_finds_its_link_and_waits_for_credit(raw, queue, reply_to, handle):
    raw.attach_sender("$cbs")
    raw.attach_receiver("$cbs", handle=1, target="first")
    raw.attach_receiver("$cbs", handle=2, target="second")
    request = Message(id=ulong(5), reply_to=reply_to, body="token", properties={"operation": "put-token", "name": f"sb://h/{queue.name}"})
    raw.transfer(0, request.encode())
    raw.expect(sb.DISPOSITION)
    raw.flow(handle=handle, credit=1)
    _, transfer, payload = raw.read()
    reply = dict(sb.sections(payload))
    assert (transfer[0], repr(reply[sb.PROPERTIES][5]), reply[sb.APPLICATION_PROPERTIES]["status-code"]) == (handle, repr(ulong(5)), 202)


def test_heartbeats(broker):
    with Raw(broker, idle_ms=100) as raw:
        assert raw.read()[0] is None


def test_a_detach_after_the_end_of_its_session_is_ignored(raw, queue):
    raw.attach_sender(queue.name)
    raw.send(sb.END)
    raw.expect(sb.END)
    raw.send(sb.DETACH, uint(0))
    raw.send(sb.CLOSE)
    assert raw.expect(sb.CLOSE) == [None]


def nested(depth):
    return [nested(depth - 1)] if depth else []


@pytest.mark.parametrize(("misbehave", "condition"), [
    (lambda r: r.socket.sendall(struct.pack(">IBBH", 65537, 2, 0, 0)), "amqp:connection:framing-error"),
    (lambda r: r.send_body(b"\0\x53\x12\xc0\xff"), "amqp:decode-error"),
    (lambda r: r.send(sb.ATTACH, "n", uint(0), True, *[None] * 10, {symbol("k"): nested(30)}), "amqp:decode-error"),
    (lambda r: r.send(sb.ATTACH, "n", uint(1024), True), "amqp:connection:framing-error"),
    (lambda r: r.send(sb.ATTACH, "n" * 1025, uint(0), True), "amqp:resource-limit-exceeded"),
    (lambda r: r.send(sb.BEGIN, None, uint(0), uint(1), uint(1), channel=5000), "amqp:connection:framing-error"),
    (lambda r: r.send(sb.BEGIN, None, uint(0), uint(1), uint(1)), "amqp:connection:framing-error"),
    (lambda r: r.send(sb.END, channel=1), "amqp:illegal-state"),
    (lambda r: r.send(sb.OPEN, "again"), "amqp:illegal-state"),
    (lambda r: r.transfer(0, b""), "amqp:session:unattached-handle"),
])
def test_a_violation_closes_the_connection(raw, misbehave, condition):
    misbehave(raw)
    assert raw.closed_with() == condition
