"""Calls every route and operation in each role, and searches the replies for markers."""
import collections
import contextlib
import http.client
import itertools
import json
import re
import urllib.parse

from lib.access import SERVER_TOKEN, grant
from lib.client import Client, encode
from lib.observe import eventually
from lib.pubsub import Client as PubsubClient
from lib.pubsub import RpcError
from lib.server import ROOT, Server
from lib.webhooks import Endpoint
from matrix.markers import PROJECT, Scenario

ROLES = ["monitor", "produce", "read", "track", "operate"]


def table(files, pattern):
    rows = [row for path in sorted((ROOT / "src").glob(files)) for row in re.findall(pattern, path.read_text())]
    assert rows, files
    return rows


ROUTE = r'\{METHOD_(\w+),\s+"([^"]+)",\s+\w+,\s+(?:ACCESS_\w+,\s+)?ACTION_(\w+)'
ROUTES = table("api/route.c", ROUTE)
MANAGEMENT_ROUTES = [(method, "/api/" + path, action) for method, path, action in table("api/management/routes.c", ROUTE)]
SQS_OPERATIONS = table("protocols/sqs/operations.c", r'\{"(\w+)", \w+, ACTION_')
PUBSUB_METHODS = table("protocols/pubsub/*_methods.c", r'\{(?:PUBLISHER|SUBSCRIBER) "(\w+)"')
SERVICEBUS_RESOURCES = table("protocols/servicebus/admin/target.h", r"\n    ADMIN_(\w+),")
SERVICEBUS_PATHS = {"NAMESPACE": "$namespaceinfo", "QUEUES": "$Resources/queues", "TOPICS": "$Resources/topics", "ENTITY": "servicebus",
                    "SUBSCRIPTIONS": "middle/Subscriptions", "SUBSCRIPTION": "middle/Subscriptions/bound",
                    "RULES": "middle/Subscriptions/bound/Rules", "RULE": "middle/Subscriptions/bound/Rules/r"}

PATCH = [{"op": "set", "path": "payload.n", "value": 3}]
# By the last segment of the path. Every other request has an empty object.
BODIES = {
    "messages": [{"payload": "{}", "idempotency_key": "known"}],
    "edit": [{"patch": PATCH}],
    "discard": [{"why": "other"}],
    "seek": [{"time": "2020-01-01 00:00:00"}],
    "park": [{"key": "k"}],
    "unpark": [{"key": "k"}],
    "snooze": [{"seconds": 1}],
    "cancel": [{"all": True, "why": "other", "dry_run": True}],
    "get": [{"count": 100, "ackmode": mode, "encoding": "base64"} for mode in ("ack_requeue_true", "ack_requeue_false")],
    "redrives": [{"queue": "{queue}", "all": True, **more} for more in ({"dry_run": True}, {"dry_run": True, "patch": PATCH})],
    "discards": [{"queue": "{queue}", "all": True, "why": "other", "dry_run": True}],
}


class Visitor:
    """Calls everything with one role, and keeps the replies."""

    def __init__(self, admin, role):
        self.admin, self.role, self.client, self.replies, self.served = admin, role, grant(admin, role), {}, set()
        self.bearer = {"Authorization": f"Bearer {self.client.token}"}
        self.events = http.client.HTTPConnection(admin.server.host, admin.server.port, timeout=60)
        self.events.request("GET", "/events", headers=self.bearer)
        self.stream = self.events.getresponse()

    def keep(self, name, is_served, data):
        self.replies.setdefault(name, set()).add(data)
        if is_served:
            self.served.add(name)

    def send(self, name, method, path, body=None, headers=None):
        data = None if body is None else json.dumps(body).encode()
        reply = self.client.raw(method, path, data, {**self.bearer, "Content-Type": "application/json", **(headers or {})})
        self.keep(name, reply.status < 300, reply.headers.as_bytes() + reply.body)
        return reply.status

    def read_events(self, last):
        with contextlib.closing(self.events):
            while self.stream.status == 200 and last not in (line := self.stream.readline()):
                assert line
                self.keep("GET /events", True, line)

    def call_route(self, method, template, objects, queries):
        name, last = f"{method} {template}", template.rpartition("/")[2]
        bodies = [None] if method in ("GET", "DELETE") else BODIES.get(last, [{}])
        paths = [(o["queue"], template.format_map(collections.defaultdict(lambda: 1, o))) for o in objects]
        requests = dict.fromkeys((path + query, body.replace("{queue}", urllib.parse.unquote(queue)))
                                 for body in map(json.dumps, bodies) for queue, path in paths for query in queries)
        for path, body in requests:
            status = self.send(name, method, path, json.loads(body))
            if status == 403 and self.role != "operate" and name not in self.served:
                break  # the role is refused; an operator may be refused only for some messages

    def call_sqs(self, queues):
        for operation, queue in itertools.product(sorted(SQS_OPERATIONS, key=lambda name: name == "PurgeQueue"), queues):
            request = {"QueueUrl": queue, "QueueName": queue, "SourceArn": f"arn:aws:sqs:us-east-1:000000000000:{queue}",
                       "AttributeNames": ["All"], "MessageBody": "{}"}
            self.send(f"SQS {operation}", "POST", "/", request, {
                "X-Amz-Target": f"AmazonSQS.{operation}", "Content-Type": "application/x-amz-json-1.0",
                "X-Amz-Security-Token": self.client.token})

    def call_pubsub(self):
        topic, subscription, snapshot = (f"{PROJECT}/{name}" for name in ("topics/orders", "subscriptions/billing", "snapshots/after"))
        with PubsubClient(self.admin.server, token=self.client.token) as client:
            for method in PUBSUB_METHODS:
                name = topic if "Topic" in method else snapshot if "Snapshot" in method else subscription
                request = ({"parent": topic if method.startswith("ListTopicS") else PROJECT} if method.startswith("List") else
                           {"subscription": subscription, "snapshot": snapshot} if method == "Seek" else
                           {"subscription": subscription, "max_messages": 1} if method == "Pull" else
                           {"subscription": subscription, "stream_ack_deadline_seconds": 10} if method == "StreamingPull" else
                           {"name": name} if method.startswith(("Get", "Delete")) else {})
                call = client.stream(**request) if method == "StreamingPull" else client.start(method, **request)
                try:
                    self.keep(f"Pub/Sub {method}", True, repr(call.receive()).encode())
                except RpcError as e:
                    self.keep(f"Pub/Sub {method}", False, str(e).encode())

    def call_servicebus(self):
        for resource, method in itertools.product(SERVICEBUS_RESOURCES, ("GET", "PUT", "DELETE")):
            self.send(f"Service Bus {method} {resource}", method, f"/{SERVICEBUS_PATHS[resource]}?api-version=2021-05")


def list_objects(admin):
    """Values for the parameters of paths: every queue, message, cause, uid and job."""
    queues = [q["queue"] for q in admin.get("/queues?limit=1000").json["queues"]]
    objects = [{"queue": queue, "id": m["id"]} for queue in queues for m in admin.queue(queue).all() or [{"id": 1}]]
    objects += [{"queue": "http", "key": key} for key in ("/", "middle", *(group["key"] for group in admin.groups(limit=1000, all="yes")))]
    objects += [{"queue": queue, "key": "job"} for queue in queues]
    objects += [{"queue": "bound", "job": job} for job in range(1, 12)]
    common = {"vhost": "/", "exchange": "middle", "destination": "lower"}
    return [{name: encode(str(value)) for name, value in (common | o).items()} for o in objects]


def queries_of(openapi, template):
    """Each choice of each parameter, and all switches together."""
    def resolve(item):
        for name in item.get("$ref", "#").split("/")[1:]:
            item = (openapi if name == "components" else item)[name]
        return item

    parameters = [resolve(p) for p in openapi["paths"].get(template, {}).get("get", {}).get("parameters", [])]
    choices = [(p["name"], choice) for p in parameters if p["in"] == "query" for choice in resolve(p["schema"]).get("enum", [])]
    names = {p["name"] for p in parameters}
    sets = [[], *([choice] for choice in choices), [choice for choice in choices if choice[1] == "yes"]]
    common = [("limit", 1000)] if "limit" in names and template != "/doctor" else []
    return {"?" + urllib.parse.urlencode(pairs + common) for pairs in sets}


def visit(tmp_path, mask, roles):
    """Runs the scenario and calls everything. Returns the scenario and a visitor for each role."""
    flags = "--token", SERVER_TOKEN, "--push-allow", "127.0.0.1", "--alerts-private"
    with (Server(tmp_path / "broker", test_clock=False) as broker,
          Server(tmp_path / "data", *flags, test_clock=False, amqp="127.0.0.1:0") as server,
          Endpoint() as endpoint, Endpoint(200) as pager):
        admin = Client(server, token=SERVER_TOKEN)
        scenario = Scenario(admin, broker, endpoint, pager, mask)
        scenario.mask_existing_data()
        visitors = {role: Visitor(admin, role) for role in roles}
        scenario.run()
        eventually(lambda: len(pager.received) >= 2)
        openapi, objects = admin.get("/openapi.json").json, list_objects(admin)
        routes = [(method, path) for method, path, _ in ROUTES + MANAGEMENT_ROUTES if path != "/events"]
        reads = [(path, queries_of(openapi, path)) for method, path in routes if method == "GET"]
        # Requests that only look come first, and those that remove messages last.
        writes = sorted((route for route in routes if route[0] != "GET"),
                        key=lambda r: (r[0] == "DELETE" or "purge" in r[1], not r[1].endswith(("/get", "/redrives", "/discards"))))
        one_of_each_queue = sorted({o["queue"]: o for o in reversed(objects)}.values(), key=lambda o: o["queue"] != "http")
        for visitor in visitors.values():
            for path, queries in reads:
                visitor.call_route("GET", path, objects, queries)
            visitor.call_servicebus()
            if not mask:
                continue
            for method, path in writes:
                visitor.call_route(method, path, one_of_each_queue, [""])
            visitor.call_pubsub()
            visitor.call_sqs(["sqs", "dlq"])
        admin.queue("the-end").dead()  # every role sees its cause
        for visitor in visitors.values():
            visitor.read_events(b"the-end")
            for request in pager.received:
                visitor.keep("alert", True, request.body)
        return scenario, visitors


def leaks(markers, visitor):
    """The routes that showed each marker."""
    if not markers.found_in(b"\0".join(set().union(*visitor.replies.values()))):
        return {}
    return {name: sorted(found) for name, replies in visitor.replies.items() if (found := markers.found_in(b"\0".join(replies)))}
