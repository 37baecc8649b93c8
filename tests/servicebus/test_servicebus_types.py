"""Each type of header has one value for rules, filters and consumers, and keeps its type through an edit."""
import base64
import json
import struct
import uuid
from decimal import Decimal
from typing import Any, NamedTuple

import pika
import pytest
from proton import (
    UNDESCRIBED,
    Array,
    Data,
    Described,
    byte,
    char,
    decimal32,
    float32,
    int32,
    short,
    symbol,
    timestamp,
    ubyte,
    uint,
    ulong,
    ushort,
)

from lib import sqs
from lib.client import T0, encode
from lib.servicebus import APPLICATION_PROPERTIES, create_queue, dec, message, sections
from lib.servicebus_operations import Management

ID, OTHER_ID = uuid.UUID("5ec2e75e-c2e7-4ec2-a75e-c2e75ec2e701"), uuid.UUID(int=0xabcdef)
THIRD = "33.33333333333333333333333333333333"
MS = 1_700_000_000_123


def dotnet(name, value):
    return Described(symbol(f"com.microsoft:{name}"), value)


def date_time_offset(ms):
    return dotnet("datetime-offset", (ms + 62_135_596_800_000) * 10_000)


class Case(NamedTuple):
    sent: Any
    view: str  # the JSON in `headers`
    sql: str  # a true condition
    edit: str  # JSON that fits the type
    edited: Any
    term: str = ""  # a filter's value that matches, if the view is none


CASES = {
    "boolean": Case(True, "true", "= TRUE", "false", False),
    "ubyte": Case(ubyte(255), "255", "= 255", "7", ubyte(7)),
    "ushort": Case(ushort(65535), "65535", "= 65535", "7", ushort(7)),
    "uint": Case(uint(2**32 - 1), "4294967295", "= 4294967295", "7", uint(7)),
    "ulong": Case(ulong(5), "5", "= 5", "18446744073709551615", ulong(2**64 - 1)),
    "large_ulong": Case(ulong(2**64 - 1), "18446744073709551615", "> 1.8E19", "18446744073709551614", ulong(2**64 - 2)),
    "byte": Case(byte(-128), "-128", "= -128", "127", byte(127)),
    "short": Case(short(-2), "-2", "= -2", "-32768", short(-32768)),
    "int": Case(int32(-3), "-3", "= -3", "7", int32(7)),
    "long": Case(-2**63, "-9223372036854775808", "< 0", "7", 7),
    "float": Case(float32(0.5), "0.5", "= 0.5", "2", float32(2)),
    "double": Case(0.1, "0.1", "= 0.1", "2", 2.0),
    "decimal32": Case(dec("-1.50", 32), "-1.50", "= -1.5", "9999999", decimal32(0x6CB8967F)),
    "prefixed_decimal32": Case(decimal32(0x6CB8967F), "9999999", "= 9999999", "0.001", dec("0.001", 32)),
    "decimal64": Case(dec("21474836.48", 64), "21474836.48", "= 21474836.48", "1e3", dec("1e3", 64)),
    "decimal128": Case(dec("150.50"), "150.50", "> 100", THIRD, dec(THIRD), ">100"),
    "wide_decimal": Case(dec(THIRD), THIRD, "> 33.3", THIRD[:-1] + "4", dec(THIRD[:-1] + "4"), "33.3..33.4"),
    "whole_decimal": Case(dec("9007199254740993"), "9007199254740993", "= 9007199254740993", "2.50", dec("2.50")),
    "tiny_decimal": Case(dec("15e-300"), "15e-300", "= 1.5E-299", "0", dec("0"), "0..0.1"),
    "huge_decimal": Case(dec("1e6000"), '"1e6000"', "= '1e6000'", "1", dec("1")),
    "nan_decimal": Case(decimal32(0x7C000000), '"NaN"', "= 'NaN'", "1", dec("1", 32)),
    "char": Case(char("é"), '"é"', "= 'é'", '"€"', char("€")),
    "timestamp": Case(timestamp(MS), "1700000000", "= @time", "5", timestamp(5000)),
    "uuid": Case(ID, f'"{ID}"', f"= '{ID}'", f'"{str(OTHER_ID).upper()}"', OTHER_ID, "5ec2*"),
    "binary": Case(b"\xff", '{"base64":"/w=="}', "IS NOT NULL", '{"base64":"AA=="}', b"\0", None),
    "string": Case("Müller", '"Müller"', "= 'Müller'", '"b"', "b"),
    "symbol": Case(symbol("a"), '"a"', "= 'a'", '"b"', symbol("b")),
    "list": Case([uint(1), ID, timestamp(MS)], f'[1,"{ID}",1700000000]', "IS NOT NULL", f'[2,"{ID}",1700000000,3]',
                 [uint(2), ID, timestamp(MS), 3], "5ec2*"),
    "map": Case({symbol("k"): ubyte(1), 7: dec("1.5"), "gone": ID}, f'{{"k":1,"7":1.5,"gone":"{ID}"}}', "IS NOT NULL",
                '{"k":2,"7":1.5,"new":"x"}', {symbol("k"): ubyte(2), 7: dec("1.5"), "new": "x"}, None),
    "array": Case(Array(UNDESCRIBED, Data.TIMESTAMP, timestamp(MS), timestamp(1)), "[1700000000,0]", "IS NOT NULL", "[1700000000,2,3]",
                  Array(UNDESCRIBED, Data.TIMESTAMP, timestamp(MS), timestamp(2000), timestamp(3000)), "0"),
    "date_time_offset": Case(date_time_offset(MS), "1700000000", "= @time", "5", date_time_offset(5000)),
    "time_span": Case(dotnet("timespan", 900_000_000), "90000", "= @duration", "0.5", dotnet("timespan", 5000)),
    "uri": Case(dotnet("uri", "urn:a"), '"urn:a"', "= 'urn:a'", '"urn:b"', dotnet("uri", "urn:b")),
}
SENT = {name: case.sent for name, case in CASES.items()}
PARAMETERS = {"@time": {"timestamp_ms": MS}, "@duration": {"duration_ms": 90000}}


def typed(properties):
    """Text shows the types, which == ignores."""
    return {name: repr(value) for name, value in properties.items()}


def receive(amqp, queue):
    receiver = amqp.receiver(queue.name, delete=True)
    found = dict(sections(receiver.receive().encoded))[APPLICATION_PROPERTIES]
    receiver.close()
    return typed(found)


def dead_letter(amqp, queue, properties):
    amqp.sender(queue.name).send(message(b"{}", properties=properties))
    receiver = amqp.receiver(queue.name)
    receiver.receive().dead_letter()
    receiver.close()
    return queue.list(status="dead")[-1]


def import_letter(queue, members):
    letter = {"id": 1, "max_retries": 1, "reason": "permanent", "created_at": T0, "died_at": T0, **members}
    queue.client.take_in(queue.name, [letter], new_ids=True)
    return queue.list(status="dead")[0]


def json_object(members):
    return "{" + ",".join(f'"{name}":{text}' for name, text in members.items()) + "}"


def edit_headers(queue, letter, members):
    """Sends the numbers as they are written."""
    reply = queue.client.post(f"{queue.path}/messages/{letter['id']}/edit", data=f'{{"headers":{json_object(members)}}}'.encode())
    assert reply.status == 201, reply


def subscribe(http, topic, name, **binding):
    queue = create_queue(http, f"{topic}/Subscriptions/{name}")
    assert http.put(f"/topics/{topic}/subscriptions/{encode(queue.name)}", binding).status == 201
    return queue


def with_rule(http, topic, name, **rule):
    return subscribe(http, topic, name, rules=[{"name": "r", **rule}])


def without_messages(queues):
    return [name for name, queue in queues.items() if queue.counts()["pending"] == 0]


@pytest.fixture
def topic(http, name):
    assert http.put(f"/topics/{name}-topic", {"type": "fanout"}).status == 201
    return f"{name}-topic"


@pytest.fixture
def channel(broker):
    with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
        opened = connection.channel()
        opened.confirm_delivery()
        yield opened


def test_the_display_and_dead_letter_filters(amqp, http, queue):
    letter = dead_letter(amqp, queue, SENT)
    assert json_object({name: case.view for name, case in CASES.items()}).encode() in http.get(f"{queue.path}/messages/{letter['id']}").body
    assert [name for name, case in CASES.items()
            if case.term is not None and not queue.letters(f"header.{name}:{case.term or case.view}")] == []
    assert queue.letters("header.decimal128:<=100") == queue.letters("header.large_ulong:18446744073709551614") == []


def test_group_by_tells_decimals_apart(amqp, http, name):
    queue = create_queue(http, name, group_by="header.total")
    for total in ("1.25", "1.25", THIRD):
        dead_letter(amqp, queue, {"total": dec(total)})
    groups = queue.groups()
    assert sorted(g["count"] for g in groups) == [1, 2] and "1.25" in json.dumps(groups)


def test_sql_rules(amqp, http, topic):
    queues = {name: with_rule(http, topic, name, sql=f"[{name}] {case.sql}", parameters=PARAMETERS) for name, case in CASES.items()}
    none = with_rule(http, topic, "none", sql="decimal128 <= 100 OR wide_decimal <= 33.3 OR timestamp < @time", parameters=PARAMETERS)
    amqp.sender(topic).send(message(properties=SENT))
    assert without_messages({**queues, "none": none}) == ["none"]
    assert receive(amqp, queues["uuid"]) == typed(SENT)


def test_correlation_filters(amqp, http, topic):
    queues = {}
    for name, value in SENT.items():
        if name not in ("binary", "list", "map", "array"):
            queues[name] = subscribe(http, topic, name, rules=[])
            Management(amqp, queues[name].name)("add-rule", rule_name="r",
                                                rule_description={"correlation-filter": {"properties": {name: value}}})
    amqp.sender(topic).send(message(properties=SENT))
    assert without_messages(queues) == []


def test_subscription_filters_compare_the_text_that_a_subscriber_gets(amqp, http, topic):
    texts = {name: json.loads(case.view) if case.view[0] == '"' else case.view for name, case in CASES.items()} | {"binary": "/w=="}
    queues = {name: subscribe(http, topic, name, filter=f"attributes.{name} = {json.dumps(text)}") for name, text in texts.items()}
    amqp.sender(topic).send(message(properties=SENT))
    assert without_messages(queues) == []


def test_a_headers_exchange_and_an_amqp_0_9_1_consumer(amqp, channel, queue):
    expected = {"decimal128": Decimal("150.50"), "char": "é", "uuid": str(ID), "time_span": 90000, "whole_decimal": 9007199254740993}
    channel.exchange_declare(f"{queue.name}-x", "headers", durable=True)
    channel.queue_bind(queue.name, f"{queue.name}-x", "", {**expected, "decimal128": Decimal("150.5")})
    amqp.sender(f"{queue.name}-x").send(message(properties={**SENT, "decimal128": dec("150.51")}), message(properties=SENT))
    assert queue.counts()["pending"] == 1
    headers = channel.basic_get(queue.name, auto_ack=True)[1].headers
    assert headers.items() >= {**expected, "wide_decimal": THIRD, "large_ulong": str(2**64 - 1)}.items()


def receive_attributes(client, queue):
    url = client.get_queue_url(QueueName=queue.name)["QueueUrl"]
    attributes = client.receive_message(QueueUrl=url, MessageAttributeNames=["All"])["Messages"][0]["MessageAttributes"]
    return {name: (a["DataType"], a.get("StringValue")) for name, a in attributes.items()}


def test_an_sqs_consumer_gets_all_digits(broker, amqp, queue):
    numbers = ["decimal32", "decimal64", "decimal128", "wide_decimal", "large_ulong"]
    amqp.sender(queue.name).send(message(properties={name: SENT[name] for name in numbers}))
    assert receive_attributes(sqs.connect(broker), queue) == {name: ("Number", CASES[name].view) for name in numbers}


def test_rules_read_sqs_numbers_escapes_and_long_names(http, topic):
    long = "n" * 300
    conditions = {"number": "total > 150.4", "text": "label = '150.50'", "escape": "[ü-1] = 'é/'", "long": f"{long} = 1"}
    queues = {name: with_rule(http, topic, name, sql=sql) for name, sql in conditions.items()}
    headers = {"total": "150.50", "label": "150.50", "AWS.DataTypes": {"total": "Number.eur"}, "ü-1": "é/", long: 1}
    assert http.post(f"/topics/{topic}/messages", data=json.dumps({"payload": "x", "headers": headers}).encode()).status == 201
    assert without_messages(queues) == []


def test_an_action_keeps_types_and_drops_removed_values(amqp, http, topic):
    queue = with_rule(http, topic, "s", action="SET total = total * 2; SET wide = 1; SET wide = wide + 1; SET n = 3; REMOVE id")
    amqp.sender(topic).send(message(properties={"total": dec("1.25"), "wide": dec(THIRD), "kept": dec(THIRD), "n": ubyte(1), "id": ID}))
    assert queue.list(status="pending")[0]["headers"]["kept"] == float(THIRD)
    receiver = amqp.receiver(queue.name)
    received = receiver.receive()
    assert typed(received.properties) == typed({"total": dec("2.5"), "wide": dec("2"), "kept": dec(THIRD), "n": ubyte(3), "RuleName": "r"})
    received.dead_letter()
    assert ID.bytes not in base64.b64decode(queue.letters(exact="yes")[0]["envelope_base64"])


# -- edits ------------------------------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("mask", [[], ["header.uuid", "header.map.gone", "header.wide_decimal"]], ids=["plain", "masked"])
@pytest.mark.parametrize("how", ["headers", "patch", "redrive"])
def test_untouched_properties_are_unchanged(amqp, http, name, how, mask):
    queue = create_queue(http, name, mask=mask)
    letter = dead_letter(amqp, queue, SENT)
    patch = [{"op": "set", "path": "header.new", "value": 1}]
    if how == "headers":
        text = http.get(f"{queue.path}/messages/{letter['id']}").body.decode()
        start = text.index('"headers":') + len('"headers":')
        shown = text[start:json.JSONDecoder().raw_decode(text, start)[1]]
        assert http.post(f"{queue.path}/messages/{letter['id']}/edit", data=f'{{"headers":{shown[:-1]},"new":1}}}}'.encode()).status == 201
    elif how == "patch":
        queue.edit(letter, patch=patch)
    else:
        assert http.post("/redrives", {"queue": queue.name, "all": True, "patch": patch}).status in (201, 202)
    assert receive(amqp, queue) == typed({**SENT, "new": 1})


def test_a_changed_property_keeps_its_type(amqp, queue):
    edit_headers(queue, dead_letter(amqp, queue, SENT), {name: case.edit for name, case in CASES.items()})
    assert receive(amqp, queue) == typed({name: case.edited for name, case in CASES.items()})


def test_a_value_that_does_not_fit_gets_a_default_type(amqp, queue):
    changes = {"ubyte": int32(256), "byte": int32(128), "uint": -1, "decimal32": 1.2345678, "decimal128": "text", "char": "ab",
               "uuid": str(ID)[:-1] + "g", "symbol": "é", "timestamp": "now", "time_span": "1s", "map": 1, "array": ["a"]}
    queue.edit(dead_letter(amqp, queue, SENT), headers=changes)
    assert receive(amqp, queue) == typed({**changes, "decimal32": dec("1.2345678")})


def test_an_edit_leaves_no_old_value_in_the_envelope(amqp, queue):
    letter = dead_letter(amqp, queue, {"changed": ID, "removed": ID, "nested": {"a": ID, "b": uint(1)}, "kept": OTHER_ID})
    queue.edit(letter, headers={"changed": "x", "nested": {"b": 1}, "kept": str(OTHER_ID)})
    amqp.receiver(queue.name).receive().dead_letter()
    envelope = base64.b64decode(max(queue.letters(exact="yes"), key=lambda d: d["id"])["envelope_base64"])
    assert ID.bytes not in envelope and OTHER_ID.bytes in envelope


def test_a_changed_amqp_0_9_1_header_keeps_its_type(queue):
    def table(n):
        return b"".join(b"\1" + letter.encode() * 2 + struct.pack(">" + form, n) for letter, form in zip("bBsuIiT", "bBhHiIq", strict=True))

    def envelope(entries):
        return base64.b64encode(b"\2\0\x20\0" + struct.pack(">I", len(entries)) + entries).decode()

    letter = {"payload": "x", "headers": {**dict.fromkeys("bBsuIiT", 1), "d": 1.5},
              "envelope_base64": envelope(table(1) + b"\1dD\1\0\0\0\x0f")}
    queue.edit(import_letter(queue, letter), headers={**dict.fromkeys("bBsuIiT", 100), "d": 2.25})
    queue.fail(queue.claim(), permanent=True)
    assert max(queue.letters(exact="yes"), key=lambda d: d["id"])["envelope_base64"] == envelope(table(100) + b"\1dD\2\0\0\0\xe1")


def test_an_sqs_attribute_keeps_its_type_while_the_value_fits(broker, queue):
    client = sqs.connect(broker)
    client.send_message(QueueUrl=client.get_queue_url(QueueName=queue.name)["QueueUrl"], MessageBody="x", MessageAttributes={
        name: {"DataType": "Number.eur", "StringValue": "1.50"} for name in ("kept", "number", "text")})
    queue.fail(queue.claim(), permanent=True)
    queue.edit(queue.list(status="dead")[0],
               patch=[{"op": "set", "path": "header.number", "value": 2}, {"op": "set", "path": "header.text", "value": "free"}])
    assert receive_attributes(client, queue) == {"kept": ("Number.eur", "1.50"), "number": ("Number.eur", "2"), "text": ("String", "free")}


# -- stored and deep headers ------------------------------------------------------------------------------------------------------------

LEGACY = {"total": dec("150.50"), "char": char("A"), "id": ulong(2**64 - 1), "span": dotnet("timespan", 50000),
          "map": {1: 2, "d": dec("1", 32)}}
LEGACY_LETTER = {
    "payload": "{}",
    "headers": {"total": {"base64": "MDwAAAAAAAAAAAAAAAA6yg=="}, "char": 65, "id": 1.8446744073709552e+19,
                "span": 50000, "map": {"d": {"base64": "MoAAAQ=="}}},
    "envelope_base64": "AoB/AABTdNEAAAB2AAAACqEFdG90YWyUMDwAAAAAAAAAAAAAAAA6yqEEY2hhcnMAAABBoQJpZID//////////6EEc3BhbgCjFmNvbS5taWNyb3"
                       "NvZnQ6dGltZXNwYW6BAAAAAAAAw1ChA21hcNEAAAAQAAAABFUBVQKhAWR0MoAAATAAAAAAUwV0b3RhbHgAAAAQMDwAAAAAAAAAAAAAAAA6ygRj"
                       "aGFySQAAAEECaWRkQ/AAAAAAAAAEc3BhbmwAAAAAAADDUANtYXBGAAAACwFkeAAAAAQygAABAg=="}


def test_a_letter_with_the_legacy_conversion_keeps_its_types(amqp, queue):
    queue.edit(import_letter(queue, LEGACY_LETTER), patch=[{"op": "set", "path": "header.span", "value": 7}])
    assert receive(amqp, queue) == typed({**LEGACY, "span": dotnet("timespan", 7)})


def test_deep_headers_end_in_json_text(amqp, channel, queue):
    def depth_and_rest(value, depth=0):
        return depth_and_rest(value[0], depth + 1) if isinstance(value, list) else (depth, value)

    for depth in (40, 30):
        queue.enqueue(headers={"deep": json.loads("[" * depth + "7" + "]" * depth)})
    assert depth_and_rest(channel.basic_get(queue.name, auto_ack=True)[1].headers["deep"]) == (31, "[" * 9 + "7" + "]" * 9)
    assert depth_and_rest(amqp.receiver(queue.name).receive().properties["deep"]) == (23, "[" * 7 + "7" + "]" * 7)
