"""An original replaces a dead letter's content only if it is certainly the same record, and then brings its headers."""
import time

import pytest

from lib.kafka_source import KafkaSource, spring, value_of
from lib.server import Server

THEN = int(time.time() - 3600) * 1000
TYPED = [("__TypeId__", b"order"), ("tenant", b"acme")]
ORDER = b'{"id": 1, "price": 2.50, "note": "unknown to the class"}'


def record(value, key=b"k", headers=()):
    return {"key": key, "value": value, "headers": list(headers)}


# The dead letter, the record at the offset that it names, and whether its headers have that record's timestamp.
SAME = {
    "exact copy": (record(ORDER, headers=TYPED), record(ORDER, headers=TYPED), True),
    "headers reordered": (record(ORDER, headers=TYPED[::-1]), record(ORDER, headers=TYPED), True),
    "null header made empty": (record(ORDER, headers=[("a", b"")]), record(ORDER, headers=[("a", None)]), True),
    "header removed by the deserializer": (record(ORDER, headers=TYPED[1:]), record(ORDER, headers=TYPED), True),
    "header removed, without a timestamp": (record(ORDER, None), record(ORDER, None, TYPED), False),
    "headers added on failure": (record(ORDER, headers=[("failed-on", b"host"), *TYPED]), record(ORDER, headers=TYPED[1:]), True),
    "tracing header rewritten": (record(ORDER, headers=[("traceparent", b"2")]), record(ORDER, headers=[("traceparent", b"1")]), True),
    "members dropped and added": (record(b'{"id":1,"price":2.5,"gift":false}', None), record(ORDER, None), True),
    "key quoted": (record(ORDER, b'"k"'), record(ORDER), True),
    "bytes in base64": (record(b'"PGEvPg=="', headers=[("__TypeId__", b"[B")]), record(b"<a/>", headers=TYPED), False),
    "invalid UTF-8 replaced": (record("a\ufffdb".encode()), record(b"a\xffb"), True),
}
OTHER = {
    "same millisecond": (record(b'{"id":2}', b"other"), record(ORDER), True),
    "same millisecond and key": (record(b'{"id":2}'), record(ORDER), True),
    "same millisecond, no keys": (record(b"failed", None), record(b"healthy", None), True),
    "same millisecond and value": (record(ORDER, b"other"), record(ORDER), True),
    "same key": (record(b"failed"), record(b"healthy"), False),
    "neither key nor timestamp": (record(b'{"id":1}', None), record(ORDER, None), False),
    "nothing in common": (record(b'{"gift":false}'), record(ORDER), True),
    "tombstone": (record(None), record(ORDER), True),
    "another event id": (record(b"ping", headers=[("event", b"1")]), record(b"ping", headers=[("event", b"2")]), True),
}
CASES = {**SAME, **OTHER}


@pytest.fixture(scope="module")
def results(kafka, tmp_path_factory):
    """The dead letter and the redriven record of each case."""
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    kafka.produce(topic, [{**candidate, "timestamp": THEN} for _, candidate, _ in CASES.values()])
    kafka.produce(dlt, [{**letter, "headers": letter["headers"] + spring(topic, offset, timestamp=THEN if has_time else None)}
                        for offset, (letter, _, has_time) in enumerate(CASES.values())])
    with Server(tmp_path_factory.mktemp("originals") / "data", test_clock=False) as server:
        source = KafkaSource(server, kafka, dead=[dlt], allow=[topic]).add()
        letters = source.letters(len(CASES))
        source.redrive()
        source.wait_status(sent=len(CASES))
    sent = {int(r.headers()[-1][1].split(b".")[0]): record(r.value(), r.key(), r.headers()[:-1]) for r in kafka.records(topic)[len(CASES):]}
    return {name: (letter, sent[letter["id"]]) for name, letter in zip(CASES, letters, strict=True)}


@pytest.mark.parametrize("name", SAME)
def test_original_is_redriven_with_exactly_its_headers(results, name):
    letter, sent = results[name]
    assert sent == SAME[name][1] and value_of(letter) == sent["value"]


@pytest.mark.parametrize("name", OTHER)
def test_another_record_is_not_taken_for_the_original(results, name):
    letter, sent = results[name]
    assert sent == OTHER[name][0] and "does not match" in letter["source"]["note"]


def test_headers_that_were_added_on_failure_remain_visible(results):
    assert results["headers added on failure"][0]["headers"]["failed-on"] == "host"
