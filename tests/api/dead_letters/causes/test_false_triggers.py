"""No trigger is better than a wrong one: letters are compared within their origin, and without what their failure added."""
import json
import random

import pytest
from lib.client import Client
from lib.observe import eventually
from lib.server import has_amqp, run

MAPPING = ["header-topic=source", "header-error=why", "header-error-class=class"]


def first_fields(client):
    """The field of each cause's first row, by error class."""
    rows = {}
    for group in client.groups():
        reply = client.get(f"/groups/{group['key']}/differences").json
        rows[group["error_class"]] = next((row["field"] for row in reply.get("hints", reply["differences"])), None)
    return rows


def letter(queue, error_class, error, payload, **headers):
    return {"payload": json.dumps(payload), "headers": {"source": queue, "class": error_class, "why": error, **headers}}


@pytest.fixture
def collect(start):
    """A second server is the broker."""
    if not has_amqp():
        pytest.skip("built without AMQP")

    def add(letters, options=MAPPING):
        broker, server = start(test_clock=False, amqp="127.0.0.1:0"), start(test_clock=False)
        Client(broker).queue("failed").batch(letters)
        done = run("--server", f"127.0.0.1:{server.port}", "source", "add", "shop", f"amqp://127.0.0.1:{broker.amqp_port}", "--dead", "failed",
                   "--allow", "*", "--yes", *(f"--option={option}" for option in options))
        assert done.returncode == 0, done.stderr
        client = Client(server)
        eventually(lambda: client.queue("shop").info()["counts"]["dead"] == len(letters))
        return first_fields(client)
    return add


def test_letters_are_compared_within_their_queue_and_kind(collect):
    rng = random.Random(1)
    rows = collect([item for _ in range(20) for item in (
        letter("billing", "Tenant", "no", {"tenant": "t7", "currency": "EUR"}),
        letter("billing", "Flaky", "oops", {"tenant": f"t{rng.randrange(99)}", "currency": "EUR"}, **{"failed-step": "b"}),
        letter("mail", "Closed", "the ledger is closed", {"format": "html"}),
        letter("jobs", "Export", "boom", {"type": "export", "gzip": True}),
        letter("jobs", "Import", "bang", {"type": "import", "rows": rng.randrange(99)}))])
    assert rows == {"Tenant": "payload.tenant", "Flaky": None, "Closed": None, "Export": None, "Import": None}


def test_an_outage_is_not_the_opposite_of_a_bug(collect):
    def pair(queue, error):
        return [letter(queue, f"Bug{queue}", "boom", {"currency": "XTS"}), letter(queue, f"Outage{queue}", error, {"currency": "EUR"})]

    rows = collect([*pair("A", "the ledger is closed") * 20, *pair("B", "Connection refused") * 20,
                    *[letter("C", "Context", "cannot store the order for its region", {"region": "eu"})] * 10])
    assert rows == {"BugA": None, "OutageA": None, "BugB": "payload.currency", "OutageB": None, "Context": None}


def test_an_envelope_around_the_message_is_no_trigger(collect):
    def wrapped(name, text, event):
        return {"payload": json.dumps({"queue": "q", "problem": {"class": name, "text": text, "step": name.lower()}, "event": event})}

    rows = collect([item for n in range(20) for item in (wrapped("A", "no zip", {"n": n % 7, "zip": None}), wrapped("B", "oops", {"n": n % 5, "zip": n}))],
                   ["body-topic=queue", "body-error=problem.text", "body-error-class=problem.class", "unwrap=event"])
    assert rows == {"A": "payload.event.zip", "B": None}


def first_row(queue, traffic, error):
    """`traffic` has a payload, headers and whether it fails, for each message."""
    queue.batch([{"payload": json.dumps(payload), "headers": headers} for payload, headers, _ in traffic])
    queue.settle([{"id": m["id"], **({"action": "fail", "permanent": True, "error": error} if fails else {"action": "succeed"})}
                  for m, (_, _, fails) in zip(queue.claim_many(len(traffic)), traffic, strict=True)])
    (group,) = queue.groups()
    return next(iter(queue.client.get(f"/groups/{group['key']}/differences").json["differences"]), None)


@pytest.mark.parametrize("added", [{"retries": 3, "ignore_result": False, "argsrepr": "(1,)", "stamps": {}},
                                   {"REAL_TOPIC": "orders", "RECONSUMETIMES": "2"}, {"x-failed-at": "noon"}])
def test_headers_that_a_failure_added_are_no_trigger(queue, added):
    sent = {"task": "bill", "retries": 0, "argsrepr": "[1]"}
    assert first_row(queue, [({"n": i}, sent if i % 4 else sent | added, i % 4 == 0) for i in range(120)], "boom") is None


def dramatiq(n, is_retried):
    options = {"retries": 2, "traceback": "Traceback " * 50, "requeue_timestamp": 5} if is_retried else {}
    return {"actor_name": "bill", "args": [], "options": options, "message_id": f"{n * 37 % 120}", "message_timestamp": 1}, {}


RETRY_STATES = {
    "dramatiq": dramatiq,
    "laravel": lambda _, is_retried: ({"displayName": "Bill", "maxTries": 3, "attempts": 3 * is_retried, "retryUntil": 9 * is_retried}, {}),
    "laravel's header": lambda _, is_retried: ({"displayName": "Bill", "maxTries": 3}, {"laravel": {"attempts": 3}} if is_retried else {}),
    "masstransit": lambda _, is_retried: ({"messageType": ["urn:message:Bill"], "headers": {"MT-Redelivery-Count": 2} if is_retried else {}}, {}),
    "nservicebus": lambda _, is_retried: ({"Headers": {"NServiceBus.MessageId": "1", "NServiceBus.Retries": str(3 * is_retried)}}, {}),
    "nservicebus's header": lambda _, is_retried: (1, {"NServiceBus.AmazonSQS.Headers": json.dumps(
        {"NServiceBus.MessageId": "1", **({"NServiceBus.Retries": "3"} if is_retried else {})})}),
    "rebus": lambda _, is_retried: ({"headers": {"rbs2-msg-id": "1", "rbs2-defer-count": str(2 * is_retried)}}, {}),
    "celery": lambda _, is_retried: ({"body": "e30=", "headers": {"task": "bill", "argsrepr": "()", "retries": 3 * is_retried}}, {}),
    "rascal": lambda _, is_retried: (1, {"rascal": {"originalQueue": "a", **({"recovery": {"a": {"republished": 3}}} if is_retried else {})}}),
}


@pytest.mark.parametrize("dialect", RETRY_STATES)
def test_the_retry_state_of_a_dialect_is_no_trigger(queue, dialect):
    assert first_row(queue, [(*RETRY_STATES[dialect](n, n % 4 == 0), n % 4 == 0) for n in range(120)], "boom") is None


def test_the_acknowledged_attempts_of_a_dramatiq_task_hide_no_trigger(queue):
    def attempt(n, currency, is_last):
        return {**dramatiq(n, is_last)[0], "kwargs": {"currency": currency}}, {}, is_last

    traffic = [item for n in range(0, 120, 2) for item in (attempt(n, "EUR", False), attempt(n + 1, "JPY", False), attempt(n + 1, "JPY", True))]
    row = first_row(queue, traffic, "boom")
    assert (row["field"], row["succeeded"]["matching"]) == ("payload.kwargs.currency", 0)


def test_a_field_with_the_name_of_a_counter_can_be_the_trigger(queue):
    traffic = [({"options": {"retries": 2 * (n % 4 == 0)}}, {}, n % 4 == 0) for n in range(120)]
    assert first_row(queue, traffic, "boom")["field"] == "payload.options.retries"


@pytest.mark.parametrize("option", ["reset-headers=round", "header-attempts=round"])
def test_a_header_that_a_mapping_resets_is_no_trigger(collect, option):
    letters = [item for _ in range(20) for item in (letter("a", "A", "wrong round", {}, round="3"), letter("a", "B", "oops", {}, round="1"))]
    assert collect(letters, [*MAPPING, option]) == {"A": None, "B": None}


def test_a_new_type_is_a_trigger_even_if_the_error_sounds_like_an_outage(queue):
    traffic = [({"price": str(i * 7 % 50) if i >= 90 else i * 7 % 50}, {}, i >= 90) for i in range(120)]
    row = first_row(queue, traffic, "500 Server Error")
    assert (row["field"], row["description"]) == ("payload.price", "is a string")


@pytest.mark.parametrize("field, error, is_named", [("address", "invalid memory address or nil pointer dereference", None),
                                                    ("address", "invalid address", True), ("url", "404 Not Found for url: x", None)])
def test_a_phrase_of_a_runtime_names_no_field(queue, field, error, is_named):
    assert first_row(queue, [({field: "a" if i % 4 else "b"}, {}, i % 4 == 0) for i in range(120)], error).get("named") is is_named


def test_a_title_omits_the_anonymous_error_types_of_go(queue):
    for order in (1, 2):
        queue.dead("x", error=f"order {order} has no card", error_class="*errors.errorString")
    queue.dead("x", error="no file", error_class="*fs.PathError")
    assert sorted(group["title"] for group in queue.groups()) == ["*fs.PathError: no file", "order <n> has no card"]
