"""The time for which a failure can return, and results that are no success."""
import time

import pytest

from lib import server
from lib.kafka_client import unique
from lib.kafka_source import KafkaSource, eventually, spring


@pytest.fixture
def topic(kafka):
    return kafka.create_topic()


@pytest.fixture
def collect(kafka, start, topic):
    def factory(records, **definition):
        dlt = kafka.create_topic()
        kafka.produce(dlt, records)
        source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic], **definition).add()
        source.dlt = dlt
        source.wait_status(collected=len(records))
        return source
    return factory


def aged(topic, seconds, group="billing", prefix="kafka_dlt-"):
    """The prefix "x-" does not identify Spring Kafka."""
    died_at = int(time.time() * 1000) - 1000
    return [{"value": b"%d" % n, "timestamp": died_at,
             "headers": [(name.replace("kafka_dlt-", prefix), value)
                         for name, value in spring(topic, 100 + n, timestamp=died_at - 1000 * age, group=group)]}
            for n, age in enumerate(seconds)]


def redrive(source, *options):
    url = f"http://127.0.0.1:{source.server.port}"
    return server.run("--server", url, "redrive", source.name, "--all", "-o", "table", *options, timeout=120)


@pytest.mark.parametrize("ages, prefix, definition, seconds, basis", [
    ([300, 45, 120], "x-", {}, 59, "the time that these letters took to die"),
    ([240, 600], "x-", {}, 29, "a default"),
    ([3600, 86400], "x-", {}, 29, "a default"),
    ([600, 600], "kafka_dlt-", {}, 29, "a default"),
    ([45], "x-", {"observe_seconds": 7}, 7, "the source's setting")])
def test_the_plan_shows_the_time_and_names_the_option(collect, topic, ages, prefix, definition, seconds, basis):
    source = collect(aged(topic, ages, prefix=prefix), **definition)
    plan = source.redrive(dry_run=True)
    assert plan["observe_seconds"] == seconds and f"based on {basis}; nixie source add --observe" in plan["observe_note"]
    done = redrive(source, "--yes", "--no-wait")
    assert plan["observe_note"] in done.stdout + done.stderr


def test_a_late_return_raises_the_time_of_the_next_plan(kafka, collect, topic):
    group = unique("g")
    kafka.commit(group, topic, 1)
    source = collect(aged(topic, [0], group), observe_seconds=1)
    job = source.wait_job(source.redrive(), state="done")
    sent, = kafka.records(topic)
    kafka.produce(source.dlt, [{"value": sent.value(), "headers": sent.headers() + spring(topic, 0, group=group)}])
    source.wait_job(job, died_again=1)
    plan = source.redrive(dry_run=True)
    assert plan["observe_seconds"] >= 6 and "returned late" in plan["observe_note"]


@pytest.mark.parametrize("committed, definition, reason", [(0, {}, "has not committed"), (2, {"max": 2}, "`max`"), (2, {}, None)])
def test_the_exit_status(kafka, collect, topic, committed, definition, reason):
    group = unique("g")
    kafka.commit(group, topic, committed)
    source = collect(aged(topic, [0, 0], group), observe_seconds=1, **definition)
    done = redrive(source, "--yes", "--sample", "2")
    assert done.returncode == (3 if reason else 0), done
    assert not reason or reason in done.stdout.partition("may have failed")[2]


def test_a_failure_in_a_retry_topic_counts_against_the_job(kafka, collect, topic):
    source = collect(aged(topic, [0] * 4), observe_seconds=3600)
    job = source.redrive(sample=2, stop_if="5%")
    source.wait_status(sent=2)
    kafka.produce(source.dlt, [{"value": m.value(), "headers": spring(topic + ".retry", m.offset())} for m in kafka.records(topic)])
    assert "content" in source.wait_job(job, state="stopped", remaining=2)["suspected_failure"]


def test_equal_content_at_a_later_stage_is_no_failure_and_no_proof(kafka, collect, topic):
    group = unique("g")
    kafka.commit(group, topic, 0)
    source = collect(aged(topic, [0] * 4, group), observe_seconds=5)
    job = source.redrive(sample=2, stop_if="5%")
    source.wait_status(sent=2)
    kafka.produce(source.dlt, [{"value": m.value(), "headers": spring("shipping", m.offset())} for m in kafka.records(topic)])
    source.wait_status(collected=6)
    kafka.commit(group, topic, 4)
    assert "no evidence" in source.wait_job(job, state="stopped", unverified=2, died_again=0, remaining=2)["stop_reason"]
    source.call("PATCH", f"/redrives/{job['id']}", {"state": "running"})
    job = source.wait_job(job, state="done", not_returned=4, unverified=2)
    assert [w["code"] for w in job["warnings"]] == ["equal_content"] and "suspected_failure" not in job


def test_a_letter_that_keeps_its_retry_counter_has_no_retries_to_wait_for(kafka, collect, topic):
    group = unique("g")
    kafka.commit(group, topic, 2)
    letters = aged(topic, [3600, 3600], group, prefix="x-")
    source = collect([{**letter, "headers": [*letter["headers"], ("retry-count", "2")]} for letter in letters], observe_seconds=None)
    warnings = str(source.redrive(dry_run=True)["warnings"])
    assert "retries of unknown length" not in warnings and "--remove header.retry-count" in warnings
    patch = [{"op": "remove", "path": "header.retry-count"}]
    assert "retries of unknown length" in str(source.redrive(dry_run=True, patch=patch)["warnings"])
    assert "retries of unknown length" not in str(source.redrive(dry_run=True, patch=patch, observe_seconds=1)["warnings"])
    source.wait_job(source.redrive(), state="done", not_returned=2, unverified=0)


def test_removing_a_retry_counter_sends_the_letter_itself(kafka, collect, topic):
    source = collect([{**letter, "headers": [*letter["headers"], ("retry-count", "2")]} for letter in aged(topic, [0])], observe_seconds=1)
    patch = [{"op": "remove", "path": "header.retry-count"}]
    assert "--remove" not in str(source.redrive(dry_run=True, patch=patch)["warnings"])
    source.wait_job(source.redrive(patch=patch), state="done", not_returned=1)
    assert [name for name, _ in kafka.records(topic)[0].headers()] == ["nixie-redrive"]
    assert source.call("GET", f"/queues/{source.name}")["dead_letters"] == 0


def test_an_abandoned_group_leaves_letters_that_name_no_offset_without_proof(kafka, collect, topic):
    kafka.produce(topic, [{"value": "earlier", "timestamp": int(time.time() * 1000) - 60000}] * 2)
    group, abandoned = unique("g"), unique("abandoned")
    kafka.commit(group, topic, 2)
    kafka.commit(abandoned, topic, 1)
    source = collect([{"value": b"%d" % n, "headers": [("topic_poisoned", topic)]} for n in range(3)], observe_seconds=2)
    job = source.redrive(sample=1, stop_if="20%")
    eventually(lambda: f"the group {group} has not committed" in str(source.wait_job(job)["waiting_for"]))
    kafka.commit(group, topic, 5)
    assert abandoned in source.wait_job(job, state="stopped", unverified=1, remaining=2)["stop_reason"]
    source.call("PATCH", f"/redrives/{job['id']}", {"state": "running"})
    assert source.wait_job(job, state="done", unverified=3)["missing_proof"].endswith("the option header-consumer")


def test_records_that_keep_their_timestamps_do_not_make_a_stopped_group_seem_abandoned(kafka, collect, topic):
    produced_at, group = int(time.time() * 1000) - 60000, unique("g")
    kafka.produce(topic, [{"value": "earlier", "timestamp": produced_at}])
    kafka.commit(group, topic, 1)
    letters = [{"value": b"%d" % n, "headers": [("origin", topic), ("produced", str(produced_at))]} for n in range(2)]
    source = collect(letters, options={"timestamp": "original", "header-topic": "origin", "header-timestamp": "produced"})
    job = source.redrive(sample=1)
    assert f"the group {group} has not committed offset 2" in eventually(lambda: source.wait_job(job)["waiting_for"])
