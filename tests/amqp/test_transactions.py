"""A transaction that can't be carried out changes nothing."""
import re
import struct
import urllib.request

import pytest

from lib.amqp_raw import AmqpRaw, ack, content_header, get, long, message, method, publish, queue_declare, short, table

COMMIT, CLOSE_OK = method(1, 90, 20), method(1, 20, 41)


def with_properties(flags, values):
    return publish(1, "", "tx-kept") + content_header(1, 0, flags, values)


def counts(session, queue):
    """Ready messages."""
    session.send(queue_declare(1, queue, bits=1))
    _, said = session.method(50, 11)
    return struct.unpack(">II", said[1 + said[0]:])[0]


def delete_exchange(name):
    return method(2, 40, 20, b"\0\0" + short(name) + b"\0")


BROKEN = {
    "exchange": (message(1, "k", exchange="nowhere"), 404, "no exchange 'nowhere'"),
    "expiration": (with_properties(1 << 8, short("soon")), 406, "invalid expiration 'soon'"),
    "cc": (with_properties(1 << 13, table([("CC", b"S" + long("k"))])), 406, "CC and BCC must be arrays"),
    "user": (with_properties(1 << 4, short("eve")), 406, "user_id property set to 'eve'"),
    "answer": (with_properties(1 << 9, short("amq.rabbitmq.reply-to")), 406, "fast reply consumer does not exist"),
}


@pytest.fixture
def session(broker):
    s = AmqpRaw(broker).login().channel()
    s.send(queue_declare(1, "tx-kept"), queue_declare(1, "tx-full", table([("x-max-length", b"I\0\0\0\2"), ("x-overflow", b"S" + long("reject-publish"))])),
           method(1, 50, 30, b"\0\0" + short("tx-kept") + b"\0"), method(1, 50, 30, b"\0\0" + short("tx-full") + b"\0"),
           message(1, "tx-kept"), get(1, "tx-kept"), method(1, 90, 10), ack(1, 1), message(1, "tx-kept"))
    for _ in range(2):
        s.method(50, 11)
    for _ in range(2):
        s.method(50, 31)
    s.method(60, 71), s.frame(), s.frame(), s.method(90, 11)
    yield s
    s.s.close()


@pytest.mark.parametrize("publishing, code, text", BROKEN.values(), ids=BROKEN)
def test_what_can_never_go_is_refused_when_it_comes(session, publishing, code, text):
    session.send(publishing)  # without a commit
    assert text in session.channel_closed_with(code)
    session.send(CLOSE_OK).channel()
    assert counts(session, "tx-kept") == 1, "the first is back, the second was never there"


def test_what_went_away_meanwhile(session):
    session.channel(2)
    session.send(method(2, 40, 10, b"\0\0" + short("tx-x") + short("fanout") + b"\0" + table())).method(40, 11)
    session.send(message(1, "", exchange="tx-x"), delete_exchange("tx-x")).method(40, 21)
    session.send(COMMIT)
    assert "no exchange 'tx-x'" in session.channel_closed_with(404)
    session.send(CLOSE_OK).channel()
    assert counts(session, "tx-kept") == 1


@pytest.mark.parametrize("n", [2, 3])
def test_all_of_it_has_room_or_nothing_goes(session, n):
    session.send(*[message(1, "tx-full")] * n, COMMIT)
    if n == 2:
        session.method(90, 21)
    else:
        assert "nothing of the transaction was done" in session.channel_closed_with(406)
        session.send(CLOSE_OK).channel()
    assert (counts(session, "tx-kept"), counts(session, "tx-full")) == ((1, 2) if n == 2 else (1, 0))


def test_a_commit_is_one_frame_of_the_log(broker, session):
    """Recovery applies a frame whole or not at all, which the simulators check with power losses."""
    def frames():
        with urllib.request.urlopen(f"http://{broker.host}:{broker.port}/metrics", timeout=30) as reply:
            return int(re.search(rb"^nixie_log_frames_total (\d+)", reply.read(), re.M)[1])

    session.send(message(1, "tx-full"), message(1, "tx-full"))
    assert counts(session, "tx-full") == 0
    before = frames()
    session.send(COMMIT).method(90, 21)
    assert frames() == before + 1
    assert (counts(session, "tx-kept"), counts(session, "tx-full")) == (1, 2)
