"""POST /queues/{queue}/errors by message id and trace context (docs/workers/reporting-errors.md)."""
import base64
import calendar
import json
import time

import pytest

from lib import runbook
from lib.access import SERVER_TOKEN, grant
from lib.client import Client, at
from lib.guards import World
from lib.observe import eventually, findings, metric
from lib.server import run
from lib.webhooks import Endpoint

TRACE, PARENT = "c00c24d09a89b78dc156dca54b2ddf0e", "f7d10e7684e47831"
W3C, XRAY = f"00-{TRACE}-{PARENT}-01", f"Root=1-{TRACE[:8]}-{TRACE[8:]};Parent={PARENT};Sampled=1"
PLACEHOLDER = "unknown error"
AT_ONCE = {"kind": "fixed", "base_seconds": 0}


def post(queue, message_id=None, error="card declined", **fields):
    return queue.client.post(queue.path + "/errors", {"message_id": message_id, "error": error, **fields}).status


def fail(queue, **fields):
    """Fails a new message without an error."""
    queue.enqueue(max_retries=1, **fields)
    return queue.fail(queue.claim())["id"]


def named(message_id):
    return {"properties": {"message_id": message_id}}


def errors(queue):
    return [m["last_error"] for m in sorted(queue.letters(), key=lambda m: m["id"])]


def attempt_errors(queue, message):
    return [a["error"] for a in queue.attempts(message) if a["event"] == "failed"]


def causes(queue):
    return {g["title"]: (g["count"], g["total"], g["last_hour"]) for g in queue.groups(all="yes")}


def dropped(client, reason):
    return metric(client, f'nixie_error_reports_dropped_total{{reason="{reason}"}}')


def time_ms(world):
    return 1000 * calendar.timegm(time.strptime(world.time(), "%Y-%m-%d %H:%M:%S"))


def test_a_late_error_moves_its_letter_once(world):
    q = world.queue()
    first, second = fail(q), fail(q)
    before = dropped(world.client, "duplicate")
    for error in ("card declined", "card declined", "another error"):
        assert post(q, first, error, worker="w1", version="2.0") == 204
    assert dropped(world.client, "duplicate") == before + 2
    assert causes(q) == {"card declined": (1, 1, 1), PLACEHOLDER: (1, 1, 1)}
    assert attempt_errors(q, first) == ["card declined"]
    assert [m["id"] for m in q.letters("worker:w1 version:2.0")] == [first]
    world.restart()
    assert post(q, str(second)) == 204
    assert causes(q) == {"card declined": (2, 2, 2)}


def test_the_example_of_the_manual(world):
    q = world.queue("orders")
    fail(q, **named("order-1042"))
    runbook.run("Reporting errors", page="docs/workers/reporting-errors.md", replace={"8072": world.server.port})
    eventually(lambda: errors(q) == ["the card has expired"])


def test_a_letter_keeps_an_error_of_its_own(world):
    q = world.queue()
    assert post(q, q.dead(error="boom")["id"]) == 204
    assert causes(q) == {"boom": (1, 1, 1)}


def test_an_error_in_flight_selects_a_retry_rule(world):
    q = world.queue(rules=[{"error": "Fatal", "action": "dead"}])
    q.enqueue(**named("a"))
    m = q.claim()
    assert post(q, "a", error_class="Fatal") == 204
    assert q.fail(m)["status"] == "dead"


def test_a_timestamp_selects_the_attempt(world):
    q = world.queue(max_retries=2, backoff=AT_ONCE)
    m, first_ms = q.enqueue(), time_ms(world)
    q.fail(q.claim())
    world.wait(10)
    q.fail(q.claim())
    assert post(q, m["id"], "first", timestamp_ms=first_ms) == post(q, m["id"], "second") == 204
    assert attempt_errors(q, m) == ["first", "second"]
    assert causes(q) == {"second": (1, 1, 1)}


def test_a_timestamp_tells_rapid_attempts_apart(world):
    q = world.queue(max_retries=3, backoff=AT_ONCE)
    m, times = q.enqueue(), {}
    for error in ("first", "second", "third"):
        held = q.claim()
        times[error] = time_ms(world) + 500
        world.wait(1)
        q.fail(held)
    assert [post(q, m["id"], error, timestamp_ms=ms) for error, ms in times.items()] == [204] * 3
    assert attempt_errors(q, m) == list(times)


def test_a_slow_clock_does_not_lose_the_error_of_a_retry(world):
    q = world.queue(max_retries=2, backoff=AT_ONCE)
    m = q.enqueue()
    for error in ("first", "second"):
        held = q.claim()
        world.wait(1)
        assert post(q, m["id"], error, timestamp_ms=time_ms(world) - 1500) == 204
        q.fail(held)
    assert attempt_errors(q, m) == ["first", "second"]


def test_a_delayed_error_does_not_cross_a_redrive(world):
    q = world.queue()
    letter, failed_ms = fail(q), time_ms(world)
    world.wait(1)
    q.replay(letter)
    q.fail(q.claim())
    assert post(q, letter, timestamp_ms=failed_ms) == 202
    assert errors(q) == [PLACEHOLDER]


def test_an_edited_copy_takes_the_place_of_its_original(world):
    q = world.queue()
    q.edit(fail(q, **named("a")), payload="fixed")
    q.fail(q.claim())
    assert post(q, "a") == 204
    assert errors(q) == [PLACEHOLDER, "card declined"]


def test_a_redriven_message_does_not_inherit_an_error(world):
    q = world.queue()
    letter = fail(q)
    assert post(q, letter, "first") == 204
    q.replay(letter)
    assert post(q, letter, "first") == 202
    world.wait(1)
    q.fail(q.claim())
    assert errors(q) == [PLACEHOLDER]
    assert post(q, letter, "second") == 204
    assert causes(q) == {"first": (0, 1, 1), "second": (1, 1, 1)}


def test_the_error_of_a_message_that_succeeded_does_not_reach_a_later_one(world):
    q = world.queue()
    q.enqueue(**named("a"))
    q.enqueue(max_retries=1, **named("a"))
    q.succeed(q.claim())
    assert post(q, "a") == 202
    world.wait(1)
    q.fail(q.claim())
    assert errors(q) == [PLACEHOLDER]


def test_ambiguous_ids_are_dropped_and_counted(world):
    q = world.queue()
    before = dropped(world.client, "ambiguous")
    letter = fail(q, **named("same"))
    q.enqueue(**named("same"))
    q.claim()
    fail(q, **named(str(letter)))
    assert post(q, "same") == post(q, str(letter)) == 409
    assert errors(q) == [PLACEHOLDER] * 2
    assert dropped(world.client, "ambiguous") == before + 2 and "D118" in findings(world.client)


def test_the_queue_selects_a_copy(world):
    a, b = world.queue(), world.queue()
    for q in (a, b):
        fail(q, **named("copy"))
    assert post(b, "copy") == 204
    assert (errors(a), errors(b)) == ([PLACEHOLDER], ["card declined"])


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_the_retries_of_a_task_share_its_id(world, is_wrapped):
    q = world.queue()
    headers = {"task": "tasks.pay", "id": "task-1"}
    wrapper = {"body": base64.b64encode(b"[[], {}, {}]").decode(), "headers": headers, "properties": {"body_encoding": "base64"}}
    task = {"payload": base64.b64encode(json.dumps(wrapper).encode()).decode()} if is_wrapped else {"headers": headers}
    q.enqueue(**task)
    q.succeed(q.claim())
    q.enqueue(**task)
    q.claim()  # its retry fails before it is acknowledged
    fail(q, **task)
    assert post(q, "task-1") == 204
    assert errors(q) == ["card declined"]


@pytest.mark.parametrize("header, value", [("traceparent", W3C), ("googclient_traceparent", W3C), ("AWS.TraceHeader", XRAY),
                                           ("AWSTraceHeader", XRAY)])
def test_a_trace_context_names_a_message(world, header, value):
    q = world.queue()
    fail(q, headers={header: value})
    assert post(q, traceparent=W3C.replace(PARENT, "1" * 16)) == 202
    assert post(q, "a-sibling", traceparent=W3C) == 202
    assert errors(q) == [PLACEHOLDER]
    assert post(q, traceparent=XRAY) == 204
    assert errors(q) == ["card declined"]


def test_an_error_waits_while_a_consumer_holds_the_letter(world):
    dlq = world.queue(backoff=AT_ONCE)
    q = world.queue(dead_target={"queue": dlq.name})
    letter = fail(q)
    held = dlq.claim()
    assert post(q, letter) == 202
    world.restart()
    dlq.release(held)
    eventually(lambda: causes(q) == {"card declined": (1, 1, 1)})


def test_all_copies_of_a_letter_move(start):
    pika = pytest.importorskip("pika")
    world = World(start(amqp="127.0.0.1:0"))
    world.client.get("/queues")  # sets the clock
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", world.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.exchange_declare("dead", "fanout")
        for name in ("audit", "triage"):
            channel.queue_declare(name, durable=True)
            channel.queue_bind(name, "dead")
        channel.queue_declare("orders", durable=True, arguments={"x-dead-letter-exchange": "dead"})
        channel.basic_publish("", "orders", b"x", pika.BasicProperties(message_id="a"))
        channel.basic_reject(channel.basic_get("orders")[0].delivery_tag, requeue=False)
    assert post(world.queue("orders"), "a") == 204
    world.restart()
    assert [(g["title"], g["count"], g["total"]) for g in world.client.groups(all="yes")] == [("card declined", 1, 1)]
    assert [m["last_error"] for name in ("audit", "triage") for m in world.queue(name).all()] == ["card declined"] * 2


def test_an_amqp_worker_means_the_number_of_the_publisher(start):
    pika = pytest.importorskip("pika")
    world = World(start(amqp="127.0.0.1:0"))
    world.client.get("/queues")  # sets the clock
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", world.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        for number in "234":  # the server's ids are 1, 2 and 3
            channel.basic_publish("", "orders", b"x", pika.BasicProperties(message_id=number))
            channel.basic_reject(channel.basic_get("orders")[0].delivery_tag, requeue=False)
    q = world.queue("orders")
    assert [post(q, number, "of " + number) for number in "1234"] == [202, 204, 204, 204]
    assert errors(q) == ["of 2", "of 3", "of 4"]


def test_a_late_error_after_a_merge_leaves_the_totals(world):
    q = world.queue()
    q.dead(error="boom")
    letter = fail(q)
    keys = {g["title"]: g["key"] for g in q.groups()}
    assert world.client.call("PATCH", f"/groups/{keys[PLACEHOLDER]}", {"merged_into": keys["boom"]}).status == 200
    eventually(lambda: causes(q)["boom"] == (2, 1, 1))
    assert post(q, letter) == 204
    assert causes(q) == {"boom": (1, 1, 1), PLACEHOLDER: (0, 1, 1), "card declined": (1, 0, 0)}


@pytest.mark.parametrize("dies_again", [False, True])
def test_only_a_death_after_the_resolution_is_a_regression(world, dies_again):
    q = world.queue()
    assert post(q, fail(q)) == 204
    path = "/groups/" + q.groups()[0]["key"]
    letter = fail(q)
    world.wait(1)
    assert world.client.call("PATCH", path, {"state": "resolved"}).status == 200
    world.wait(1)
    assert post(q, fail(q) if dies_again else letter) == 204
    cause = world.client.get(path).json
    assert (cause["count"], cause["regressed_at"] is not None) == (2, dies_again)


@pytest.mark.parametrize("order, is_regression", [("fails again", False), ("dies first", False), ("dies last", True)])
def test_a_death_before_a_cause_lost_its_last_letter_is_no_regression(world, order, is_regression):
    q = world.queue()
    old = fail(q)
    assert post(q, old) == 204
    world.wait(10)
    new = fail(q) if order == "dies first" else old
    q.replay(old)
    (q.fail if order == "fails again" else q.succeed)(q.claim())
    new = fail(q) if order == "dies last" else new
    assert post(q, new) == 204
    [cause] = q.groups()
    assert (cause["title"], cause["regressed_at"] is not None) == ("card declined", is_regression)


def test_a_resolved_placeholder_with_older_letters_stays_resolved(world):
    q = world.queue()
    assert post(q, fail(q)) == 204
    fail(q)
    [path] = ["/groups/" + g["key"] for g in q.groups() if g["title"] == PLACEHOLDER]
    world.wait(60)
    assert world.client.call("PATCH", path, {"state": "resolved"}).status == 200
    states = []
    for letter in [fail(q), fail(q)]:
        assert post(q, letter) == 204
        cause = world.client.get(path).json
        states.append((cause["state"], cause["regressed_at"] is not None))
    assert states == [("open", True), ("resolved", False)]


def test_masks_apply_to_a_late_error(world):
    q = world.queue(mask=["payload.card"])
    letter = fail(q, payload='{"card": "secret-number"}')
    assert post(q, letter, "bad card secret-number") == 204
    shown = json.dumps([q.letters(), q.groups(), q.attempts(letter)])
    assert "bad card" in shown and "secret-number" not in shown


def test_a_plan_does_not_gain_a_letter_by_a_late_error(world):
    q = world.queue()
    first, second = fail(q), fail(q)
    post(q, first)
    request = {"queue": q.name, "filter": "group:" + q.groups("message:card*")[0]["key"], "why": "other"}
    plan = world.client.post("/discards", request | {"dry_run": True}).json
    post(q, second)
    assert world.client.post("/discards", request | {"fence": plan["fence"]}).json["selected"] == 1
    eventually(lambda: [m["id"] for m in q.letters()] == [second])


def test_a_plan_does_not_gain_a_letter_that_stays_in_its_cause(world):
    q = world.queue(group_by="header.tenant")
    first, second = (fail(q, headers={"tenant": "a"}) for _ in range(2))
    post(q, first)
    request = {"queue": q.name, "filter": "message:card*", "why": "other"}
    plan = world.client.post("/discards", request | {"dry_run": True}).json
    post(q, second, version="2.0")
    [cause] = q.groups()
    assert (cause["total"], cause["versions"]) == (2, [{"version": "2.0", "count": 1, "total": 1}])
    assert world.client.post("/discards", request | {"fence": plan["fence"]}).json["selected"] == 1
    eventually(lambda: [m["id"] for m in q.letters()] == [second])


def test_a_plan_is_cancelled_if_it_gains_a_letter_that_keeps_its_number(world):
    q = world.queue()
    first, _, last = fail(q), fail(q), fail(q)
    post(q, first)
    request = {"queue": q.name, "filter": "message:card*", "why": "other"}
    plan = world.client.post("/discards", request | {"dry_run": True}).json
    other = world.client.post("/redrives", {"queue": q.name, "filter": f"-id:{first}", "rate": 0.001}).json
    eventually(lambda: q.counts()["pending"] == 1)  # the job holds the last letter until the clock moves
    assert post(q, last) == 204
    assert world.client.call("PATCH", f"/redrives/{other['id']}", {"state": "cancelled"}).status == 200
    job = world.client.post("/discards", request | {"fence": plan["fence"]}).json
    assert (job["state"], len(q.letters())) == ("cancelled", 2)


def test_a_large_backlog_is_indexed_in_steps(start):
    world = World(start())
    q = world.queue(max_retries=1)
    q.batch([{"payload": "x", **named(f"m{i}")} for i in range(500)])
    q.settle([{"id": m["id"], "lease": m["lease"], "action": "fail"} for m in q.claim_many(500)])
    assert post(q, "m499") == 202
    eventually(lambda: causes(q) == {PLACEHOLDER: (499, 499, 499), "card declined": (1, 1, 1)})


@pytest.mark.parametrize("fields, field", [
    ({}, "receipt"), ({"message_id": ""}, "receipt"), ({"message_id": []}, "message_id"), ({"message_id": "x" * 1025}, "message_id"),
    ({"message_id": "a", "receipt": "1-1"}, "receipt"), ({"traceparent": "Root=1-2"}, "traceparent"),
    ({"message_id": "a", "error": ""}, "error"), ({"message_id": "a", "timestamp_ms": -1}, "timestamp_ms")])
def test_invalid_reports(world, fields, field):
    reply = world.client.post("/queues/any/errors", {"error": "x", **fields})
    assert (reply.status, [e["field"] for e in reply.json["errors"]]) == (422, [field])


def test_waiting_errors_are_bounded_in_bytes_and_age(start):
    world = World(start("--error-reports-max-bytes", "64K", "--error-reports-max-age", "60"))
    q = world.client.queue("remote")
    world.client.queues.clear()
    for i in range(5):
        assert post(q, f"m{i}", detail="x" * 20000) == 202
    assert (dropped(world.client, "overflow"), findings(world.client).get("D117")) == (2, "warn")
    world.restart()
    assert metric(world.client, "nixie_error_reports_waiting") == 3
    world.wait(60)
    eventually(lambda: dropped(world.client, "expired") == 3)
    assert metric(world.client, "nixie_error_reports_waiting_bytes") == 0
    world.server.stop()
    assert run("log", "check", world.server.data).returncode == 0


def test_a_flood_of_errors_does_not_evict_those_of_another_queue(start):
    client = Client(start("--error-reports-max-bytes", "64K"), now=at(0))
    quiet, noisy = client.queue("quiet"), client.queue("noisy")
    assert post(quiet, "a") == 202
    for i in range(5):
        assert post(noisy, f"m{i}", detail="x" * 20000) == 202
    assert dropped(client, "overflow") == 2
    fail(quiet, **named("a"))
    eventually(lambda: errors(quiet) == ["card declined"])


def test_waiting_errors_count_their_memory_and_leave_room_for_messages(start):
    client = Client(start("--segment-bytes", "256K", "--payload-max", "64K", "--data-max-bytes", "4M"), now=at(0))
    q = client.queue("remote")
    assert post(q, "short") == 202
    assert metric(client, "nixie_error_reports_waiting_bytes") > 250
    for i in range(50):
        assert post(q, f"m{i}", detail="x" * 30000) == 202
    assert metric(client, "nixie_error_reports_waiting_bytes") <= 1 << 20 and dropped(client, "overflow") > 0


def test_only_the_real_cause_raises_an_alert(start):
    admin = Client(start("--token", SERVER_TOKEN, "--alerts-private"), now=at(0), token=SERVER_TOKEN)
    grant(admin, "report")

    def announced(seconds):
        admin.now = at(seconds)
        for _ in range(2):  # the second request follows the turn in which the server checked its alerts
            admin.get("/queues")
        alerts = admin.get("/queues/nixie.alerts/messages").json["messages"]
        return [cause["title"] for alert in alerts for cause in json.loads(alert["payload"])["causes"]]

    with Endpoint(status=200) as endpoint:
        q = admin.queue("orders")
        q.put(alerts=[{"kind": "new_group", "url": endpoint.url, "repeat_seconds": 60}])
        letter = fail(q)
        assert announced(5) == []
        assert post(q, letter) == 204
        assert announced(30) == announced(100) == ["card declined"]
        fail(q)
        assert announced(110) == ["card declined"]
        assert announced(120) == ["card declined", PLACEHOLDER]


def test_the_report_role_learns_only_a_status(start):
    admin = Client(start("--token", SERVER_TOKEN), now=at(0), token=SERVER_TOKEN)
    reporter = grant(admin, "report", queues=["own*"])
    own, foreign = admin.queue("own"), admin.queue("foreign")
    letter, other = fail(own), fail(foreign)
    assert post(reporter.queue("foreign"), other) == 403
    assert post(reporter.queue("own"), other) == 202
    assert post(reporter.queue("own"), letter) == 204
    own.enqueue()
    assert post(reporter.queue("own"), receipt=own.claim()["lease"]) == 204
    missing = [reporter.post(f"/queues/{name}/errors", {"receipt": "999-1", "error": "x"}) for name in ("own", "own-missing")]
    assert (missing[0].status, missing[0].body) == (404, missing[1].body)
    assert (errors(own), errors(foreign)) == (["card declined"], [PLACEHOLDER])
