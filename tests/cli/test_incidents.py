"""Incidents in nixie queues, nixie snooze, and the doctor's checks of the alert `objective`."""
import json

import pytest

from lib.observe import eventually
from lib.on_call import DIE, MINUTE
from lib.pager import Pager
from lib.server import run

ALERT = {"kind": "objective", "url": "http://127.0.0.1:1/"}


@pytest.fixture
def serve(start):
    """Starts a server, and returns a function that runs a command against it."""
    def begin(*flags):
        server = start("--alerts-private", "--outbound", "off", *flags, test_clock=False)

        def nixie(*args, stdin="", status=0):
            done = run(*args, "--server", f"http://127.0.0.1:{server.port}", stdin=stdin.encode())
            assert done.returncode == status, done
            return done.stdout

        return nixie
    return begin


def put(nixie, queue, **policy):
    nixie("queues", queue, "--put", "-", stdin=json.dumps(policy))


def findings(nixie, queue, status=0):
    return {json.loads(line)["code"] for line in nixie("doctor", queue, "-o", "ndjson", status=status).splitlines()}


def test_a_queue_lists_its_incidents_and_its_snooze(serve):
    nixie = serve()
    put(nixie, "jobs", objectives={"dead_share": 0}, alerts=[ALERT])
    nixie("enqueue", "jobs", "x")
    nixie("fail", "jobs", "-", "--permanent", "--error", "red \x1b[31m text", stdin=nixie("claim", "jobs"))
    eventually(lambda: "incidents" in json.loads(nixie("queues", "jobs"))["health"])
    [incident] = json.loads(nixie("queues", "jobs", "-o", "json"))["health"]["incidents"]
    text = nixie("queues", "jobs", "-o", "table")
    heading, *facts = text.split("\n\n")[1].splitlines()
    cause = incident["cause"]
    assert heading.startswith(f"Incident {incident['id']} (dying), open since ")
    assert [" ".join(fact.split()) for fact in (facts[0], *facts[2:])] == [
        "summary 1 message has died (objective: 0%)", f"cause {cause}",
        f"next step fix the error, which `nixie group {cause}` shows, and redrive the letters with `nixie redrive jobs group:{cause}`; "
        f"acknowledge it with `nixie group {cause} --ack` to be paged only for a surge or an outage in the next day",
        "ends when its dead letters are discarded or successfully redriven"]
    assert "red" in facts[1] and "\x1b" not in text and "health.incidents" not in text and "are snoozed" not in text

    until = json.loads(nixie("snooze", "jobs", "1h30m"))["alerts_snoozed_until"]
    assert f"alerts are snoozed until {until}" in nixie("queues", "jobs", "-o", "table")
    assert nixie("snooze", "jobs", "--end", "-o", "table").splitlines()[1].split() == ["-", "failing", "jobs"]


def test_a_queue_shows_its_unattended_letters(start):
    site = Pager(start, objectives={"triage_seconds": 600})

    def nixie(*args):
        done = run(*args, "-o", "table", "--server", f"http://127.0.0.1:{site.client.server.port}")
        assert done.returncode == 0, done
        return " ".join(done.stdout.split())

    site.process([DIE])
    site.wait(2 * MINUTE)
    site.wait(10 * MINUTE)
    [incident] = site.incidents()
    text, cause = nixie("queues", "jobs"), incident["cause"]
    for part in ("health.state degraded", " objectives.triage_seconds 600", f"Incident {incident['id']} (unattended), open since ",
                 "summary 1 dead letter is unattended", f"`nixie redrive jobs group:{cause}`", f"`nixie group {cause} --mute`"):
        assert part in text
    nixie("group", cause, "--ack", "--for", "1h")
    site.wait(2)
    assert "summary its cause is acknowledged" in nixie("queues", "jobs")


def test_a_snooze_needs_a_duration_and_alerts(serve):
    nixie = serve()
    put(nixie, "jobs")
    for args, status in [(("jobs",), 2), (("jobs", "1h", "--end"), 2), (("jobs", "soon"), 2), (("jobs", "31d"), 1),
                         (("jobs", "30d"), 5), (("other", "1h"), 4)]:
        nixie("snooze", *args, status=status)


def test_the_alert_covers_a_push_queue_only_with_finish_seconds(serve):
    nixie = serve("--push-allow", "127.0.0.1")
    for objectives, is_reported in ({"finish_seconds": "off"}, True), ({}, False):
        put(nixie, "hooks", push={"url": "http://127.0.0.1:1/"}, alerts=[ALERT], objectives=objectives)
        assert ("D71" in findings(nixie, "hooks")) == is_reported


def test_policy_files_keep_the_alert_and_its_objectives(serve):
    nixie = serve()
    policy = {"objectives": {"success_seconds": "1h", "dead_per_hour": 0.5}, "alerts": [ALERT]}
    nixie("apply", "-", "--yes", stdin=json.dumps({"queues": {"jobs": policy}}))
    nixie("apply", "-", "--yes", "--keep-omitted", stdin=json.dumps({"queues": {"jobs": {"objectives": {"dead_share": 0.1}}}}))
    nixie("apply", "-", "--yes", stdin=nixie("dump"))
    stored = json.loads(nixie("queues", "jobs"))["policy"]
    assert stored["objectives"] == {"success_seconds": 3600, "dead_per_hour": 0.5, "dead_share": 0.1} and stored["alerts"] == [ALERT]
