"""Raises alerts under the test clock, and reads what their endpoint receives."""
import json

import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.webhooks import Endpoint

DESK = "https://nixie.example.com"
KEY = "0123456789abcdef0123456789abcdef"
MARKUP = "<!channel> <@U1> <https://evil.example|click> *bold* [a](https://evil.example) <at>Ann</at> {{DATE(x)}} a&b :tada:"


@pytest.fixture
def endpoint():
    with Endpoint(status=200) as mock:
        yield mock


@pytest.fixture
def serve(start):
    def connect(*flags, token=None):
        client = Client(start("--alerts-private", "--desk-url", DESK, *flags, *(("--token", token) if token else ())), token=token)
        advance(client, 0)
        return client

    return connect


def alert(endpoint, form, kind="dead_letter", **more):
    defaults = {"after_seconds": 0} if kind == "dead_letter" else {}
    credentials = {"routing_key": KEY} if form == "pagerduty" else {}
    return {"kind": kind, "format": form, "url": endpoint.url + "/T0/private-path", **defaults, **credentials, **more}


def advance(client, seconds):
    """Sets the test clock. The second request follows the turn in which the server checked its alerts."""
    for _ in range(2):
        client.get("/queues", now=at(seconds))


def raised(client):
    """The messages in the queue of alerts."""
    reply = client.get("/queues/nixie.alerts/messages")
    return reply.json["messages"] if reply.status == 200 else []


def actions(client):
    return [m["headers"]["action"] for m in raised(client)]


def delivered(client):
    eventually(lambda: all(m["status"] == "succeeded" for m in raised(client)))


def fail(queue, error="boom", error_class="Boom", payload="x", **more):
    queue.enqueue(payload, max_retries=1)
    return queue.fail(queue.claim(), error=error, error_class=error_class, **more)


def take(endpoint):
    return json.loads(endpoint.take().body)


def objects(value):
    """All objects in a JSON value."""
    if isinstance(value, dict):
        yield value
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects(item)


def texts(body, kind):
    return [o["text"] for o in objects(body) if o.get("type") == kind]


def restart(client, seconds):
    client.close()
    client.server.restart(kill=True)
    advance(client, seconds)


def raise_document(client, endpoint, form, document):
    """Any producer can put a document of its own into the queue of alerts. Returns the request body for it."""
    q = client.queue(form)
    q.put(alerts=[alert(endpoint, form)])
    fail(q)
    endpoint.take()
    client.queue("nixie.alerts").enqueue(json.dumps(document), headers=raised(client)[-1]["headers"])
    return endpoint.take().body


def chat(endpoint, form="json", **more):
    """The flags of a chat, which gets the kinds unhealthy, new_group and regressed_group of every queue."""
    return "--chat", json.dumps(alert(endpoint, form, "unhealthy", **more))
