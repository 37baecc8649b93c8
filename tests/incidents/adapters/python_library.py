"""The Python library, as in docs/workers/python.md."""
import contextlib
import json

from incidents.adapter import Adapter
from lib.client import Client


class Consumer(Adapter):
    def create_queue(self):
        self.drill.create_queue(self.queue, lease_seconds=5, backoff={"cap_seconds": 1})

    def set_up(self):
        self.create_queue()
        self.client = self.drill.stack.enter_context(contextlib.closing(Client(self.drill.server, token=self.drill.token)))

    def command(self):
        return self.python("library_worker.py")

    def publish(self, orders, key):
        self.client.queue(self.queue).batch([{"payload": json.dumps(order), **({"key": key} if key else {})} for order in orders])
