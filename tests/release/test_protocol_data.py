"""Tokens, Pub/Sub data and Service Bus data of a release open whole, from its checkpoint and from its log."""
import types

import pytest
from proton import int32, symbol, timestamp

from lib.access import SERVER_TOKEN
from lib.atom import Atom, sql_filter
from lib.client import Client, at
from lib.pubsub_broker import DEAD_LETTER, PubSubBroker, data_of
from lib.servicebus import Connection, message
from lib.servicebus_operations import SESSION_FILTER, T0_MS, Management, sequence

from .checkpoints import SMALL_SEGMENTS, either_start, upgraded, write_checkpoint
from .conftest import Released, releases_since
from .test_storage import Plain, differences, fill_over_amqp, fill_over_http, picture

pytestmark = [pytest.mark.parametrize("release", releases_since("d9e4408e"), indirect=True), either_start]

NOW = at(10)
ENTITIES = ["invoices", "carts", "news", "news/subscriptions/large", "news/subscriptions/large/rules/over"]
PEEKED = ["invoices", "invoices/$DeadLetterQueue", "news/subscriptions/large"]


def fill_tokens(client):
    """Returns the secrets by name."""
    tokens = {"mailer": {"roles": ["produce"], "queues": ["mail"]}, "expiring": {"roles": ["read"], "expires_seconds": 3600},
              "revoked": {"roles": ["admin"]}}
    secrets = {name: client.ask("POST", "/tokens", {"name": name, **members})["token"] for name, members in tokens.items()}
    client.ask("DELETE", "/tokens/revoked")
    return secrets


def fill_over_pubsub(project):
    """Returns the ack id of a message in flight, and the ids of the messages of one ordering key."""
    project.put(project.work, ["poison"], attributes={"city": "Zürich"})
    project.fail(1)
    project.put(project.work, ["in flight"])
    in_flight, = project.poll(project.work)
    project.call("PUT", "topics/events", {"labels": {"team": "a"}, "messageRetentionDuration": "3600s"})
    project.subscribe("ordered", "events", enableMessageOrdering=True, filter="NOT attributes:test", ackDeadlineSeconds=600,
                      retainAckedMessages=True, retryPolicy={"minimumBackoff": "1s", "maximumBackoff": "8s"})
    ids = project.put("events", ["first", "second", "third"], orderingKey="k")
    project.call("PUT", "snapshots/before", {"subscription": project.path("subscriptions/ordered")})
    project.take("ordered", 1)
    return in_flight["ackId"], ids


def fill_over_servicebus(server):
    """Returns the sequence number of a deferred message."""
    atom = Atom(server)
    atom.create("invoices", "Queue", RequiresDuplicateDetection="true", MaxDeliveryCount=3, UserMetadata="é")
    atom.create("carts", "Queue", RequiresSession="true")
    atom.create("news", "Topic")
    atom.create("news/subscriptions/large", "Subscription",
                f"<DefaultRuleDescription>{sql_filter('n > 5')}<Name>over</Name></DefaultRuleDescription>")
    with Connection(server) as amqp:
        amqp.sender("invoices").send(*(message(body, id=body.decode(), subject="s", properties={"n": int32(7)})
                                       for body in (b"dead", b"deferred", b"waits")))
        receiver = amqp.receiver("invoices")
        receiver.receive().dead_letter("BadInvoice", "no currency")
        deferred = receiver.receive()
        deferred.defer(step=2)
        due = {symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 60_000)}
        amqp.sender("invoices").send(message(b"scheduled", id="scheduled", annotations=due))
        amqp.sender("news").send(message(b"old", properties={"n": 9}))
        amqp.sender("carts").send(message(b"1", group_id="ann"), message(b"2", group_id="ann"))
        amqp.receiver("carts", filters={SESSION_FILTER: "ann"})
        Management(amqp, "carts")("set-session-state", session_id="ann", session_state=b"\0step 2")
    return sequence(deferred)


def snapshot(server, project, now=NOW):
    """What the server reports in each of its protocols."""
    client, atom = Plain(server, now=now), Atom(server)
    result = picture(client) | {"tokens": client.ask("GET", "/tokens")}
    result |= {name: client.ask("GET", f"/v1/projects/{project}/{name}") for name in ("topics", "subscriptions", "snapshots")}
    result |= {path: {e.tag: e.text for e in atom.get(path).root.find("{*}content").iter()} for path in ENTITIES}
    with Connection(server) as amqp:
        result |= {f"peek {path}": [m.encoded.hex() for m in Management(amqp, path).peek()] for path in PEEKED}
    return result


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


def with_scheduled_time(encoded):
    """Release 0.3 gave a scheduled message the time of sending as its enqueued time, which was wrong."""
    label = b"x-opt-enqueued-time\x83"
    before, after = encoded.split(label)
    return before + label + (T0_MS + 60_000).to_bytes(8, "big") + after[8:]


def expected_today(commit, answers):
    if commit != "d9e4408e":
        return answers
    *others, scheduled = answers["peek invoices"]
    return answers | {"peek invoices": [*others, with_scheduled_time(bytes.fromhex(scheduled)).hex()]}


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
