"""A Kafka consumer reports its errors by TOPIC:PARTITION:OFFSET."""
from lib import otlp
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


def test_a_kafka_span_waits_for_its_letter_across_a_restart(kafka, start):
    dead, server = kafka.create_topic(), start(test_clock=False)
    source = KafkaSource(server, kafka, dead=[dead])
    span = {"traceId": "1" * 32, "spanId": "2" * 16, "parentSpanId": "3" * 16, "kind": otlp.CONSUMER,
            "attributes": otlp.attributes({"messaging.system": "kafka"}),
            "events": [{"name": "exception", "attributes": otlp.attributes({"exception.type": "Oops", "exception.message": "declined"})}]}
    assert source.request("POST", "/v1/traces", otlp.traces(span)).status == 200
    server.restart()
    kafka.produce(dead, [{"value": "x", "headers": [("traceparent", f"00-{'1' * 32}-{'3' * 16}-01")]}])
    source.add()
    eventually(lambda: source.letters(1)[0]["last_error"] == "declined")
