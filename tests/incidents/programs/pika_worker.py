"""Retries a failed order through two delay queues, and then rejects it."""
import concurrent.futures
import contextlib
import json
import os

import nixie
import pika
from shop import handle

pool = concurrent.futures.ThreadPoolExecutor(8)


def process(channel, method, properties, body):
    def retry_or_reject():
        retries = properties.headers["retries"] = properties.headers.get("retries", 0) + 1
        if "REJECT_RETRIED" in os.environ:
            channel.basic_publish("", "orders.retry.1", body, properties)
            channel.basic_reject(method.delivery_tag, requeue=False)
        elif retries > 2:
            channel.basic_reject(method.delivery_tag, requeue=False)
        else:
            channel.basic_publish("", f"orders.retry.{retries}", body, properties)
            channel.basic_ack(method.delivery_tag)

    try:
        with nixie.hooks.pika("orders", properties):
            handle(json.loads(body))
    except Exception:
        channel.connection.add_callback_threadsafe(retry_or_reject)
    else:
        channel.connection.add_callback_threadsafe(lambda: channel.basic_ack(method.delivery_tag))


while True:  # the broker closes the channel after an acknowledgement timeout
    with (contextlib.suppress(pika.exceptions.AMQPChannelError),
          pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection):
        channel = connection.channel()
        channel.basic_qos(prefetch_count=10)
        channel.basic_consume("orders", lambda *delivery: pool.submit(process, *delivery), arguments={"x-nixie-ids": True})
        channel.start_consuming()
