"""Dead letters that real frameworks wrote are interpreted and redriven as their `expect` member says."""
import base64
import json
import lzma
import pathlib

import pytest

from lib.kafka_source import KafkaSource, value_of
from lib.server import Server

SAMPLE_FILE = pathlib.Path(__file__).parents[1] / "samples/kafka.jsonl.xz"
SAMPLES = [json.loads(line) for line in lzma.decompress(SAMPLE_FILE.read_bytes()).splitlines()]


def decode(sample):
    def raw(text):
        return None if text is None else base64.b64decode(text)
    return {"key": raw(sample["key"]), "value": raw(sample["value"]), "headers": [(name, raw(value)) for name, value in sample["headers"]]}


def is_share_group(sample):
    return sample["topic"].startswith("dlq.")


@pytest.fixture(scope="module")
def collected(kafka, tmp_path_factory):
    """The dead letters, and the redriven records by the id of their dead letter. No original is available."""
    dlt, target = kafka.create_topic(), kafka.create_topic()
    kafka.produce(dlt, map(decode, SAMPLES))
    with Server(tmp_path_factory.mktemp("samples") / "data", test_clock=False) as server:
        source = KafkaSource(server, kafka, dead=[dlt], allow=[target]).add()
        letters = source.letters(len(SAMPLES))
        source.redrive(topic=target)
        source.wait_status(sent=sum(not (is_share_group(s) and s["key"] is None and s["value"] is None) for s in SAMPLES))
    return letters, {int(record.headers()[-1][1].split(b".")[0]): record for record in kafka.records(target)}


@pytest.mark.parametrize("index", range(len(SAMPLES)), ids=[sample["topic"] for sample in SAMPLES])
def test_sample(collected, index):
    letters, redriven = collected
    sample, letter = SAMPLES[index], letters[index]
    expect, record = dict(sample["expect"]), decode(sample)
    kept = expect.pop("redrive_headers")
    actual = {"root_class": None, **letter["source"], "error_class": letter.get("error_class"), "error_message": letter["last_error"]}
    assert {name: actual[name] for name in expect} == expect
    assert value_of(letter) == record["value"]
    if not is_share_group(sample):
        sent = redriven[letter["id"]]
        assert (sent.key(), sent.value()) == (record["key"], record["value"])
        assert [name for name, _ in sent.headers()] == [*kept, "nixie-redrive"]
        assert sent.headers()[:-1] == [header for header in record["headers"] if header[0] in kept]


def test_pointers_and_reserialized_samples_are_redriven_as_their_originals(kafka, start):
    samples = [sample for sample in SAMPLES if "original" in sample]
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    originals = [decode(sample["original"]) for sample in samples]
    kafka.produce(topic, originals)

    def relocate(sample, original):
        """Points the sample's headers to the position that its original has in this test."""
        position = {"topic": topic, "partition": "0", "offset": str(original.offset()), "timestamp": str(original.timestamp()[1])}
        record = decode(sample)
        return {**record, "headers": [(name, position.get(name.replace(".", "-").split("-")[-1], v)) for name, v in record["headers"]]}

    kafka.produce(dlt, list(map(relocate, samples, kafka.records(topic))))
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic]).add()
    assert source.values(len(samples)) == [original["value"] for original in originals]
    source.redrive()
    source.wait_status(sent=len(samples))
    for sample, original, sent in zip(samples, originals, kafka.records(topic)[len(samples):], strict=True):
        assert {"key": sent.key(), "value": sent.value(), "headers": sent.headers()[:-1]} == original
        if is_share_group(sample):
            assert [name for name, _ in sent.headers()[:-1]] == sample["expect"]["redrive_headers"]
