"""The Pub/Sub SDK as in docs/workers/hooks.md, on a subscription with a dead-letter topic."""
import base64
import contextlib
import json

from incidents.adapter import Adapter
from lib.client import Client

TOPICS = "projects/shop/topics/"


class Consumer(Adapter):
    requirements = "pubsub/clients/python"
    queue = "//shop/billing"
    dead_letter_queue = "//shop/dead"
    can_report_late = True

    def set_up(self):
        address = f"127.0.0.1:{self.drill.server.port}"
        self.variables.update(PUBSUB_EMULATOR_HOST=address, NO_GCE_CHECK="true", GCE_METADATA_HOST=address, GCE_METADATA_IP=address)
        self.client = self.drill.stack.enter_context(contextlib.closing(Client(self.drill.server)))
        self.call("PUT", "topics/orders")
        self.call("PUT", "topics/dead")
        self.call("PUT", "subscriptions/dead", topic=TOPICS + "dead")
        self.call("PUT", "subscriptions/billing", topic=TOPICS + "orders", deadLetterPolicy={"deadLetterTopic": TOPICS + "dead"})

    def call(self, method, path, **body):
        reply = self.client.raw(method, f"/v1/projects/shop/{path}", json.dumps(body).encode())
        assert reply.status == 200, reply

    def command(self):
        return self.python("pubsub_worker.py")

    def publish(self, orders, key):
        self.call("POST", "topics/orders:publish",
                  messages=[{"data": base64.b64encode(json.dumps(order).encode()).decode(), "orderingKey": key or ""} for order in orders])

    def allow_attempts(self, count):
        policy = {"deadLetterTopic": TOPICS + "dead", "maxDeliveryAttempts": count}
        self.call("PATCH", "subscriptions/billing", subscription={"deadLetterPolicy": policy}, updateMask="deadLetterPolicy")

    def prepare_for_crashes(self):
        """The SDK chooses the length of its leases."""
