"""The clients of each release continue their work after an upgrade, with the leases, receipts and tokens that they hold."""
import json

import pika
import pytest
from matrix.adapters import Sqs
from matrix.cell import Node

from lib.access import SERVER_TOKEN
from lib.client import Client, at
from lib.pubsub_broker import DEAD_LETTER, PubSubBroker, data_of
from lib.servicebus import Connection, message
from lib.servicebus_operations import SESSION_FILTER, Management
from lib.sqs import Raw
from lib.storage import restore

from .archives import unpack
from .causes import await_regroup
from .conftest import RELEASES
from .sqs_data import ARN, ATTRIBUTES, receive, send
from .storage import Plain, differences, picture
from .stored_data import SINCE_0_2, SINCE_0_3, SINCE_0_6, opened, starts

NOW = at(10)


@pytest.fixture
def answers(commit, tmp_path):
    return unpack(f"clients/{commit}", tmp_path)


def continue_over_http(server, answers):
    client = Plain(server, now=NOW)
    assert client.settle(answers["held"], "succeed")["status"] == "succeeded"
    assert client.ask("POST", "/queues/mail/resume")["paused"] is None
    assert client.claim("mail") is not None


def continue_over_amqp(server):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        _, properties, body = connection.channel().basic_get("shop.dead", auto_ack=True)
    assert body == b"1" and properties.headers["x-death"][0]["queue"] == "shop.orders"

    node = Node(server)  # the other protocols see an AMQP message's typed headers and properties
    assert json.loads(node.cli("show", "order-1"))["message"]["header_list"] == [
        {"name": "price", "type": "decimal", "value": "1.50"}, {"name": "price", "type": "null", "value": None}]
    attributes = node.adapter(Sqs).receive("typed").native["MessageAttributes"]
    assert {name: a["StringValue"] for name, a in attributes.items()} == {"price": "1.50", "Nixie.MessageId": "order-1"}
    node.disconnect()


def continue_over_pubsub(server, answers):
    project = PubSubBroker(server, existing=answers["project"])
    project.call("POST", f"subscriptions/{project.work}:acknowledge", {"ackIds": [answers["ack id"]]})
    assert Plain(server, now=NOW).ask("GET", f"/queues/%2F%2F{project.project}%2F{project.work}")["counts"]["processing"] == 0
    letter, = project.receive(project.dlq, 1)
    assert (data_of(letter), letter["attributes"]["city"]) == (b"poison", "Zürich")
    assert letter["attributes"][DEAD_LETTER + "Subscription"] == project.work
    project.put("events", ["filtered"], orderingKey="k", attributes={"test": "1"})
    assert project.take("ordered", 2) == ["second", "third"] and not project.poll("ordered")
    project.call("POST", "subscriptions/ordered:seek", {"snapshot": project.path("snapshots/before")})
    assert [m["messageId"] for m in project.receive("ordered", 3)] == answers["ordered ids"]


def continue_over_servicebus(server, answers):
    with Connection(server) as amqp:
        amqp.sender("invoices").send(message(b"duplicate", id="waits"))
        invoices = amqp.receiver("invoices", delete=True)
        assert [m.body for m in invoices.drain()] == [b"waits"]
        Plain(server, now=at(61)).ask("GET", "/queues")
        assert invoices.receive().body == b"scheduled"
        deferred, = Management(amqp, "invoices").receive_deferred(answers["deferred"])
        assert (deferred.body, deferred.properties) == (b"deferred", {"n": 7, "step": 2})
        assert amqp.receiver("invoices/$DeadLetterQueue").receive().properties["DeadLetterReason"] == "BadInvoice"

        amqp.sender("news").send(message(b"small", properties={"n": 1}), message(b"new", properties={"n": 6}))
        assert [m.body for m in amqp.receiver("news/subscriptions/large").drain()] == [b"old", b"new"]
        cart = amqp.receiver("carts", filters={SESSION_FILTER: "ann"})
        assert Management(amqp, "carts")("get-session-state", session_id="ann")["session-state"] == b"\0step 2"
        assert [m.body for m in cart.drain()] == [b"1", b"2"]


def continue_over_sqs(server, answers):
    client, sqs = Plain(server, now=at(120)), Raw(server, "json")
    client.ask("GET", "/queues")
    assert send(sqs, "orders.fifo", "first") == answers["sqs"]["orders.fifo"][1]["first"], "duplicates are still recognized"
    assert receive(sqs, "orders.fifo", WaitTimeSeconds=0) == [], "the message in flight still blocks its group"
    for queue, (receipts, _) in answers["sqs"].items():
        sqs("ChangeMessageVisibility", QueueUrl=queue, ReceiptHandle=receipts["in flight"], VisibilityTimeout=60)
        for body in ("in flight", "slow"):
            sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=receipts[body])
        sqs("SetQueueAttributes", QueueUrl=queue, Attributes={"MessageRetentionPeriod": "86400"})
    client.now = at(10000)  # past the original retention
    client.ask("GET", "/queues")
    for queue, (_, ids) in answers["sqs"].items():
        messages = receive(sqs, queue, MaxNumberOfMessages=10)
        for m in messages:
            sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=m["ReceiptHandle"])
        sqs("StartMessageMoveTask", SourceArn=f"{ARN}dead-{queue}")
        messages += receive(sqs, queue, MaxNumberOfMessages=10, WaitTimeSeconds=20)
        assert [(m["Body"], m["MessageId"], m["MessageAttributes"], m["Attributes"]["MessageGroupId"]) for m in messages] == [
            (body, ids[body], ATTRIBUTES, "g") for body in ("first", "second", "failed")]


@starts(RELEASES)
def test_clients_continue(commit, start_from, answers, tmp_path):
    with opened(tmp_path / "data", start_from, now=NOW) as server:
        await_regroup(Plain(server, now=NOW))
        continue_over_http(server, answers)
        continue_over_amqp(server)
        before = picture(Plain(server, now=NOW))
        server.restart(kill=True)
        assert list(differences(before, picture(Plain(server, now=NOW)))) == []
        if commit in SINCE_0_3:
            continue_over_pubsub(server, answers)
            continue_over_servicebus(server, answers)
        if commit in SINCE_0_2:
            continue_over_sqs(server, answers)


@pytest.mark.parametrize(("commit", "backup"), [(commit, "stream") for commit in SINCE_0_2] + [(c, "followed") for c in SINCE_0_6])
def test_clients_continue_after_a_restore(backup, answers, tmp_path):
    restore(tmp_path / backup, tmp_path / "restored")
    with opened(tmp_path / "restored") as server:
        Plain(server, now=NOW).ask("GET", "/queues")
        continue_over_amqp(server)
        continue_over_sqs(server, answers)


@pytest.mark.parametrize("commit", SINCE_0_3)
def test_a_token_expires(answers, tmp_path):
    with opened(tmp_path / "data", "log", "--token", SERVER_TOKEN) as server:
        expiring = Client(server, now=NOW, token=answers["tokens"]["expiring"])
        assert expiring.get("/queues").status == 200
        expiring.now = at(4000)
        expiring.get("/queues")  # moves the clock
        assert expiring.get("/queues").status == 401
