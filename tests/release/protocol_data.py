"""Fills a release's server with tokens and with Pub/Sub and Service Bus data, and reads them back."""
from proton import int32, symbol, timestamp

from lib.atom import Atom, sql_filter
from lib.servicebus import Connection, message
from lib.servicebus_operations import SESSION_FILTER, T0_MS, Management, sequence

from .storage import Plain, picture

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


def snapshot(server, project, now):
    """What the server reports in each of its protocols."""
    client, atom = Plain(server, now=now), Atom(server)
    result = picture(client) | {"tokens": client.ask("GET", "/tokens")}
    result |= {name: client.ask("GET", f"/v1/projects/{project}/{name}") for name in ("topics", "subscriptions", "snapshots")}
    result |= {path: {e.tag: e.text for e in atom.get(path).root.find("{*}content").iter()} for path in ENTITIES}
    with Connection(server) as amqp:
        result |= {f"peek {path}": [m.encoded.hex() for m in Management(amqp, path).peek()] for path in PEEKED}
    return result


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
