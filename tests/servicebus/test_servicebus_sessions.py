"""Message sessions."""
import pytest
from proton import Endpoint, Link, int32, symbol, timestamp, uint

from lib.client import T0, Client
from lib.server import Server
from lib.servicebus import DATA, PROPERTIES, Connection, Refused, create_queue, described, encode, message
from lib.servicebus_operations import SESSION_FILTER, T0_MS, Management, move_clock, sequence


def create_session_queue(http, name, **policy):
    return create_queue(http, name, {"requires_session": True}, order="batch", **policy)


@pytest.fixture
def queue(http, name):
    return create_session_queue(http, name, max_deliveries=2)


def send(amqp, queue, *bodies):
    """The first letter of a body is its session."""
    amqp.sender(queue.name).send(*[message(body, group_id=body[:1].decode()) for body in bodies])


def accept(amqp, queue, session=None, **options):
    return amqp.receiver(queue.name, filters={SESSION_FILTER: session}, **options)


def session_of(link):
    link.remote_source.filter.rewind()
    link.remote_source.filter.next()
    return link.remote_source.filter.get_object()[SESSION_FILTER]


def start_waiting(amqp, queue):
    link = amqp.session.receiver("waiting")
    link.source.address, link.snd_settle_mode = queue.name, Link.SND_UNSETTLED
    link.source.filter.put_dict({symbol(SESSION_FILTER): None})
    link.properties = {symbol("com.microsoft:timeout"): uint(5000)}
    link.open()
    link.flow(1)
    amqp.sender(queue.name)  # its answer shows that the attach has arrived
    assert link.state & Endpoint.REMOTE_UNINIT
    return link


def test_each_receiver_gets_one_session_in_order(amqp, queue):
    send(amqp, queue, b"a1", b"b1", b"a2")
    first, second = accept(amqp, queue), accept(amqp, queue, described(0x137000000C, None))
    assert (session_of(first.link), session_of(second.link)) == ("a", described(0x137000000C, "b"))
    assert first.link.remote_properties["com.microsoft:locked-until-utc"] == (T0_MS + 60000) * 10000 + 621355968000000000
    with pytest.raises(Refused, match="session-cannot-be-locked"):
        accept(amqp, queue, "a")
    one, two = first.drain()
    first.link.flow(1)
    send(amqp, queue, b"a3")
    assert [one.body, two.body, first.receive().body] == [b"a1", b"a2", b"a3"]
    one.abandon()
    first.receive().abandon()  # its last delivery
    send(amqp, queue, b"a4")
    assert [r.body for r in first.drain()] == [b"a4"]
    assert queue.claim() is None, "another protocol cannot take a locked session"
    assert [r.body for r in Management(amqp, queue.name).peek(session_id="b")] == [b"b1"]


def test_an_attach_waits_for_a_free_session(amqp, queue):
    holder = accept(amqp, queue, "a")
    send(amqp, queue, b"a1")
    waiting = start_waiting(amqp, queue)
    holder.close()
    amqp.until(lambda: waiting.current, waiting)
    assert session_of(waiting) == "a"


def test_the_wait_ends_with_a_timeout(amqp, http, queue):
    waiting = start_waiting(amqp, queue)
    move_clock(http, 5)
    with pytest.raises(Refused, match="com.microsoft:timeout"):
        amqp.until(lambda: False, waiting)


def test_renewal_covers_the_messages_and_expiry_counts(amqp, http, queue):
    send(amqp, queue, b"a1")
    receiver, node = accept(amqp, queue), Management(amqp, queue.name)
    receiver.receive()
    move_clock(http, 50)
    assert node("renew-session-lock", session_id="a") == {"expiration": T0_MS + 110000}
    move_clock(http, 100)
    assert receiver.drain() == []
    move_clock(http, 110)
    assert receiver.wait_for_detach() == "com.microsoft:session-lock-lost"
    with pytest.raises(Refused, match="session-lock-lost"):
        node("renew-session-lock", session_id="a")
    assert accept(amqp, queue).receive().message.delivery_count == 1


def test_only_a_broken_connection_counts(amqp, broker, queue):
    send(amqp, queue, b"a1")
    for count, ending in [(0, "link"), (0, "connection"), (0, "crash"), (1, "crash")]:
        with Connection(broker) as worker:
            receiver = accept(worker, queue)
            assert receiver.receive().message.delivery_count == count
            if ending != "crash":
                (receiver if ending == "link" else worker).close()
    assert amqp.receiver(f"{queue.name}/$DeadLetterQueue").receive().properties["DeadLetterReason"] == "MaxDeliveryCountExceeded"
    assert queue.letters()[0]["error_class"] == "connection_lost"


def test_a_parked_session_keeps_its_deferred_messages(http, amqp, queue):
    send(amqp, queue, b"a1")
    first = accept(amqp, queue).receive()
    first.defer()
    assert http.post(f"{queue.path}/park", {"key": "a"}).status == 200
    with pytest.raises(Refused, match="entity-disabled.*parked"):
        Management(amqp, queue.name).receive_deferred(sequence(first), session_id="a")


def test_a_deferred_message_does_not_block_its_session(amqp, queue):
    send(amqp, queue, b"a1", b"a2")
    receiver, node = accept(amqp, queue), Management(amqp, queue.name)
    first = receiver.receive()
    first.defer()
    assert [r.body for r in receiver.drain()] == [b"a2"]
    accept(amqp, queue, "b")
    with pytest.raises(Refused, match="message-not-found"):
        node.receive_deferred(sequence(first), session_id="b")
    node.settle(node.receive_deferred(sequence(first), session_id="a")[0], "completed")
    assert queue.counts()["succeeded"] == 1


def test_deleting_the_queue_ends_its_sessions(amqp, queue):
    receiver = accept(amqp, queue, "a")
    queue.delete()
    assert receiver.wait_for_detach() == "amqp:not-found"


def test_state_needs_the_lock_and_survives_a_crash(tmp_path):
    def sessions(node, since=253402300800000, skip=0):
        reply = node("get-message-sessions", skip=int32(skip), top=int32(10), last_updated_time=timestamp(since))
        ids = reply["sessions-ids"]  # an array, but the Python SDK cannot decode an empty one
        return list(ids.elements) if node.status == 200 else ids, reply["skip"], node.status

    with Server(tmp_path / "data", amqp="127.0.0.1:0") as server:
        queue = create_session_queue(Client(server, now=T0), "q")
        with Connection(server) as amqp, Connection(server) as other:
            accept(amqp, queue, "a")
            send(amqp, queue, b"b1")
            Management(amqp, "q")("set-session-state", session_id="a", session_state=b"\0step 2")
            with pytest.raises(Refused, match="session-lock-lost"):
                Management(other, "q")("get-session-state", session_id="a")
            server.restart(kill=True)
        Client(server, now=T0).get("/queues")
        with Connection(server) as amqp:
            node = Management(amqp, "q")
            assert [sessions(node), sessions(node, since=T0_MS - 1), sessions(node, skip=2)] == [
                (["a", "b"], 2, 200), (["a"], 1, 200), ([], 2, 204)]
            accept(amqp, queue, "a")
            assert node("get-session-state", session_id="a") == {"session-state": b"\0step 2"}
            node("set-session-state", session_id="a", session_state=None)
            assert node("get-session-state", session_id="a") == {"session-state": None}


def test_the_empty_id_is_a_session(amqp, queue):
    sender = amqp.sender(queue.name)
    sender.send(*[encode(PROPERTIES, [None] * 10 + [""]) + encode(DATA, body) for body in (b"1", b"2")])
    with pytest.raises(Refused, match="SessionId was not set"):
        sender.send(message())
    assert [r.body for r in accept(amqp, queue, "").drain()] == [b"1", b"2"]


def test_an_empty_state_clears_the_state(amqp, queue):
    accept(amqp, queue, "a")
    node = Management(amqp, queue.name)
    for state in b"step", b"":
        node("set-session-state", session_id="a", session_state=state)
    assert node("get-session-state", session_id="a") == {"session-state": None}


def test_a_session_is_peeked_by_sequence_number(amqp, queue):
    later = {symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 1000)}
    amqp.sender(queue.name).send(*[message(b"a%d" % i, group_id="a", annotations=later) for i in range(2)])
    send(amqp, queue, *[b"%s%d" % (session, i) for i in range(2, 150) for session in (b"a", b"b")])
    receiver, node = accept(amqp, queue, "a"), Management(amqp, queue.name)
    receiver.receive().defer()
    receiver.receive()
    found = node.peek(count=200, session_id="a")
    assert [r.body for r in found] == [b"a%d" % i for i in range(150)]
    assert [r.body for r in node.peek(sequence(found[70]), 2, session_id="a")] == [b"a70", b"a71"]
    assert node.peek(session_id="c") == []


def test_a_long_session_is_peeked(amqp, queue):
    for _ in range(6):
        queue.batch([{"payload": "x", "key": "a"}] * 1000)
    queue.batch([{"payload": "last", "key": "b"}])
    node = Management(amqp, queue.name)
    numbers = [sequence(r) for r in node.peek(count=70, session_id="a")]
    assert numbers == list(range(numbers[0], numbers[0] + 70))
    assert [r.body for r in node.peek(session_id="b")] == [b"last"]


def test_another_order_is_refused_while_sessions_work(amqp, http, queue):
    reply = http.patch(queue.path, {"order": "park"})
    assert reply.status == 422 and "sessions" in str(reply.json)
    accept(amqp, queue, "a").close()
    assert http.patch(queue.path, {"order": "park", "protocols": {"servicebus": {"requires_session": None}}}).status == 200


def test_a_receive_and_delete_drain_is_not_limited_to_one_batch(amqp, queue):
    for _ in range(2):
        send(amqp, queue, *[b"a"] * 550)
    assert len(accept(amqp, queue, "a", delete=True).drain(2000)) == 1100
