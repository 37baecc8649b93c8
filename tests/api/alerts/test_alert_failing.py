"""The alert `failing`, and what alerts say about the causes that are failing now."""
import contextlib
import http.client
import json

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.alert_delivery import (DESK, MARKUP, actions, advance, alert, delivered, endpoint, fail, raise_document, raised, restart,  # noqa: F401
                                serve, take, texts)  # noqa: F401
from lib.events import read_events
from lib.jobs import Jobs

# ruff: noqa: F811

RETRIES = {"max_retries": 25, "backoff": {"kind": "fixed", "base_seconds": 10, "jitter": "none"}}


def retried(client, name="orders", **policy):
    queue = client.queue(name)
    queue.put(**{**RETRIES, **policy})
    return queue


def send(queue, error_class=None, count=1, task="task", **fields):
    queue.batch([{"payload": json.dumps({"order": n, **fields}), "headers": {"fails": error_class or "", "task": task}} for n in range(count)])


def work(queue, fixed=()):
    """One attempt at each ready message. Its headers say how it fails."""
    for m in queue.claim_many(100, worker_version="1.5"):
        error_class, task = m["headers"]["fails"], m["headers"]["task"]
        if not error_class or {error_class, task} & set(fixed):
            queue.succeed(m)
            continue
        trace = f'Traceback (most recent call last):\n  File "/app/jobs.py", line 3, in {task}\n    run()\n{error_class}: it broke\n'
        queue.fail(m, error_class=error_class, error="it broke", detail=trace)


def keep_failing(client, start, *queues):
    """Three attempts at each message, and then the time that a verdict takes."""
    for seconds in (0, 10, 20):
        advance(client, start + seconds)
        for queue in queues:
            work(queue)
    advance(client, start + 70)


def reported(client):
    return [[cause["error_class"] for cause in json.loads(m["payload"]).get("causes", [])] for m in raised(client)]


def incidents(client, action):
    return [m["headers"]["incident"] for m in raised(client) if m["headers"]["action"] == action]


# -- when it fires ----------------------------------------------------------------------------------------------------------


def test_a_bug_is_reported_before_its_first_death(serve, endpoint):
    alerts = [alert(endpoint, "json", kind) for kind in ("failing", "new_group", "dead_letter")]
    client = serve()
    queue = retried(client, alerts=alerts)
    send(queue, "RateError", 2)
    keep_failing(client, 1, queue)
    body = take(endpoint)
    [cause] = body["causes"]
    assert (body["kind"], body["summary"], body["dead"]) == ("failing", "orders: failing causes: 1, retrying messages: 2", 0)
    assert (cause["culprit"], cause["versions"], cause["retrying"], cause["count"]) == ("task (jobs.py)", ["1.5"], 2, 0)
    assert body["link"] == cause["link"] and len(raised(client)) == 1


def test_a_crash_loop_is_reported(serve, endpoint):
    client = serve()
    queue = retried(client, lease_seconds=5, alerts=[alert(endpoint, "json", "failing")])
    queue.enqueue()
    for seconds in range(0, 120, 20):
        advance(client, seconds)
        assert queue.claim()
        advance(client, seconds + 6)
    assert [cause["retrying"] for cause in take(endpoint)["causes"]] == [1]


def test_failures_that_succeed_on_retry_are_not_reported(serve, endpoint):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "json", "failing")])
    for seconds in range(0, 200, 10):
        advance(client, seconds)
        work(queue, fixed=["Flaky"])
        send(queue, "Flaky")
        work(queue)
    assert raised(client) == []


def test_a_second_bug_does_not_wait_for_the_repetition_of_the_first(serve, endpoint):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "json", "failing", repeat_seconds=600)])
    for start, error_class in ((0, "First"), (100, "Second")):
        send(queue, error_class)
        keep_failing(client, start, queue)
    advance(client, 669)
    assert reported(client) == [["First"], ["Second"]]
    advance(client, 670)
    assert reported(client) == [["First"], ["Second"], ["First"]]


def test_muted_and_snoozed_causes_are_silent(serve, endpoint):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "json", "failing")])
    send(queue, "Muted")
    work(queue)
    client.change_group(client.get("/groups?retrying=true").json["groups"][0]["key"], muted=True)
    send(queue, "Other")
    assert client.post(queue.path + "/alerts/snooze", {"seconds": 100}).status == 200
    keep_failing(client, 0, queue)
    assert raised(client) == []
    advance(client, 100)
    assert reported(client) == [["Other"]]


# -- incidents --------------------------------------------------------------------------------------------------------------


def test_an_outage_is_one_incident_and_a_bug_is_another(serve, endpoint):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "pagerduty", "failing")])
    for start, error_class, task in ((0, "Refused", "pay"), (100, "Refused", "ship"), (200, "Bug", "mail")):
        send(queue, error_class, task=task)
        keep_failing(client, start, queue)
    outage, joined, bug = incidents(client, "trigger")
    assert outage == joined != bug
    assert [cause["culprit"] for cause in json.loads(raised(client)[1]["payload"])["causes"]] == ["ship (jobs.py)", "pay (jobs.py)"]
    for start, task, resolved in ((300, "pay", []), (500, "ship", [outage]), (700, "mail", [outage, bug])):
        advance(client, start)
        work(queue, fixed=[task])
        advance(client, start + 60)
        advance(client, start + 120)
        assert incidents(client, "resolve") == resolved


def test_an_outage_of_many_tasks_does_not_hide_a_bug(serve, endpoint):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "pagerduty", "failing")])
    for n in range(34):
        send(queue, "Refused", task="run_" + "abcdef"[n // 6] + "ghijkl"[n % 6])
    keep_failing(client, 0, queue)
    send(queue, "Bug")
    keep_failing(client, 400, queue)
    assert [json.loads(m["payload"])["causes_total"] for m in raised(client)] == [34, 1]
    assert len(set(incidents(client, "trigger"))) == 2


@pytest.mark.parametrize("shares, count", [(False, 2), (True, 1)])
def test_queues_share_an_incident_on_request(serve, endpoint, shares, count):
    client = serve()
    queues = [retried(client, name, alerts=[alert(endpoint, "pagerduty", "failing", share_incidents=shares)]) for name in ("pay", "ship")]
    for queue in queues:
        send(queue, "Refused")
    keep_failing(client, 0, *queues)
    assert (len(raised(client)), len(set(incidents(client, "trigger")))) == (2, count)


def test_an_outage_is_one_chat_message(serve, endpoint):
    client = serve()
    queues = [retried(client, name, alerts=[alert(endpoint, "slack", "failing")]) for name in ("pay", "ship")]
    for queue in queues:
        send(queue, "Refused", 2)
    keep_failing(client, 0, *queues)
    assert take(endpoint)["text"].startswith("2 failing causes in pay, ship. [pay and 1 more] Refused: it broke (in task (jobs.py), 4 retrying, version 1.5)")


@pytest.mark.parametrize("attempts", [1, 3], ids=["first failures", "failed retries"])
def test_a_restart_neither_resolves_nor_repeats_an_incident(serve, endpoint, attempts):
    client = serve()
    queue = retried(client, alerts=[alert(endpoint, "pagerduty", "failing")])
    send(queue, "Bug", 10)
    for n in range(attempts):
        advance(client, 10 * n)
        work(queue)
    advance(client, 110)
    key = take(endpoint)["dedup_key"]
    delivered(client)
    restart(client, 120)
    for seconds in (200, 400):
        advance(client, seconds)
    assert actions(client) == ["trigger"]
    work(queue, fixed=["Bug"])
    for seconds in (460, 520):
        advance(client, seconds)
    resolution = take(endpoint)
    assert (resolution["event_action"], resolution["dedup_key"]) == ("resolve", key)


def test_new_causes_share_the_incident_of_their_error(serve, endpoint):
    client, alerts = serve(), [alert(endpoint, "pagerduty", "new_group", share_incidents=True)]
    pay, ship = (retried(client, name, max_retries=1, alerts=alerts) for name in ("pay", "ship"))
    rounds = [[(pay, "Refused", "reserve"), (ship, "Refused", "reserve"), (ship, "Refused", "refund")], [(pay, "Refused", "refund")],
              [(pay, "Refused", "capture"), (pay, "Bug", "mail")], [(ship, "Bug", "mail"), (ship, "Refused", "capture")]]
    for n, failures in enumerate(rounds):
        for queue, error_class, task in failures:
            send(queue, error_class, task=task)
            work(queue)
        advance(client, 50 * n + 1)
        advance(client, 50 * n + 50)
    ids = incidents(client, "trigger")
    assert len(ids) == 5 and len(set(ids[:3])) == 1 and ids[3] != ids[0] and len(set(ids)) == 2


# -- the story --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("rule, first", [({"kind": "rate", "per_minute": 1}, "Now"), ({"kind": "dead_letter"}, "Now"),
                                         ({"kind": "soonest_expiry"}, "Old")])
def test_current_causes_come_before_large_ones(serve, endpoint, rule, first):
    client = serve()
    queue = client.queue("orders")
    for _ in range(3):
        fail(queue, error_class="Old")
    advance(client, 300)
    fail(queue, error_class="Now")
    queue.put(alerts=[alert(endpoint, "json", **rule)], retention={"dead_seconds": 1000})
    fail(queue, error_class="Now")
    advance(client, 301)
    assert reported(client)[-1][0] == first


def test_an_open_breaker_names_the_failing_cause_and_hides_its_values_from_a_monitor(serve, endpoint):
    client = serve(token=SERVER_TOKEN)
    queue = retried(client, breaker={"min_outcomes": 10, "open_seconds": 3600})
    fail(queue, error_class="Old")
    advance(client, 300)
    send(queue, count=10)
    for m in queue.claim_many(10):
        queue.fail(m, error_class="Invalid", error="bad 'Jane Roe'")
    advance(client, 301)
    with contextlib.closing(http.client.HTTPConnection(client.server.host, client.server.port, timeout=60)) as connection:
        connection.request("GET", "/events", headers={"Authorization": f"Bearer {grant(client, 'monitor').token}"})
        stream = connection.getresponse()
        client.call("PATCH", queue.path, {"alerts": [alert(endpoint, "slack", "breaker_opened")]})
        assert texts(take(endpoint), "plain_text")[-4:] == ["Invalid: bad 'Jane Roe'", "10 retrying", "Old: boom", "1 dead letter"]
        advance(client, 303)
        event = read_events(stream, {"alert"})["alert"]
    assert [cause["title"] for cause in event["retrying_causes"] + event["causes"]] == ["Invalid: bad <s>", "Old: boom"]


def diagnosed(client, endpoint, form, kind, good, bad, values=True, **policy):
    """Returns the body of an alert about messages that fail because of one field."""
    queue = retried(client, alerts=[alert(endpoint, form, kind, values=values)], max_retries=25 if kind == "failing" else 1, **policy)
    assert client.post(queue.path + "/alerts/snooze", {"seconds": 110}).status == 200
    send(queue, None, 30, field=good)
    send(queue, "RateError", 12, field=bad)
    work(queue)
    advance(client, 110)
    return take(endpoint)


@pytest.mark.parametrize("form, kind", [("json", "failing"), ("slack", "failing"), ("teams", "new_group"), ("pagerduty", "new_group")])
def test_each_format_has_the_function_version_and_trigger(serve, endpoint, form, kind):
    client = serve()
    body = diagnosed(client, endpoint, form, kind, "EUR", "JPY")
    trigger = 'payload.field is "JPY"'
    if form == "json":
        assert body["causes"][0]["trigger"] == trigger
    elif form == "slack":
        assert texts(body, "plain_text")[2:] == [f"Likely trigger: {trigger}", "task (jobs.py)", "12 retrying, version 1.5"]
    elif form == "teams":
        assert texts(body, "TextRun")[2:] == [f"Likely trigger: {trigger}", "task (jobs.py)", "12 dead letters, version 1.5"]
    else:
        assert body["payload"]["summary"].endswith(f"(in task (jobs.py), 12 dead letters, version 1.5). Likely trigger: {trigger}")
    assert "JPY" not in json.dumps(raised(client))


@pytest.mark.parametrize("value, mask", [("ann@example.org", None), ("https://example.org/a?token=b", None), (4111111111111111, None),
                                         ("Wilhelmina", ["payload.field"])])
def test_a_trigger_hides_sensitive_values(serve, endpoint, value, mask):
    body = diagnosed(serve(), endpoint, "json", "failing", 7 if isinstance(value, int) else "x", value, mask=mask)
    assert str(value) not in json.dumps(body)
    assert mask or body["causes"][0]["trigger"].startswith("payload.field ")


@pytest.mark.parametrize("good, bad, trigger", [([{"currency": "EUR"}], [{"currency": "JPY"}], 'payload.field.*.currency is "JPY"'),
                                                ({"ann@example.org": 1}, {"ann@example.org": 2}, None)])
def test_a_trigger_keeps_its_path_unless_that_is_sensitive(serve, endpoint, good, bad, trigger):
    body = diagnosed(serve(), endpoint, "json", "failing", good, bad)
    assert "ann@" not in json.dumps(body) and trigger in (None, body["causes"][0].get("trigger"))


def test_a_cause_of_another_queue_gets_no_trigger(serve, endpoint):
    client = serve()
    key = diagnosed(client, endpoint, "json", "failing", "EUR", "JPY")["causes"][0]["key"]
    assert b"JPY" not in raise_document(client, endpoint, "json", {"queue": "orders", "causes": [{"key": key}]})


def test_triggers_and_versions_stay_text_and_fit_a_card(serve, endpoint):
    client = serve()
    slack = json.loads(raise_document(client, endpoint, "slack", {"causes": [{"trigger": MARKUP, "versions": [MARKUP, 1]}]}))
    assert texts(slack, "mrkdwn") == [] and "<" not in json.dumps(slack) and json.dumps(slack["blocks"]).count("&lt;!channel&gt;") == 2
    long = '"' * 400
    cause = {"title": long, "culprit": long, "trigger": long, "versions": [long], "link": f"{DESK}/{'x' * 990}"}
    assert len(raise_document(client, endpoint, "teams", {"summary": long * 3, "owner": long, "link": cause["link"], "causes": [cause] * 6})) < 28000


def test_a_page_during_a_redrive_counts_the_letters_in_it(serve, endpoint):
    client = serve()
    queue, jobs = client.queue("orders"), Jobs(client)
    queue.put(objectives={"dead_share": 0}, alerts=[alert(endpoint, "slack", "objective")])
    fail(queue)
    jobs.read_sent(jobs.redrive(queue="orders"))
    advance(client, 60)
    assert take(endpoint)["text"].endswith("Cause (1 being redriven)")
