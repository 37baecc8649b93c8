"""A single Kafka broker with share groups, and a client for tests of sources.

To avoid a broker start per test run, start one in another terminal and export the variable that it prints:

    cd tests && /usr/bin/python3 -m lib.kafka_client
"""
import contextlib
import os
import pathlib
import signal
import struct
import tempfile
import time
import uuid

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from .kafka import Kafka, _text, ask
from .kafka_admin import ALTER_CONFIGS, ONE

VERSION = "4.4.0"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "nixie"
TIMEOUT = 90
GROUP_RESOURCE = 32

SETTINGS = {
    "broker.session.timeout.ms": 60000,  # a loaded machine must not fence the only broker
    "controller.socket.timeout.ms": 30000,
    "group.initial.rebalance.delay.ms": 0,
    "group.min.session.timeout.ms": 100,
    "group.share.heartbeat.interval.ms": 500,
    "group.share.min.heartbeat.interval.ms": 500,
    "log.index.size.max.bytes": 1 << 20,
    "share.coordinator.state.topic.min.isr": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
}


def single_broker(directory, settings=None):
    """Returns a lib.kafka.Kafka that is not started yet."""
    return Kafka(directory, CACHE, brokers=1, settings={**SETTINGS, **(settings or {})}, java=["-Xmx512m"], version=VERSION)


@contextlib.contextmanager
def shared_broker(prepare=None):
    """Yields a client of the broker that TEST_KAFKA names, or of a temporary one, which prepare(broker) may configure."""
    if address := os.environ.get("TEST_KAFKA"):
        yield KafkaClient(address)
        return
    with tempfile.TemporaryDirectory(prefix="nixie-kafka-") as directory:
        cluster = single_broker(directory)
        if prepare:
            prepare(cluster.brokers[1])
        with cluster:
            yield KafkaClient(cluster.bootstrap)


def unique(prefix="t"):
    """Returns a topic or group name that no other test uses."""
    return f"{prefix}{uuid.uuid4().hex[:10]}"


def retry(action):
    """Repeats a request while the broker is fenced, or is still loading a partition or a coordinator."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return action()
        except KafkaException:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


class KafkaClient:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.url = f"kafka://{bootstrap}"
        self.config = {"bootstrap.servers": bootstrap, "log_level": 0, "socket.nagle.disable": True}

    def consumer(self, group="test-reader", settings=None):
        """Returns a context manager for a consumer that commits only explicitly."""
        return contextlib.closing(Consumer({**self.config, "group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 20,
                                            "auto.offset.reset": "earliest", **(settings or {})}))

    def create_topic(self, name=None, partitions=1, **settings):
        """Returns the name, unique by default, once all partitions are usable. Setting names have _ for dots."""
        name = name or unique()
        config = {key.replace("_", "."): str(value) for key, value in settings.items()}
        admin = AdminClient(self.config)
        retry(lambda: admin.create_topics([NewTopic(name, partitions, 1, config=config)], operation_timeout=TIMEOUT)[name].result())
        self._wait_for_topic(name, exists=True)
        for partition in range(partitions):
            self.end_offset(name, partition)
        return name

    def delete_topic(self, name):
        admin = AdminClient(self.config)
        admin.delete_topics([name], operation_timeout=TIMEOUT)[name].result()
        self._wait_for_topic(name, exists=False)

    def topics(self):
        return AdminClient(self.config).list_topics(timeout=TIMEOUT).topics

    def _wait_for_topic(self, name, exists):
        deadline = time.monotonic() + TIMEOUT
        while (name in self.topics()) != exists:
            assert time.monotonic() < deadline, f"the broker's metadata for {name} did not change"
            time.sleep(0.05)

    def produce(self, topic, records):
        """Each record is a value, or a dict of value, key, headers, partition and timestamp. Returns (partition, offset) pairs."""
        producer = Producer({**self.config, "max.in.flight": 1, "message.max.bytes": 100 << 20})
        producer.list_topics(topic, timeout=TIMEOUT)
        reports = {}
        for index, record in enumerate(records):
            fields = record if isinstance(record, dict) else {"value": record}
            producer.produce(topic, **fields, on_delivery=lambda _, message, index=index: reports.update({index: message}))
        assert producer.flush(TIMEOUT) == 0
        assert [m.error() for m in reports.values() if m.error()] == []
        return [(m.partition(), m.offset()) for _, m in sorted(reports.items())]

    def records(self, topic):
        """Returns the topic's committed records as confluent_kafka messages, sorted by partition and offset."""
        found, deadline = [], time.monotonic() + TIMEOUT
        with self.consumer(settings={"enable.partition.eof": True}) as consumer:
            unread = set(consumer.list_topics(topic, timeout=TIMEOUT).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
            while unread:
                assert time.monotonic() < deadline, f"cannot read {topic}"
                if (message := consumer.poll(1)) is None:
                    continue
                if message.error() is None:
                    found.append(message)
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition())
        return sorted(found, key=lambda m: (m.partition(), m.offset()))

    def end_offset(self, topic, partition=0):
        with self.consumer() as consumer:
            return retry(lambda: consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=TIMEOUT))[1]

    def committed(self, group, topic, partition=0):
        """Returns the group's committed offset, or None."""
        with self.consumer(group) as consumer:
            offset = retry(lambda: consumer.committed([TopicPartition(topic, partition)], timeout=TIMEOUT))[0].offset
        return offset if offset >= 0 else None

    def commit(self, group, topic, offset, partition=0):
        """Sets the offset of a group without members."""
        with self.consumer(group) as consumer:
            retry(lambda: consumer.commit(offsets=[TopicPartition(topic, partition, offset)], asynchronous=False))

    def configure_group(self, group, settings):
        """Uses the wire protocol, because librdkafka 2.0 cannot configure groups."""
        changes = b"".join(_text(name) + b"\0" + _text(str(value)) for name, value in settings.items())
        body = ONE + bytes([GROUP_RESOURCE]) + _text(group) + struct.pack(">i", len(settings)) + changes + b"\0"
        host, port = self.bootstrap.split(":")
        with ask((host, int(port)), ALTER_CONFIGS, 0, body, TIMEOUT) as reply:
            reply.skip(8)  # throttle time, array length
            assert reply.take(">h") == 0, reply.text()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with shared_broker() as client, contextlib.suppress(KeyboardInterrupt):
        print(f"export TEST_KAFKA={client.bootstrap}", flush=True)
        signal.pause()
