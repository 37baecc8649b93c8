"""Push subscriptions. Calls go only to the test's own listeners."""
import base64
import json
import socket

import pytest

from lib.client import T0, at
from lib.client import Client as HttpClient
from lib.pubsub import Client, RpcError
from lib.server import Server
from lib.webhooks import Endpoint, eventually

TOPIC, DEAD = "projects/default/topics/orders", "projects/default/topics/failed"
NAME = "projects/default/subscriptions/hook"
MESSAGE = {"data": b"\xff\x00", "attributes": {"kind": "order"}, "ordering_key": "k"}


class Push:
    def __init__(self, server, pubsub, endpoint):
        self.pubsub, self.endpoint, self.client = pubsub, endpoint, HttpClient(server, now=T0)
        self.client.get("/queues")
        for name in (TOPIC, DEAD):
            pubsub.call("CreateTopic", name=name)

    def subscribe(self, config=None, name=NAME, topic=TOPIC, **fields):
        config = {"push_endpoint": self.endpoint.url, **(config or {})}
        return self.pubsub.call("CreateSubscription", name=name, topic=topic, push_config=config, **fields)

    def modify(self, **config):
        self.pubsub.call("ModifyPushConfig", subscription=NAME, push_config=config)

    def publish(self):
        return self.pubsub.call("Publish", topic=TOPIC, messages=[MESSAGE])["message_ids"][0]

    def answer(self, status, **options):
        """Returns when the server has recorded the outcome."""
        request = self.endpoint.take().respond(status, **options)
        eventually(lambda: self.queue()["counts"]["processing"] == 0)
        return request

    def queue(self):
        return self.client.get("/queues/hook").json

    def set_clock(self, seconds):
        self.client.now = at(seconds)
        self.queue()


@pytest.fixture
def push(tmp_path):
    with Server(tmp_path / "data", "--push-allow", "127.0.0.1") as server, Endpoint() as endpoint, Client(server) as pubsub:
        yield Push(server, pubsub, endpoint)


def test_the_three_formats(push):
    push.subscribe()
    message_id, time = push.publish(), "2026-06-01T00:00:00.000Z"
    request = push.answer(200)
    assert request.headers["Content-Type"] == "application/json"
    assert json.loads(request.body) == {"subscription": NAME, "message": {
        "data": base64.b64encode(MESSAGE["data"]).decode(), "attributes": {"kind": "order"}, "orderingKey": "k",
        "messageId": message_id, "message_id": message_id, "publishTime": time, "publish_time": time}}

    for write_metadata in (True, False):
        push.modify(push_endpoint=push.endpoint.url, no_wrapper={"write_metadata": write_metadata})
        assert push.pubsub.call("GetSubscription", name=NAME)["push_config"]["no_wrapper"] == {"write_metadata": write_metadata}
        metadata = {"kind": "order", "x-goog-pubsub-message-id": push.publish(), "x-goog-pubsub-subscription-name": NAME,
                    "x-goog-pubsub-publish-time": time, "x-goog-pubsub-ordering-key": "k"}
        request = push.answer(204)
        assert request.body == MESSAGE["data"]
        assert {name: request.headers[name] for name in metadata} == (metadata if write_metadata else dict.fromkeys(metadata))
    assert push.queue()["counts"]["succeeded"] == 3


def test_every_other_status_is_a_nack_and_leads_to_the_dead_letter_topic(push):
    push.subscribe(dead_letter_policy={"dead_letter_topic": DEAD, "max_delivery_attempts": 4})
    push.subscribe(name=NAME + "-dead", topic=DEAD)
    push.publish()
    for attempt, status in enumerate((203, 410, 429, 500), 1):
        assert json.loads(push.answer(status, headers={"Retry-After": 3600}).body)["deliveryAttempt"] == attempt
        push.set_clock(attempt)
    letter = json.loads(push.endpoint.take().respond(200).body)
    attributes = letter["message"]["attributes"]
    assert letter["subscription"] == NAME + "-dead" and not push.queue()["paused"]
    assert [attributes[f"CloudPubSubDeadLetterSource{name}"] for name in ("DeliveryCount", "Subscription")] == ["4", "hook"]


def test_failures_slow_the_subscription_until_a_success(push):
    push.subscribe()
    push.publish()
    for second in range(1, 6):  # the pauses are 0.1, 0.2, 0.4, 0.8 and 1.6 s
        push.answer(500)
        push.set_clock(second)
    assert push.queue()["counts"]["ready"] == 1 and len(push.endpoint.received) == 5
    push.set_clock(6)
    push.answer(200)
    push.publish()
    push.answer(500)
    push.set_clock(7)
    push.answer(200)


def test_switching_between_push_and_pull(push):
    config = {"attributes": {"x-goog-version": "v1"}, "oidc_token": {"service_account_email": "a@example.com", "audience": ""}}
    assert push.subscribe(config, ack_deadline_seconds=30)["push_config"].items() >= {"push_endpoint": push.endpoint.url, **config}.items()
    assert push.pubsub.error("Pull", subscription=NAME, max_messages=1).code == "FAILED_PRECONDITION"
    assert [f["code"] for f in push.client.get("/doctor?queue=hook").json["findings"] if f["code"] != "D11"] == ["D73"]
    push.publish()
    assert push.answer(200).headers["Authorization"] is None
    assert push.queue()["policy"]["push"]["timeout_seconds"] == 30
    push.pubsub.call("UpdateSubscription", subscription={"name": NAME, "ack_deadline_seconds": 90}, update_mask=["ack_deadline_seconds"])
    assert push.queue()["policy"]["push"]["timeout_seconds"] == 90
    push.modify()
    push.publish()
    assert len(push.pubsub.call("Pull", subscription=NAME, max_messages=1)["received_messages"]) == 1
    assert push.queue()["protocols"] == {"pubsub": {}}


def test_a_new_endpoint_stays_external(push):
    push.subscribe()
    assert push.client.patch("/queues/hook", {"push": {"external": True}}).status == 200
    push.modify(push_endpoint=push.endpoint.url + "/new")
    assert push.client.queue("hook").info()["policy"]["push"]["external"] is True


def test_headers_are_kept_only_for_the_same_origin(push):
    push.subscribe()
    assert push.client.patch("/queues/hook", {"push": {"headers": {"Authorization": "Bearer secret"}}}).status == 200
    push.modify(push_endpoint=push.endpoint.url + "/new")
    push.publish()
    assert push.answer(200).headers["Authorization"] == "Bearer secret"
    with Endpoint(status=200) as other:
        push.modify(push_endpoint=other.url)
        push.publish()
        assert other.take().headers["Authorization"] is None


def test_the_queue_of_alerts_cannot_push(push):
    with pytest.raises(RpcError, match="queue of alerts"):
        push.subscribe(name="projects/default/subscriptions/nixie.alerts")


def test_refused_endpoints(pubsub, project):
    topic = pubsub.call("CreateTopic", name=f"{project}/topics/orders")["name"]
    with Endpoint(status=200) as endpoint:
        for config, text in [({"push_endpoint": endpoint.url}, "push-allow"), ({"push_endpoint": "/hook"}, "must begin with"),
                             ({"push_endpoint": endpoint.url, "pubsub_wrapper": {}, "no_wrapper": {}}, "both")]:
            error = pubsub.error("CreateSubscription", name=f"{project}/subscriptions/hook", topic=topic, push_config=config)
            assert error.code == "INVALID_ARGUMENT" and text in error.message
    assert pubsub.call("ListSubscriptions", parent=project)["subscriptions"] == []


def findings(push):
    return {f["code"] for f in push.client.get("/doctor?queue=hook").json["findings"]} - {"D11"}


def test_credentials_return_with_their_origin_and_the_doctor_reports_their_absence(push):
    push.subscribe({"oidc_token": {"service_account_email": "a@example.com"}})
    secret = "whsec_" + base64.b64encode(bytes(32)).decode()
    assert push.client.patch("/queues/hook", {"push": {"secrets": [secret], "headers": {"Authorization": "Bearer key"}}}).status == 200
    assert findings(push) == set()
    for config, codes in ({}, set()), ({"push_endpoint": push.endpoint.url.replace("127.0.0.1", "localhost")}, {"D97"}):
        push.modify(**config)
        assert findings(push) == codes
        for path in ("/queues/hook", "/queues/hook/effective", "/definitions", "/audit"):
            assert b"whsec_" not in push.client.get(path).body and b"Bearer key" not in push.client.get(path).body
    push.modify(push_endpoint=push.endpoint.url)
    push.publish()
    headers = push.answer(200).headers
    assert headers["Authorization"] == "Bearer key" and headers["webhook-signature"] and findings(push) == set()


def test_the_doctor_reports_a_format_version_without_effect(push):
    push.subscribe({"attributes": {"x-goog-version": "v1beta1"}})
    assert findings(push) == {"D98"}


def test_an_endpoint_does_not_displace_the_consumers_of_another_protocol(push):
    push.client.queue("hook").put()
    with socket.create_connection((push.client.server.host, push.client.server.port)) as worker:
        worker.sendall(b'POST /queues/hook/claim HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n'
                       b'Content-Length: 19\r\n\r\n{"wait_seconds":20}')
        eventually(lambda: push.queue()["consumers"] == 1)
        with pytest.raises(RpcError, match="FAILED_PRECONDITION"):
            push.modify(push_endpoint=push.endpoint.url)
