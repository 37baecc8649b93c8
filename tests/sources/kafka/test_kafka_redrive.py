"""Redriving collected dead letters to Kafka."""
import json
import random
import shutil
import time

import pytest

from lib import server
from lib.kafka_client import unique
from lib.kafka_source import KafkaSource, eventually, pointer, spring


@pytest.fixture
def collect(kafka, start):
    """Returns a source that has collected the records and may send to topics that start with `topic`."""
    def factory(topic, records, options=None, **more):
        dlt = kafka.create_topic()
        kafka.produce(dlt, records)
        source = KafkaSource(start(test_clock=False), kafka, options, dead=[dlt], allow=[topic + "*"], **more).add()
        source.dlt = dlt
        source.letters(len(records))
        return source
    return factory


def test_records_return_to_their_partition_unchanged_and_in_order(kafka, collect):
    topic = kafka.create_topic(partitions=3)
    headers = [("a", b"1"), ("null", None), ("a", b""), ("", b"\xff\0"), ("n" * 300, b"x" * 70000), ("x-original-owner", b"kept")]
    pairs = [(None, None), (b"", b""), (b"\xff\0" * 300, b"\x80"), (b"k", None), (b"k", b"x" * 950000)]
    source = collect(topic, [{"key": k, "value": v, "headers": headers + spring(topic, partition=2)} for k, v in pairs])
    source.redrive()
    source.wait_status(sent=len(pairs))
    assert [(r.partition(), r.key(), r.value(), r.headers()[:-1]) for r in kafka.records(topic)] == [(2, k, v, headers) for k, v in pairs]


def test_unknown_partition_is_chosen_as_by_the_java_client(kafka, collect):
    topic = kafka.create_topic(partitions=7)
    murmur2 = {b"21": -973932308, b"foobar": -790332482, b"abc": 479470107}
    source = collect(topic, [{"key": key, "value": "v", "headers": [("__connect.errors.topic", topic)]} for key in murmur2])
    source.redrive()
    source.wait_status(sent=3)
    assert {r.key(): r.partition() for r in kafka.records(topic)} == {key: (h & 0x7FFFFFFF) % 7 for key, h in murmur2.items()}


@pytest.mark.parametrize("options", [{}, {"timestamp": "original"}])
def test_timestamp_is_new_by_default(kafka, collect, options):
    topic, now = kafka.create_topic(retention_ms=-1), int(time.time() * 1000)
    source = collect(topic, [{"value": "v", "headers": spring(topic, timestamp=10**12)}], options)
    source.redrive()
    source.wait_status(sent=1)
    timestamp = kafka.records(topic)[0].timestamp()[1]
    assert timestamp == 10**12 if options else timestamp >= now


def test_refused_records_stay_dead_and_the_others_are_sent_in_order(kafka, collect):
    topic = kafka.create_topic(max_message_bytes=5000, cleanup_policy="compact")
    good = [{"key": b"%d" % i, "value": b"x" * 1000, "headers": spring(topic)} for i in range(12)]
    bad = [{**good[0], "value": random.Random(1).randbytes(6000)}, {**good[0], "key": None}, {**good[0], "headers": spring(topic + "-absent")}]
    source = collect(topic, good[:6] + bad + good[6:])
    source.redrive(force=True)
    source.wait_status(sent=12)
    assert [r.key() for r in kafka.records(topic)] == [record["key"] for record in good]
    for letter, error in zip(source.letters(3), ["too large", "validate", "Unknown topic"], strict=True):
        assert letter["last_error"] == "boom" and error in source.refusal(letter)


def command(source, verb, *args):
    return server.run("--server", f"http://127.0.0.1:{source.server.port}", verb, source.name, *args, timeout=120)


@pytest.mark.parametrize("verb, args", [
    ("redrive", ["--all", "--yes"]),
    ("redrive", ["--all", "--yes", "--no-wait"]),
    ("redrive", ["1"]),
    ("edit", ["1", "--set", "payload.n=2", "--yes"])], ids=["job", "no-wait", "id", "edit"])
def test_a_record_for_a_compacted_topic_needs_force(kafka, collect, verb, args):
    topic, group = kafka.create_topic(cleanup_policy="compact,delete"), unique("g")
    kafka.commit(group, topic, 1)
    source = collect(topic, [{"key": "k", "value": '{"n": 1}', "headers": spring(topic, group=group)}], observe_seconds=1)
    refused = command(source, verb, *args)
    assert refused.returncode == 3 and "--force" in refused.stdout + refused.stderr, refused
    eventually(lambda: all(job["state"] == "done" for job in source.call("GET", "/redrives")["redrives"]))
    assert kafka.end_offset(topic) == 0 and source.counts()["dead"] > 0
    forced = command(source, verb, *args, "--force")
    assert forced.returncode == 0, forced
    source.wait_status(sent=1)
    assert kafka.end_offset(topic) == 1


@pytest.mark.parametrize("options, changes", [({}, "new offsets and timestamps,"), ({"timestamp": "original"}, "new offsets,")])
def test_plan_says_what_the_consumer_will_see_differently(kafka, collect, options, changes):
    topic = kafka.create_topic()
    plan = collect(topic, [{"value": "v", "headers": spring(topic)}] * 2, options).redrive(dry_run=True)
    assert [w["code"] for w in plan["warnings"] if f"{topic} will see {changes}" in w["message"]] == ["broker_note"]


def test_record_that_fits_only_when_compressed_is_sent_in_order(kafka, collect):
    topic = kafka.create_topic(max_message_bytes=50000)
    text = json.dumps([{"sku": n, "name": "widget"} for n in range(5000)]).encode()
    distant_repeats = random.Random(1).randbytes(40000) * 5  # beyond the window of gzip
    values = [b"first", text, b"between", distant_repeats, b"last"]
    source = collect(topic, [{"key": "k", "value": value, "headers": spring(topic, n)} for n, value in enumerate(values)])
    source.redrive()
    source.wait_status(sent=len(values))
    assert [r.value() for r in kafka.records(topic)] == values


def test_unknown_internal_and_forbidden_sources_need_an_explicit_topic(kafka, collect):
    topic, forbidden = kafka.create_topic(unique() + "-repartition"), kafka.create_topic()
    source = collect(topic, [{"value": "v", "headers": h} for h in ([], [("__streams.errors.topic", topic)], spring(forbidden))])
    source.wait_job(source.redrive(), state="done", skipped=3)
    source.redrive(topic=topic)
    source.wait_status(sent=3)
    assert (kafka.end_offset(topic), kafka.end_offset(forbidden)) == (3, 0)


def test_plan_names_other_groups_and_compacted_topics(kafka, collect):
    topic, other, unrelated = kafka.create_topic(cleanup_policy="compact"), unique("g"), unique("g")
    source = collect(topic, [{"key": "k", "value": "v", "headers": spring(name)} for name in (topic, topic + "-absent")])
    for group, name in (("billing", topic), (other, topic), (unrelated, source.dlt)):
        kafka.commit(group, name, 0)
    warnings = " ".join(source.warnings())
    assert f"{other} also reads {topic}" in warnings and f"{topic} is compacted" in warnings and "-absent does not exist" in warnings
    assert "billing" not in warnings and unrelated not in warnings
    assert kafka.end_offset(topic) == 0


def test_plan_of_a_healthy_topic_has_no_warning(kafka, collect):
    topic = kafka.create_topic()
    kafka.commit("billing", topic, 0)
    assert collect(topic, [{"value": "v", "headers": spring(topic)}]).warnings() == []
    assert kafka.end_offset(topic) == 0


def test_plan_examines_every_destination(kafka, collect):
    stem = unique()
    last = kafka.create_topic(stem + "-z", cleanup_policy="compact")
    source = collect(stem, [{"value": "v", "headers": spring(name)} for name in [*(f"{stem}-{n}" for n in range(150)), last]],
                     {"originals": "none"})
    warnings = source.warnings()
    assert sum("does not exist" in text for text in warnings) == 150 and any(f"{last} is compacted" in text for text in warnings)


def test_plan_warns_if_a_second_failure_would_not_be_collected(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, [{"value": "v", "headers": spring(topic)}])
    source.definition["dead"] = [kafka.create_topic()]
    assert any(f"does not collect the dead-letter topic {source.dlt}" in text for text in source.add().warnings())


def fail_again(kafka, source, topic, first=0):
    kafka.produce(source.dlt, [{"value": r.value(), "headers": r.headers() + spring(topic, r.offset(), error="again")}
                               for r in kafka.records(topic)[first:]])


def test_second_deaths_stop_a_sampled_redrive(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, [{"value": b"%d" % i, "headers": spring(topic)} for i in range(10)], observe_seconds=3600)
    job = source.redrive(sample=2, stop_if="20%")
    source.wait_status(sent=2)
    fail_again(kafka, source, topic)
    source.wait_job(job, state="stopped", died_again=2, remaining=8)
    assert sorted(letter["last_error"] for letter in source.letters(10)) == ["again"] * 2 + ["boom"] * 8


def test_redrive_limit_counts_rounds_through_kafka(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, [{"value": "v", "headers": spring(topic)}], policy={"redrive_limit": 2}, observe_seconds=3600)
    for done in range(2):
        job = source.redrive()
        source.wait_status(sent=done + 1)
        fail_again(kafka, source, topic, done)
        source.wait_job(job, died_again=1, state="done")
    source.wait_job(source.redrive(), skipped_by={"redrive_limit": 1})
    assert [[name for name, _ in r.headers()] for r in kafka.records(topic)] == [["nixie-redrive"]] * 2


def test_second_death_in_a_share_group_is_linked_by_position(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, [{**pointer(topic, 77), "value": "copy"}], {"originals": "none"}, observe_seconds=3600)
    job = source.redrive()
    source.wait_status(sent=1)
    kafka.produce(source.dlt, [pointer(topic, 0)])
    source.wait_job(job, died_again=1)
    assert source.values(1) == [b"copy"]


def test_records_are_not_sent_again_when_their_confirmation_was_lost(kafka, collect, start, tmp_path):
    topic = kafka.create_topic(partitions=2)
    source = collect(topic, [{"value": b"%d" % i, "headers": spring(topic, partition=i % 2)} for i in range(20)])
    source.server.stop()
    data = source.server.data
    source.server = start("--outbound", "off", data=data, test_clock=False)
    source.redrive()
    eventually(source.counts, lambda counts: counts["dead"] == 0)
    source.server.stop()
    for directory in (data, shutil.copytree(data, tmp_path / "before-sending")):
        source.server = start(data=directory, test_clock=False)
        source.wait_status(sent=20)
        source.server.stop()
    assert len(kafka.records(topic)) == 20
