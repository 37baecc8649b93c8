"""A sample passes only when a consumer group has committed past it, and each record has one identity."""
import json
import time

import pytest
from confluent_kafka import Producer

from lib.kafka_client import TIMEOUT, unique
from lib.kafka_source import KafkaSource, eventually, pointer, spring


@pytest.fixture
def collect(kafka, start):
    """Returns a source that has collected the records and may send to topics that start with `topic`."""
    def factory(topic, records, observe_seconds=1):
        dlt = kafka.create_topic()
        kafka.produce(dlt, records)
        source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic + "*"], observe_seconds=observe_seconds).add()
        source.dlt = dlt
        source.wait_status(collected=len(records))
        return source
    return factory


def letters(headers, count=3):
    return [{"value": b"%d" % n, "headers": headers(n)} for n in range(count)]


def dead_letter_of(record, group="billing"):
    headers = spring(record.topic(), record.offset(), timestamp=record.timestamp()[1], group=group)
    return {"key": record.key(), "value": record.value(), "headers": (record.headers() or []) + headers}


def test_another_groups_commit_is_no_evidence(kafka, collect):
    topic, group, other = kafka.create_topic(), unique("g"), unique("g")
    kafka.commit(group, topic, 0)
    kafka.commit(other, topic, 1)
    source = collect(topic, letters(lambda n: spring(topic, 100 + n, group=group)))
    job = source.redrive(sample=1)
    job = eventually(lambda: source.wait_job(job), lambda found: found["waiting_for"])
    assert f"the group {group} has not committed offset 1" in job["waiting_for"] and kafka.end_offset(topic) == 1


@pytest.mark.parametrize("headers, prefix", [
    (lambda topic, name, n: spring(topic, 100 + n, group=name), ""),
    (lambda topic, name, n: [("__connect.errors.topic", topic), ("__connect.errors.connector.name", name)], "connect-")], ids=["spring", "connect"])
def test_commit_of_the_failed_consumer_is_evidence(kafka, collect, headers, prefix):
    topic, name = kafka.create_topic(), unique("g")
    kafka.commit(prefix + name, topic, 3)
    kafka.commit(unique("g"), topic, 0)
    source = collect(topic, letters(lambda n: headers(topic, name, n)))
    source.wait_job(source.redrive(sample=1), state="done", not_returned=3)


@pytest.mark.parametrize("offsets, state", [([], "sampling"), ([1, 0], "sampling"), ([3, 3], "done")])
def test_every_group_must_commit_if_the_consumer_is_unknown(kafka, collect, offsets, state):
    topic = kafka.create_topic()
    for offset in offsets:
        kafka.commit(unique("g"), topic, offset)
    source = collect(topic, letters(lambda n: []))
    job = source.redrive(sample=1, topic=topic)
    eventually(lambda: "committed" in str(source.wait_job(job, state=state)["waiting_for"]) or state == "done")
    assert kafka.end_offset(topic) == (3 if state == "done" else 1)


def test_group_that_never_read_the_original_is_ignored(kafka, collect):
    topic, group = kafka.create_topic(), unique("g")
    kafka.produce(topic, ["earlier", "0", "1", "2"])
    kafka.commit(unique("abandoned"), topic, 1)
    kafka.commit(group, topic, 4)
    source = collect(topic, letters(lambda n: spring(topic, 1 + n, group=None)))
    job = source.redrive(sample=1)
    eventually(lambda: group in str(source.wait_job(job)["waiting_for"]))
    kafka.commit(group, topic, 7)
    source.wait_job(job, state="done", not_returned=3, unverified=0)


def test_share_group_gives_no_evidence(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, [{**pointer(topic, 100 + n), "value": b"%d" % n} for n in range(3)])
    assert any("share group" in text for text in source.warnings())
    assert "share group" in source.wait_job(source.redrive(sample=1), state="stopped")["stop_reason"]


def test_transaction_marker_does_not_hide_evidence_after_a_restart(kafka, collect):
    topic, group = kafka.create_topic(), unique("g")
    source = collect(topic, letters(lambda n: spring(topic, 100 + n, group=group)), observe_seconds=3600)
    job = source.redrive(sample=1)
    source.wait_status(sent=1, unsent=0)
    source.server.stop()
    producer = Producer({**kafka.config, "transactional.id": unique()})
    producer.list_topics(topic, timeout=TIMEOUT)
    producer.init_transactions(TIMEOUT)
    producer.begin_transaction()
    producer.produce(topic, "in a transaction")
    producer.commit_transaction(TIMEOUT)
    eventually(lambda: kafka.end_offset(topic) == 3)
    kafka.commit(group, topic, 2)
    source.server.start()
    eventually(lambda: source.wait_job(job)["waiting_for"] or "", lambda text: "has taken the sample" in text)


def test_sample_waits_while_an_open_transaction_hides_second_deaths(kafka, collect):
    topic, group = kafka.create_topic(), unique("g")
    source = collect(topic, letters(lambda n: spring(topic, 100 + n, group=group)))
    producer = Producer({**kafka.config, "transactional.id": unique(), "transaction.timeout.ms": 600_000})
    producer.list_topics(source.dlt, timeout=TIMEOUT)
    producer.init_transactions(TIMEOUT)
    producer.begin_transaction()
    producer.produce(source.dlt, "never committed")
    producer.flush(TIMEOUT)
    source.wait_status(warning="an open transaction hides the records from offset 3 on")
    kafka.commit(group, topic, 1)
    job = source.redrive(sample=1, stop_if="5%")
    eventually(lambda: source.wait_job(job)["waiting_for"] or "", lambda text: "has taken the sample" in text)
    kafka.produce(source.dlt, [dead_letter_of(kafka.records(topic)[0], group)])
    time.sleep(2)  # longer than the observation period
    producer.abort_transaction(TIMEOUT)
    assert eventually(lambda: source.wait_job(job), lambda found: found["state"] != "sampling")["state"] == "stopped"
    assert kafka.end_offset(topic) == 1


@pytest.mark.parametrize("behind", ["-retry-10000", None])
def test_listeners_of_retry_topics_must_commit_too(kafka, collect, behind):
    topic, group = kafka.create_topic(), unique("g")
    kafka.commit(group, topic, 3)
    for suffix in ("-retry-500", "-retry-10000", "-dlt"):
        kafka.produce(kafka.create_topic(topic + suffix), ["failed"])
        kafka.commit(group + suffix, topic + suffix, 0 if suffix in (behind, "-dlt") else 1)
    source = collect(topic, letters(lambda n: [("kafka_original-topic", topic), ("kafka_dlt-original-consumer-group", group)]),
                     observe_seconds=3600 if behind else 1)  # after ten periods, the job would stop waiting
    job = source.wait_job(source.redrive(sample=1), state="sampling" if behind else "done")
    eventually(lambda: not behind or f"the group {group}{behind} has not committed offset 1" in str(source.wait_job(job)["waiting_for"]))


def test_plan_notes_a_consumer_without_members(kafka, collect):
    topic, group = kafka.create_topic(), unique("g")
    kafka.commit(group, topic, 0)
    source = collect(topic, letters(lambda n: spring(topic, 100 + n, group=group)))
    assert f"The group {group} has no members" in str(source.redrive(dry_run=True)["topics"])


def test_plan_warns_if_retry_topics_outlast_the_observation(kafka, collect):
    topic, then = kafka.create_topic(), int(time.time() - 3600) * 1000
    due = [("retry_topic-backoff-timestamp", (then + seconds * 1000).to_bytes(6, "big")) for seconds in (10, 30, 70)]
    source = collect(topic, [{"value": "v", "headers": [("kafka_original-topic", topic), ("kafka_original-timestamp", str(then)), *due]}])
    assert any("can take 70 seconds" in text for text in source.warnings())


@pytest.mark.parametrize("seconds, expected", [
    ((2, 6, 6), "can take 6 seconds"),
    ((2, 7206, 7206), "can take 4 seconds"),  # the first retry topic was behind
    ((2, 6, 306), "can take 10 seconds"),  # the second
    ((302, 306, 306), "can take 8 seconds"),  # the main topic
    ((60, 660, 6660, 6660), "can take 600 seconds"),
    ((7202, 14406, 21606), "retries of unknown length")])  # all of them
def test_the_lag_of_the_incident_is_no_retry_delay(kafka, collect, seconds, expected):
    topic, then = kafka.create_topic(), int(time.time() - 86400) * 1000
    due = [("retry_topic-backoff-timestamp", (then + n * 1000).to_bytes(6, "big")) for n in seconds]
    source = collect(topic, [{"value": "v", "headers": [("kafka_original-topic", topic), ("kafka_original-timestamp", str(then)), *due]}],
                     observe_seconds=1 if "can take" in expected else None)
    assert expected in str(source.redrive(dry_run=True)["warnings"])


def test_retry_topics_give_proof_although_their_delays_are_unknown(kafka, collect):
    topic, group, then = kafka.create_topic(), unique("g"), int(time.time() - 86400) * 1000
    retry = kafka.create_topic(topic + "-retry")
    kafka.produce(retry, ["first retry"])
    kafka.commit(group, topic, 1)
    kafka.commit(group + "-retry", retry, 0)
    due = [("retry_topic-backoff-timestamp", (then + n * 1000).to_bytes(6, "big")) for n in (300, 600, 600)]
    headers = [("kafka_original-topic", topic), ("kafka_original-timestamp", str(then)), ("kafka_dlt-original-consumer-group", group), *due]
    source = collect(topic, [{"value": "v", "headers": headers}], observe_seconds=None)
    assert "unknown length" not in str(source.warnings())
    job = source.redrive()
    eventually(lambda: f"{group}-retry has not committed offset 1" in str(source.wait_job(job)["waiting_for"]))
    kafka.produce(retry, ["second retry"])
    kafka.commit(group + "-retry", retry, 1)
    eventually(lambda: f"{group}-retry has not committed offset 2" in str(source.wait_job(job)["waiting_for"]))
    kafka.produce(retry, ["another record"])
    kafka.commit(group + "-retry", retry, 2)
    source.wait_job(job, state="done", not_returned=1, unverified=0)


def test_a_table_sends_the_letters_of_a_group_to_its_own_topic(kafka, start):
    topic, own, dlt = (kafka.create_topic() for _ in range(3))
    kafka.produce(dlt, [{"value": "v", "headers": spring(topic, 100)}])
    options = {"queues": json.dumps({"billing": own, "mail": own + "-typo"})}
    source = KafkaSource(start(test_clock=False), kafka, options, dead=[dlt], allow=["*"]).add()
    assert [note["message"].split(". ")[1] for note in source.probe().json["notes"] if "option queues" in note["message"]] == [
        f"The topic {own}-typo does not exist"]
    source.wait_status(collected=1)
    source.redrive(sample=0)
    source.wait_status(sent=1)
    assert [record.value() for record in kafka.records(own)] == [b"v"]


def test_second_deaths_without_headers_stop_the_sample(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, letters(lambda n: [], 6), observe_seconds=3600)
    assert any("recognized only if" in text for text in source.warnings(topic=topic))
    job = source.redrive(topic=topic, sample=2, stop_if="5%")
    source.wait_status(sent=2)
    kafka.produce(source.dlt, [record.value() for record in kafka.records(topic)])
    source.wait_job(job, state="stopped", died_again=2, remaining=4)
    source.letters(6)


def test_downstream_record_that_inherited_the_mark_is_a_new_letter(kafka, collect):
    orders = kafka.create_topic()
    invoices = kafka.create_topic(orders + "-invoices")
    source = collect(orders, [{"value": "order", "headers": spring(orders, 100)}], observe_seconds=3600)
    [order], job = source.letters(1), source.redrive()
    source.wait_status(sent=1)
    kafka.produce(invoices, [{"value": "invoice", "headers": kafka.records(orders)[0].headers()}])
    kafka.produce(source.dlt, [dead_letter_of(kafka.records(invoices)[0], "mailer")])
    [invoice] = source.letters(1)
    assert invoice["id"] != order["id"] and invoice["payload"] == "invoice"
    source.wait_job(job, died_again=0)


def test_letters_of_one_record_are_sent_once(kafka, collect):
    topic = kafka.create_topic()
    kafka.produce(topic, [{"key": "account", "value": "pay"}])
    source = collect(topic, [dead_letter_of(kafka.records(topic)[0], group) for group in ("billing", "billing", "ledger")])
    source.wait_job(source.redrive(), state="done")
    assert kafka.end_offset(topic) == 2 and source.counts()["dead"] == 0


def test_record_that_fails_again_in_another_group_is_sent_once(kafka, collect):
    topic = kafka.create_topic()
    kafka.produce(topic, [{"key": "account", "value": "pay"}])
    source = collect(topic, [dead_letter_of(kafka.records(topic)[0])], observe_seconds=3600)
    source.redrive()
    source.wait_status(sent=1)
    for group in ("fraud", "billing"):
        source.call("POST", f"/queues/{group}/errors", {"message_id": f"{topic}:0:1", "error": f"declined by {group}"})
    failures = [dead_letter_of(kafka.records(topic)[1], group) for group in ("fraud", "billing")]
    kafka.produce(source.dlt, [{**letter, "headers": [h for h in letter["headers"] if "exception" not in h[0]]} for letter in failures])
    eventually(lambda: [(m["source"]["offset"], m["last_error"]) for m in source.letters(2)],
               lambda found: found == [(0, "declined by billing"), (0, "declined by fraud")])
    source.wait_job(source.redrive(), sent=2)
    assert kafka.end_offset(topic) == 3


def test_refusal_keeps_the_cause_and_costs_no_redrive(kafka, collect):
    topic = unique()
    source = collect(topic, [{"value": "v", "headers": spring(topic)}])
    assert "does not exist" in source.wait_job(source.redrive(), state="done", skipped_by={"refused": 1})["refusal"]
    [letter] = source.letters(1)
    assert (letter["last_error"], letter["death"]["redrive_count"]) == ("boom", 0)
    kafka.create_topic(topic)
    source.wait_job(source.redrive(), not_returned=1)


def test_source_that_is_added_again_revives_nothing(kafka, collect):
    topic = kafka.create_topic()
    source = collect(topic, letters(lambda n: spring(topic, n)))
    source.wait_job(source.redrive(all=False, filter="offset:0 OR offset:1"), state="done")
    source.call("DELETE", source.path)
    kafka.produce(source.dlt, ["new"])
    source.add().wait_status(collected=1, lag=0)
    assert source.values(2) == [b"2", b"new"]
