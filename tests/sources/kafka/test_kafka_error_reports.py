"""A Kafka consumer reports its errors by TOPIC:PARTITION:OFFSET."""
from lib.kafka_source import KafkaSource, eventually, spring


def test_the_group_tells_the_letters_of_one_record_apart(kafka, start):
    def report(name, offset, error):
        return source.request("POST", f"/queues/{name}/errors", {"message_id": f"orders:0:{offset}", "error": error}).status

    def letter(offset, group):
        return {"value": "x", "headers": [header for header in spring("orders", offset, group=group) if "exception" not in header[0]]}

    dead = kafka.create_topic()
    source = KafkaSource(start(test_clock=False), kafka, dead=[dead])
    assert report("orders", 5, "early") == 202
    kafka.produce(dead, [letter(5, "billing"), letter(6, "billing"), letter(6, "audit")])
    source.add().letters(3)
    eventually(lambda: source.letters(3)[0]["last_error"] == "early")
    assert (report("orders", 6, "ambiguous"), report("audit", 6, "late")) == (409, 204)
    assert [m["last_error"] == "late" for m in source.letters(3)] == [False, False, True]
