"""Retries a failed order once through a delay queue, and then rejects it. The copy has no counter, and no error is reported."""
import concurrent.futures
import json
import os

import pika
from shop import handle

pool, retried = concurrent.futures.ThreadPoolExecutor(8), set()


def process(channel, method, properties, body):
    def retry_or_reject():
        if body in retried:
            retried.remove(body)
            channel.basic_reject(method.delivery_tag, requeue=False)
        else:
            retried.add(body)
            channel.basic_publish("", "orders.retry", body, properties)
            channel.basic_ack(method.delivery_tag)

    try:
        handle(json.loads(body))
    except Exception:
        channel.connection.add_callback_threadsafe(retry_or_reject)
    else:
        channel.connection.add_callback_threadsafe(lambda: channel.basic_ack(method.delivery_tag))


with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
    channel = connection.channel()
    channel.basic_qos(prefetch_count=10)
    channel.basic_consume("orders", lambda *delivery: pool.submit(process, *delivery))
    channel.start_consuming()
