"""The parts of the message model that client libraries hide: exact bytes, repeated names, null and binary values, and limits."""
import json
import struct

import pytest

from lib import amqp_raw as wire
from matrix.adapters import Amqp, Http, Sqs, b64
from matrix.cell import Cell, Node
from matrix.places import PLACES

# name, AMQP encoding, HTTP type and value, SQS type and value (None: SQS omits it)
HEADERS = [
    (b"z", b"S" + wire.long("first"), "string", "first", ("String", "first")),
    (b"price", b"D\2" + struct.pack(">i", 150), "decimal", "1.50", ("Number", "1.50")),
    (b"z", b"S" + wire.long("second"), "string", "second", None),
    (b"small", b"D\3" + struct.pack(">i", -5), "decimal", "-0.005", ("Number", "-0.005")),
    (b"", b"S" + wire.long("no name"), "string", "no name", None),
    (b"\xff\0", b"t\1", "boolean", True, None),
    (b"null", b"V", "null", None, None),
    (b"empty", b"x" + wire.long(""), "binary", {"base64": ""}, None),
    (b"bytes", b"x" + wire.long("text"), "binary", {"base64": b64(b"text")}, ("Binary", b64(b"text"))),
    (b"latin", b"S" + wire.long(b"\xfc"), "string", {"base64": b64(b"\xfc")}, ("Binary", b64(b"\xfc"))),
    (b"i", b"I" + struct.pack(">i", -1), "int32", -1, ("Number", "-1")),
    (b"l", b"l" + struct.pack(">q", -2**63), "int64", -2**63, ("Number", str(-2**63))),
    (b"f", b"f" + struct.pack(">f", 0.5), "float", 0.5, ("Number", "0.5")),
    (b"d", b"d" + struct.pack(">d", float("-inf")), "double", "-Infinity", None),
    (b"when", b"T" + struct.pack(">q", 1700000000), "timestamp", 1700000000, ("Number", "1700000000")),
    (b"list", b"A" + wire.long(b"Vt\0"), "array", [{"type": "null", "value": None}, {"type": "boolean", "value": False}],
     ("String", "[null,false]")),
    (b"table", b"F" + wire.table([("base64", b"S" + wire.long("AA=="))]), "table", [{"name": "base64", "type": "string", "value": "AA=="}],
     ("String", '{"base64":"AA=="}')),
]
TABLE = wire.table([row[:2] for row in HEADERS])
HEADER_LIST = [{"name": name.decode() if name.isascii() else {"base64": b64(name)}, "type": kind, "value": value}
               for name, _, kind, value, _ in HEADERS]


@pytest.fixture
def c(node, spare):
    return Cell(node, spare, Http, Http, PLACES[0])


def enqueue(c, expect=201, **fields):
    return c.node.call("POST", f"/queues/{c.queue}/messages", {"payload": "", **fields}, expect=[expect])


def migrate(c):
    """Dead-letters the message, moves it to the other server and redrives it there."""
    c.exhaust()
    exported = c.node.cli("export", c.queue)
    c.switch_server()
    c.create()
    c.node.cli("import", "-", "--yes", stdin=exported)
    c.run_job("/redrives")


def publish_table(c, table, body=b""):
    raw = wire.AmqpRaw(c.node.server).login().channel()
    with raw.s:
        raw.send(wire.publish(1, key=c.queue), wire.content_header(1, len(body), 0x3000, table + b"\2"),
                 wire.frame(wire.BODY, 1, body) if body else b"", wire.qos(1, 0))
        raw.method(60, 11)


def send_all_types(c, protocol):
    """The payload is unique. On the test clock, the import could otherwise take it for another test's message with the same id."""
    if protocol is Http:
        enqueue(c, payload=c.queue, header_list=HEADER_LIST)
    else:
        publish_table(c, TABLE, c.queue.encode())
    migrate(c)


@pytest.mark.parametrize("producer", [Http, Amqp])
def test_http_reads_every_header_type(c, producer):
    send_all_types(c, producer)
    m = c.consume().receipt
    assert m["header_list"] == HEADER_LIST
    assert (m["headers"]["z"], m["headers"]["price"]) == ("first", 1.5)


@pytest.mark.parametrize("producer", [Http, Amqp])
def test_amqp_reads_every_header_type(c, producer):
    send_all_types(c, producer)
    raw = wire.AmqpRaw(c.node.server).login().channel()
    with raw.s:
        raw.send(wire.get(1, c.queue, no_ack=True))
        raw.method(60, 71)
        assert raw.frame()[2][12:] == b"\x30\0" + TABLE + b"\2"


@pytest.mark.parametrize("producer", [Http, Amqp])
def test_sqs_reads_every_header_that_it_can_represent(c, producer):
    send_all_types(c, producer)
    attributes = c.node.adapter(Sqs).receive(c.queue).native["MessageAttributes"]
    assert {name: (a["DataType"], a.get("StringValue", a.get("BinaryValue"))) for name, a in attributes.items()} == {
        name.decode(): expected for name, *_, expected in HEADERS if expected}


@pytest.mark.parametrize("fields", [
    {}, {"key": "text"}, {"key_base64": ""}, {"key_base64": b64(b"\xff" * 255)}, {"payload_null": True},
    {"payload": None, "payload_base64": "/w=="}, {"headers": {"b": None, "a": ""}, "payload_null": True}], ids=lambda f: "+".join(f))
def test_null_empty_and_binary_keys_and_payloads_stay_distinct(c, fields):
    enqueue(c, **fields)
    migrate(c)
    m = c.consume().receipt
    assert {k: v for k, v in m.items() if k.startswith(("key", "payload", "header"))} == {"payload": "", **fields}


@pytest.mark.parametrize("key", [b"k" * 256, b"\xff" * 40_001], ids=["text", "binary"])
def test_long_keys_and_header_names_are_preserved(c, key):
    headers = [{"name": name, "type": "string", "value": "v"} for name in ("n" * 256, "", {"base64": b64(b"\xff" * 9000)}, "n" * 256)]
    enqueue(c, key_base64=b64(key), header_list=headers)
    migrate(c)
    c.node.restart()
    m = c.consume().receipt
    assert (m.get("key_base64") or b64(m["key"].encode()), m["header_list"]) == (b64(key), headers)


def test_long_keys_order_by_all_their_bytes(c):
    c.configure(order="block")
    for payload in ("a1", "a2", "b1"):
        enqueue(c, payload=payload, key_base64=b64(bytes(999) + payload[0].encode()))
    assert (c.receive().body, c.drain()) == ("a1", ["b1"])


@pytest.mark.parametrize("consumer", [Amqp, Sqs])
def test_a_long_header_name_is_masked_and_omitted_where_it_does_not_fit(c, consumer):
    c.configure(mask=["header.n*"])
    m = enqueue(c, header_list=[{"name": "n" * 300, "value": "secret"}, {"name": "a", "value": "b"}], properties={"message_id": "m"})
    assert c.node.call("GET", f"/messages/{m['id']}")["header_list"][0] == {"name": "n" * 300, "type": "string", "value": "[masked]"}
    c.consumer = consumer
    delivery = c.consume()
    assert (delivery.properties, delivery.headers) == ({"message_id": "m"}, {"a": "b"})


def test_a_binary_key_orders_messages_across_protocols(c):
    c.configure(order="block")
    enqueue(c, payload="first", key_base64=b64(b"\xff"))
    c.node.adapter(Amqp).send(c.queue, "second", key=b"\xff")
    first = c.receive()
    assert c.drain() == []
    c.worker.ack(c.queue, first)
    assert c.drain() == ["second"]


@pytest.mark.parametrize("payload", ["", "text"])
def test_an_edit_replaces_a_null_payload(c, payload):
    m = enqueue(c, payload_null=True)
    c.exhaust()
    copy = c.node.call("POST", f"/queues/{c.queue}/messages/{m['id']}/edit", {"payload": payload})
    assert copy["payload"] == payload and "payload_null" not in copy


def test_a_batch_keeps_the_metadata_of_each_message(c):
    c.node.call("POST", f"/queues/{c.queue}/messages",
                [{"payload": "", "properties": {"message_id": str(i)}, "headers": {"n": i}} for i in range(50)])
    c.consumer = Amqp
    for i in range(50):
        delivery = c.consume()
        assert (delivery.properties, delivery.headers) == ({"message_id": str(i)}, {"n": i})


def test_sqs_attributes_beyond_the_http_header_limit_can_be_imported(c):
    c.producer = c.consumer = Sqs
    c.send("x", headers={"large": "y" * 100_000})
    migrate(c)
    assert c.consume().headers == {"large": "y" * 100_000}


@pytest.mark.parametrize("values, shown", [(1024, 1024), (1025, 0)])
def test_a_list_of_too_many_values_is_not_expanded(c, values, shown):
    publish_table(c, wire.table([("a", b"V")] * values))
    assert len(c.consume().receipt.get("header_list", [])) == shown


def test_a_mask_hides_every_value_of_a_repeated_header(c):
    c.configure(mask=["header.z"])
    shown = c.node.call("GET", f"/messages/{enqueue(c, header_list=HEADER_LIST)['id']}")
    assert [h["value"] for h in shown["header_list"] if h["name"] == "z"] == ["[masked]"] * 2


def nested(depth):
    return {"type": "array", "value": [nested(depth - 1)] if depth > 1 else []}


def test_the_deepest_list_can_be_imported(c):
    enqueue(c, header_list=[{"name": "a", **nested(31)}])
    migrate(c)
    assert c.consume().receipt["header_list"] == [{"name": "a", **nested(31)}]


@pytest.mark.parametrize("fields, wrong", [
    ({"header_list": {}}, "header_list"), ({"header_list": [1]}, "header_list"), ({"header_list": [], "headers": {}}, "header_list"),
    ({"header_list": [{"name": "a", "value": "x" * 65536}]}, "header_list"),
    ({"header_list": [{"name": "a", "value": ""}] * 1025}, "header_list"),
    ({"header_list": [{"name": "a", "type": "table", "value": [{"name": "a" * 256, "value": ""}]}]}, "header_list[0].value[0].name"),
    ({"header_list": [{"value": ""}]}, "header_list[0].name"),
    ({"header_list": [{"name": "a", "type": "money", "value": ""}]}, "header_list[0].type"),
    *(({"header_list": [{"name": "a", **item}]}, "header_list[0].value") for item in [
        {}, nested(32), {"type": "int32", "value": 2**31}, {"type": "float", "value": 1e39}, {"type": "null", "value": 0},
        {"type": "binary", "value": {"base64": "A"}},
        *({"type": "decimal", "value": v} for v in (1.5, "", "-", "1.", ".5", "1.2.3", "1e3", "21474836.48", "0." + "0" * 256))]),
    ({"properties": []}, "properties"), ({"properties": {"message_id": "x" * 256}}, "properties.message_id"),
    ({"properties": {"user_id": "admin"}}, "properties.user_id"),
    ({"key": "a", "key_base64": ""}, "key_base64"), ({"key_base64": "A"}, "key_base64"), ({"key_base64": b64(bytes(49153))}, "key_base64"),
    ({"payload": "x", "payload_null": True}, "payload_null")])
def test_invalid_metadata_is_refused(c, fields, wrong):
    assert enqueue(c, expect=422, **fields)["errors"][0]["field"].startswith(wrong)


def show(c, *args):
    return json.loads(c.node.cli("show", *args))["message"]


def test_show_takes_any_message_id_literally(c):
    for message_id in ('a "b" *', 'a "b" c', "1"):
        c.node.cli("enqueue", c.queue, message_id, "--message-id", message_id)
    assert show(c, 'a "b" *')["payload"] == 'a "b" *'
    assert show(c, c.queue, "1", "--message-id")["payload"] == "1"
    c.node.cli("show", "another-queue", "1", "--message-id", expect=4)


def test_show_searches_every_page_and_picks_the_newest_match(c):
    ids = c.node.call("POST", f"/queues/{c.queue}/messages", [{"payload": "", "properties": {"message_id": "again"}}] * 250)["ids"]
    assert show(c, c.queue, "again")["id"] == ids[-1]


def test_show_finds_a_discarded_message(c):
    c.send("x", properties={"message_id": "gone"})
    c.exhaust()
    c.run_job("/discards", why="obsolete")
    assert show(c, c.queue, "gone")["status"] == "discarded"


def test_copies_from_a_topic_keep_their_metadata_and_share_an_id(c):
    channel = c.node.adapter(Amqp).channel
    channel.exchange_declare(c.queue, "fanout")
    cells = [Cell(c.node, c.spare, Http, Amqp, PLACES[0]) for _ in range(2)]
    for cell in cells:
        channel.queue_bind(cell.queue, c.queue)
    ids = c.node.call("POST", f"/topics/{c.queue}/messages", [
        {"payload": "plain", "headers": {"a": 1}}, {"payload": "named", "properties": {"message_id": "m"}}])["ids"]
    for cell in cells:
        _, plain, _ = channel.basic_get(cell.queue, auto_ack=True)
        assert (plain.delivery_mode, plain.headers) == (2, {"a": 1})
        assert cell.exhaust().properties == {"message_id": "m"}
        assert [len(cell.letters(f"publish_id:{n}")) for n in ids] == [0, 1]


def test_an_sqs_message_id_survives_renumbering_by_an_import(start):
    c = Cell(Node(start()), Node(start()), Sqs, Sqs, PLACES[0])
    c.spare.adapter(Http).send("other", "has the same id")
    c.node.advance(1)
    logged = c.worker.call("SendMessage", QueueUrl=c.queue, MessageBody="wanted")["MessageId"]
    migrate(c)
    assert c.exhaust().native["MessageId"] == logged
    [letter] = c.letters(f"message_id:{logged}")
    assert show(c, logged)["id"] == letter["id"] != letter["origin_id"]


def test_narrow_integers_can_keep_their_types(start):
    c = Cell(Node(start("--amqp-integers", "keep", amqp="127.0.0.1:0")), Node(start(amqp="127.0.0.1:0")), Http, Http, PLACES[0])
    table = wire.table([(letter, letter.encode() + b"\xff" * size) for letter, size in dict(b=1, B=1, s=2, u=2, i=4).items()])
    publish_table(c, table)
    migrate(c)
    [m] = c.node.call("GET", f"/queues/{c.queue}/messages")["messages"]
    assert m["headers"] == {"b": -1, "B": 255, "s": -1, "u": 65535, "i": 2**32 - 1}
    raw = wire.AmqpRaw(c.node.server).login().channel()
    with raw.s:
        raw.send(wire.get(1, c.queue, no_ack=True))
        raw.method(60, 71)
        assert raw.frame()[2][12:] == b"\x30\0" + table + b"\2"
