"""Spring Kafka with a dead-letter topic (docs/sources/kafka.md), and under `nixie guard` (docs/sources/kafka.md#stuck-consumers)."""
import itertools
import json
import pathlib

from confluent_kafka import Producer

from incidents.attached.source import SourceAdapter
from lib import kafka
from lib.kafka_client import CACHE, TIMEOUT, VERSION, KafkaClient, single_broker
from lib.packages import install
from lib.server import NIXIE, ROOT

PROGRAM = pathlib.Path(__file__).resolve().with_name("Shop.java")
CLASSES, SPRING = PROGRAM.with_name("build"), ROOT / "tests/sources/kafka/spring"
CLASSPATH = f"{CLASSES}:{SPRING}/build/*"
TOPIC, DEAD_LETTER_TOPIC, GROUP, PARTITIONS = "orders", "orders-dlt", "billing", 8


class Consumer(SourceAdapter):
    allows_false_clock = False  # libfaketime would lengthen the timed waits of librdkafka, and with them the shutdown
    is_guarded = False

    @classmethod
    def install(cls):
        kafka.install(CACHE, VERSION)
        install(SPRING / "pom.xml", SPRING / "build", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
        install(PROGRAM, CLASSES / "Shop.class",
                "javac", "-proc:none", "-Xlint:all,-path,-classfile", "-Werror", "-cp", CLASSPATH, "-d", CLASSES, PROGRAM)

    def set_up(self):
        self.kafka = KafkaClient(self.drill.stack.enter_context(single_broker(self.drill.folder / "kafka")).bootstrap)
        for topic in TOPIC, DEAD_LETTER_TOPIC:
            self.kafka.create_topic(topic, PARTITIONS)
        self.producer, self.partitions = Producer(self.kafka.config), itertools.cycle(range(PARTITIONS))
        self.drill.stack.callback(delattr, self, "producer")  # it has no close(), and would keep reconnecting
        self.add_source(self.kafka.url, "--dead", DEAD_LETTER_TOPIC, "--watch", GROUP)

    def prepare_for_crashes(self):
        self.is_guarded = True
        self.patience_seconds = 120  # between two attempts, the guard backs off, waits for an empty group and starts a JVM

    def command(self):
        shop = [*kafka.JAVA, "-cp", CLASSPATH, f"-Dbrokers={self.kafka.bootstrap}"]
        if not self.is_guarded:
            return [*shop, f"-Dtopic={TOPIC}", f"-Dgroup={GROUP}", "-Dthreads=1", "Shop"]
        return [NIXIE, "--server", self.drill.url, "guard", self.queue, "--topic", TOPIC, "--group", GROUP, "--from-beginning",
                "--journal", self.drill.folder / "journal", "--",
                *shop, "-Dtopic={topic}", "-Dgroup={group}", f"-Dthreads={PARTITIONS}", "Shop"]

    def publish(self, orders, key):
        errors = []
        for order in orders:
            self.producer.produce(TOPIC, json.dumps(order), order["id"], next(self.partitions),
                                  on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(TIMEOUT) == 0 and not any(errors), errors
