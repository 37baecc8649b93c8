"""Saves a Kafka topic with one partition in a folder, and creates it again with the same settings, records and offsets."""
import base64
import json

from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

from lib.kafka_admin import Topic
from lib.kafka_client import TIMEOUT, KafkaClient


def encode(data):
    return None if data is None else base64.b64encode(data).decode()


def decode(text):
    return None if text is None else base64.b64decode(text)


def save_topic(broker, name, folder):
    kafka = KafkaClient(broker.bootstrap)
    admin = AdminClient(kafka.config)
    [described] = admin.describe_configs([ConfigResource("topic", name)]).values()
    settings = {entry.name: entry.value for entry in described.result(TIMEOUT).values()
                if ConfigSource(entry.source) == ConfigSource.DYNAMIC_TOPIC_CONFIG}
    records = [{"offset": record.offset(), "timestamp": record.timestamp()[1], "key": encode(record.key()), "value": encode(record.value()),
                "headers": [(header, encode(value)) for header, value in record.headers() or []]} for record in kafka.records(name)]
    folder.mkdir(parents=True)
    (folder / "topic.json").write_text(json.dumps({"settings": settings, "records": records}, indent=0))


def load_topic(broker, folder, name=None):
    """Returns the topic's name, which is unique by default."""
    kafka, saved = KafkaClient(broker.bootstrap), json.loads((folder / "topic.json").read_text())
    name = kafka.create_topic(name, **{"retention.ms": -1} | saved["settings"])  # the records keep their old timestamps
    first = saved["records"][0]["offset"]
    records = [{"timestamp": record["timestamp"], "key": decode(record["key"]), "value": decode(record["value"]),
                "headers": [(header, decode(value)) for header, value in record["headers"]]} for record in saved["records"]]
    positions = kafka.produce(name, [b"trimmed"] * first + records)
    assert [offset for _, offset in positions[first:]] == [record["offset"] for record in saved["records"]]
    Topic(broker, name).delete_records(first)
    return name
