"""Steady traffic on the queue `orders`, under the test clock."""
import json

from lib.client import at

STEP = 5
RETRIES = {"backoff": {"kind": "fixed", "base_seconds": STEP, "jitter": "none"}, "lease_seconds": STEP}


class Traffic:
    """`node` is a matrix.cell.Node. A handler gets this object and a claimed message, and returns its settlement or None."""

    def __init__(self, node, **policy):
        self.node, self.sent, self.states = node, 0, set()
        node.call("PUT", "/queues/orders", RETRIES | policy)

    def post(self, path, body):
        return self.node.call("POST", "/queues/orders/" + path, body)

    def send(self, count, headers=lambda _: {}):
        orders = range(self.sent, self.sent + count)
        self.post("messages", [{"payload": str(n), "headers": headers(n)} for n in orders])
        self.sent += count

    def work(self, handler, count=1000, **claim):
        settlements = [(m, handler(self, m)) for m in self.post("claim", {"count": count, **claim})["messages"]]
        if items := [{"id": m["id"], **settlement} for m, settlement in settlements if settlement]:
            self.post("settle", {"items": items})

    def health(self, queue="orders"):
        health = self.node.call("GET", f"/queues/{queue}")["health"]
        self.states.add(health["state"])
        return health

    def wait(self, seconds):
        self.node.advance(seconds)
        return self.health()

    def run(self, seconds, handler, orders=10, step=STEP, **options):
        for _ in range(seconds // step):
            self.wait(step)
            self.send(orders, **options)
            self.work(handler)
        return self.health()

    def report(self, message_id, error="no rate"):
        report = {"message_id": str(message_id), "error_class": "KeyError", "error": error}
        assert self.node.client.post("/queues/orders/errors", report, now=at(self.node.seconds)).status in (202, 204)

    def failing_causes(self):
        """The value of the metric."""
        lines = self.node.client.raw("GET", "/metrics").body.decode().splitlines()
        return sum(int(line.split()[-1]) for line in lines if line.startswith('nixie_queue_failing_causes{queue="orders"}'))

    def raised(self):
        """The messages in the queue of alerts."""
        self.node.advance(0)
        return self.node.call("GET", "/queues/nixie.alerts/messages", expect=(200, 404)).get("messages", [])

    def alerts(self):
        return [json.loads(m["payload"]) for m in self.raised()]

    def actions(self):
        return [m["headers"]["action"] for m in self.raised()]


def succeed(_traffic, _message):
    return {"action": "succeed"}


def fail(_traffic, _message):
    return {"action": "fail", "error_class": "KeyError", "error": "no rate"}


def crash(_traffic, _message):
    return None


def report_and_ack(traffic, message):
    traffic.report(message["id"])
    return succeed(traffic, message)


def one_in(count, handler):
    return lambda traffic, m: (handler if int(m["payload"]) % count == count - 1 else succeed)(traffic, m)


def pager(endpoint, kind):
    return {"kind": kind, "format": "pagerduty", "url": endpoint.url, "routing_key": "0" * 32, "repeat_seconds": 86400}
