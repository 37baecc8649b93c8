"""pika as in docs/workers/hooks.md, with the delay queues and the dead-letter queue of a typical RabbitMQ application."""
import json

import pika

from incidents.adapter import Adapter

PARKING_LOT, WEEK_MS = "orders.parked", 7 * 86_400_000


def route_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


class Consumer(Adapter):
    dead_letter_queue = "orders.dead"
    protect_settings = {"retry_rejected": True}

    def set_up(self):
        self.variables["AMQP_URL"] = self.drill.amqp_url
        connection = pika.BlockingConnection(pika.URLParameters(self.drill.amqp_url + "?heartbeat=0"))
        self.channel = self.drill.stack.enter_context(connection).channel()
        self.channel.queue_declare(PARKING_LOT, durable=True)
        self.channel.basic_publish("", PARKING_LOT, "an operator's test")
        self.channel.basic_ack(self.channel.basic_get(PARKING_LOT)[0].delivery_tag)
        self.channel.queue_declare(self.dead_letter_queue, durable=True, arguments={**route_to(PARKING_LOT), "x-message-ttl": WEEK_MS})
        self.declare_queue(attempts=3)
        for step in 1, 2:
            self.channel.queue_declare(f"orders.retry.{step}", durable=True, arguments={**route_to(self.queue), "x-message-ttl": 300 * step})
        self.channel.tx_select()

    def declare_queue(self, attempts):
        arguments = {**route_to(self.dead_letter_queue), "x-queue-type": "quorum", "x-delivery-limit": attempts - 1}
        self.channel.queue_declare(self.queue, durable=True, arguments=arguments)

    def command(self):
        return self.python("pika_worker.py")

    def publish(self, orders, key):
        for order in orders:
            properties = pika.BasicProperties(delivery_mode=2, message_id=order["id"], headers={"x-nixie-key": key} if key else None)
            self.channel.basic_publish("", self.queue, json.dumps(order), properties)
        self.channel.tx_commit()

    def redrive_queue(self):
        """As in docs/protocols/amqp.md."""
        return self.dead_letter_queue

    def prepare_for_crashes(self):
        """The deliveries end with the connection."""

    def reject_retried(self):
        self.variables["REJECT_RETRIED"] = "1"
        return True

    def allow_attempts(self, count):
        """A queue's arguments cannot change."""
        self.channel.queue_delete(self.queue)
        self.declare_queue(count)
        super().allow_attempts(count)

    def limit_time(self, seconds):
        self.drill.cli("policy", "put", "time-limit", "^orders$", json.dumps({"consumer-timeout": seconds * 1000}))
