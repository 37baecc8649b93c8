"""One queue on the test clock, with the alert `unhealthy`, and only the objectives that a test gives it."""
import json

from lib.client import Client, at
from lib.server import WITHOUT_OBJECTIVES

MINUTE, HOUR, DAY = 60, 3600, 86400
SUCCEED = {"action": "succeed"}
FAIL = {"action": "fail", "error_class": "KeyError", "error": "rate"}
DIE = {**FAIL, "permanent": True}
# The alerts stay in their queue, where `pages` reads them.
FLAGS = ("--outbound", "off", "--durability", "none")
ALERTS = [{"kind": "unhealthy", "format": "pagerduty", "url": "http://127.0.0.1:1/", "routing_key": "0" * 32}]


class OnCall:
    def __init__(self, start, *flags, **policy):
        sets_objectives = any("objectives" in str(flag) or flag == "--config" for flag in flags)
        self.server, self.seconds = start("--alerts-private", *(flags or FLAGS), *(() if sets_objectives else WITHOUT_OBJECTIVES)), 0
        self.client = Client(self.server, at(0))
        self.queue = self.client.queue("jobs")
        self.queue.put(**{"alerts": ALERTS, "lease_seconds": 12 * HOUR, **policy})

    def post(self, path, body):
        """Skips the client's checks of the reply, which are slow for large batches."""
        headers = {"Content-Type": "application/json", "X-Now": at(self.seconds)}
        reply = self.client.raw("POST", f"/queues/jobs/{path}", json.dumps(body).encode(), headers)
        assert reply.status < 300, reply
        return json.loads(reply.body)

    def send(self, count=1, **options):
        self.post("messages", [{"payload": "x", **options}] * count)

    def claim(self, count=1, **options):
        return self.post("claim", {"count": count, **options})["messages"]

    def settle(self, messages, outcomes):
        if messages:
            self.post("settle", {"items": [{"id": m["id"], **outcome} for m, outcome in zip(messages, outcomes, strict=True)]})

    def process(self, outcomes, **options):
        """Sends a message for each outcome, and returns their ids."""
        self.send(len(outcomes))
        messages = self.claim(len(outcomes), **options)
        self.settle(messages, outcomes)
        return [m["id"] for m in messages]

    def wait(self, seconds):
        """Returns the state. The second request follows the loop iteration in which the server has reviewed the queue."""
        self.seconds += seconds
        self.client.now = at(self.seconds)
        self.queue.info()
        return self.queue.info()["health"]["state"]

    def reason(self):
        return self.queue.info()["health"]["reason"]

    def figures(self):
        return self.queue.info()["objectives"]

    def pages(self):
        reply = self.client.get("/queues/nixie.alerts/messages")
        return [m["headers"]["action"] for m in reply.json["messages"]] if reply.status == 200 else []

    def restart(self):
        self.client.close()
        self.server.restart(kill=True)
        return self.wait(0)
