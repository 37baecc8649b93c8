"""The OTLP/HTTP receiver, with small records of its own. tests/libraries/opentelemetry runs real workers."""
import gzip
import itertools
import json
import os
import socket
import struct
import uuid

import pika
import pytest

from lib import otlp, sqs
from lib.access import GUEST, ROLES, SERVER_TOKEN, grant
from lib.client import T0, Client, at
from lib.observe import eventually, metric
from lib.otlp import attributes, logs, traces
from lib.server import Server

JSON, PROTOBUF = "application/json", "application/x-protobuf"
names = (f"otlp-{n}" for n in itertools.count())

PYTHON_ERROR = {"exception.type": "CardError", "exception.message": "declined", "exception.stacktrace": """\
Traceback (most recent call last):
  File "/srv/shop/billing.py", line 12, in charge
    raise CardError("declined")
billing.CardError: declined
"""}


def java_error(*wrappers):
    chain = [f"{wrapper}: listener failed\n\tat org.springframework.Invoker.invoke(Invoker.java:40)\nCaused by: " for wrapper in wrappers]
    return {"exception.type": wrappers[0], "exception.message": "listener failed", "exception.stacktrace":
            "".join(chain) + "shop.StockException: sold out\n\tat shop.Stock.take(Stock.java:7)\n\t... 3 more\n"}


def plain_error(message):
    return {"exception.type": "Oops", "exception.message": message, "exception.stacktrace": "unknown"}


def span(pairs=None, error=None, **fields):
    events = [{"name": "exception", "attributes": attributes(error)}] if error else []
    return {"traceId": os.urandom(16).hex(), "spanId": os.urandom(8).hex(), "kind": otlp.CONSUMER, "attributes": attributes(pairs or {}),
            "events": events, **fields}


def log(error, within=None, body="failed", **fields):
    context = {name: within[name] for name in ("traceId", "spanId")} if within else {}
    return {"body": {"stringValue": body}, "attributes": attributes(error), **context, **fields}


class Exporter:
    def __init__(self, client, content_type):
        self.client, self.content_type = client, content_type

    def post(self, path, body, **headers):
        token = {"Authorization": f"Bearer {self.client.token}"} if self.client.token else {}
        return self.client.raw("POST", path, body, {"Content-Type": self.content_type, **token,
                                                    **{name.replace("_", "-"): value for name, value in headers.items()}})

    def __call__(self, *requests):
        for request in requests:
            reply = self.post("/v1/traces" if "resourceSpans" in request else "/v1/logs", otlp.encode(request, self.content_type))
            assert (reply.status, reply.type(), reply.body) == (200, self.content_type, b"{}" if self.content_type == JSON else b"")


class Letter:
    """A message that an AMQP consumer has rejected."""

    def __init__(self, admin, channel, message_id=None, queue=None, headers=None):
        self.queue = admin.queue(queue or next(names))
        self.message_id = str(uuid.uuid4()) if message_id is None else message_id
        self.key = {"messaging.message.id": self.message_id}
        if queue is None:
            channel.queue_declare(self.queue.name, durable=True)
            channel.basic_publish("", self.queue.name, "x", pika.BasicProperties(message_id=self.message_id or None, headers=headers))
        channel.basic_reject(channel.basic_get(self.queue.name)[0].delivery_tag, requeue=False)
        eventually(self.queue.letters)
        self.id = self.queue.letters()[0]["id"]

    def read(self):
        return self.queue.read(self.id)

    def error(self):
        """Waits for a reported error, and returns its class and message."""
        eventually(lambda: not self.is_unchanged())
        letter = self.read()
        return letter["error_class"], letter["last_error"]

    def is_unchanged(self):
        return self.read()["last_error"] == "rejected"


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("otlp") / "data", "--token", SERVER_TOKEN, *GUEST, amqp="127.0.0.1:0") as server:
        client = Client(server, now=T0, token=SERVER_TOKEN)
        client.get("/queues")
        client.now = None  # the test clock stands still until a test moves it
        yield client


@pytest.fixture(scope="module")
def channel(admin):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", admin.server.amqp_port, heartbeat=0)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


@pytest.fixture
def dead(admin, channel):
    return lambda **options: Letter(admin, channel, **options)


@pytest.fixture(params=[JSON, PROTOBUF], ids=["json", "protobuf"])
def export(request, admin):
    return Exporter(admin, request.param)


def counters(client):
    """Returns a function that gives the receiver's counters that have risen since this call."""
    def read():
        lines = [line.split() for line in client.get("/metrics").body.decode().splitlines() if line.startswith("nixie_otlp_")]
        return {name.removeprefix("nixie_otlp_").removesuffix("_total"): int(value) for name, value in lines if name.endswith("_total")}

    before = read()
    return lambda prefix="errors_": {name.removeprefix(prefix): value - before[name] for name, value in read().items()
                                     if name.startswith(prefix) and value > before[name]}


CARD_ERROR, STOCK_ERROR = ("billing.CardError", "declined"), ("shop.StockException", "sold out")


# -- joins --------------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("attribute", ["messaging.message.id", "messaging.message_id"])
def test_a_span_event_gives_the_root_cause(admin, export, dead, attribute):
    letter = dead()
    export(traces(span({attribute: letter.message_id}, java_error("org.springframework.ListenerException")),
                  resource={"service.version": "1.4.2", "host.name": "host-1"}))
    assert letter.error() == STOCK_ERROR
    found = letter.read()
    assert found["detail"].startswith("org.springframework.ListenerException") and found["death"]["worker_version"] == "1.4.2"
    cause = admin.group(found["death"]["group"])
    assert cause["title"].endswith("StockException: sold out") and "take" in cause["culprit"]


@pytest.mark.parametrize(("resource", "worker"), [({"host.name": "host-1"}, "host-1"),
                                                  ({"host.name": "host-1", "service.instance.id": "pod-7"}, "pod-7")])
def test_the_resource_names_the_worker(export, dead, resource, worker):
    letter = dead()
    export(traces(span(letter.key, PYTHON_ERROR), resource=resource))
    assert letter.error() == CARD_ERROR and letter.read()["death"]["worker"] == worker


@pytest.mark.parametrize("order", [1, -1], ids=["log_first", "span_first"])
def test_a_log_meets_its_span_in_either_order(export, dead, order):
    letter = dead()
    consumer = span(letter.key)
    export(*[logs(log(PYTHON_ERROR, consumer)), traces(consumer)][::order])
    assert letter.error() == CARD_ERROR


def test_a_span_without_an_id_is_joined_by_its_parent(export, dead):
    trace, parent, sibling = os.urandom(16).hex(), os.urandom(8).hex(), os.urandom(8).hex()
    letter, other = (dead(message_id="", headers={"traceparent": f"00-{trace}-{span_id}-01"}) for span_id in (parent, sibling))
    export(traces(span({}, PYTHON_ERROR, traceId=trace.upper(), parentSpanId=parent)))
    assert letter.error() == CARD_ERROR and other.is_unchanged()


@pytest.mark.parametrize(("logger", "body", "has_data"), [
    ("celery.app.trace", "Task failed", True),
    ("io.awspring.cloud.sqs.listener.sink.Sink", "Error processing message {}.", False),
    ("callback-exceptions", "Message (id={}, ack_id=7)'s callback threw exception", False),
])
def test_only_a_frameworks_log_can_name_a_message(export, dead, logger, body, has_data):
    task_id = str(uuid.uuid4())
    letter = dead(message_id="", headers={"lang": "py", "task": "shop.charge", "id": task_id}) if has_data else dead()

    def record(error):
        return log({**error, **({"data": {"name": "charge", "id": task_id}} if has_data else {})}, body=body.format(letter.message_id))

    export(logs(record(plain_error("unrelated")), logger="shop"), logs(record(PYTHON_ERROR), logger=logger))
    assert letter.error() == CARD_ERROR


def test_nothing_is_joined_by_guessing(admin, export, dead):
    trace, parent = os.urandom(16).hex(), os.urandom(8).hex()
    letter = dead(headers={"traceparent": f"00-{trace}-{parent}-01"})
    risen = counters(admin)
    receive = span(letter.key, PYTHON_ERROR, kind=otlp.CLIENT, traceId=trace, parentSpanId=parent)
    export(
        traces(receive,
               span({**letter.key, "messaging.batch.message_count": 3}, PYTHON_ERROR, traceId=trace, parentSpanId=parent),
               span({**letter.key, "messaging.operation.type": "receive"}, PYTHON_ERROR),
               span({}, PYTHON_ERROR, traceId=trace),
               span({"messaging.message.id": letter.message_id + "x" * 255}, PYTHON_ERROR),
               span(letter.key, status={"code": 2, "message": "nack called"})),
        logs(log(PYTHON_ERROR, receive), log(PYTHON_ERROR, traceId=trace), log(PYTHON_ERROR), log({})),
        logs(log(PYTHON_ERROR, body=f"Error processing message {letter.message_id}; another."), logger="io.awspring.cloud.sqs.Sink"))
    assert risen("") == {"spans": 6, "consumer_spans": 5, "log_records": 5, "errors_without_id": 4, "errors_without_span": 3}
    assert letter.is_unchanged()


@pytest.mark.parametrize("order", list(itertools.permutations(range(3))), ids=str)
def test_three_records_of_one_failure_count_once(admin, dead, order):
    letter, risen = dead(), counters(admin)
    consumer = span(letter.key, java_error("org.springframework.ListenerException"))
    requests = [traces(consumer),
                logs(log(java_error("org.springframework.RetryException", "org.springframework.ListenerException"), consumer)),
                logs(log(java_error("org.springframework.ListenerException"), consumer, eventName="messaging.process.exception"))]
    Exporter(admin, PROTOBUF)(*(requests[i] for i in order))
    assert letter.error() == STOCK_ERROR and risen() == {"reported": 1, "duplicate": 2}
    assert [group["count"] for group in letter.queue.groups() if group["count"]] == [1]


def test_the_exception_that_ended_the_span_outranks_logged_ones(export, dead):
    by_event, by_log_event, by_time = dead(), dead(), dead()
    first, second, third = span(by_event.key, PYTHON_ERROR), span(by_log_event.key), span(by_time.key)
    handled = plain_error("handled")
    export(logs(log(handled, first), log(PYTHON_ERROR, second, eventName="messaging.process.exception"), log(handled, second),
                log(PYTHON_ERROR, third, timeUnixNano=str(2**62)), log(handled, third, timeUnixNano=str(2**61))),
           traces(first, second, third), logs(log(handled, first)))
    assert by_event.error() == by_log_event.error() == by_time.error() == CARD_ERROR


def test_the_best_log_of_a_request_wins_after_its_span(export, dead):
    by_log_event, by_time, by_position = letters = dead(), dead(), dead()
    first, second, third = spans = [span(letter.key) for letter in letters]
    handled = plain_error("handled")
    export(traces(*spans),
           logs(log(handled, first), log(handled, second, timeUnixNano=str(2**61)), log(handled, third),
                log(PYTHON_ERROR, first, eventName="messaging.process.exception"), log(PYTHON_ERROR, second, timeUnixNano=str(2**62)),
                log(PYTHON_ERROR, third), log(handled, second, timeUnixNano=str(2**60))))
    assert by_log_event.error() == by_time.error() == by_position.error() == CARD_ERROR


def test_a_logged_warning_is_not_a_failure(export, dead):
    letter = dead()
    consumer = span(letter.key)
    export(logs(log(plain_error("handled"), consumer, severityNumber=otlp.WARN)), traces(consumer),
           logs(log(PYTHON_ERROR, consumer, severityNumber=otlp.ERROR)))
    assert letter.error() == CARD_ERROR


def celery_log(error, task_id, within):
    """Celery logs a rejection as a warning, and adds no event to the span."""
    return logs(log({**error, "data": {"id": task_id}}, within, severityNumber=otlp.WARN), logger="celery.app.trace")


@pytest.mark.parametrize("order", [(0, 1, 2), (1, 0, 2), (1, 2, 0), (2, 1, 0)], ids=str)
def test_a_frameworks_log_outranks_the_applications(admin, dead, order):
    letter, risen = dead(), counters(admin)
    consumer = span(letter.key)
    requests = [logs(log(plain_error("handled"), consumer)), celery_log(PYTHON_ERROR, letter.message_id, consumer), traces(consumer)]
    Exporter(admin, PROTOBUF)(*(requests[i] for i in order))
    assert letter.error() == CARD_ERROR and risen() == {"reported": 1, "duplicate": 1}


@pytest.mark.parametrize("order", [1, -1], ids=["log_first", "span_first"])
def test_a_frameworks_log_keeps_its_id_within_another_messages_span(admin, dead, order):
    outer, inner = dead(), dead()
    consumer = span(outer.key)
    Exporter(admin, PROTOBUF)(*[celery_log(PYTHON_ERROR, inner.message_id, consumer), traces(consumer)][::order],
                              logs(log(plain_error("outer"), consumer)))
    assert inner.error() == CARD_ERROR and outer.error() == ("Oops", "outer")


def test_a_logged_error_does_not_follow_a_forwarded_message(admin, channel, dead):
    forwarded, origin = dead(), next(names)
    channel.queue_declare(origin, durable=True)
    succeeded, failed = (span({**forwarded.key, "messaging.destination.name": name}) for name in (origin, forwarded.queue.name))
    Exporter(admin, PROTOBUF)(logs(log(plain_error("handled"), succeeded), log(PYTHON_ERROR, failed)), traces(succeeded, failed))
    assert forwarded.error() == CARD_ERROR


def test_a_span_with_several_links_is_a_batch(export, dead):
    trace, parent = os.urandom(16).hex(), os.urandom(8).hex()
    letter = dead(message_id="", headers={"traceparent": f"00-{trace}-{parent}-01"})
    links = [{"traceId": trace, "spanId": os.urandom(8).hex()} for _ in range(2)]
    export(traces(span({}, plain_error("batch"), traceId=trace, parentSpanId=parent, links=links),
                  span({}, PYTHON_ERROR, traceId=trace, parentSpanId=parent, links=links[:1])))
    assert letter.error() == CARD_ERROR


def test_the_destination_decides_between_equal_ids(export, dead):
    other = dead()
    letter = dead(message_id=other.message_id)
    export(traces(span({**letter.key, "messaging.destination.name": letter.queue.name}, PYTHON_ERROR)))
    assert letter.error() == CARD_ERROR and other.is_unchanged()


def test_a_numeric_amqp_id_is_not_taken_for_the_servers_own(export, dead):
    other = dead()
    letter = dead(message_id=str(other.id))
    export(traces(span({**letter.key, "messaging.system": "rabbitmq"}, PYTHON_ERROR)))
    assert letter.error() == CARD_ERROR and other.is_unchanged()


def test_a_kafka_span_does_not_match_a_message_of_this_server(export, dead):
    letter = dead()
    export(traces(span({**letter.key, "messaging.system": "kafka"}, plain_error("in Kafka"))))
    export(traces(span({**letter.key, "messaging.system": "rabbitmq"}, PYTHON_ERROR)))
    assert letter.error() == CARD_ERROR


def test_a_routing_key_does_not_decide_between_copies_but_a_token_does(admin, channel, dead):
    first, second, message_id = next(names), next(names), str(uuid.uuid4())
    for name in (first, second):
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, "amq.direct", first)
    channel.basic_publish("amq.direct", first, "x", pika.BasicProperties(message_id=message_id))
    other, letter = (dead(queue=name, message_id=message_id) for name in (first, second))
    pairs = {**letter.key, "messaging.system": "rabbitmq", "messaging.destination.name": first}
    Exporter(admin, PROTOBUF)(traces(span(pairs, plain_error("ambiguous"))))
    Exporter(grant(admin, "report", queues=[second]), PROTOBUF)(traces(span(pairs, PYTHON_ERROR)))
    assert letter.error() == CARD_ERROR and other.is_unchanged()


def test_an_error_waits_for_an_sqs_message_to_die(admin, export):
    name, client = next(names), sqs.connect(admin.server, aws_session_token=SERVER_TOKEN)
    queue = admin.queue(name)
    dead_url = client.create_queue(QueueName=f"{name}-dlq")["QueueUrl"]
    arn = client.get_queue_attributes(QueueUrl=dead_url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 1})
    url = client.create_queue(QueueName=name, Attributes={"RedrivePolicy": policy})["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="x")
    message, = client.receive_message(QueueUrl=url)["Messages"]
    export(traces(span({"messaging.system": "aws_sqs", "messaging.destination.name": name, "messaging.message.id": message["MessageId"]},
                       PYTHON_ERROR)))
    client.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
    client.receive_message(QueueUrl=url)
    eventually(lambda: [letter["error_class"] for letter in queue.letters()] == ["billing.CardError"])


def test_texts_are_repaired_and_shortened(export, dead):
    letter = dead()
    frames = "\tat org.springframework.Invoker.invoke(Invoker.java:40)\n" * 2000
    error = {"exception.stacktrace": f"org.springframework.ListenerException: failed\n{frames}Caused by: shop.StockException: caf\udce9\n"
                                     "\tat shop.Stock.take(Stock.java:7)\n"}
    export(traces(span(letter.key, error)))
    assert letter.error() == ("shop.StockException", "caf\ufffd") and "frames omitted" in letter.read()["detail"]


def test_an_exception_without_a_stack_trace_keeps_its_attributes(export, dead):
    letter, bare = dead(), dead()
    export(traces(span(letter.key, {"exception.type": "Oops", "exception.message": "no trace"}),
                  span(bare.key, {"exception.type": "Oops"})))
    assert letter.error() == ("Oops", "no trace") and bare.error() == ("Oops", "Oops")


# -- access -------------------------------------------------------------------------------------------------------------------


def test_a_token_needs_a_role_that_reports(admin):
    def status(client):
        return {Exporter(client, JSON).post(path, b"{}").status for path in ("/v1/traces", "/v1/logs")}

    assert status(Client(admin.server)) == status(Client(admin.server, token="wrong")) == {401}
    for role in sorted({*ROLES, "report"}):
        assert status(grant(admin, role)) == {200 if role in ("report", "consume", "admin") else 403}, role


def test_a_token_reaches_only_its_queues_and_its_own_records(admin, dead):
    own, foreign = dead(), dead()
    limited = Exporter(grant(admin, "report", queues=[own.queue.name]), PROTOBUF)
    consumer = span(foreign.key)
    Exporter(admin, PROTOBUF)(traces(consumer))
    limited(traces(span(foreign.key, PYTHON_ERROR),
                   span({**foreign.key, "messaging.system": "aws_sqs", "messaging.destination.name": foreign.queue.name}, PYTHON_ERROR)),
            logs(log(PYTHON_ERROR, consumer)), traces(span(own.key, PYTHON_ERROR)))
    assert own.error() == CARD_ERROR and foreign.is_unchanged()


# -- the protocol and its limits ----------------------------------------------------------------------------------------------


def test_a_large_chunked_gzip_request(export, dead):
    letter = dead()
    spans = [span({"messaging.message.id": os.urandom(100).hex()}) for _ in range(2100)]
    body = gzip.compress(otlp.encode(traces(*spans, span(letter.key, PYTHON_ERROR)), export.content_type), 1)
    reply = export.post("/v1/traces", (body[i:i + 50000] for i in range(0, len(body), 50000)), Content_Encoding="gzip")
    assert reply.status == 200 and letter.error() == CARD_ERROR


def test_json_may_have_unknown_members_nulls_and_plain_numbers(admin, dead):
    letter = dead()
    consumer = span(letter.key, PYTHON_ERROR, parentSpanId="", links=None, future={"a": [1]})
    consumer["attributes"] += [{"key": "messaging.batch.message_count", "value": {"intValue": 1}}, {"key": "empty", "value": None}]
    reply = Exporter(admin, "Application/JSON; charset=utf-8").post("/v1/traces", b"\xef\xbb\xbf" + json.dumps(traces(consumer)).encode())
    assert reply.status == 200 and letter.error() == CARD_ERROR


def test_an_empty_request_succeeds(export):
    export({"resourceSpans": []}, {"resourceLogs": []})


def status_message(reply):
    if reply.type() == JSON:
        return reply.json["message"]
    assert reply.type() == PROTOBUF and reply.body[:2] == b"\x12" + bytes([len(reply.body) - 2])
    return reply.body[2:].decode()


REFUSALS = {
    "truncated": (PROTOBUF, lambda: otlp.protobuf(traces(span()))[:-1], {}, 400, "cannot read resourceSpans"),
    "short_id": (PROTOBUF, lambda: otlp.protobuf(traces(span(spanId="abcd"))), {}, 400, "cannot read spanId"),
    "base64_id": (JSON, lambda: json.dumps(traces(span(traceId="W47/95gDgQPSabYzgT/GDA=="))), {}, 400, "cannot read traceId"),
    "enum_name": (JSON, lambda: json.dumps(traces(span(kind="SPAN_KIND_CONSUMER"))), {}, 400, "cannot read kind"),
    "array": (JSON, lambda: "[]", {}, 400, "not an object"),
    "nesting": (JSON, lambda: "[" * 100000, {}, 400, "invalid JSON"),
    "not_gzip": (JSON, lambda: "{}", {"Content_Encoding": "gzip"}, 400, "not valid gzip"),
    "zstd": (PROTOBUF, lambda: "", {"Content_Encoding": "zstd"}, 415, "Content-Encoding"),
    "text": ("text/plain", lambda: "{}", {}, 415, "Content-Type"),
    "inflated": (PROTOBUF, lambda: gzip.compress(bytes(1 << 20)) * 1000, {"Content_Encoding": "gzip"}, 413, "inflated body"),
    "values": (JSON, lambda: "[" + "0," * 2000000 + "0]", {}, 413, "2000000 JSON values"),
    "records": (PROTOBUF, lambda: otlp.protobuf(traces({"kind": otlp.CONSUMER})) * 50001, {}, 413, "50000 consumer spans"),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_a_refusal_says_why(admin, case):
    content_type, body, headers, status, text = REFUSALS[case]
    risen = counters(admin)
    reply = Exporter(admin, content_type).post("/v1/traces", body(), **headers)
    assert reply.status == status and text in status_message(reply)
    assert risen("") == {"refused_requests": 1}


def test_other_methods_and_oversized_bodies_are_refused(admin):
    reply = admin.raw("GET", "/v1/logs", headers={"Authorization": f"Bearer {SERVER_TOKEN}"})
    assert (reply.status, reply.headers["Allow"]) == (405, "POST")
    assert Exporter(admin, PROTOBUF).post("/v1/logs", None, Content_Length=str(1 << 30)).status == 413


def test_waiting_records_are_bounded_in_memory_and_time(start):
    client = Client(start(), now=T0)
    export, risen = Exporter(client, PROTOBUF), counters(client)
    export(logs(*[log({"exception.stacktrace": "x" * 30000}, span()) for _ in range(300)]))
    dropped = risen()["dropped"]
    assert 0 < dropped < 100 and 7 << 20 < metric(client, "nixie_otlp_waiting_bytes") <= 8 << 20

    template = otlp.protobuf(traces(span({"messaging.message.id": "x" * 255, "messaging.destination": "y" * 255}, spanId="ab" * 8)))
    assert export.post("/v1/traces", b"".join(template.replace(b"\xab" * 8, os.urandom(8)) for _ in range(14000))).status == 200
    assert 0 < risen("spans_")["dropped"] < 3000 and risen() == {"dropped": dropped}

    client.now = at(300)
    eventually(lambda: risen() == {"dropped": dropped, "without_span": 300 - dropped})
    assert metric(client, "nixie_otlp_waiting_bytes") == 0


def test_senders_may_leave_and_the_server_may_stop_during_requests(start):
    server = start()
    body = gzip.compress(otlp.protobuf(traces(span({"messaging.message.id": "x"}))) * 10000)
    head = (f"POST /v1/traces HTTP/1.1\r\nHost: localhost\r\nContent-Type: {PROTOBUF}\r\nContent-Encoding: gzip\r\n"
            f"Content-Length: {len(body)}")

    def abandon_requests():
        for _ in range(5):
            with server.connect() as connection:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                connection.sendall(head.encode() + b"\r\n\r\n" + body)

    abandon_requests()
    Exporter(Client(server), PROTOBUF)(traces(span()))
    abandon_requests()
    server.stop()


def test_a_full_disk_asks_for_a_retry(start):
    client = Client(start("--segment-bytes", "1M", "--data-max-bytes", "6M", "--payload-max", "64K"))
    # Errors alone fill the disk only while compaction lags behind them.
    eventually(lambda: client.post("/queues/filler/messages", {"payload": "x" * 60000}).status == 507)
    export = Exporter(client, PROTOBUF)
    for _ in range(100):
        spans = [span({"messaging.message.id": str(uuid.uuid4())}, {"exception.stacktrace": "x" * 30000}) for _ in range(20)]
        reply = export.post("/v1/traces", otlp.protobuf(traces(*spans)))
        if reply.status != 200:
            break
    assert reply.status == 503 and reply.headers["Retry-After"] and "disk" in status_message(reply)
