"""No two causes of a queue look alike; the culprit in alerts; the filter term root_class."""
import json

import pytest

from lib.client import Client, at
from lib.server import run
from lib.webhooks import Endpoint


def trace(*functions, error="KeyError: 'currency'"):
    """A Python trace of these functions, outermost first."""
    frames = "".join(f'  File "/srv/app/billing.py", line 7, in {name}\n    call()\n' for name in functions)
    return f"Traceback (most recent call last):\n{frames}{error}\n"


def fail(queue, *functions, payload="x", **more):
    """Returns the key of the new letter's cause."""
    queue.enqueue(payload, max_retries=1)
    message = queue.claim()
    queue.fail(message, **{"error": "'currency'", "error_class": "KeyError", "detail": trace(*functions), **more})
    return queue.read(message["id"])["death"]["group"]


def distinctions(queue):
    return {g["key"]: g.get("distinction") for g in queue.groups(limit=100)}


def test_the_first_caller_that_differs_is_named(client, queue):
    first = fail(queue, "main", "renew", "pay", "charge")
    other = fail(queue, "main", "refund")
    assert distinctions(queue) == {first: None, other: None}
    second = fail(queue, "main", "checkout", "pay", "charge")
    third = fail(queue, "pay", "charge")
    assert distinctions(queue) == {first: "called from renew (billing.py)", second: "called from checkout (billing.py)",
                                   third: "no further caller", other: None}
    assert client.group(first)["distinction"] == "called from renew (billing.py)"
    listed = run("groups", queue.name, "-o", "table", "--server", f"http://127.0.0.1:{client.server.port}").stdout
    assert "[called from renew (billing.py)] KeyError: 'currency', in charge (billing.py)" in listed
    page = run("group", first, "-o", "table", "--server", f"http://127.0.0.1:{client.server.port}").stdout
    assert "charge (billing.py)" in page and "called from renew (billing.py)" in page


def test_only_the_differences_that_are_needed_are_named(queue):
    permanent = fail(queue, "renew", "charge", permanent=True)
    wrapped = fail(queue, "renew", "charge", error_class="TaskFailed")
    plain = fail(queue, "renew", "charge")
    assert distinctions(queue) == {permanent: "reason permanent", wrapped: "reason max_retries, reported as TaskFailed",
                                   plain: "reason max_retries, reported as KeyError"}


def test_two_statements_of_one_function_differ_by_their_lines(queue):
    error = {"error": "list index out of range", "error_class": "IndexError"}
    text = trace("charge", error="IndexError: list index out of range")
    first = fail(queue, detail=text, **error)
    second = fail(queue, detail=text.replace("line 7", "line 9").replace("call()", "convert()"), **error)
    assert distinctions(queue) == {first: "at line 7", second: "at line 9"}


@pytest.mark.parametrize("count", [2, 18])
def test_the_key_is_the_last_resort(queue, count):
    keys = [fail(queue, "charge", fingerprint=f"tenant-{i}") for i in range(count)]
    assert distinctions(queue) == {key: f"key {key}" for key in keys}


def test_a_long_list_reads_few_traces_and_stays_distinct(queue):
    for i in range(34):
        fail(queue, f"caller_{i % 2}", f"charge_{i // 2}")
    groups = queue.groups(limit=100)
    assert len({(g["culprit"], g["distinction"]) for g in groups}) == 34
    assert sum(g["distinction"].startswith("key ") for g in groups) == 2


def test_causes_of_other_queues_and_causes_without_letters_do_not_count(client, queue):
    key = fail(queue, "renew", "charge")
    fail(client.queue(queue.name + "-other"), "checkout", "charge")
    gone = fail(queue, "checkout", "charge")
    client.post(f"/queues/{queue.name}/messages/{client.group(gone)['newest_id']}/replay", {})
    queue.settle([{"id": queue.claim()["id"], "action": "succeed"}])
    assert distinctions(queue) == {key: None}
    assert client.group(gone)["distinction"] == f"key {gone}"


def test_a_masked_value_does_not_appear_as_a_caller(queue):
    queue.put(mask=["payload.handler"])
    for name in ("secret_handler", "other_handler"):
        fail(queue, name, "charge", payload=json.dumps({"handler": name}))
    found = list(distinctions(queue).values())
    assert len(set(found)) == 2 and not any("_handler" in text for text in found)


@pytest.mark.parametrize("form", ["json", "slack", "teams", "pagerduty"])
def test_alerts_have_the_culprit_and_the_distinction(start, form):
    client = Client(start("--alerts-private"))
    client.get("/queues", now=at(0))
    queue = client.queue("orders")
    fail(queue, "renew", "charge")
    fail(queue, "checkout", "charge")
    with Endpoint(status=200) as endpoint:
        credentials = {"routing_key": "0" * 32} if form == "pagerduty" else {}
        queue.put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "format": form, "url": endpoint.url, **credentials}])
        body = endpoint.take().body.decode()
    assert all(f"{text} (billing.py)" in body for text in ("charge", "called from renew", "called from checkout")), body


def test_the_alert_of_a_dead_letter_queue_names_the_origins(start):
    client = Client(start("--alerts-private"))
    client.get("/queues", now=at(0))
    dlq = client.queue("dlq")
    dlq.put()
    for name in ("orders", "refunds"):
        client.queue(name).put(dead_target={"queue": "dlq"})
        client.queue(name).enqueue("x")
        client.queue(name).fail(client.queue(name).claim(), error="boom", permanent=True)
    with Endpoint(status=200) as endpoint:
        dlq.put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "url": endpoint.url}])
        causes = json.loads(endpoint.take().body)["causes"]
    assert {(c["distinction"], "culprit" in c) for c in causes} == {("from queue orders", False), ("from queue refunds", False)}


def test_root_class_finds_the_innermost_exception(client, queue):
    chain = (trace("charge", error="decimal.InvalidOperation: bad amount")
             + "\nThe above exception was the direct cause of the following exception:\n\n" + trace("main", error="TaskFailed: no"))
    wrapped = fail(queue, error_class="TaskFailed", detail=chain)
    bare = fail(queue, error_class="TaskFailed", detail="")

    def found(term):
        return [m["death"]["group"] for m in client.get(f"/dead?q=queue:{queue.name}+{term}").json["letters"]]

    assert found("root_class:decimal.InvalidOperation") == found("root_class:InvalidOperation") == [wrapped]
    assert found("root_class:TaskFailed") == found("-root_class:Invalid*") == [bare]
