"""A client of RabbitMQ's management API."""
import base64
import json

from lib.client import Client


class Management:
    def __init__(self, server, user="guest", password="guest"):
        self.client = Client(server, timeout=60)
        self.headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()} if user else {}

    def call(self, method, path, body=None, headers=None):
        data = None if body is None else json.dumps(body).encode()
        return self.client.raw(method, "/api/" + path, data, {**self.headers, **(headers or {})})

    def __call__(self, method, path, body=None, expect=(200, 201, 204)):
        reply = self.call(method, path, body)
        assert reply.status in ((expect,) if isinstance(expect, int) else expect), (method, path, reply)
        return json.loads(reply.body) if reply.body else None

    def names(self, path):
        return [item["name"] for item in self("GET", path)]

    def publish(self, key, payload="x", exchange="amq.default", expect=200, **properties):
        body = {"routing_key": key, "payload": payload, "payload_encoding": "string", "properties": properties}
        return self("POST", f"exchanges/%2F/{exchange}/publish", body, expect)

    def get(self, queue, ackmode="ack_requeue_true", expect=200, **fields):
        return self("POST", f"queues/%2F/{queue}/get", {"count": 10, "ackmode": ackmode, "encoding": "auto", **fields}, expect)
