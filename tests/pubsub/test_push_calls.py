"""The contents and concurrency of a push subscription's calls. They go only to the test's own listeners."""
import base64
import http.client
import json

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import T0
from lib.client import Client as HttpClient
from lib.pubsub import Client
from lib.server import Server
from lib.webhooks import Endpoint, eventually


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("calls") / "data", "--token", SERVER_TOKEN, "--push-allow", "127.0.0.1") as server:
        yield server


class Hook:
    def __init__(self, rpc, api, endpoint, project):
        self.rpc, self.api, self.endpoint = rpc, api, endpoint
        self.topic, self.name = f"{project}/topics/orders", f"{project}/subscriptions/hook"
        self.queue = api.queue(f"//{project.split('/')[1]}/hook")
        api.get("/queues")
        rpc.call("CreateTopic", name=self.topic)

    def subscribe(self, config=None, **fields):
        self.rpc.call("CreateSubscription", name=self.name, topic=self.topic, ack_deadline_seconds=600,
                      push_config={"push_endpoint": self.endpoint.url, **(config or {})}, **fields)

    def publish(self, data=b"x", **fields):
        self.rpc.call("Publish", topic=self.topic, messages=[{"data": data, **fields}])

    def data(self):
        return [base64.b64decode(json.loads(request.body)["message"]["data"]) for request in self.endpoint.received]


@pytest.fixture
def hook(guarded, project):
    with Endpoint() as endpoint, Client(guarded, token=SERVER_TOKEN) as rpc:
        made = Hook(rpc, HttpClient(guarded, now=T0, token=SERVER_TOKEN), endpoint, project)
        yield made
        rpc.call("DeleteSubscription", name=made.name)


def test_a_key_waits_for_the_call_of_a_message_that_a_seek_removed(hook):
    hook.subscribe(enable_message_ordering=True)
    hook.publish(b"removed", ordering_key="a")
    running = hook.endpoint.take()
    hook.rpc.call("Seek", subscription=hook.name, time=2**32)
    hook.publish(b"same key", ordering_key="a")
    hook.publish(b"other key", ordering_key="b")
    hook.endpoint.take().respond(200)
    eventually(lambda: hook.queue.counts()["succeeded"] == 1)
    assert hook.data() == [b"removed", b"other key"]

    running.respond(200)
    hook.endpoint.take().respond(200)
    eventually(lambda: hook.queue.counts()["succeeded"] == 2)
    assert hook.data() == [b"removed", b"other key", b"same key"]


def test_keys_of_an_unordered_subscription_do_not_wait(hook):
    hook.subscribe()
    for _ in range(2):
        hook.publish(ordering_key="a")
    for request in [hook.endpoint.take(), hook.endpoint.take()]:
        request.respond(200)


def test_an_unwrapped_call_has_every_attribute(hook, monkeypatch):
    monkeypatch.setattr(http.client, "_MAXHEADERS", 200)
    attributes = {f"{n:a<256}": "v" * 1024 for n in range(98)} | {"empty": ""}
    hook.subscribe({"no_wrapper": {"write_metadata": True}})
    hook.publish(attributes=attributes | {"Content-Type": ""})
    headers = hook.endpoint.take().respond(200).headers
    assert [name for name, value in attributes.items() if headers[name] != value] == []
    assert (headers["Content-Type"], headers["x-goog-pubsub-ordering-key"]) == ("application/octet-stream", None)


def test_the_wrapper_can_be_updated_alone(hook):
    hook.subscribe({"no_wrapper": {"write_metadata": True}})
    reply = hook.rpc.call("UpdateSubscription", subscription={"name": hook.name}, update_mask={"paths": ["push_config.no_wrapper"]})
    assert reply["push_config"]["push_endpoint"] == hook.endpoint.url
    hook.publish()
    hook.endpoint.take().respond(200)
    assert hook.data() == [b"x"]


def test_only_an_administrator_sees_the_audience(hook, guarded):
    url = hook.endpoint.url + "/secret-path"
    hook.subscribe({"push_endpoint": url, "oidc_token": {"service_account_email": "a@example.com", "audience": url}})
    reader = grant(hook.api, "read")
    with Client(guarded, token=reader.token) as rpc:
        shown = [rpc.call("GetSubscription", name=hook.name), reader.queue(hook.queue.name).info(), reader.get("/queues").json]
    assert "secret-path" not in str(shown)
    assert shown[0]["push_config"]["oidc_token"] == {"service_account_email": "a@example.com", "audience": "***"}
    assert hook.rpc.call("GetSubscription", name=hook.name)["push_config"]["oidc_token"]["audience"] == url
    assert hook.queue.info()["protocols"]["pubsub"]["oidc_token"]["audience"] == url


def test_an_iso_date_in_retry_after_is_not_a_number_of_seconds(hook):
    hook.subscribe()
    hook.queue.put(push={"url": hook.endpoint.url}, max_retries=1)
    hook.publish()
    hook.endpoint.take().respond(503, headers={"Retry-After": "2026-06-01T00:00:05Z"})
    assert eventually(hook.queue.letters)[0]["error_class"] == "Http503"
