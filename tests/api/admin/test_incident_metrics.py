"""Prometheus sees the incidents that the API lists."""
import json
import subprocess

from lib.alert_rules import ALERTS
from lib.client import Client, at
from lib.metrics import metrics
from lib.on_call import DIE, MINUTE, SUCCEED
from lib.pager import Pager


def samples(site, name):
    """By the labels other than the queue's name."""
    _, found = metrics(site.client).get(name, (None, {}))
    return {tuple(value for label, value in sorted(labels) if label != "queue"): sample for (_, labels), sample in found.items()}


def test_each_page_has_a_series_until_it_ends(start):
    site = Pager(start, objectives={"dead_share": 0})
    assert samples(site, "nixie_queue_incidents") == {}
    first_letters = site.process([DIE, {**DIE, "error_class": "CardError"}])
    site.wait(MINUTE)
    site.process([SUCCEED])
    site.wait(31 * MINUTE)
    site.process([DIE])
    site.wait(MINUTE)
    first, shared, later = (str(incident["page"]) for incident in site.incidents())
    assert first == shared and samples(site, "nixie_queue_incidents") == {("dying", first): 2, ("dying", later): 1}
    for letter in first_letters:
        site.queue.discard(letter)
    site.wait(2)
    assert samples(site, "nixie_queue_incidents") == {("dying", first): 1, ("dying", later): 1}  # its cause still has a letter
    site.client.change_group(site.incidents()[0]["cause"], state="resolved")
    site.wait(2)
    assert samples(site, "nixie_queue_incidents") == {("dying", later): 1}


def test_a_snooze_is_visible_and_hides_no_series(start):
    site = Pager(start, objectives={"success_seconds": 600, "dead_per_hour": 5})
    site.wait(0)
    site.process([DIE] * 2)
    site.wait(700)
    site.post("alerts/snooze", {"seconds": 60})
    expected = {"incidents": [1], "alerts_snoozed": [1], "silent_seconds": [700], "objective_success_seconds": [600], "dead_last_hour": [2],
                "objective_dead_per_hour": [5]}
    assert {name: list(samples(site, f"nixie_queue_{name}").values()) for name in expected} == expected
    site.wait(60)
    assert samples(site, "nixie_queue_alerts_snoozed") == {(): 0}


def test_unattended_letters_have_a_series_beside_their_objective(start):
    site = Pager(start, objectives={"triage_seconds": 600})
    site.process([DIE, SUCCEED])
    site.wait(2 * MINUTE)
    assert samples(site, "nixie_queue_objective_triage_seconds") == {(): 600} and samples(site, "nixie_queue_incidents") == {}
    site.wait(10 * MINUTE)
    [incident] = site.incidents()
    assert samples(site, "nixie_queue_incidents") == {("unattended", str(incident["page"])): 1}
    assert site.client.patch(site.queue.path, {"objectives": {"triage_seconds": "off"}}).status == 200
    assert samples(site, "nixie_queue_objective_triage_seconds") == {}


def test_a_token_sees_only_the_incidents_of_its_queues(start):
    client = Client(start("--token", "secret"), at(0), token="secret")
    for name in "mine", "other":
        client.queue(name).put(objectives={"finish_seconds": 60})
        client.queue(name).enqueue()
    client.now = at(70)
    token = client.post("/tokens", {"name": "team", "roles": ["monitor"], "queues": ["mine"]}).json["token"]
    _, found = metrics(Client(client.server, at(70), token=token))["nixie_queue_incidents"]
    assert [dict(labels)["queue"] for _, labels in found] == ["mine"]


def test_the_rule_fires_for_each_page_unless_the_queue_is_snoozed(tmp_path):
    def alert(kind, page, summary, end):
        return {"exp_labels": {"queue": "q", "kind": kind, "page": page, "severity": "critical"}, "exp_annotations": {
            "summary": f"q: {summary}", "runbook_url": "docs/runbook.md#nixieobjectivemissed",
            "description": f"It ends when {end}. The queue's page in the console and `nixie queues QUEUE` show the cause and the exact condition."}}

    silent = alert("silent", "1", "no message has succeeded within success_seconds", "a message succeeds")
    schedule = alert("schedule", "2", "a schedule is broken", "a run succeeds")
    unattended = alert("unattended", "3", "dead letters have been left unattended",
                       "its dead letters are discarded or successfully redriven, or their cause is resolved or muted")
    values = {'nixie_queue_incidents{queue="q",kind="unattended",page="3"}': "_ _ _ 1",
              'nixie_queue_incidents{queue="q",kind="silent",page="1"}': "1 1 1 stale",
              'nixie_queue_incidents{queue="q",kind="schedule",page="2"}': "_ 1 1 1", 'nixie_queue_alerts_snoozed{queue="q"}': "0 0 1 0"}
    checks = [{"eval_time": f"{minute}m", "alertname": "NixieObjectiveMissed", "exp_alerts": alerts}
              for minute, alerts in enumerate([[silent], [silent, schedule], [], [schedule, unattended]])]
    series = [{"series": name, "values": text} for name, text in values.items()]
    file = tmp_path / "test.yml"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": [{"interval": "1m", "input_series": series, "alert_rule_test": checks}]}))
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
