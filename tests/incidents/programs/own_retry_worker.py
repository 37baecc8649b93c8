"""Consumers that settle a failed order at once, try it again after RETRY_SECONDS, and then write their own dead letter."""
import json
import os
import signal
import sys
import threading
import time

from shop import handle

RETRY_SECONDS = int(os.environ["RETRY_SECONDS"])


def error_of(body):
    try:
        handle(json.loads(body))
    except Exception as error:
        return repr(error)
    return None


def consume_kafka(bootstrap):
    """A retry topic. The dead letter names the original's position."""
    from confluent_kafka import Consumer, Producer
    producer, stopping = Producer({"bootstrap.servers": bootstrap}), threading.Event()

    def consume(topic, delay, next_topic):
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "auto.offset.reset": "earliest",
                             "enable.auto.offset.store": False})
        consumer.subscribe([topic])
        while not stopping.is_set():
            if (m := consumer.poll(0.2)) is None or m.error() or stopping.wait(m.timestamp()[1] / 1000 + delay - time.time()):
                continue
            if error := error_of(m.value()):
                origin = {"topic": m.topic(), "partition": str(m.partition()), "offset": str(m.offset()), "consumer": topic}
                producer.produce(next_topic, m.value(), m.key(), headers={**origin, **dict(m.headers() or []), "error": error})
                producer.flush()
            consumer.store_offsets(m)
        consumer.close()

    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    threading.Thread(target=consume, args=("orders.retry", RETRY_SECONDS, "orders.dead")).start()
    consume("orders", 0, "orders.retry")


def consume_rabbitmq(url):
    """A wait queue, which the dead letter's x-death names."""
    import pika

    def process(channel, method, properties, body):
        if error := error_of(body):
            headers = properties.headers or {}
            properties.headers = {**headers, "error": error, "topic": "orders"}
            channel.basic_publish("", "orders.dead" if "error" in headers else "orders.wait", body, properties)
        channel.basic_ack(method.delivery_tag)

    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.basic_qos(prefetch_count=10)
    channel.basic_consume("orders", process)
    channel.start_consuming()


def consume_pulsar(port, namespace):
    """A delayed copy. Nothing in the dead letter shows the delay."""
    from lib.pulsar_wire import SHARED, Connection, entry
    producers = {}

    def publish(topic, data):
        """A connection per message is too slow, and the broker closes an idle one, which answers no pings."""
        producer, expires_at = producers.get(topic, (None, 0))
        if time.monotonic() > expires_at:
            if producer:
                producer.socket.close()
            producer = Connection(int(port))
            producer.producer(f"{namespace}/{topic}")
        producers[topic] = producer, time.monotonic() + 20
        producer.send([data])

    consumer = Connection(int(port))
    consumer.subscribe(f"{namespace}/orders", "billing", SHARED)
    while True:
        message, = consumer.receive(1)
        if error := error_of(message["value"]):
            is_last = "error" in message["properties"]
            properties = {**message["properties"], "error": error, "topic": f"{namespace}/orders", "consumer": "billing"}
            due_at = None if is_last else int(time.time() + RETRY_SECONDS) * 1000
            publish("orders.dead" if is_last else "orders", entry(message["value"], properties, deliver_at=due_at))
        consumer.acknowledge(message)


{"kafka": consume_kafka, "rabbitmq": consume_rabbitmq, "pulsar": consume_pulsar}[sys.argv[1]](*sys.argv[2:])
