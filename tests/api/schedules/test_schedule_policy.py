"""Declaring schedules, and the visibility of their content."""
import json
import shutil

import pytest

from lib.access import grant
from lib.client import Client, at
from lib.on_call import HOUR
from lib.schedules import HOURLY, Scheduled, due
from lib.server import run
from lib.storage import server_env

CARD = "4111111111111111"
BILLING = {**HOURLY, "payload": json.dumps({"card": CARD}), "headers": {"secret": "hunter22"}}
MASK = ["payload.card", "header.secret"]


@pytest.mark.parametrize("member, value, text", [
    ("cron", "0 30 2 * * *", "6 fields"), ("cron", "30 2", "2 fields"), ("cron", "", "0 fields"), ("cron", None, "required"),
    ("cron", "0 0 30 2 *", "never comes"), ("cron", "0 0 31 apr,jun */2", "never comes"), ("cron", "* 2 25-31 3 */7", "skip it"),
    ("cron", "60 * * * *", 'minute "60"'), ("cron", "0 0 L * *", "day of the month"), ("cron", "0 0 * * mo", "weekday"),
    ("cron", "*/0 * * * *", "step"), ("cron", "0 22-2 * * *", "22-23,0-2"), ("cron", "@reboot", "shorthand"), ("cron", "1\u20132 * * * *", "ASCII"),
    ("time_zone", "Europe/Berlim", "unknown time zone Europe/Berlim"), ("time_zone", "localtime", "unknown"), ("time_zone", "Europe", "unknown"),
    ("time_zone", "/etc/localtime", "unknown"), ("time_zone", "Etc/../UTC", "name of a time zone"), ("time_zone", "", "name of a time zone"),
    ("name", "a b", "letter"), ("name", "..", "letter"), ("name", "a\0", "letter"), ("name", None, "required"), ("name", "n" * 65, "64"),
    ("payload", {"a": 1}, "quotes"), ("payload", "***", "hidden"), ("headers", {"Nixie-Due": "x"}, "server sets"), ("timezone", "UTC", "recognized"),
])
def test_a_wrong_member_is_refused_with_its_cause(client, member, value, text):
    [error] = client.put("/queues/wrong-schedule", {"schedules": [{**HOURLY, "time_zone": "Europe/Berlin", member: value}]}).json["errors"]
    assert error["field"] == f"schedules[0].{member}" and text in error["message"]


@pytest.mark.parametrize("cron", ["CRON_TZ=Europe/Berlin 0 2 * * *", "TZ=UTC @daily"])
def test_a_zone_in_the_expression_is_referred_to_time_zone(client, cron):
    assert "time_zone" in client.put("/queues/wrong-schedule", {"schedules": [{**HOURLY, "cron": cron}]}).json["errors"][0]["message"]


@pytest.mark.parametrize("schedules, text", [
    ([HOURLY] * 2, "earlier schedule"), ([HOURLY] * 251, "at most 250"), (HOURLY, "array"), (["@daily"], "objects"),
    ([{**HOURLY, "headers": {"large": "x" * 20_000}}], "16384 bytes"),
])
def test_a_wrong_list_is_refused(client, schedules, text):
    assert text in client.put("/queues/wrong-schedule", {"schedules": schedules}).json["errors"][0]["message"]


@pytest.mark.parametrize("plain, other", [
    ("0 0 * * *", " @Daily\r\n"), ("0 0 * * 0", "@WEEKLY"), ("0 0 1 1 *", "@annually"), ("0 0 1 * *", "@monthly"), ("0 * * * *", "@hourly"),
    ("5 4 * 1,2 1", "05\t04  *\u00a0Jan, FEBRUARY Monday"), ("0 0 * * 0,6", "0 0 * * sat - sun"), ("10,30,50 0 * * 0", "10/20 0 * * 7"),
])
def test_spellings_have_the_same_times(queue, plain, other):
    queue.put(schedules=[{"name": "plain", "cron": plain}, {"name": "other", "cron": other}])
    first, second = queue.client.get(f"/queues/{queue.name}/schedules").json["schedules"]
    assert first["next"] == second["next"] and len(first["next"]) == 3 and first["time_zone"] == "UTC"
    queue.delete(discard=True)


@pytest.mark.parametrize("cron", ["*/5 * * * *", "@daily"])
def test_an_unquoted_expression_is_named(server, tmp_path, cron):
    (tmp_path / "queues.yaml").write_text(f"queues:\n  jobs:\n    schedules:\n      - name: a\n        cron: {cron}\n")
    assert "cron expression in quotes" in run("apply", tmp_path / "queues.yaml", env=server_env(server)).stderr


def test_a_missing_zone_is_reported_and_never_replaced(start, tmp_path):
    site = Scheduled(start, schedules=[{**HOURLY, "time_zone": "Asia/Kolkata"}])
    site.client.close()
    site.server.kill()
    site.server.start(env={"TZDIR": str(tmp_path)})
    assert site.wait(2 * HOUR) == "degraded" and "lacks the time zone Asia/Kolkata" in site.reason()
    assert site.due_times() == [] and site.view()["next"] == [] and site.view()["broken"]
    site.change(protect=True)
    assert "install tzdata" in site.change(422, schedules=[{**HOURLY, "time_zone": "Europe/Berlin"}])["errors"][0]["message"]
    (tmp_path / "Asia").mkdir()
    shutil.copy("/usr/share/zoneinfo/Asia/Kolkata", tmp_path / "Asia")
    assert site.wait(10) == "healthy" and site.due_times() == [due(5400)] and site.view()["missed"] == 1


def test_a_mask_hides_the_content_and_a_dump_keeps_it(start, tmp_path):
    site = Scheduled(start, alerts=None)
    site.change(schedules=[BILLING, {"name": "open", "cron": "@yearly", "payload": '{"report":1}'}])
    site.change(mask=MASK)
    file, env = tmp_path / "queues.yaml", server_env(site.server)
    file.write_text(run("dump", env=env).stdout)
    site.wait(HOUR)
    paths = ["/audit", "/queues", "/schedules", "/definitions", "/doctor", *(f"/queues/jobs{rest}" for rest in ("", "/effective", "/messages"))]
    shown = file.read_text() + "".join(site.client.raw("GET", path).body.decode() for path in paths)
    assert CARD not in shown and "hunter22" not in shown and "report" in file.read_text()

    file.write_text(file.read_text().replace("0 * * * *", "30 * * * *"))
    assert run("apply", file, "--yes", env=env).returncode == 0
    site.wait(1800)
    assert [(m["payload"], m["headers"]["secret"]) for m in site.claim(5)] == [(BILLING["payload"], "hunter22")] * 2
    elsewhere = run("apply", file, "--yes", env=server_env(start(data=tmp_path / "other")))
    assert elsewhere.returncode == 1 and "schedules[0].payload" in elsewhere.stderr


def test_apply_changes_a_masked_payload(start, tmp_path):
    site, file = Scheduled(start), tmp_path / "queues.json"
    for payload in BILLING["payload"], '{"card": "5555"}':
        file.write_text(json.dumps({"queues": {"jobs": {"mask": MASK, "schedules": [{**BILLING, "payload": payload}]}}}))
        assert run("apply", file, "--yes", env=server_env(site.server)).returncode == 0
        site.act("run")
        assert site.claim()[0]["payload"] == payload


def test_tokens_see_and_set_only_what_their_roles_allow(start):
    secret = "s" * 32
    admin = Client(start(env={"NIXIE_TOKEN": secret}), at(0), token=secret)
    for name in "billing", "other":
        admin.queue(name).put(schedules=[BILLING])
    for role in "monitor", "produce", "consume", "read", "operate":
        client = grant(admin, role, queues=["billing"])
        assert (CARD in json.dumps(client.queue("billing").info())) == (role in ("read", "operate"))
        assert [schedule["queue"] for schedule in client.get("/schedules").json["schedules"]] == ["billing"]
        assert client.patch("/queues/billing", {"schedules": [HOURLY]}).status == 403


def test_the_command_lists_all_pages_and_acts_on_a_schedule(start):
    site = Scheduled(start, schedules=[{**HOURLY, "time_zone": "Asia/Kolkata"}])
    site.client.queue("first").put(schedules=[{"name": f"s{n}", "cron": "@daily"} for n in range(250)])

    def command(*arguments, expect=0):
        done = run("schedules", *arguments, env=server_env(site.server))
        assert done.returncode == expect, done.stderr
        return done.stdout

    assert len(json.loads(command("--output", "json"))) == 251
    local = [at(hours * HOUR) for hours in (6, 7, 8)]
    assert f"Asia/Kolkata  {local[0][:16]}, {local[1][11:16]}, {local[2][11:16]}" in command("jobs", "--output", "table")
    assert json.loads(command("jobs", "hourly", "--pause"))["paused"]
    run_id = json.loads(command("jobs", "hourly", "--run", "--reason", "a test"))["last_run"]["id"]
    assert not json.loads(command("jobs", "hourly", "--resume"))["paused"]
    [entry] = site.client.get("/audit?action=schedule_run").json["entries"]
    assert (entry["scope"], entry["reason"], entry["target"]) == ("hourly", "a test", str(run_id))
    command("jobs", "--run", expect=2)
    command("jobs", "daily", expect=4)
    command("jobs", "daily", "--run", expect=4)
