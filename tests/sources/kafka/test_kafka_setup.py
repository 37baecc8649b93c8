"""The options that the connection test proposes, and the partition of a redriven record."""
import json
import re

import pytest

from lib.kafka_source import KafkaSource, spring

HEADERS = {"dlq-topic": "orders", "dlq-partition": "2", "dlq-offset": "7", "dlq-group": "billing", "error-type": "KeyError",
           "error-message": "zip", "error-stacktrace": "Traceback", "reply-topic": "answers", "x-max-retries": "3", "trace-id": "1"}
ENVELOPE = {"sourceTopic": "orders", "originalPartition": 2, "error": {"type": "KeyError", "message": "zip"}, "payload": {"reason": "gift"}}


def proposal(source):
    reply = source.probe()
    assert reply.status == 200, reply
    return dict(re.findall(r"--option (\S+)=(\S+)", " ".join(note["message"] for note in reply.json["notes"])))


@pytest.mark.parametrize("record, expected", [
    ({"value": "{}", "headers": HEADERS},
     {"header-topic": "dlq-topic", "header-partition": "dlq-partition", "header-offset": "dlq-offset", "header-consumer": "dlq-group",
      "header-error-class": "error-type", "header-error": "error-message", "header-stack-trace": "error-stacktrace"}),
    ({"value": json.dumps(ENVELOPE)},
     {"body-topic": "sourceTopic", "body-partition": "originalPartition", "body-error-class": "error.type", "body-error": "error.message",
      "unwrap": "payload"})], ids=["headers", "envelope"])
def test_proposed_options_are_not_applied_and_map_the_letters(kafka, start, record, expected):
    dlt = kafka.create_topic()
    kafka.produce(dlt, [record])
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=["orders"])
    assert proposal(source) == expected
    assert kafka.committed(f"nixie.{source.name}", dlt) is None
    letter, = source.add().letters(1)
    assert (letter["source"]["topic"], letter.get("error_class")) == (None, None)
    assert proposal(source) == expected
    source.definition["options"].update(expected)
    assert proposal(source) == {}
    source.add().call("POST", source.path + "/remap", {})
    letter, = source.letters(1)
    assert (letter["source"]["topic"], letter["source"]["partition"]) == ("orders", 2)
    assert (letter["error_class"], letter["last_error"]) == ("KeyError", "zip")


def test_nothing_is_proposed_for_frameworks_plain_messages_and_unsafe_names(kafka, start):
    dlt = kafka.create_topic()
    kafka.produce(dlt, [{"value": "a", "headers": [*spring("orders", group=None), ("user-group", "staff")]},
                        {"value": json.dumps({"topic": "sport", "offset": 3})},
                        {"value": "c", "headers": {"$(true) error": "boom", "partition": "left", "topic": dlt}}])
    assert proposal(KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=["orders"])) == {}


@pytest.mark.parametrize("is_mapped", [True, False])
def test_a_record_returns_to_its_partition_or_the_plan_says_that_it_is_unknown(kafka, start, is_mapped):
    topic, dlt = kafka.create_topic(partitions=3), kafka.create_topic()
    kafka.produce(dlt, [{"key": "same", "value": str(n), "headers": {"part": str(n)}} for n in range(3)])
    source = KafkaSource(start(test_clock=False), kafka, {"header-partition": "part"} if is_mapped else {}, dead=[dlt], allow=[topic]).add()
    source.letters(3)
    assert ("name no partition" in str(source.redrive(topic=topic, dry_run=True)["warnings"])) != is_mapped
    source.redrive(topic=topic)
    source.wait_status(sent=3)
    assert all(int(record.value()) == record.partition() for record in kafka.records(topic)) == is_mapped
