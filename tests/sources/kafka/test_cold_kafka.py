"""The parts of a source that only Kafka has, on a cold log. tests/crash/test_cold_background.py covers the others."""
from lib.cold import ColdServer, restart_cold
from lib.kafka_client import unique
from lib.kafka_source import KafkaSource, eventually, spring


def test_skipping_a_redriven_record(kafka, start, tmp_path):
    cold = ColdServer(start, tmp_path)
    topic, dlt, group = kafka.create_topic(), kafka.create_topic(), unique()
    kafka.produce(dlt, [{"value": "x" * 9000, "headers": spring(topic)}])
    source = KafkaSource(cold.server, kafka, dead=[dlt], allow=[topic], watch=[group]).add()
    [letter] = eventually(cold.client.queue(source.name).letters)
    source.call("POST", f"{source.queue_path}/messages/{letter['id']}/replay", {})
    eventually(lambda: source.call("GET", source.path)["status"]["sent"] == 1)
    kafka.commit(group, topic, 0, 0)
    restart_cold(cold)
    source.call("POST", f"{source.path}/skip", {"group": group, "topic": topic, "partition": 0, "offsets": [0]})
    cold.assert_read_in_background()


def test_write_back(kafka, start, tmp_path):
    cold = ColdServer(start, tmp_path)
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    kafka.produce(topic, [{"value": "x" * 9000}])
    source = KafkaSource(cold.server, kafka, live=[topic], group=unique(), dlt=dlt).add()
    claimed = source.claim()
    source.call("POST", f"{source.path}/pause")
    source.settle(claimed, "fail", permanent=True)
    restart_cold(cold)
    source.call("POST", f"{source.path}/resume")
    eventually(lambda: kafka.records(dlt))
    cold.assert_read_in_background()
