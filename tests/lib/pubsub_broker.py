"""Pub/Sub projects for the tests of sources, through the REST API of a server on loopback."""
import base64
import contextlib
import http.client
import http.server
import itertools
import json
import re
import threading
import time
import urllib.parse

from lib.collector import Collector
from lib.observe import eventually

ATTEMPTS = 5
DEAD_LETTER = "CloudPubSubDeadLetterSource"
projects = itertools.count()


def exchange(port, method, path, body=None):
    """Returns the status and the JSON of the reply."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
        reply = connection.getresponse()
        return reply.status, json.loads(reply.read() or "{}")


def data_of(message):
    return base64.b64decode(message.get("data", ""))


class PubSubBroker:
    """A new project whose subscription `work` dead-letters to `dlq`. Each has a topic of the same name."""

    def __init__(self, server, existing=None):
        """`existing` names such a project that the server already has."""
        self.server, self.project = server, existing or f"project-{next(projects)}"
        self.url, self.secrets, self.options = f"pubsub://{self.project}", {}, {"endpoint": f"http://127.0.0.1:{server.port}"}
        self.dlq, self.work = "work-dlq", "work"
        if not existing:
            self.declare(self.dlq)
            self.declare(self.work, deadLetterPolicy=self.policy(self.dlq), ackDeadlineSeconds=600)

    def path(self, name):
        return f"projects/{self.project}/{name}"

    def call(self, method, name, body=None):
        status, reply = exchange(self.server.port, method, "/v1/" + self.path(name), body)
        assert status == 200, reply
        return reply

    def policy(self, topic):
        return {"deadLetterTopic": self.path(f"topics/{topic}"), "maxDeliveryAttempts": ATTEMPTS}

    def subscribe(self, name, topic, **members):
        self.call("PUT", f"subscriptions/{name}", {"topic": self.path(f"topics/{topic}"), "ackDeadlineSeconds": 2, **members})
        return name

    def declare(self, name, **members):
        self.call("PUT", f"topics/{name}", {})
        return self.subscribe(name, name, **members)

    def delete(self, topic):
        self.call("DELETE", f"topics/{topic}")

    def put(self, topic, bodies, **members):
        messages = [{"data": base64.b64encode(body if isinstance(body, bytes) else body.encode()).decode(), **members} for body in bodies]
        return self.call("POST", f"topics/{topic}:publish", {"messages": messages})["messageIds"]

    def poll(self, subscription, count=1000):
        reply = self.call("POST", f"subscriptions/{subscription}:pull", {"maxMessages": count, "returnImmediately": True})
        return reply.get("receivedMessages", [])

    def receive(self, subscription, count, verb="acknowledge"):
        """Acknowledges the messages or, with modifyAckDeadline, fails them."""
        messages = []

        def step():
            if received := self.poll(subscription, count - len(messages)):
                self.call("POST", f"subscriptions/{subscription}:{verb}", {"ackIds": [r["ackId"] for r in received]})
                messages.extend(r["message"] for r in received)
            return len(messages) == count
        eventually(step, 120)
        return messages

    def take(self, subscription, count):
        return [data_of(message).decode() for message in self.receive(subscription, count)]

    def fail(self, count, subscription="work"):
        messages = self.receive(subscription, count * ATTEMPTS, "modifyAckDeadline")
        assert not self.poll(subscription)  # the emulator forwards them now
        return messages[:count]

    def was_never_delivered(self, subscription):
        return {r["deliveryAttempt"] for r in self.poll(subscription)} == {1}

    def oldest_age(self, subscription, age_seconds):
        """A reply of Cloud Monitoring, dated as though its next two points had been recorded already."""
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 120))
        return 200, {"timeSeries": [{
            "resource": {"type": "pubsub_subscription", "labels": {"project_id": self.project, "subscription_id": subscription}},
            "points": [{"interval": {"startTime": end, "endTime": end}, "value": {"int64Value": str(age_seconds)}}]}]}

    def restart(self):
        self.server.http = f"127.0.0.1:{self.server.port}"
        self.server.start()


class NixieBroker(PubSubBroker):
    def depth(self, subscription):
        counts = exchange(self.server.port, "GET", f"/queues/%2F%2F{self.project}%2F{subscription}")[1]["counts"]
        return counts["pending"] + counts["processing"]


class PubSubCollector(Collector):
    def wait(self, **expected):
        """Pub/Sub does not report a backlog."""
        super().wait(**{**expected, "lag": None})

    def warnings(self, **members):
        """Those of a redrive plan that come from the source."""
        return [w["message"] for w in self.redrive(dry_run=True, **members)["warnings"] if w["code"] == "broker"]

    def probe(self, **members):
        return self.call("PUT", "/sources/orders?dry_run=true", self.definition(**members))["notes"]

    def notes(self, **members):
        return "\n".join(note["message"] for note in self.probe(**members))

    def probe_warnings(self, **members):
        return [note["message"] for note in self.probe(**members) if note["code"] == "broker"]


def error(status, code):
    return status, {"error": {"code": status, "status": code, "message": "injected"}}


def first(*replies):
    """A hook that gives these replies, and then forwards."""
    waiting = list(replies)
    return lambda body, forward: waiting.pop(0) if waiting else forward(body)


def pulled(*messages):
    return 200, {"receivedMessages": [{"ackId": "unknown", "message": message} for message in messages]}


class ProxyHandler(http.server.BaseHTTPRequestHandler):
    def forward(self, body):
        return exchange(self.server.target, self.command, self.path, body)

    def do_POST(self):
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.body = text.decode() if self.path == "/token" else json.loads(text or "null")
        self.action = self.path.partition("?")[0].replace(":", "/").rpartition("/")[2]
        self.server.requests.append(self)
        if self.action == "timeSeries":
            self.body = re.search(r'subscription_id="(.*?)"', urllib.parse.unquote(self.path))[1]
        status, reply = self.server.hooks.get(self.action, lambda body, forward: forward(body))(self.body, self.forward)
        text = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
        self.send_response_only(status)
        if status >= 400 and self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_DELETE = do_POST


class PubSubProxy(http.server.ThreadingHTTPServer):
    """Injects faults: hooks[action](body, forward) returns (status, reply). The action is the last word of the path.

    It also stands in for Cloud Monitoring: the hook `timeSeries` gets the subscription's id as its body."""

    retry_after = None  # a header of each error reply
    request_queue_size = 64

    def __init__(self, target, tls=None):
        super().__init__(("127.0.0.1", 0), ProxyHandler)
        self.target, self.hooks, self.requests = target, {}, []
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def bodies(self, action):
        return [request.body for request in self.requests if request.action == action]

    def handle_error(self, request, client_address):
        """Long polls outlive their clients."""

    def server_close(self):
        self.shutdown()
        super().server_close()
