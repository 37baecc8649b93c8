"""Every kind of link and every management operation is authorized by role and queue pattern."""
import re
import types

import pytest
from proton import int32, symbol, timestamp, uint

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant, revoke
from lib.client import T0, Client, encode
from lib.server import ROOT, Server
from lib.servicebus import Connection, Refused, create_queue, message, numbers
from lib.servicebus_operations import SESSION_FILTER, T0_MS, Coordinator, Management, longs, sequence, uuids

UNAUTHORIZED = "amqp:unauthorized-access"
LINKS = {
    "queue sender": ("produce", lambda amqp, e: amqp.sender(e.queue)),
    "topic sender": ("produce", lambda amqp, e: amqp.sender(e.topic)),
    "peek-lock receiver": ("consume", lambda amqp, e: amqp.receiver(e.queue)),
    "deleting receiver": ("consume", lambda amqp, e: amqp.receiver(e.queue, delete=True)),
    "subscription receiver": ("consume", lambda amqp, e: amqp.receiver(e.subscription)),
    "session receiver": ("consume", lambda amqp, e: amqp.receiver(e.sessions, filters={SESSION_FILTER: f"s{next(numbers)}"})),
    "dead-letter receiver": ("consume", lambda amqp, e: amqp.receiver(e.queue + "/$DeadLetterQueue")),
    "transfer dead-letter receiver": ("consume", lambda amqp, e: amqp.receiver(e.queue + "/$Transfer/$DeadLetterQueue")),
    "management requests": ("inspect", lambda amqp, e: amqp.sender(e.queue + "/$management")),
    "management replies": ("inspect", lambda amqp, e: amqp.receiver(e.queue + "/$management")),
}
ACTIONS = {
    "produce": "schedule-message cancel-scheduled-message",
    "consume": "renew-lock update-disposition peek-message receive-by-sequence-number renew-session-lock get-session-state "
               "set-session-state get-message-sessions add-rule remove-rule enumerate-rules",
}
ACTION_OF = {operation: action for action, operations in ACTIONS.items() for operation in operations.split()}
OPERATIONS = re.findall(r'\{PREFIX "([\w-]+)"', (ROOT / "src/protocols/servicebus/management.c").read_text())


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("roles") / "data", "--token", SERVER_TOKEN, amqp="127.0.0.1:0") as server:
        yield Client(server, now=T0, token=SERVER_TOKEN)


def create_entities(admin):
    prefix = f"e{next(numbers)}-"
    e = types.SimpleNamespace(pattern=prefix + "*", queue=prefix + "queue", sessions=prefix + "sessions", topic=prefix + "topic",
                              subscription=prefix + "topic/Subscriptions/s")
    create_queue(admin, e.queue)
    create_queue(admin, e.sessions, {"requires_session": True}, order="batch")
    create_queue(admin, e.subscription)
    assert admin.put(f"/topics/{e.topic}", {"type": "fanout"}).status == 201
    assert admin.put(f"/topics/{e.topic}/subscriptions/{encode(e.subscription)}", {}).status == 201
    return e


def connect(admin, token=None):
    amqp = Connection(admin.server)
    assert token is None or amqp.put_token("", token) == 202
    return amqp


def is_allowed(action, *args, **arguments):
    try:
        action(*args, **arguments)
    except Refused as refused:
        assert refused.condition == UNAUTHORIZED
        return False
    return True


def prepare(amqp, e, operation):
    """Returns the entity and the arguments of a valid request."""
    if "rule" in operation:
        rule = {"rule_description": {"sql-filter": {"expression": "a = 1"}}}
        Management(amqp, e.subscription)("add-rule", rule_name="old", **rule)
        return e.subscription, {"add-rule": {"rule_name": "new", **rule}, "remove-rule": {"rule_name": "old"},
                                "enumerate-rules": {"skip": int32(0), "top": int32(10)}}[operation]
    if "session" in operation:
        amqp.receiver(e.sessions, filters={SESSION_FILTER: "s"})
        return e.sessions, {"session_id": "s", "session_state": b"x", "skip": int32(0), "top": int32(10), "last_updated_time": timestamp(0)}
    amqp.sender(e.queue).send(message(), message())
    locked, deferred = amqp.receiver(e.queue).drain(2)
    deferred.defer()
    later = [{"message": message(annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 60000)}).encode()}]
    return e.queue, {
        "renew-lock": {"lock_tokens": uuids(locked.lock_token)},
        "update-disposition": {"lock_tokens": uuids(locked.lock_token), "disposition_status": "completed"},
        "peek-message": {"from_sequence_number": 0, "message_count": int32(1)},
        "receive-by-sequence-number": {"sequence_numbers": longs(sequence(deferred)), "receiver_settle_mode": uint(1)},
        "schedule-message": {"messages": later},
        "cancel-scheduled-message": {"sequence_numbers": Management(amqp, e.queue)("schedule-message", messages=later)["sequence-numbers"]},
    }[operation]


def test_every_operation_has_an_expectation():
    assert sorted(OPERATIONS) == sorted(ACTION_OF)


@pytest.mark.parametrize("kind", LINKS)
def test_links(admin, kind):
    (action, attach), e = LINKS[kind], create_entities(admin)
    for token in None, grant(admin, "admin", queues=["elsewhere*"]).token:
        with connect(admin, token) as amqp:
            assert not is_allowed(attach, amqp, e)
    for role in ROLES:
        with connect(admin, grant(admin, role, queues=[e.pattern]).token) as amqp:
            assert is_allowed(attach, amqp, e) == (role in ALLOWED[action]), role


@pytest.mark.parametrize("operation", OPERATIONS)
def test_management_operations(admin, operation):
    for role in ROLES:
        e = create_entities(admin)
        # The owner's rights end before the request; its locks, which belong to the connection, do not.
        owner, user = grant(admin, "admin"), grant(admin, role, queues=[e.pattern])
        with connect(admin, owner.token) as amqp:
            entity, arguments = prepare(amqp, e, operation)
            assert amqp.put_token("", user.token) == 202
            revoke(admin, owner)
            assert is_allowed(Management(amqp, entity), operation, **arguments) == (role in ALLOWED[ACTION_OF[operation]]), role


@pytest.mark.parametrize("kind", LINKS)
def test_revocation_ends_links(admin, kind):
    user = grant(admin, "produce", "consume")
    with connect(admin, user.token) as amqp:
        link = LINKS[kind][1](amqp, create_entities(admin))
        revoke(admin, user)
        assert link.wait_for_detach() == UNAUTHORIZED


def test_a_transaction_does_not_commit_after_a_revocation(admin):
    e, user = create_entities(admin), grant(admin, "produce")
    with connect(admin, user.token) as amqp:
        transaction = Coordinator(amqp).declare()
        sender = amqp.sender(e.queue)
        transaction.send(sender, message())
        revoke(admin, user)
        sender.wait_for_detach()
        with pytest.raises(Refused, match="revoked"):
            transaction.commit()
    assert admin.queue(e.queue).counts()["pending"] == 0
