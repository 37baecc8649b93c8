"""Tokens, Pub/Sub data and Service Bus data of a release open whole, from its checkpoint and from its log."""
import types

import pytest

from lib.access import SERVER_TOKEN
from lib.client import Client, at
from lib.pubsub_broker import DEAD_LETTER, PubSubBroker, data_of
from lib.servicebus import Connection, message
from lib.servicebus_operations import SESSION_FILTER, Management

from .checkpoints import SMALL_SEGMENTS, either_start, upgraded, write_checkpoint
from .conftest import Released, releases_since
from .protocol_data import NOW, PEEKED, expected_today, fill_over_pubsub, fill_over_servicebus, fill_tokens, snapshot
from .storage import Plain, differences, fill_over_amqp, fill_over_http

pytestmark = [pytest.mark.parametrize("release", releases_since("d9e4408e"), indirect=True), either_start]


@pytest.fixture(scope="module")
def old(release, tmp_path_factory):
    with Released(release / "build/nixie", tmp_path_factory.mktemp("protocols") / "data", *SMALL_SEGMENTS, amqp="127.0.0.1:0") as server:
        client = Plain(server, now=at(0))
        fill_over_http(client)
        fill_over_amqp(server.amqp_port)
        stored = types.SimpleNamespace(server=server, tokens=fill_tokens(client), project=PubSubBroker(server))
        stored.ack_id, stored.message_ids = fill_over_pubsub(stored.project)
        stored.deferred = fill_over_servicebus(server)
        write_checkpoint(server, client)
        Plain(server, now=NOW).enqueue("jobs", "after the checkpoint")
        stored.snapshot = snapshot(server, stored.project.project)
        server.kill()
    return stored


@pytest.fixture
def new(old, tmp_path, uses_checkpoint):
    with upgraded(old.server, tmp_path, uses_checkpoint) as server:
        Plain(server, now=NOW).ask("GET", "/queues")
        old.project.server = server
        yield server


def test_every_protocol_reports_the_same(release, old, new):
    assert all(old.snapshot[f"peek {path}"] for path in PEEKED) and old.snapshot["snapshots"]
    assert list(differences(expected_today(release.name, old.snapshot), snapshot(new, old.project.project))) == []


def test_tokens_keep_their_rights(old, new):
    new.flags += ["--token", SERVER_TOKEN]
    new.restart()
    mailer, expiring, revoked = (Client(new, now=NOW, token=secret) for secret in old.tokens.values())
    assert [mailer.post(f"/queues/{queue}/messages", {"payload": "x"}).status for queue in ("mail", "jobs")] == [201, 403]
    assert (expiring.get("/queues").status, revoked.get("/queues").status) == (200, 401)
    expiring.now = at(4000)
    expiring.get("/queues")  # moves the clock
    assert expiring.get("/queues").status == 401


def test_pubsub_clients_continue(old, new):
    project = old.project
    project.call("POST", f"subscriptions/{project.work}:acknowledge", {"ackIds": [old.ack_id]})
    assert Plain(new, now=NOW).ask("GET", f"/queues/%2F%2F{project.project}%2F{project.work}")["counts"]["processing"] == 0
    letter, = project.receive(project.dlq, 1)
    assert (data_of(letter), letter["attributes"]["city"]) == (b"poison", "Zürich")
    assert letter["attributes"][DEAD_LETTER + "Subscription"] == project.work
    project.put("events", ["filtered"], orderingKey="k", attributes={"test": "1"})
    assert project.take("ordered", 2) == ["second", "third"] and not project.poll("ordered")
    project.call("POST", "subscriptions/ordered:seek", {"snapshot": project.path("snapshots/before")})
    assert [m["messageId"] for m in project.receive("ordered", 3)] == old.message_ids


def test_servicebus_clients_continue(old, new):
    with Connection(new) as amqp:
        amqp.sender("invoices").send(message(b"duplicate", id="waits"))
        invoices = amqp.receiver("invoices", delete=True)
        assert [m.body for m in invoices.drain()] == [b"waits"]
        Plain(new, now=at(61)).ask("GET", "/queues")
        assert invoices.receive().body == b"scheduled"
        deferred, = Management(amqp, "invoices").receive_deferred(old.deferred)
        assert (deferred.body, deferred.properties) == (b"deferred", {"n": 7, "step": 2})
        assert amqp.receiver("invoices/$DeadLetterQueue").receive().properties["DeadLetterReason"] == "BadInvoice"

        amqp.sender("news").send(message(b"small", properties={"n": 1}), message(b"new", properties={"n": 6}))
        assert [m.body for m in amqp.receiver("news/subscriptions/large").drain()] == [b"old", b"new"]
        cart = amqp.receiver("carts", filters={SESSION_FILTER: "ann"})
        assert Management(amqp, "carts")("get-session-state", session_id="ann")["session-state"] == b"\0step 2"
        assert [m.body for m in cart.drain()] == [b"1", b"2"]
