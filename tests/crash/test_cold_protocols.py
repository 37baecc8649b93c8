"""No request of a messaging protocol makes the event loop wait for data that has left the page cache.

A case prepares a queue of its own, yields, and then makes its requests. The cases share one eviction, because that takes a second."""
import contextlib
import functools
import socket
import time
import types

import pika
import pytest
from proton import Delivery, int32, symbol, timestamp, uint

from lib import pubsub, servicebus, sqs
from lib.cold import ColdServer
from lib.observe import eventually
from lib.server import Server
from lib.servicebus_operations import SESSION_FILTER, Coordinator, Management, longs, sequence, uuids
from pubsub.data_plane import Topic, ack_ids, texts

COUNT = 5
TEXTS = [str(n) * 13000 for n in range(COUNT)]  # each has pages of its own
BODIES = [text.encode() for text in TEXTS]
LATE_SECONDS = 0.3  # after an extension this late, a success reads the time of its claim
CASES = {}


def case(*variants):
    def register(function):
        for variant in variants:
            CASES[f"{function.__name__}-{variant}"] = functools.partial(function, variant=variant)
        if not variants:
            CASES[function.__name__] = function
    return register


class Scene:
    """The queues and connections of one case."""

    def __init__(self, cold, name, stack):
        self.server, self.client, self.name, self.stack = cold.server, cold.client, name, stack
        self.queue, self.dlq = cold.client.queue(name), cold.client.queue(name + "-dlq")
        self.dlq.put()
        self.fatal = {"max_deliveries": 1, "dead_target": {"queue": self.dlq.name}}  # any failure moves the message, which reads it

    def fill(self, key=None, **policy):
        servicebus.create_queue(self.client, self.name, lease_seconds=300, **policy)
        self.queue.batch([{"payload": text, **({"key": key.format(n)} if key else {})} for n, text in enumerate(TEXTS)])

    def moved(self):
        return self.dlq.counts()["pending"]

    def declare(self, **arguments):
        """Fills a queue that has AMQP arguments, and returns the channel."""
        channel = self.channel()
        channel.queue_declare(self.name, durable=True, arguments={"x-" + name.replace("_", "-"): v for name, v in arguments.items()})
        self.queue.batch([{"payload": text} for text in TEXTS])
        return channel

    def declare_fatal(self):
        """A return moves the message too."""
        return self.declare(queue_type="quorum", delivery_limit=0, dead_letter_exchange="", dead_letter_routing_key=self.dlq.name)

    def channel(self):
        connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.server.amqp_port, heartbeat=0))
        self.stack.callback(lambda: connection.is_open and connection.close())
        return connection.channel()

    def hold(self, count=COUNT, **policy):
        """A channel with unacknowledged deliveries."""
        self.fill(**policy)
        channel = self.channel()
        assert [channel.basic_get(self.name)[2] for _ in range(count)] == BODIES[:count]
        return channel

    def bus(self, **options):
        connection = self.stack.enter_context(servicebus.Connection(self.server, **options))
        return connection, Management(connection, self.name)

    def fill_sessions(self, key, **policy):
        self.fill(key, settings={"requires_session": True}, order="batch", **policy)

    def sqs(self, **fifo):
        raw = self.stack.enter_context(contextlib.closing(sqs.Raw(self.server, "json")))
        found = raw("CreateQueue", QueueName=self.name + ".fifo", Attributes=fifo) if fifo else raw("GetQueueUrl", QueueName=self.name)
        return functools.partial(raw, QueueUrl=found["QueueUrl"])

    def subscription(self, **settings):
        bench = types.SimpleNamespace(api=self.client, rpc=self.stack.enter_context(pubsub.Client(self.server)))
        subscription = Topic(bench, "shop").subscribe(ack_deadline_seconds=300, **settings)
        subscription.publish(*TEXTS)
        return subscription


def bodies(received):
    return [r.body.encode() if isinstance(r.body, str) else r.body for r in received]


# -- HTTP claims ----------------------------------------------------------------------------------------------------------------------


@case()
def http_claim_behind_a_new_message(s):
    s.fill()
    s.queue.fail(s.queue.claim())
    yield
    s.queue.enqueue("new", priority=5)
    assert [m["payload"] for m in s.queue.claim_many(COUNT + 1)] == ["new", *TEXTS]


@case()
def http_claim_that_a_settlement_unblocks(s):
    s.fill("k", order="batch")
    first = s.queue.claim()
    yield
    reply = s.client.post(s.queue.path + "/settle", {"items": [{"id": first["id"], "action": "succeed"}], "claim": {"count": COUNT}})
    assert [m["payload"] for m in reply.json["messages"]] == TEXTS[1:]


# -- AMQP 0-9-1 -----------------------------------------------------------------------------------------------------------------------


@case()
def amqp_get(s):
    channel = s.hold(0)
    yield
    assert [channel.basic_get(s.name, auto_ack=True)[2] for _ in range(COUNT + 1)] == [*BODIES, None]


@case()
def amqp_large_body(s):
    s.queue.put()
    channel, body = s.channel(), b"x" * 1_500_000
    channel.confirm_delivery()
    channel.basic_publish("", s.name, body)
    yield
    assert channel.basic_get(s.name, auto_ack=True)[2] == body


@case()
def amqp_slow_reader(s):
    s.queue.put()
    channel, body, received = s.channel(), b"x" * 15_000_000, []  # more than the socket buffers
    channel.basic_consume(s.name, lambda *delivery: received.append(delivery[3]))
    s.channel().basic_publish("", s.name, body)
    eventually(lambda: s.queue.counts()["processing"])
    yield
    eventually(lambda: channel.connection.process_data_events(1) or received)
    assert received == [body]


@case("single", "multiple", "transaction")
def amqp_reject(s, variant):
    channel = s.hold(**s.fatal)
    if variant == "transaction":
        channel.tx_select()
    yield
    for tag in [0] if variant == "multiple" else range(1, COUNT + 1):
        channel.basic_nack(tag, multiple=tag == 0, requeue=False)
    if variant == "transaction":
        channel.tx_commit()
    assert [channel.basic_get(s.dlq.name, auto_ack=True)[2] for _ in BODIES] == BODIES


@case("recover", "channel", "connection")
def amqp_return(s, variant):
    channel = s.declare_fatal()
    channel.basic_get(s.name)
    yield
    {"recover": lambda: channel.basic_recover(requeue=True), "channel": channel.close, "connection": channel.connection.close}[variant]()
    assert s.moved() == 1


@case()
def amqp_channel_error(s):
    channel = s.declare_fatal()
    channel.basic_get(s.name)
    yield
    with pytest.raises(pika.exceptions.ChannelClosedByBroker):
        channel.basic_get("absent")
    eventually(lambda: s.moved() == 1)


@case()
def amqp_ack_after_a_reported_error(s):
    channel = s.hold(1, retry_rejected=True)
    report = {"message_id": s.queue.list()[0]["id"], "error": "down", "detail": TEXTS[0]}
    assert s.client.post(s.queue.path + "/errors", report).status < 300
    yield
    channel.basic_ack(1)
    channel.basic_qos()
    assert s.queue.counts()["succeeded"] == 1


@case("stays", "moves")
def amqp_eviction(s, variant):
    exchange = {"dead_letter_exchange": "", "dead_letter_routing_key": s.dlq.name} if variant == "moves" else {}
    channel = s.declare(max_length=COUNT, **exchange)
    yield
    channel.confirm_delivery()
    for _ in range(2):
        channel.basic_publish("", s.name, b"new")
    eventually(lambda: s.queue.counts()["pending"] == COUNT)
    assert s.moved() == (2 if exchange else 0)
    assert channel.basic_get(s.name)[2] == BODIES[2]


@case()
def amqp_consumer_of_a_full_queue(s):
    channel = s.declare(max_length=COUNT)
    received = []
    yield
    channel.basic_consume(s.name, lambda *delivery: received.append(delivery[3]), auto_ack=True)
    channel.basic_publish("", s.name, b"new")
    eventually(lambda: channel.connection.process_data_events() or b"new" in received)
    assert received == [*BODIES, b"new"]


# -- AMQP 1.0 and Service Bus ---------------------------------------------------------------------------------------------------------


@case("lock", "delete", "browse", "letters")
def bus_drain(s, variant):
    s.fill()
    connection, _ = s.bus()
    if variant == "letters":
        s.queue.settle([{"id": m["id"], "action": "fail", "permanent": True} for m in s.queue.claim_many(COUNT)])
    address = s.name + "/$DeadLetterQueue" * (variant == "letters")
    receiver = connection.receiver(address, delete=variant == "delete", browse=variant == "browse")
    yield
    assert bodies(receiver.drain()) == BODIES


@case("small", "fragmented")
def bus_peek(s, variant):
    s.fill()
    _, node = s.bus()
    yield
    assert bodies(node.peek(padding=bytes(100_000 if variant == "fragmented" else 1))) == BODIES
    assert bodies(node.peek()) == BODIES


@case()
def bus_receive_deferred(s):
    s.fill()
    connection, node = s.bus()
    received = connection.receiver(s.name).drain()
    for r in received:
        r.defer()
    yield
    assert bodies(node.receive_deferred(*map(sequence, received))) == BODIES


@case("abandon", "dead_letter", "tokens", "range")
def bus_settle(s, variant):
    s.fill(**s.fatal)
    connection, node = s.bus()
    received = connection.receiver(s.name).drain()
    yield
    if variant == "tokens":
        node("update-disposition", lock_tokens=uuids(*(r.lock_token for r in received)), disposition_status="suspended")
    elif variant == "range":
        frame = servicebus.encode(servicebus.DISPOSITION, [True, uint(0), uint(COUNT - 1), False, servicebus.described(servicebus.REJECTED, [])])
        connection.socket.sendall((8 + len(frame)).to_bytes(4, "big") + b"\2\0\0\0" + frame)
        connection.until(lambda: all(r.delivery.settled for r in received))
    else:
        for r in received:
            getattr(r, variant)(step="two")
    assert s.moved() == COUNT


@case("renew", "complete")
def bus_long_attempt(s, variant):
    s.fill(max_attempt_seconds=3600)
    connection, node = s.bus()
    received = connection.receiver(s.name).receive()
    renew = functools.partial(node, "renew-lock", lock_tokens=uuids(received.lock_token))
    time.sleep(LATE_SECONDS)
    renew()
    yield
    renew() if variant == "renew" else received.complete()
    assert s.queue.counts()["processing" if variant == "renew" else "succeeded"] == 1


@case()
def bus_commit(s):
    s.fill(**s.fatal)
    connection, _ = s.bus()
    transaction = Coordinator(connection).declare()
    for r in connection.receiver(s.name).drain():
        transaction.settle(r, Delivery.REJECTED)
    yield
    transaction.commit()
    assert s.moved() == COUNT


@case("rollback", "transaction", "plain", "session")
def bus_abandoned(s, variant):
    connection, _ = s.bus()
    if variant == "session":
        s.fill_sessions("k", **s.fatal)
        connection.receiver(s.name, filters={SESSION_FILTER: "k"}).receive()
    else:
        s.declare_fatal() if variant == "plain" else s.fill(**s.fatal)
        received = connection.receiver("/queues/" + s.name).receive()
    if variant in ("rollback", "transaction"):
        transaction = Coordinator(connection).declare()
        transaction.settle(received)
    yield
    transaction.roll_back() if variant == "rollback" else connection.socket.shutdown(socket.SHUT_RDWR)
    eventually(lambda: s.moved() == 1)


@case()
def bus_cancel_scheduled(s):
    s.queue.put()
    _, node = s.bus()
    later = {symbol("x-opt-scheduled-enqueue-time"): timestamp((time.time() + 3600) * 1000)}
    reply = node("schedule-message", messages=[{"message": servicebus.message(body, annotations=later).encode()} for body in BODIES])
    yield
    node("cancel-scheduled-message", sequence_numbers=longs(*reply["sequence-numbers"]))
    assert s.queue.counts()["pending"] == 0


@case()
def bus_next_session(s):
    s.fill_sessions("k")
    connection, _ = s.bus()
    yield
    assert bodies(connection.receiver(s.name, filters={SESSION_FILTER: None}, properties={"com.microsoft:timeout": uint(0)}).drain()) == BODIES


@case("state", "list", "renew")
def bus_session(s, variant):
    s.fill_sessions("k{}", max_attempt_seconds=3600)
    connection, node = s.bus()
    connection.receiver(s.name, filters={SESSION_FILTER: "k0"}).receive()
    node("set-session-state", session_id="k0", session_state=BODIES[1])
    yield
    if variant == "state":
        assert node("get-session-state", session_id="k0")["session-state"] == BODIES[1]
    elif variant == "renew":
        assert node("renew-session-lock", session_id="k0")["expiration"] > time.time() * 1000
    else:
        reply = node("get-message-sessions", skip=int32(0), top=int32(100), last_updated_time=timestamp(253402300800000))
        assert sorted(reply["sessions-ids"]) == [f"k{n}" for n in range(COUNT)]


# -- SQS ------------------------------------------------------------------------------------------------------------------------------


@case(0, 20)
def sqs_receive(s, variant):
    s.fill()
    call = s.sqs()
    yield
    reply = call("ReceiveMessage", MaxNumberOfMessages=10, WaitTimeSeconds=variant, AttributeNames=["All"])
    assert [m["Body"] for m in reply["Messages"]] == TEXTS


@case("single", "batch", "late_deletion")
def sqs_visibility(s, variant):
    s.fill(**s.fatal)
    call = s.sqs()
    handles = [m["ReceiptHandle"] for m in call("ReceiveMessage", MaxNumberOfMessages=10)["Messages"]]
    entries = [{"Id": str(n), "ReceiptHandle": handle, "VisibilityTimeout": 0} for n, handle in enumerate(handles)]
    if variant == "late_deletion":
        call("ChangeMessageVisibilityBatch", Entries=entries)
    yield
    if variant == "single":
        for handle in handles:
            call("ChangeMessageVisibility", ReceiptHandle=handle, VisibilityTimeout=0)
    else:
        assert len(call("ChangeMessageVisibilityBatch" if variant == "batch" else "DeleteMessageBatch", Entries=entries)["Successful"]) == COUNT
    assert s.moved() == (0 if variant == "late_deletion" else COUNT)


@case("send", "receive")
def sqs_repeated(s, variant):
    call = s.sqs(FifoQueue="true", ContentBasedDeduplication="true", VisibilityTimeout="300")
    requests = {"send": lambda: call("SendMessage", MessageBody=TEXTS[0], MessageGroupId="g"),
                "receive": lambda: call("ReceiveMessage", ReceiveRequestAttemptId="a")["Messages"]}
    first = {name: request() for name, request in requests.items()}
    yield
    assert requests[variant]() == first[variant]


# -- Pub/Sub --------------------------------------------------------------------------------------------------------------------------


@case("immediate", "waiting", "stream")
def pubsub_pull(s, variant):
    subscription = s.subscription()
    yield
    if variant == "stream":
        assert texts(subscription.stream(stream_ack_deadline_seconds=300).take(COUNT)) == TEXTS
    else:
        assert texts(subscription.call("Pull", max_messages=10, return_immediately=variant == "immediate")["received_messages"]) == TEXTS


@case("unary", "first_request", "stream", "cancelled_stream")
def pubsub_nack(s, variant):
    subscription = s.subscription(enable_exactly_once_delivery=True)
    subscription.configure(**s.fatal)
    received = subscription.pull()
    stream = subscription.stream().call
    yield
    if variant == "unary":
        subscription.nack(*received)
    elif variant == "first_request":
        subscription.stream(modify_deadline_ack_ids=ack_ids(received), modify_deadline_seconds=[0] * COUNT)
    else:
        for ack_id in ack_ids(received):
            stream.send(modify_deadline_ack_ids=[ack_id], modify_deadline_seconds=[0])
        if variant == "stream":
            assert [stream.receive()["modify_ack_deadline_confirmation"]["ack_ids"][0] for _ in received] == ack_ids(received)
        else:
            eventually(s.moved)
            stream.cancel()
            eventually(lambda: s.moved() == COUNT)
    assert s.moved() == COUNT


@case("seek", "snapshot")
def pubsub_replay(s, variant):
    subscription = s.subscription(retain_acked_messages=True)
    if variant == "seek":
        subscription.ack(*subscription.pull())
    yield
    if variant == "seek":
        subscription.call("Seek", time={"seconds": 1})
    else:
        subscription.call("CreateSnapshot", name="projects/shop/snapshots/cold")
    assert texts(subscription.pull()) == TEXTS


# -- a consumer retries by publishing a copy, which must be matched with its original -------------------------------------------------


@case("amqp", "amqp_transaction", "bus", "sqs", "pubsub")
def republish(s, variant):
    text = variant + TEXTS[0]
    s.queue.put(retry_rejected=True, lease_seconds=300)
    s.queue.enqueue(text)
    s.queue.claim()
    subscription = s.subscription()
    yield
    if variant.startswith("amqp"):
        channel = s.channel()
        channel.confirm_delivery() if variant == "amqp" else channel.tx_select()
        channel.basic_publish("", s.name, text, pika.BasicProperties(headers={"retries": 1}))
        if variant == "amqp_transaction":
            channel.tx_commit()
    elif variant == "bus":
        s.bus()[0].sender(s.name).send(servicebus.message(text.encode(), properties={"retries": 1}))
    elif variant == "sqs":
        s.sqs()("SendMessage", MessageBody=text, MessageAttributes={"retries": {"DataType": "Number", "StringValue": "1"}})
    else:
        subscription.publish(text, attributes={"retries": "1"})
    assert s.queue.counts()["pending"] + subscription.queue.counts()["pending"] == COUNT + 1


@case("error_queue")
def republish_with_old_failure_headers(s, variant):
    text, headers = variant + TEXTS[0], {"NServiceBus.FailedQ": s.name}
    errors = s.queue.client.queue(f"{s.name}.errors")
    errors.put(error_queue=True)
    s.queue.put(lease_seconds=300)
    s.queue.enqueue(text, headers=headers)
    s.queue.client.queue("padding").enqueue("x" * 200_000)  # separates the history from the message
    s.queue.replay(s.queue.fail(s.queue.claim(), permanent=True)["id"])
    s.queue.claim()
    yield
    errors.enqueue(text, headers=headers)
    assert errors.counts()["pending"] == 1


@pytest.fixture(scope="module")
def prepared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cold")
    with contextlib.ExitStack() as stack:
        cold = ColdServer(lambda *flags, **options: stack.enter_context(Server(folder / "data", *flags, **options)), folder, amqp="127.0.0.1:0")
        cases = {name: function(Scene(cold, name, stack)) for name, function in CASES.items()}
        for steps in cases.values():
            next(steps)
            cold.client.queue("padding").enqueue(TEXTS[0])
        time.sleep(1)  # the server assumes that an AMQP delivery stays cached for this long
        cold.evict()
        yield cold, cases


@pytest.mark.parametrize("name", CASES)
def test_request(prepared, name):
    cold, cases = prepared
    if name.startswith("republish"):  # the first copy reads the originals of all cases
        cold.evict()
    cold.log.write_text("")
    cold.read_before = cold.bytes_read()
    next(cases[name], None)
    cold.assert_read_in_background()
