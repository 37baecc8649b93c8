"""Alerts for Slack, Teams and PagerDuty, the server's default, and what survives a restart. All receivers are local mocks."""
# ruff: noqa: F811
import json
import re

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.alert_delivery import (DESK, KEY, MARKUP, actions, advance, alert, chat, delivered, endpoint, fail, objects, raise_document,  # noqa: F401
                                raised, restart, serve, take, texts)  # noqa: F401
from lib.client import Client, at
from lib.observe import eventually
from lib.server import run


# -- formats ----------------------------------------------------------------------------------------------------------------


def test_each_format_has_the_title_count_and_link(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    fail(q), fail(q)
    link = f"{DESK}/#/cause/{q.groups()[0]['key']}"

    q.put(alerts=[alert(endpoint, "slack")], owner="billing")
    slack = take(endpoint)
    assert texts(slack, "plain_text") == ["orders: dead letters: 2, the oldest for 0 seconds", "Boom: boom", "2 dead letters", "Owner: billing"]
    assert texts(slack, "mrkdwn") == [f"<{link}|Details>", f"<{DESK}/#/queue/orders|Open in Nixie>"]
    assert slack["text"].endswith("Boom: boom (2 dead letters)")

    q.put(alerts=[alert(endpoint, "teams")])
    teams = take(endpoint)
    [attachment] = teams["attachments"]
    assert (teams["type"], attachment["contentType"]) == ("message", "application/vnd.microsoft.card.adaptive")
    assert texts(teams, "TextRun")[1:] == ["Boom: boom", "2 dead letters"]
    assert [o["url"] for o in objects(teams) if o.get("type") == "Action.OpenUrl"] == [link, f"{DESK}/#/queue/orders"]

    q.put(alerts=[alert(endpoint, "pagerduty")])
    event = take(endpoint)
    assert (event["routing_key"], event["event_action"]) == (KEY, "trigger")
    assert (event["payload"]["source"], event["payload"]["severity"]) == ("orders", "error")
    assert event["payload"]["summary"].endswith("Boom: boom (2 dead letters)") and link in [item["href"] for item in event["links"]]


def test_the_text_of_users_stays_text(serve, endpoint):
    client = serve()
    cause = {"title": MARKUP, "culprit": MARKUP, "count": 1, "link": DESK + ".evil.example/"}
    document = {"summary": MARKUP + "\n", "owner": MARKUP, "link": "https://evil.example/", "causes": [cause]}

    slack = json.loads(raise_document(client, endpoint, "slack", document))
    escaped = MARKUP.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    assert texts(slack, "plain_text").count(escaped) == 2 and not re.search(r"[<>\n]", "".join([slack["text"], *texts(slack, "plain_text")]))
    assert all(o["emoji"] is False for o in objects(slack) if o.get("type") == "plain_text")
    assert texts(slack, "mrkdwn") == [] and (slack["mrkdwn"], slack["unfurl_links"]) == (False, False)

    teams = json.loads(raise_document(client, endpoint, "teams", document))
    assert {o.get("type") for o in objects(teams)} == {"message", None, "AdaptiveCard", "RichTextBlock", "TextRun"}
    assert texts(teams, "TextRun").count(MARKUP.replace("{{", "{\u2060{")) == 2

    event = json.loads(raise_document(client, endpoint, "pagerduty", document))
    assert event["links"] == [] and f"(in {MARKUP}, 1 dead letter)" in event["payload"]["summary"]


@pytest.mark.parametrize("filler", ["&", "\U0001f4a5", '"', "{"])
def test_bodies_fit_the_limits_of_the_receivers(serve, endpoint, filler):
    client = serve()
    long = filler * 400
    cause = {"title": long, "culprit": long, "count": 1, "link": f"{DESK}/{'x' * 990}"}
    document = {"summary": long * 3, "owner": long, "link": cause["link"], "causes": [cause] * 6 if filler != "\U0001f4a5" else [cause] * 3}

    slack = json.loads(raise_document(client, endpoint, "slack", document))
    header = slack["blocks"][0]["text"]["text"]
    assert len(header) <= 150 and header.endswith("…") and not re.search(r"&(?!amp;)", header)
    assert len(slack["blocks"]) <= 50 and all(0 < len(text) <= 3000 for text in texts(slack, "plain_text") + texts(slack, "mrkdwn"))
    assert len(raise_document(client, endpoint, "teams", document)) < 28000
    assert len(json.loads(raise_document(client, endpoint, "pagerduty", document))["payload"]["summary"]) <= 1024


@pytest.mark.parametrize("form", ["slack", "teams", "pagerduty"])
def test_masked_values_are_not_sent(serve, endpoint, form):
    q = serve().queue("orders")
    q.put(alerts=[alert(endpoint, form)], mask=["payload.name"])
    fail(q, error="no account for Wilhelmina", payload='{"name": "Wilhelmina"}')
    body = endpoint.take().body
    assert b"no account for" in body and b"Wilhelmina" not in body


@pytest.mark.parametrize("given, field", [
    ({"format": "irc"}, "format"), ({"format": "pagerduty"}, "routing_key"), ({"format": "pagerduty", "routing_key": "short"}, "routing_key"),
    ({"routing_key": KEY}, "routing_key"), ({"format": "slack", "secret": "s"}, "secret"),
    ({"format": "pagerduty", "routing_key": "***00000000"}, "routing_key")])
def test_invalid_alerts(live, endpoint, given, field):
    reply = Client(live).put("/queues/never-created", {"alerts": [{"kind": "rate", "url": endpoint.url.replace("127.0.0.1", "localhost"), **given}]})
    assert (reply.status, reply.error()[0]) == (422, f"alerts[0].{field}")


# -- secrets ----------------------------------------------------------------------------------------------------------------


def test_paths_and_routing_keys_are_secret_and_survive_a_round_trip(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    other = endpoint.url.replace("//", "//ann:private-path@") + "/other?sig=private-path"
    q.put(alerts=[alert(endpoint, "slack"), alert(endpoint, "slack", url=other), alert(endpoint, "pagerduty", url=endpoint.url)])
    shown = q.info()["policy"]["alerts"]
    assert re.fullmatch(rf"http://127\.0\.0\.1:{endpoint.port}/\*\*\*\w{{8}}", shown[0]["url"])

    reply = client.put(q.path, {"alerts": [{**shown[2], "url": endpoint.url + "/elsewhere"}]})
    assert reply.error() == ("alerts[0].routing_key", "required"), "a key goes only to the receiver that it was given for"
    assert client.put("/queues/another", {"alerts": shown[:1]}).error() == ("alerts[0].url", "required")

    q.put(alerts=[shown[2], shown[1]])
    endpoint.status = 500
    fail(q)
    requests = {request.path: request.body for request in (endpoint.take(), endpoint.take())}
    assert set(requests) == {"/hook", "/hook/other?sig=private-path"} and json.loads(requests["/hook"])["routing_key"] == KEY
    eventually(lambda: all(m["retry_count"] for m in raised(client)))
    paths = ["/queues", q.path, q.path + "/effective", "/audit", "/doctor", "/queues/nixie.alerts/messages"]
    visible = b"".join(client.get(path).body for path in paths).decode() + client.server.stderr()
    assert "private-path" not in visible and KEY not in visible


def test_apply_compares_masked_values(serve, endpoint, tmp_path):
    client = serve()
    server = ["--server", f"http://127.0.0.1:{client.server.port}"]
    alerts = [alert(endpoint, "slack"), alert(endpoint, "pagerduty", url=endpoint.url)]
    client.queue("orders").put(alerts=alerts)
    dump = run("dump", *server).stdout
    assert "***" in dump and "private-path" not in dump and KEY not in dump

    def differs(text):
        (tmp_path / "queues.yaml").write_text(text)
        done = run("apply", str(tmp_path / "queues.yaml"), "--dry-run", "-o", "json", *server)
        assert "private-path" not in done.stdout and KEY not in done.stdout and done.stderr.count("error") == 0, done
        return "alerts" in done.stdout

    assert not differs(dump) and not differs(json.dumps({"queues": {"orders": {"alerts": alerts}}}))
    assert differs(json.dumps({"queues": {"orders": {"alerts": [alerts[0], {**alerts[1], "routing_key": KEY[::-1]}]}}}))


# -- PagerDuty incidents ----------------------------------------------------------------------------------------------------


def test_an_incident_resolves_after_a_clear_minute_and_a_restart(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    q.put(alerts=[alert(endpoint, "pagerduty")])
    letter = fail(q)
    key = take(endpoint)["dedup_key"]
    delivered(client)
    restart(client, 1)
    assert take(endpoint)["dedup_key"] == key, "the repeated trigger joins the open incident"
    delivered(client)
    q.discard(letter)
    restart(client, 10)
    client.post(q.path + "/alerts/snooze", {"seconds": 65})
    advance(client, 69)
    assert actions(client) == ["trigger"] * 2
    advance(client, 70)
    assert take(endpoint) == {"routing_key": KEY, "event_action": "resolve", "dedup_key": key}
    advance(client, 75)
    fail(q)
    assert take(endpoint)["dedup_key"] != key


def test_a_recurrence_keeps_the_incident_or_opens_another_at_once(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    q.put(alerts=[alert(endpoint, "pagerduty")])
    q.discard(fail(q))
    advance(client, 59)
    letter = fail(q)
    advance(client, 200)
    assert actions(client) == ["trigger"]
    q.discard(letter)
    advance(client, 260)
    fail(q)
    advance(client, 261)
    assert actions(client) == ["trigger", "resolve", "trigger"]


def test_each_new_cause_has_its_own_incident(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    q.put(alerts=[alert(endpoint, "pagerduty", "new_group", repeat_seconds=60)])
    first = fail(q, error_class="First")
    advance(client, 1)
    fail(q, error_class="Second")
    advance(client, 61)
    keys = [take(endpoint)["dedup_key"] for _ in range(2)]
    q.discard(first)
    advance(client, 500)
    assert keys[0] != keys[1] and actions(client) == ["trigger", "trigger", "resolve"]
    assert take(endpoint)["dedup_key"] == keys[0]


def test_a_late_trigger_does_not_reopen_a_resolved_incident(serve, endpoint):
    client = serve()
    q = client.queue("orders")
    client.queue("nixie.alerts").put()
    client.queue("nixie.alerts").pause()
    q.put(alerts=[alert(endpoint, "pagerduty")])
    q.discard(fail(q))
    advance(client, 60)
    assert actions(client) == ["trigger", "resolve"]
    client.queue("nixie.alerts").resume()
    assert take(endpoint)["event_action"] == "resolve"


@pytest.mark.parametrize("remove", [lambda q: q.put(alerts=None), lambda q: q.delete(discard=True)])
def test_removing_the_alert_or_the_queue_resolves_the_incident(serve, endpoint, remove):
    q = serve().queue("orders")
    q.put(alerts=[alert(endpoint, "pagerduty")])
    fail(q)
    key = take(endpoint)["dedup_key"]
    remove(q)
    assert take(endpoint) == {"routing_key": KEY, "event_action": "resolve", "dedup_key": key}


# -- the default, and snoozes -----------------------------------------------------------------------------------------------


def test_the_chat_covers_all_queues_that_are_not_exempt(serve, endpoint, tmp_path):
    config = tmp_path / "nixie.conf"
    config.write_text(f"chat = json:{endpoint.url}/private-path\n")
    client = serve("--config", str(config))
    client.queue("silent").put(alerts=[])
    client.queue("own").put(alerts=[alert(endpoint, "json", "new_group")])
    client.queue("dlq").put()
    client.queue("covered").put(dead_target={"queue": "dlq"})
    for name in ("silent", "own", "covered", "covered"):
        fail(client.queue(name))
    advance(client, 1)
    assert sorted((m["headers"]["queue"], m["headers"]["kind"]) for m in raised(client)) == [("covered", "new_group"), ("own", "new_group")]
    assert {take(endpoint)["queue"], take(endpoint)["queue"]} == {"covered", "own"}

    views = {name: client.get(f"/queues/{name}").body for name in ("silent", "own", "covered", "nixie.alerts")}
    assert [name for name, body in views.items() if b"default_alerts" in body] == ["own", "covered"]
    assert b"private-path" not in views["covered"] + client.get("/config").body + json.dumps(raised(client)).encode()
    assert "covered" not in [f["queue"] for f in client.get("/doctor").json["findings"] if f["code"] == "D11"]


@pytest.mark.parametrize("is_default", [False, True])
def test_a_snooze_survives_a_restart(serve, endpoint, is_default):
    client = serve(*chat(endpoint, "slack") if is_default else ())
    q = client.queue("orders")
    q.put(alerts=None if is_default else [alert(endpoint, "slack")])
    assert client.post(q.path + "/alerts/snooze", {"seconds": 100}).status == 200
    fail(q)
    restart(client, 99)
    assert q.info()["alerts_snoozed_until"] == at(100) and raised(client) == []
    advance(client, 100)
    assert "Boom: boom" in take(endpoint)["text"]


# -- the test message -------------------------------------------------------------------------------------------------------


def test_a_test_message_reports_the_outcome(serve, endpoint):
    client = serve(token=SERVER_TOKEN)
    q = client.queue("orders")
    path = q.path + "/alerts/test"
    q.put()
    assert client.post(path, {}).status == 409
    assert client.post(path, {"alerts": [alert(endpoint, "teams")]}).json == {"succeeded": True, "status": 200, "error_class": None, "error": None}
    assert texts(take(endpoint), "TextRun") == ["orders: test of the alert dead_letter"]

    q.put(alerts=[alert(endpoint, "json"), alert(endpoint, "pagerduty")])
    assert client.post(path, {"alerts": q.info()["policy"]["alerts"], "index": 1}).json["succeeded"]
    trigger, resolution = take(endpoint), take(endpoint)
    assert trigger["payload"]["severity"] == "info"
    assert resolution == {"routing_key": KEY, "event_action": "resolve", "dedup_key": trigger["dedup_key"]}

    endpoint.status = 404
    assert client.post(path).json == {"succeeded": False, "status": 404, "error_class": "Http404", "error": "the receiver answered 404"}
    assert take(endpoint)["kind"] == "test" and raised(client) == []
    assert grant(client, "operate").post(path).status == 403


def test_a_test_message_obeys_the_outbound_rules(start, endpoint):
    client = Client(start())
    client.queue("q").put()
    by_name = alert(endpoint, "slack", url=endpoint.url.replace("127.0.0.1", "localhost"))
    assert client.post("/queues/q/alerts/test", {"alerts": [alert(endpoint, "slack")]}).error() == ("alerts[0].url", "not_allowed")
    assert client.post("/queues/q/alerts/test", {"alerts": [by_name]}).json["error_class"] == "AddressRefused"
    assert endpoint.received == []
