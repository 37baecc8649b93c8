"""An error that quotes its message reaches a receiver without those values, unless the alert has `"values": true`."""
import base64
import gzip
import json
import pickle

import pika
import pytest

from lib.alert_delivery import advance, alert, endpoint, raised, restart, serve, take  # noqa: F401
from lib.client import Client, at
from lib.error_queues import spring
from lib.observe import eventually
from lib.on_call import DIE, FAIL, HOUR, MINUTE, OnCall
from lib.triggers import bug
from lib.webhooks import Endpoint

# ruff: noqa: F811

PATIENT = {"name": "Firstname Surname", "diagnosis": "HIV", "password": "swordfish", "age": 42}
ERROR = "bad plan for Firstname Surname with HIV at 42, login swordfish"
HIDDEN = "ValueError: bad plan for <*> with <*> at <n>, login <s>"


def die(queue, failure, payload=PATIENT, **fields):
    if isinstance(payload, bytes):
        queue.batch([{"payload_base64": base64.b64encode(payload).decode(), **fields}])
    else:
        queue.enqueue(payload if isinstance(payload, str) else json.dumps(payload), **fields)
    return queue.fail(queue.claim(), permanent=True, **failure)


def title_of(serve, endpoint, failure, *message, **fields):
    queue = serve().queue("orders")
    die(queue, failure, *message, **fields)
    queue.put(alerts=[alert(endpoint, "json")])
    return take(endpoint)["causes"][0]["title"]


@pytest.mark.parametrize("form", ["json", "slack", "teams", "pagerduty"])
@pytest.mark.parametrize("values", [False, True])
def test_every_format(serve, endpoint, form, values):
    queue = serve().queue("orders")
    die(queue, bug(ERROR))
    queue.put(alerts=[alert(endpoint, form, values=values)])
    body = json.dumps(take(endpoint))
    assert "bad plan for" in body and [value in body for value in ("Firstname", "Surname", "HIV", "swordfish")] == [values] * 4
    assert queue.groups()[0]["title"] == f"ValueError: {ERROR}"


@pytest.mark.parametrize("payload", [
    PATIENT, {"args": [[PATIENT]]}, {"body": json.dumps(PATIENT)}, gzip.compress(json.dumps(PATIENT).encode()),
    "Firstname Surname;HIV;42;swordfish", "<p name='Firstname Surname' age='42'>HIV swordfish</p>", pickle.dumps(PATIENT),
    base64.b64encode(pickle.dumps(PATIENT)).decode(), json.dumps(PATIENT).encode("utf-16"), {**PATIENT, "scan": "x" * 400_000},
    base64.encodebytes(pickle.dumps(PATIENT)).decode(),
], ids=["JSON", "nested", "embedded", "gzip", "CSV", "XML", "binary", "base64", "UTF-16", "large", "base64 in lines"])
def test_every_kind_of_payload(serve, endpoint, payload):
    assert title_of(serve, endpoint, bug(ERROR), payload) == HIDDEN


def test_headers_and_the_key(serve, endpoint):
    headers = {"patient": "Firstname Surname", "x-default-diagnosis": "HIV", "age": 42}
    assert title_of(serve, endpoint, bug(ERROR), {}, headers=headers, key="swordfish") == HIDDEN


@pytest.mark.parametrize("error, payload, fields, title", [
    ("token swordfish has expired", {}, {"headers": {"Authorization": "Bearer swordfish"}}, "token <*> has expired"),
    ("tenant globex is suspended", {}, {"headers": {"baggage": "t=globex,u=maggie"}}, "tenant <*> is suspended"),
    ("order swordfish is unknown", {}, {"properties": {"correlation_id": "swordfish"}}, "order <*> is unknown"),
    ("no salutation for Surname", PATIENT, {}, "no salutation for <*>"),
    ("unknown diagnosis diabetes", {"codes": "asthma, diabetes"}, {}, "unknown diagnosis <*>"),
    ("no customer Firstname Surname", {"balances": {"Firstname Surname": 3}}, {}, "no customer <*>"),
    ("swordfish: no such user", PATIENT, {}, "<*>: no such user"),
    ("no depot in Zürich", "city=Z%C3%BCrich", {}, "no depot in <*>"),
    ("payment failed", {"subject": "It has failed"}, {}, "payment failed"),
    ("the server knows no Surname", {"body": "Dear Firstname Surname, " + "our server knows you. " * 20}, {}, "the server knows no <*>"),
])
def test_a_part_of_a_value(serve, endpoint, error, payload, fields, title):
    assert title_of(serve, endpoint, {"error": error}, payload, **fields) == title


def test_a_payload_that_is_too_large_to_read_leaves_the_class(serve, endpoint):
    assert title_of(lambda: serve("--payload-max", "4M"), endpoint, bug(ERROR), {**PATIENT, "scan": "x" * 2_000_000}) \
        == "ValueError: <*>, <*>"


@pytest.mark.parametrize("failure, title", [
    ({"error_class": "KeyError", "error": "'age'"}, "KeyError: 'age'"),
    ({"error_class": "KeyError", "error": "'HIV'"}, "KeyError: <s>"),
    ({"error": "swordfish"}, "<*>"),
    ({"error_class": "HTTPError", "error": "HTTP 503 from the bank"}, "HTTPError: HTTP 503 from the bank"),
    ({"error_class": "OSError", "error": "cannot connect to host db.example.com:5432"},
     "OSError: cannot connect to host <addr> [host db.example.com]"),
    ({"error_class": "NotRegistered", "error": "no task bill", "detail": "nixie-task bill\nNotRegistered: no task bill"},
     "[task bill] NotRegistered: no task bill"),
    ({"error_class": "ValueError", "error": "nightly has failed"}, "ValueError: nightly has failed"),
])
def test_what_belongs_to_the_error_stays(serve, endpoint, failure, title):
    payload = {**PATIENT, "status": 503, "database": "db.example.com", "job": "bill"}
    assert title_of(serve, endpoint, failure, payload, headers={"nixie-schedule": "nightly"}) == title


def test_an_error_in_the_headers_stays(start, endpoint):
    server = start("--alerts-private", amqp="127.0.0.1:0")
    errors = Client(server, now=at(0)).queue("errors")
    errors.put(error_queue=True)
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port)) as connection:
        properties = pika.BasicProperties(headers=spring("", "orders", "no stock of swordfish"))
        connection.channel().basic_publish("", "errors", json.dumps(PATIENT), properties)
    errors.put(error_queue=True, alerts=[alert(endpoint, "json")])
    assert take(endpoint)["causes"][0]["title"] == "java.lang.IllegalStateException: no stock of <*>"


def test_a_restart_and_the_loss_of_the_first_letter_reveal_nothing(serve, endpoint):
    queue = serve().queue("orders")
    first = die(queue, {"error_class": "ValueError", "error": "bad plan for swordfish", "fingerprint": "plan"})
    die(queue, {"fingerprint": "plan"}, {})
    queue.discard(first)
    restart(queue.client, 1)
    assert queue.groups()[0]["title"] == "ValueError: bad plan for swordfish"
    queue.put(alerts=[alert(endpoint, "json")])
    assert "swordfish" not in json.dumps(take(endpoint))


def test_a_letter_that_is_gone_before_its_alert(serve, endpoint):
    queue = serve().queue("orders")
    queue.put(alerts=[alert(endpoint, "json", "new_group")])
    queue.discard(die(queue, bug(ERROR)))
    advance(queue.client, MINUTE)
    assert take(endpoint)["causes"][0]["title"] == HIDDEN


@pytest.mark.parametrize("outcome", [FAIL, DIE])
def test_pages_warnings_and_recoveries(start, outcome):
    site = OnCall(start)
    for _ in range(4):
        site.queue.batch([{"payload": json.dumps(PATIENT)}] * 20)
        site.queue.settle([{"id": m["id"], **outcome, **bug(ERROR)} for m in site.queue.claim_many(20)])
        site.wait(MINUTE)
    site.wait(HOUR)
    documents = [m["payload"] for m in raised(site.client)]
    assert any(HIDDEN in json.loads(text)["summary"] for text in documents) and "swordfish" not in " ".join(documents)


def test_the_queue_of_alerts_has_no_url(serve):
    client = serve()
    with Endpoint() as endpoint:
        queue = client.queue("orders")
        queue.put(alerts=[{**alert(endpoint, "json"), "url": endpoint.url + "/T0/private-path-with-key?token=0123456789abc"}])
        die(queue, bug())
        request = endpoint.take()
        request.respond(404, f"Cannot POST {request.path}, because 0123456789abc has expired".encode())
        alerts = client.queue("nixie.alerts")
        eventually(lambda: raised(client)[0]["retry_count"] == 1)
    stored = json.dumps([raised(client), alerts.attempts(raised(client)[0])])
    assert "Cannot POST" in stored and "private-path" not in stored and "0123456789abc" not in stored


def test_the_url_that_an_earlier_release_stored_is_hidden(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[alert(endpoint, "json", after_seconds=HOUR)])
    headers = {"url": alert(endpoint, "json")["url"], "kind": "dead_letter", "queue": "orders"}
    client.queue("nixie.alerts").enqueue('{"summary": "old"}', headers=headers)
    assert take(endpoint) == {"summary": "old"}
    assert raised(client)[0]["headers"] == {**headers, "url": "[masked]"}
