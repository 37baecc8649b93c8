"""Avro and Protobuf payloads: decoding, filters, masks, edits and the schema registry."""
import base64
import decimal
import io
import json
import random
import re
import struct
import uuid

import pytest

from lib.http_proxy import RecordingProxy
from lib.pulsar import make_certificate
from lib.pulsar_wire import encode as protobuf
from lib.pulsar_wire import varint
from lib.schema_registry import Registry, import_fastavro
from lib.server import run
from lib.source_client import SourceClient, bytes_of, wait_for

fastavro = import_fastavro()
CARD = "4111111111111111"


def record(name, /, **fields):
    return {"type": "record", "name": name, "fields": [{"name": field, "type": kind} for field, kind in fields.items()]}


def avro(schema, value):
    out = io.BytesIO()
    fastavro.schemaless_writer(out, schema, value)
    return out.getvalue()


ORDER = record("Order", id="long", payment=["null", record("Payment", card="string", bank="string")])


def order(number):
    return avro(ORDER, {"id": number, "payment": {"card": CARD, "bank": "north"}})


class Source(SourceClient):
    def __init__(self, server, kafka, registry):
        self.kafka, self.topic = kafka, kafka.create_topic()
        super().__init__(server, url=kafka.url, dead=[self.topic], allow=["*"], options={"schema-registry": registry.url})

    def collect(self, records, **members):
        self.kafka.produce(self.topic, records)
        self.add("?probe=false", **members)
        return self.letters(len(records))

    def results(self):
        """The value or error of each letter, after the first attempt to fetch its schema."""
        wait_for(lambda: "not been fetched" not in str(self.search()))
        decoded = [letter.get("decoded", {}) for letter in self.search()]
        return [d.get("value", d.get("error")) for d in decoded]

    def preview(self, letter, **edit):
        """The payload that the edit would send, or its error."""
        reply = self.request("POST", f"/queues/orders/messages/{letter['id']}/edit", {**edit, "dry_run": True, "topic": self.topic})
        return bytes_of(reply.json["after"], "payload") if reply.status == 200 else reply.json["errors"][0]["message"]

    def mask(self, *paths):
        self.call("PUT", "/queues/orders", {"mask": paths})


@pytest.fixture
def registry():
    with Registry() as registry:
        yield registry


@pytest.fixture
def source(start, tmp_path, kafka, registry):
    return Source(start("--secrets-dir", tmp_path, test_clock=False), kafka, registry)


def test_avro_is_shown_and_filtered_and_redriven_unchanged(kafka, registry, source):
    prefix = registry.add(ORDER)
    letters = source.collect([prefix + order(1), prefix + order(2), b'{"id": 3}', {"key": b"tombstone", "value": None}])
    assert source.results() == [{"id": n, "payment": {"card": CARD, "bank": "north"}} for n in (1, 2)] + [None, None]
    assert [letter["id"] for letter in source.search("payload.id:>1")] == [letter["id"] for letter in letters[1:3]]
    assert len(source.search("text:bank")) == 2
    for query, count in (("preview=200", 2), ("preview=10", 0), ("exact=yes", 0)):
        assert sum("decoded" in letter for letter in source.call("GET", f"/dead?{query}")["letters"]) == count
    shown = run("show", "orders", letters[0]["id"], "--output", "table", env={"NIXIE_SERVER": f"http://127.0.0.1:{source.server.port}"})
    assert {"decoded.format avro", "decoded.schema 1", "decoded.value.payment.bank north"} <= {
        " ".join(line.split()) for line in shown.stdout.splitlines()}, shown
    assert '{"id":1,' in run("ls", "orders", "--output", "table", "--server", f"http://127.0.0.1:{source.server.port}").stdout
    source.mask("payload.payment.card")
    target = kafka.create_topic()
    source.call("POST", "/redrives", {"queue": "orders", "filter": "payload.id:2 payload.payment.bank:north", "topic": target})
    assert [m.value() for m in wait_for(lambda: kafka.records(target))] == [prefix + order(2)]


def random_type(rng, depth=0):
    """Returns a schema, and a function that makes a value of it."""
    name, scale = f"space{rng.randrange(2)}.N{rng.getrandbits(40)}", rng.randrange(12)

    def integer(bits):
        return rng.choice([-2**bits, 2**bits - 1, 0, rng.randrange(-2**bits, 2**bits) >> rng.randrange(bits)])

    if depth == 4 or rng.random() < depth / 4:
        money = {"logicalType": "decimal", "precision": 25, "scale": scale}
        return rng.choice([
            ("boolean", lambda: rng.random() < 0.5), ("int", lambda: integer(31)), ({"type": "long"}, lambda: integer(63)),
            ("float", lambda: integer(12) / 4), ("double", lambda: rng.uniform(-1, 1) * 10.0**rng.randrange(-300, 300)),
            ("bytes", lambda: rng.randbytes(scale)), ("string", lambda: "".join(rng.choices('a"\\\0\né😀', k=scale))),
            ({"type": "enum", "name": name, "symbols": list("ABC")}, lambda: rng.choice("ABC")),
            ({"type": "fixed", "name": name, "size": 3}, lambda: rng.randbytes(3)),
            (rng.choice([{"type": "bytes", **money}, {"type": "fixed", "name": name, "size": 12, **money}]),
             lambda: decimal.Decimal(integer(79)).scaleb(-scale))])
    (a, make_a), (b, make_b) = random_type(rng, depth + 1), random_type(rng, depth + 1)
    return rng.choice([
        ({"type": "array", "items": a}, lambda: [make_a() for _ in range(rng.randrange(4))]),
        ({"type": "map", "values": a}, lambda: {f'k"{i}': make_a() for i in range(rng.randrange(4))}),
        (record(name, a=a, b=["null", b]), lambda: {"a": make_a(), "b": rng.choice([None, make_b()])})])


def as_json(value):
    if isinstance(value, dict):
        return {name: as_json(member) for name, member in value.items()}
    if isinstance(value, list):
        return [as_json(item) for item in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    return decimal.Decimal(repr(value)) if isinstance(value, float) else value


def test_bytes_are_decoded_with_and_without_their_length(registry, source):
    prefix = registry.add("bytes")
    source.collect([prefix + b"raw", prefix + avro("bytes", b"raw")])
    assert source.results() == [base64.b64encode(b"raw").decode()] * 2


def test_random_schemas_decode_as_fastavro_does(registry, source):
    rng, payloads, expected = random.Random(1), [], []
    for _ in range(100):
        schema, make = random_type(rng)
        prefix = registry.add(schema)
        for data in [avro(schema, make()) for _ in range(4)]:
            payloads.append(prefix + data)
            expected.append(as_json(fastavro.schemaless_reader(io.BytesIO(data), schema)))
    letters = source.collect(payloads)
    source.results()
    for letter, value in zip(letters, expected, strict=True):
        text = source.request("GET", f"/queues/orders/messages/{letter['id']}").body
        assert json.loads(text, parse_float=decimal.Decimal)["decoded"]["value"] == value


def assign(path, value):
    return [{"op": "set", "path": f"payload.{path}", "value": value}]


def test_random_edits_encode_as_fastavro_does(registry, source):
    rng = random.Random(2)
    types = [random_type(rng) for _ in range(100)]
    schema = record("All", **{f"f{i}": kind for i, (kind, _) in enumerate(types)})
    values = [{f"f{i}": make() for i, (_, make) in enumerate(types)} for _ in range(4)]
    prefix = registry.add(schema)
    letters = source.collect([prefix + avro(schema, value) for value in values])
    source.results()
    for letter, value in zip(letters, reversed(values), strict=True):
        text = re.sub(r'"#(.*?)"', r"\1", json.dumps(as_json(value), default=lambda number: f"#{number}"))
        assert fastavro.schemaless_reader(io.BytesIO(source.preview(letter, payload_decoded=text).removeprefix(prefix)), schema) == value


def test_records_are_edited_by_field_and_validated(kafka, registry, source):
    references = [{"name": "bank.json", "subject": "bank", "version": 1}]
    registry.add({"enum": ["north", "south"]}, "/subjects/bank/versions/1")
    binary, text = registry.add(ORDER), registry.add({"properties": {"payment": {"properties": {"bank": {"$ref": "bank.json"}}}}},
                                                     schemaType="JSON", references=references)
    document = b'{"id": 1.0, "payment": {"card": "%s", "bank": "north"}}' % CARD.encode()
    letters = source.collect([binary + order(1), text + document, registry.add("", schemaType="PROTOBUF") + b"\0\x08\1"])
    source.results()
    south = assign("payment.bank", "south")
    expected = [binary + order(1).replace(b"north", b"south"), text + document.replace(b"north", b"south")]
    assert [source.preview(letter, patch=south) for letter in letters[:2]] == expected
    assert "a Protobuf payload cannot be edited" in source.preview(letters[2], patch=south)
    assert "payload.payment.bank must be of type string; digits" in source.preview(letters[0], patch=assign("payment.bank", 7))
    plan = source.redrive(dry_run=True, topic=source.topic, patch=assign("payment.bank", "west"))["examples"]
    assert plan[0]["after"]["decoded"]["value"]["payment"]["bank"] == "west"
    assert plan[1]["error"] == 'payload.payment.bank must be one of ["north","south"]'

    source.mask("payload.payment.card")
    target = kafka.create_topic()
    job = source.redrive(topic=target, patch=south)
    assert [m.value() for m in wait_for(lambda: kafka.records(target)[1:] and kafka.records(target))] == expected
    wait_for(lambda: source.call("GET", f"/redrives/{job['id']}")["skipped_by"] == {"unpatchable": 1})
    shown = json.dumps({"id": 1.0, "payment": {"card": "[masked]", "bank": "south"}}, indent=2)
    for letter in letters[:2]:
        source.call("POST", f"/queues/orders/messages/{letter['id']}/edit", {"payload_decoded": shown, "topic": target, "force": True})
    assert [m.value() for m in wait_for(lambda: kafka.records(target)[3:] and kafka.records(target))] == expected * 2
    other_schema = [{"op": "set", "path": "header.__value_schema_id", "value": text.decode()}]
    assert "schema of a masked payload" in source.preview(letters[0], patch=other_schema, force=True)


def test_a_json_schema_is_fetched_again_until_it_is_complete(registry, source):
    prefix = registry.add({"$ref": "n"}, schemaType="JSON", references=[{"name": "n", "subject": "n", "version": 1}])
    [letter] = source.collect([prefix + b"{}"])
    assert source.results() == [{}] and "has not been fetched" in source.preview(letter, patch=assign("a", 1))
    registry.add({"required": ["b"]}, "/subjects/n/versions/1")
    wait_for(lambda: "payload.b is required" in source.preview(letter, patch=assign("a", 1)))


def test_unusual_and_malformed_avro(registry, source):
    node, ints = record("Node", next=["null", "Node"]), {"type": "map", "values": "int"}
    cases = [
        ("double", struct.pack("<d", float("nan")), "NaN"), ("float", struct.pack("<f", float("-inf")), "-Infinity"),
        ("float", struct.pack("<f", 0.1), 0.1), ({"type": "array", "items": "int"}, b"\3\4\2\4\2\6\0", [1, 2, 3]),
        (node, b"\2\0", {"next": {"next": None}}), (node, b"\2" * 200_000, "nested too deeply in field next"),
        ({"type": "array", "items": "null"}, varint(2**62), "decoded value too large"),
        ({"type": "enum", "name": "E", "symbols": ["A"]}, b"\2", "enum index out of range"), (["int"], b"\1", "union index out of range"),
        ("string", varint(2**40), "unexpected end of data"), ("string", b"\2\xff", "invalid UTF-8"), ("boolean", b"\2", "invalid boolean"),
        ("long", b"\xff" * 11, "truncated or invalid integer"), ("int", varint(2**32), "int out of range"),
        (ORDER, order(1)[:-1], "unexpected end of data in field bank"), (ORDER, order(1) + b"\0", "extra bytes after the value"),
        (ints, b"\4\2a\0\2a\0\0", "a map key is repeated or contains NUL"), ("bytes", bytes(300_000), "the payload is too large to decode"),
        ("Undefined", b"", "the schema is invalid or too large"), ("x" * 300_000, b"", "the schema is too large"),
        ("x" * 2_000_000, b"", "the schema is too large")]
    source.collect([registry.add(schema) + data for schema, data, _ in cases] + [b"\0\xff\xff\xff\xff"])
    assert source.results() == [result for _, _, result in cases] + ["the schema registry returned status 404"]
    assert source.status()["state"] != "failing"
    assert "schema" not in (source.status()["warning"] or "")


def test_references_guids_in_headers_and_json_schemas(registry, source):
    references, guid = [{"name": "shop.Item", "subject": "shop/item", "version": 2}], uuid.uuid4()
    registry.add(record("shop.Item", n="int"), "/subjects/shop%2Fitem/versions/2", references=references)  # a cycle
    registry.add(record("R", n="int"), f"/schemas/guids/{guid}")
    source.collect([registry.add(record("shop.Pair", a="Item", b="shop.Item"), references=references * 2) + b"\2\4",
                    {"value": b"\6", "headers": [("__value_schema_id", b"\1" + guid.bytes)]},
                    registry.add({}, schemaType="JSON") + b'{"n": 4}'])
    assert source.results() == [{"a": {"n": 1}, "b": {"n": 2}}, {"n": 3}, {"n": 4}]


def test_protobuf_by_field_number(registry, source):
    prefix = registry.add("", schemaType="PROTOBUF")
    data = protobuf({1: -7, 2: "hi", 3: {1: "north", 2: [1, 2]}, 4: b"\xff", 5: "two\nlines"}) + protobuf({2: "again"})
    data += b"\x31" + struct.pack("<d", 9.5) + b"\x3d" + struct.pack("<i", 42)
    value = {"1": -7, "2": ["hi", "again"], "3": {"1": "north", "2": [1, 2]}, "4": "/w==", "5": "two\nlines", "6": 9.5, "7": 42}
    deep = b""
    for _ in range(5000):
        deep = protobuf({1: deep})
    source.collect([prefix + b"\0" + data, prefix + b"\4\2\0" + data, data, prefix + b"\0" + data[:-1], deep])
    assert source.results() == [value, value, None, "invalid Protobuf message", None]
    source.add("?probe=false", options={"payload-format": "protobuf"})
    assert len(source.search("payload.3.1:north")) == 3 and str(source.results()[4]).count("{") == 65
    assert not source.search("-payload.bank:north")  # a name cannot be evaluated


def test_masks_hide_decoded_fields_and_the_raw_bytes(registry, source):
    prefix, header = registry.add(ORDER), registry.add(record("R", payment=record("P", card="string")))
    # The third value is also valid JSON, because its length is a space.
    letters = source.collect([prefix + order(1), prefix + order(1)[:-1], {"value": f" {CARD}", "headers": [("__value_schema_id", header)]},
                              registry.add("", schemaType="PROTOBUF") + b"\0" + protobuf({1: 7, 2: {1: CARD}})])
    source.mask("payload.payment.card")
    assert source.results() == [{"id": 1, "payment": {"card": "[masked]", "bank": "north"}}, "unexpected end of data in field bank",
                                {"payment": {"card": "[masked]"}}, "[masked]"]
    for query in ("payload.payment.card:4*", "-payload.payment.card:5*", "payload.2.1:4*", "text:41111111"):
        assert source.search(query) == []
    for letter in letters:
        assert source.request("GET", f"/queues/orders/messages/{letter['id']}/payload").body == b"[masked]"
    assert [bytes_of(letter, "payload") for letter in source.search()] == [b"[masked]"] * 4
    assert CARD not in str(source.redrive(dry_run=True, topic=source.topic))
    assert CARD not in str([source.call("GET", f"/dead?{query}") for query in ("preview=200", "exact=yes")])
    source.mask("payload.2.1")
    assert source.results()[3] == {"1": 7, "2": "[masked]"}
    source.mask("header.other")
    assert source.payloads(4)[0] == prefix + order(1)


def test_a_registry_that_is_down_does_not_stop_collecting(registry, source):
    registry.responds.clear()
    [letter] = source.collect([registry.add("int") + b"\2"])
    assert "error" in letter["decoded"]
    wait_for(lambda: registry.requests)
    source.server.restart()
    registry.status = 503
    registry.responds.set()
    wait_for(lambda: source.results() == ["the schema registry returned status 503"])
    wait_for(lambda: source.status()["warning"] == "the schema registry returned status 503")
    registry.status = 200
    wait_for(lambda: source.results() == [1])
    wait_for(lambda: source.status()["warning"] is None)
    registry.status = 503
    source.server.restart(kill=True)
    assert source.results() == [1]


def test_schemas_are_fetched_on_collection_and_belong_to_one_registry(kafka, registry, source):
    kafka.produce(source.topic, [registry.add("int") + b"\0"])
    source.add("?probe=false")
    wait_for(lambda: registry.requests)
    assert source.results() == [0]
    with Registry() as other:
        other.add("string")
        source.add("?probe=false", options={"schema-registry": other.url})
        assert source.results() == [""]


@pytest.mark.parametrize(("secret", "authorization"), [("a:b", "Basic YTpi"), ("token", "Bearer token")])
def test_tls_and_credentials(source, tmp_path, secret, authorization):
    with Registry(make_certificate(tmp_path)) as registry:
        registry.authorization = authorization
        (tmp_path / "auth").write_text(secret)
        options = {"schema-registry": registry.url, "schema-registry-auth": "auth"}
        source.collect([registry.add("int") + b"\2"], options=options)
        assert "certificate" in source.results()[0] and registry.requests == []
        source.add("?probe=false", options={**options, "schema-registry-ca": "cert.pem"})
        wait_for(lambda: source.results() == [1])


def test_a_refusal_of_the_http_proxy_is_retried(start, kafka, registry):
    with RecordingProxy() as proxy:
        proxy.refuse(403)
        source = Source(start("--proxy", proxy.address, test_clock=False), kafka, registry)
        source.collect([registry.add("int") + b"\2"])
        wait_for(lambda: "the proxy is down or refused" in str(source.results()))
        registry.paths.update({registry.url + path: reply for path, reply in registry.paths.items()})  # the proxy keeps absolute URLs
        proxy.answer = None
        wait_for(lambda: source.results() == [1])


def test_invalid_options(registry, source):
    for options in ({"schema-registry": registry.url.replace("//", "//a:b@")}, {"schema-registry": registry.url.replace("http", "ftp")},
                    {"payload-format": "avro"}, {"schema-registry": registry.url, "schema-registry-ca": "ca"}):
        assert source.put("?probe=false", options=options).status == 422


def test_connection_test_covers_the_registry(kafka, registry, source, tmp_path):
    def probe():
        return run("source", "add", "orders", kafka.url, "--allow=t", "--dry-run", "--option", f"schema-registry={registry.url}",
                   "--option=schema-registry-auth=hunter2", "--server", f"http://127.0.0.1:{source.server.port}", timeout=90)

    error = probe().stderr
    assert "no such file" in error and "hunter2" not in error
    (tmp_path / "hunter2").write_text("token")
    assert "Payloads cannot be decoded" in probe().stdout
    registry.authorization = "Bearer token"
    done = probe()
    assert done.returncode == 0 and "status" not in done.stdout
