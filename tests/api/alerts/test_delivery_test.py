"""nixie alerts test."""
import concurrent.futures
import hashlib
import hmac
import json

import pytest

from lib.alerting import ROUTING_KEY, Timeline, bodies, receiver
from lib.http_proxy import RecordingProxy
from lib.observe import eventually
from lib.server import run
from lib.storage import server_env
from lib.webhooks import Endpoint, reload


@pytest.fixture
def pager():
    with Endpoint(202) as mock:
        yield mock


@pytest.fixture
def chat():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def line(start, pager, chat):
    return Timeline(start("--pager", json.dumps(receiver(pager, "pagerduty")), "--chat", json.dumps(receiver(chat, secret="s3"))))


@pytest.fixture
def background():
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        yield lambda line: pool.submit(command, line)


def command(line, *flags):
    return run("alerts", "test", *flags, env=server_env(line.server), timeout=60)


def results(done):
    rows = map(json.loads, done.stdout.splitlines())
    return {row["setting"]: (row["page"]["result"], row["recovery"]["result"]) for row in rows}


def actions(pager):
    return [body["event_action"] for body in bodies(pager)]


def settle(line):
    """Waits until no message of the test is left, however long its backoff is."""
    eventually(lambda: line.wait(900) or all(m["status"] == "succeeded" for m in line.alerts()))


def test_each_receiver_gets_a_page_and_its_recovery(line, pager, chat):
    done = command(line, "-o", "table")
    assert done.returncode == 0, done.stderr
    assert [row.split() for row in done.stdout.splitlines()[1:]] == [
        ["pager", "pagerduty", "accepted", "accepted"], ["chat", "json", "accepted", "accepted"]]
    trigger, resolve = bodies(pager)
    assert actions(pager) == ["trigger", "resolve"] and trigger["dedup_key"] == resolve["dedup_key"]
    assert (trigger["routing_key"], trigger["payload"]["severity"]) == (ROUTING_KEY, "error")
    assert [(body["problem"], body["state"]) for body in bodies(chat)] == [("test", "failing"), ("test", "healthy")]
    for request in chat.received:
        signature = dict(part.split("=") for part in request.headers["Nixie-Signature"].split(","))
        assert signature["v1"] == hmac.new(b"s3", signature["t"].encode() + b"." + request.body, hashlib.sha256).hexdigest()
    settle(line)
    assert sorted(int(request.headers["Nixie-Message"]) for request in pager.received + chat.received) == [m["id"] for m in line.alerts()]


def test_one_receiver_in_both_roles_is_tested_once(start, chat):
    done = command(Timeline(start("--pager", f"slack:{chat.url}", "--chat", f"slack:{chat.url}")))
    assert (done.returncode, list(results(done)), len(chat.received)) == (0, ["pager"], 2)


@pytest.mark.parametrize("status", [400, 429, 503])
def test_a_refused_page_fails_and_is_never_repeated(line, pager, status):
    pager.status = status
    done = command(line)
    assert (done.returncode, results(done)) == (1, {"pager": ("failed", "skipped"), "chat": ("accepted", "accepted")})
    assert f"pager: the page failed: Http{status}" in done.stderr and ROUTING_KEY not in done.stdout + done.stderr
    pager.status = 202
    settle(line)
    assert actions(pager) == ["trigger"]


def test_an_unreachable_receiver_fails(start):
    with Endpoint() as closed:
        pass
    done = command(Timeline(start("--chat", f"slack:{closed.url}")))
    assert done.returncode == 1 and "chat: the page failed: Connect" in done.stderr and closed.url not in done.stdout + done.stderr


def test_a_private_receiver_is_reached_through_the_proxy(start, chat):
    with RecordingProxy() as proxy:
        line = Timeline(start("--chat", f"json:{chat.url}", "--proxy", f"http://{proxy.address}"))
        assert command(line).returncode == 0 and proxy.heads[0].startswith(f"POST {chat.url} ")


def test_a_server_that_can_alert_nobody_fails(start, chat):
    for flags, error in ([], "has no receiver"), (["--chat", f"json:{chat.url}", "--outbound", "off"], "outbound is off"):
        done = command(Timeline(start(*flags)))
        assert done.returncode != 0 and error in done.stderr


def test_a_refused_resolution_fails_and_is_retried(line, pager, background):
    pager.status = None
    running = background(line)
    page = pager.take()
    assert "another test is running" in command(line).stderr
    page.respond(202)
    pager.take().respond(503)
    assert (running.result().returncode, results(running.result())["pager"]) == (1, ("accepted", "failed"))
    pager.status = 202
    settle(line)
    assert actions(pager) == ["trigger", "resolve", "resolve"]


def test_a_page_without_an_answer_is_resolved(line, pager, background):
    pager.status = None
    running = background(line)
    pager.take().disconnect()
    pager.take().respond(202)
    assert results(running.result())["pager"] == ("failed", "accepted")
    assert actions(pager) == ["trigger", "resolve"]


def test_after_a_crash_the_incident_is_resolved_and_nobody_is_paged(line, pager, background):
    pager.status = None
    running = background(line)
    pager.take()
    pager.status = 202
    line.restart()
    assert running.result().returncode != 0
    settle(line)
    assert actions(pager) == ["trigger", "resolve"]


def test_a_paused_queue_of_alerts_fails_and_pages_nobody_later(line, pager, chat):
    line.client.queue("nixie.alerts").put()
    line.client.queue("nixie.alerts").pause()
    done = command(line)
    assert done.returncode == 1 and "may be paused" in done.stderr
    line.client.post("/queues/nixie.alerts/resume", {})
    settle(line)
    assert actions(pager) == ["resolve"] and chat.received == []


@pytest.mark.parametrize("restarts", [False, True])
def test_a_held_page_stays_open_for_its_time(line, pager, chat, restarts):
    done = command(line, "--hold", "2m")
    assert (done.returncode, results(done)) == (0, {"pager": ("accepted", "held"), "chat": ("accepted", "held")})
    assert "sends the held recoveries in 120 s" in done.stderr
    if restarts:
        line.restart()
    line.wait(119 - line.seconds)
    assert [m["status"] for m in line.alerts()] == ["succeeded", "pending"] * 2
    line.wait(1)
    line.await_delivery()
    assert actions(pager) == ["trigger", "resolve"] and len({body["dedup_key"] for body in bodies(pager)}) == 1
    page, recovery = (body["incident"] for body in bodies(chat))
    assert (page["resolved"], recovery) == (False, {"key": page["key"], "resolved": True})


def test_a_refused_page_is_not_held(line, pager):
    pager.status = 400
    done = command(line, "--hold", "2m")
    assert (done.returncode, results(done)["pager"]) == (1, ("failed", "skipped"))
    line.wait(120)
    eventually(lambda: all(m["status"] in ("succeeded", "discarded") for m in line.alerts()))
    assert actions(pager) == ["trigger"]


def test_a_held_page_is_resolved_at_a_pager_that_was_replaced(new_site):
    site = new_site()
    assert command(site, "--hold", "2m").returncode == 0 and len(site.open_keys()) == 1
    reload(site.server, site.config, f"chat = json:{site.chat.url}\n")
    site.run(120)
    assert site.open_keys() == set()


def test_after_a_crash_a_json_pager_gets_the_recovery(new_site, background):
    site = new_site()
    site.pager.status = None
    running = background(site)
    site.pager.take()
    site.pager.status = 200
    site.restart()
    assert running.result().returncode != 0
    settle(site)
    assert [body["incident"]["resolved"] for body in bodies(site.pager)] == [False, True]


def test_the_hold_is_limited(line, pager):
    assert command(line, "--hold", "2h").returncode == 2
    assert line.client.post("/alerts/test", {"hold_seconds": 3601}).status == 422 and pager.received == []
