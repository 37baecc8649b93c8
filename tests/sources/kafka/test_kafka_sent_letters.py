"""What Nixie shows of a letter that it has sent to Kafka, and what it sends of an envelope."""
import json

from lib.kafka_source import KafkaSource, spring
from lib.server import run

CARD = "4111111111111111"


def collect(kafka, start, topic, record, **settings):
    dlt = kafka.create_topic()
    kafka.produce(dlt, [record])
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic], **settings).add()
    [letter] = source.letters(1)
    return source, letter


def collect_masked(kafka, start, topic):
    record = {"value": json.dumps({"card": CARD}), "headers": spring(topic, 100, error=f"cannot charge {CARD}")}
    return collect(kafka, start, topic, record, policy={"mask": ["payload.card"]}, observe_seconds=3600)


def export_sent(source):
    return source.request("GET", source.queue_path + "/export?sent=yes").body.decode()


def test_export_masks_the_error_of_a_sent_letter(kafka, start):
    source, _ = collect_masked(kafka, start, kafka.create_topic())
    source.wait_job(source.redrive(), sent=1)
    export = export_sent(source)
    assert '"last_error":"cannot charge [masked]"' in export and CARD not in export


def test_edited_copy_does_not_show_the_value_that_it_replaced(kafka, start):
    topic = kafka.create_topic()
    source, letter = collect_masked(kafka, start, topic)
    source.call("POST", f"{source.queue_path}/messages/{letter['id']}/edit", {"payload": '{"card": "5500000000000004"}'})
    source.wait_status(sent=1, unsent=0)
    export = export_sent(source)
    assert '"last_error":"cannot charge [masked]"' in export and CARD not in export


def test_envelope_with_a_null_value_is_sent_as_a_tombstone(kafka, start):
    topic = kafka.create_topic()
    kafka.produce(topic, [{"key": "account", "value": None}])
    envelope = json.dumps({"topic": topic, "partition": 0, "offset": 0, "value": None})
    options = {"unwrap": "value", **{f"body-{field}": field for field in ("topic", "partition", "offset")}}
    source, letter = collect(kafka, start, topic, {"key": "account", "value": envelope}, options=options)
    assert "note" not in letter["source"]
    source.wait_job(source.redrive(), sent=1)
    assert [(record.key(), record.value()) for record in kafka.records(topic)] == [(b"account", None)] * 2


def test_probe_warns_if_another_source_collects_the_topic(kafka, start):
    dlt = kafka.create_topic()
    first = KafkaSource(start(test_clock=False), kafka, dead=[dlt + "*"]).add()
    warning = f"The source {first.name} also collects"
    assert warning in str(KafkaSource(first.server, kafka, dead=[dlt]).probe().json["notes"])
    assert warning not in str(first.probe().json["notes"])


def test_jobs_with_one_patch_send_the_letters_of_one_record_once(kafka, start):
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    kafka.produce(dlt, [{"value": "{}", "headers": spring(topic, 100, group=group)} for group in "abc"])
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic], observe_seconds=3600).add()
    source.letters(3)
    for group, tenant in zip("abc", "xxy", strict=True):
        patch = [{"op": "set", "path": "header.tenant", "value": tenant}]
        job = source.call("POST", "/redrives", {"queue": source.name, "filter": f"consumer:{group}", "patch": patch})
        source.wait_job(job, sent=1, unsent=0)
    assert [dict(record.headers())["tenant"] for record in kafka.records(topic)] == [b"x", b"y"]


def test_key_does_not_reveal_a_masked_field_of_a_record_without_its_schema(kafka, start):
    topic = kafka.create_topic()
    record = {"key": CARD, "value": b"\0\0\0\0\7\x20" + CARD.encode() + b"2", "headers": spring(topic, 100) + [("card", CARD)]}
    _, letter = collect(kafka, start, topic, record, policy={"mask": ["payload.card"]})
    assert CARD not in json.dumps(letter) and letter["source"]["topic"] == topic


def test_each_letter_returns_if_a_consumer_writes_several_for_one_record(kafka, start):
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    kafka.produce(dlt, [{"value": "a,b", "headers": spring(topic, offset)} for offset in (100, 100, 101)])
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic], observe_seconds=3600).add()
    letters = source.letters(3)
    source.wait_job(source.redrive(), sent=3, unsent=0)
    sent = kafka.records(topic)[0]
    kafka.produce(dlt, [{"value": "a,b", "headers": sent.headers() + spring(topic, 0, timestamp=sent.timestamp()[1])}] * 2)
    assert [letter["id"] for letter in source.letters(2)] == [letter["id"] for letter in letters[:2]]


def test_plan_of_a_restored_server_warns_of_repeated_sends(kafka, start, tmp_path):
    topic = kafka.create_topic()
    source, _ = collect(kafka, start, topic, {"value": "v", "headers": spring(topic, 100)})
    assert "restored" not in str(source.warnings())
    assert run("backup", tmp_path / "backup", "--server", f"http://{source.server.host}:{source.server.port}").returncode == 0
    assert run("restore", tmp_path / "backup", tmp_path / "restored").returncode == 0
    source.server.stop()
    source.server = start(data=tmp_path / "restored", test_clock=False)
    assert f"sent to {topic} after the backup will be sent again" in str(source.warnings())


def test_mask_covers_repeated_headers(kafka, start):
    topic, first, second = kafka.create_topic(), "first-secret", "second-secret"
    headers = [("auth", first), ("auth", second), ("note", "harmless"), ("note", first)]
    record = {"key": second, "value": "{}", "headers": headers + spring(topic, 100, error=f"refused {second}")}
    source, letter = collect(kafka, start, topic, record, policy={"mask": ["header.auth"]})
    assert "secret" not in json.dumps(letter) and letter["headers"]["note"] == "harmless"
    source.wait_job(source.redrive(), sent=1, unsent=0)
    assert [(name, value.decode()) for name, value in kafka.records(topic)[0].headers()[:-1]] == headers


def redrive_group(source, group):
    job = source.call("POST", "/redrives", {"queue": source.name, "filter": f"consumer:{group}"})
    source.wait_job(job, sent=1, unsent=0)
    return job


def collect_two_groups(kafka, start, observe_seconds):
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    kafka.produce(dlt, [{"value": "v", "headers": spring(topic, 100, group=group)} for group in "ab"])
    source = KafkaSource(start(test_clock=False), kafka, dead=[dlt], allow=[topic], observe_seconds=observe_seconds).add()
    source.letters(2)
    return source, topic, dlt


def test_one_job_per_group_sends_a_record_once_after_its_second_failure(kafka, start):
    source, topic, dlt = collect_two_groups(kafka, start, 3600)
    source.wait_job(source.redrive(), sent=2, unsent=0)
    [sent] = kafka.records(topic)
    kafka.produce(dlt, [{"value": "v", "headers": sent.headers() + spring(topic, 0, group=group)} for group in "ab"])
    source.letters(2)
    for group in "ab":
        redrive_group(source, group)
    assert kafka.end_offset(topic) == 2


def test_a_send_does_not_serve_a_recalled_letter_again(kafka, start):
    source, topic, _ = collect_two_groups(kafka, start, 1)
    for group in "ab":
        job = source.wait_job(redrive_group(source, group), state="done")
        source.call("POST", f"{source.queue_path}/recall", {"job": job["id"]})
        redrive_group(source, group)
    assert kafka.end_offset(topic) == 3
