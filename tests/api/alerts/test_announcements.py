"""Every new cause is announced within a minute, an outage pages once, and muted or outdated failures raise nothing."""
import json
import time

import pytest

from lib.alert_delivery import actions, advance, alert, chat, delivered, endpoint, fail, raised, restart, serve, take, texts  # noqa: F401
from lib.client import Client, at
from lib.hung_disk import HungDisk
from lib.observe import eventually
from lib.raw import Raw, request


# ruff: noqa: F811


def announced(client):
    return [[cause["error_class"] for cause in json.loads(m["payload"])["causes"]] for m in raised(client)
            if m["headers"]["kind"] != "unhealthy"]


@pytest.mark.parametrize("is_default", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
def test_each_cause_is_announced_once_within_a_minute(serve, endpoint, is_default, restarts):
    rule = alert(endpoint, "json", "new_group")
    client = serve(*chat(endpoint) if is_default else ())
    queue = client.queue("orders")
    queue.put(alerts=None if is_default else [rule])
    wait = restart if restarts else advance
    fail(queue, error_class="First")
    wait(client, 1)
    fail(queue, error_class="Second")
    advance(client, 2)
    fail(queue, error_class="Third")
    wait(client, 45)
    assert announced(client) == [["First"], ["Third", "Second"]]
    wait(client, 200)
    assert len(announced(client)) == 2


def test_a_cancelled_message_is_no_new_cause(serve, endpoint):
    client = serve(*chat(endpoint))
    queue = client.queue("orders")
    assert client.call("DELETE", f"{queue.path}/messages/{queue.enqueue('x', delay_seconds=3600)['id']}").status == 200
    advance(client, 120)
    fail(queue, error_class="First")
    advance(client, 240)
    assert announced(client) == [["First"]]


def test_a_kill_directly_after_the_first_failure_of_a_queue(start, endpoint):
    client = Client(start(*chat(endpoint), test_clock=False))
    fail(client.queue("orders"))
    client.server.restart(kill=True)
    assert take(endpoint)["queue"] == "orders"


def test_a_kill_after_a_commit_in_the_middle_of_a_loop_iteration(start, endpoint, tmp_path):
    disk = HungDisk(tmp_path)
    server = start(*chat(endpoint), env=disk.env)
    client = Client(server)
    advance(client, 0)
    queue = client.queue("orders")
    queue.enqueue("x" * 10_000, max_retries=1)  # larger than the read cache
    message = queue.claim()
    restart(client, 0)  # empties the write buffers
    with Raw(server) as raw:
        disk.hang("pread64")
        raw.send(request("POST", f"/queues/orders/messages/{message['id']}/fail", b'{"error_class": "First", "error": "no"}'))
        time.sleep(1.1)  # the periodic commit becomes due while the request reads its message
        disk.hang("fdatasync")  # the log ends with the next batch
        eventually(lambda: any(b"First" in segment.read_bytes() for segment in server.data.glob("s*-*")))
        server.kill()
    disk.recover()
    restart(client, 1)
    assert announced(client) == [["First"]]


def test_a_cause_whose_letters_failed_before_they_arrived(serve, endpoint):
    client = serve()
    origin = serve().queue("orders")
    fail(origin)
    advance(client, 100)
    client.queue("orders").put(alerts=[alert(endpoint, "json", "new_group")])
    client.take_in("orders", origin.letters(exact="yes", attempts="yes"))
    advance(client, 101)
    assert announced(client) == [["Boom"]]


def test_a_cause_after_the_clock_was_set_back(serve, endpoint):
    client = serve()
    client.queue("orders").put(now=at(5000), alerts=[alert(endpoint, "json", "new_group")])
    restart(client, 10)
    fail(client.queue("orders"))
    advance(client, 11)
    assert announced(client) == [["Boom"]]


@pytest.mark.parametrize("form, element", [("slack", "plain_text"), ("teams", "TextRun")])
def test_an_outage_is_one_chat_message(serve, endpoint, form, element):
    client = serve(*chat(endpoint, form))
    for i in range(150):
        fail(client.queue(f"q{i}"), "refused", "Database")
    fail(client.queue("other"))
    advance(client, 1)
    assert texts(take(endpoint), element)[-4:] == [
        "[q0 and 149 more] Database: refused", "150 dead letters", "[other] Boom: boom", "1 dead letter"]
    for second in (5, 20):
        advance(client, second)
        fail(client.queue(f"late{second}"))
    advance(client, 45)
    assert texts(take(endpoint), element)[0] == "2 new failure causes in late5, late20"


def test_a_combined_entry_names_only_a_shared_culprit(serve, endpoint):
    client = serve(*chat(endpoint, "slack"))
    for name in ("orders", "emails"):
        queue = client.queue(name)
        for trace in (f"TypeError: no\n    at own_{name} (/a.js:1:1)", "RangeError: no\n    at shared (/a.js:1:1)"):
            queue.enqueue("x")
            queue.fail(queue.claim(), permanent=True, detail=trace)
    advance(client, 1)
    message = json.dumps(take(endpoint))
    assert "TypeError" in message and "shared (a.js)" in message and "own_" not in message


def test_a_combined_message_is_retried_as_one(serve, endpoint):
    client = serve(*chat(endpoint, "slack"))
    endpoint.status = 500
    for i in range(20):
        fail(client.queue(f"q{i}"))
    advance(client, 1)
    first = take(endpoint)
    eventually(lambda: all(m["retry_count"] == 1 for m in raised(client)))
    endpoint.status = 200
    for second in range(2, 13):
        advance(client, second)
    assert take(endpoint) == first
    delivered(client)


def test_each_queue_has_its_own_incident_by_default(serve, endpoint):
    client = serve()
    for name in "ab":
        client.queue(name).put(alerts=[alert(endpoint, "pagerduty", "dead_letter")])
        fail(client.queue(name))
    advance(client, 20)
    assert take(endpoint)["dedup_key"] != take(endpoint)["dedup_key"]


@pytest.mark.parametrize("kind", ["new_group", "dead_letter"])
def test_an_outage_is_one_incident_until_the_last_queue_recovers(serve, endpoint, kind):
    client = serve()
    queues = [client.queue(f"q{i}") for i in range(10)]
    for queue in *queues, client.queue("other"):
        queue.put(alerts=[alert(endpoint, "pagerduty", kind, share_incidents=True)])
    letters = []
    for i, queue in enumerate(queues):
        letters.append(fail(queue, f"no connection for order {i}", "Database"))
        advance(client, i + 1)
    fail(client.queue("other"))
    advance(client, 20)
    outage, other = (take(endpoint)["dedup_key"] for _ in range(2))
    assert other != outage
    for queue, letter in zip(queues[:-1], letters[:-1], strict=True):
        queue.discard(letter)
    restart(client, 30)
    advance(client, 100)
    assert "resolve" not in actions(client)
    queues[-1].discard(letters[-1])
    advance(client, 200)
    assert ["nixie-" + m["headers"]["incident"] for m in raised(client) if m["headers"]["action"] == "resolve"] == [outage]


@pytest.mark.parametrize("target", [None, {"queue": "dlq"}])
@pytest.mark.parametrize("rule", [{"kind": "rate", "per_minute": 3}, {"kind": "dead_letter", "after_seconds": 30}])
def test_muted_letters_count_for_no_threshold(serve, endpoint, rule, target):
    client = serve()
    queue = client.queue("orders")
    client.queue("dlq").put()
    client.change_group(fail(queue, error_class="Muted")["death"]["group"], muted=True)
    queue.put(alerts=[alert(endpoint, "json", **rule)], dead_target=target)
    for _ in range(5):
        fail(queue, error_class="Muted")
    advance(client, 40)
    fail(queue)
    advance(client, 41)
    assert raised(client) == []
    fail(queue), fail(queue)
    advance(client, 70)
    assert announced(client) == [["Boom"]]


def fail_on(queue, version):
    queue.enqueue("x")
    return queue.fail(queue.claim(worker_version=version), permanent=True, error_class="Boom", error="boom")


@pytest.mark.parametrize("later", ["new", "old"], ids=["the fix fails", "rollback"])
def test_a_failure_on_an_old_version_raises_no_regression(serve, endpoint, later):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[alert(endpoint, "json", "regressed_group")])
    client.change_group(fail_on(queue, "old")["death"]["group"], state="resolved")
    advance(client, 10)
    queue.claim(worker_version="new")
    fail_on(queue, "old"), fail_on(queue, "old")
    advance(client, 11)
    restart(client, 200)
    assert raised(client) == []
    fail_on(queue, later)
    advance(client, 201)
    assert announced(client) == [["Boom"]]


def test_a_canary_is_no_old_version(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[alert(endpoint, "json", "regressed_group")])
    queue.claim(worker_version="stable")
    advance(client, 10)
    client.change_group(fail_on(queue, "canary")["death"]["group"], state="resolved")
    fail_on(queue, "canary")
    advance(client, 11)
    assert announced(client) == [["Boom"]]
