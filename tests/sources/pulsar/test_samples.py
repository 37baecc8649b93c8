"""Entries that the Java and Python clients wrote are published byte for byte, collected and redriven."""
import base64
import collections
import json
import lzma

from lib import pulsar_wire as wire
from lib.pulsar import Namespace
from lib.pulsar_source import DLQ
from lib.server import ROOT
from lib.source_client import bytes_of

KEPT = ("value", "key", "key_is_base64", "ordering_key", "event_time", "is_null")


def samples(name):
    with lzma.open(ROOT / "tests/sources/samples" / f"{name}.jsonl.xz") as lines:
        return [json.loads(line) for line in lines]


def decode(text):
    return None if text is None else base64.b64decode(text)


def short(topic):
    return topic.rpartition("/")[2]


def check_letter(letter, sample):
    expect, origin = sample["expect"], letter["source"]
    assert [origin[name] for name in ("topic", "partition", "offset", "consumer", "attempts")] == [
        expect[name] for name in ("topic", "partition", "message_id", "consumer", "attempts")]
    assert (letter.get("error_class"), letter["last_error"] or None) == (expect["error_class"], expect["error_message"])
    assert (bytes_of(letter, "key"), bytes_of(letter, "payload")) == (decode(sample["key"]), decode(sample["value"]))
    assert list(letter["headers"].items()) == [(name, decode(value).decode()) for name, value in sample["headers"]]
    assert letter.get("decoded", {}).get("value") == expect.get("decoded")


def test_samples_are_read_and_redriven_as_expected(pulsar, source):
    namespace = Namespace(pulsar, "public/default")
    source.add(url=namespace.url)
    targets = collections.defaultdict(list)
    for topic in ("later", "mails", "orders", "typed"):
        namespace.publish(topic)
    for topic in ("parted", "pyparted"):
        namespace.admin("PUT", f"{topic}/partitions", 3)
    topics = collections.defaultdict(list)
    for sample in samples("pulsar"):
        # Retry topics are never collected, so their samples go to a dead-letter topic.
        topic = short(sample["topic"]).replace("-RETRY", "-DLQ")
        schema = {1: "", 3: json.dumps(sample["schema"]), 4: 4} if "schema" in sample else None
        namespace.publish(topic, decode(sample["entry"]), schema=schema)
        topics[topic].append(sample)
    for letter in source.letters(len(samples("pulsar"))):
        sample = topics[short(letter["source"]["read_from"]["topic"])].pop(0)
        check_letter(letter, sample)
        targets[short(letter["headers"]["REAL_TOPIC"])].append(sample)
        source.call("POST", f"/queues/orders/messages/{letter['id']}/replay", {})

    for topic, expected in targets.items():
        for sent, sample in zip(namespace.read(topic, len(expected)), expected, strict=True):
            original = wire.parse_entry(decode(sample["entry"]))
            assert list(sent["properties"]) == [*sample["expect"]["redrive_headers"], "nixie-redrive"]
            assert {name: sent[name] or None for name in KEPT} == {name: original[name] or None for name in KEPT}


def test_batches_in_every_compression(namespace, source):
    batches = samples("pulsar-batches")
    namespace.publish(DLQ, *(decode(batch["entry"]) for batch in batches))
    source.add()
    assert [(bytes_of(letter, "key"), bytes_of(letter, "payload"), letter["headers"]) for letter in source.letters(15)] == [
        (decode(m["key"]), decode(m["value"]), {name: decode(value).decode() for name, value in m["headers"]})
        for batch in batches for m in batch["expect"]]
    source.wait_acknowledged()
