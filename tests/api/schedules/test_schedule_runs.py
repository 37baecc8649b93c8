"""Each due time gives one message."""
import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.on_call import DAY, DIE, FAIL, FLAGS, HOUR, SUCCEED
from lib.schedules import HOURLY, MINUTELY, Scheduled, due
from lib.server import run
from lib.storage import SMALL, compact_past
from lib.webhooks import Endpoint


def test_a_run_has_its_declared_content(start):
    site = Scheduled(start, schedules=[{**HOURLY, "headers": {"team": "sales"}, "key": "k", "priority": 7, "ttl_seconds": 90}])
    site.wait(HOUR - 1)
    assert site.due_times() == []
    site.wait(1)
    [m] = site.queue.all()
    assert (m["payload"], m["key"], m["priority"], m["expires_at"]) == ("report", "k", 7, at(HOUR + 90))
    assert m["headers"] == {"nixie-schedule": "hourly", "nixie-due": due(HOUR), "team": "sales"}
    assert site.view()["last_run"] == {"id": m["id"], "due_at": at(HOUR), "outcome": "pending"}


def test_a_webhook_receives_the_headers(start):
    with Endpoint(status=200) as endpoint:
        site = Scheduled(start, "--push-allow", "127.0.0.1", schedules=[HOURLY], push={"url": endpoint.url})
        site.wait(HOUR)
        eventually(lambda: site.view()["last_finished_run"], 10)
        [request] = endpoint.received
    assert (request.body, request.headers["nixie-schedule"], request.headers["nixie-due"]) == (b"report", "hourly", due(HOUR))


def test_kills_and_repeated_policies_add_no_run(start):
    site = Scheduled(start, schedules=[HOURLY])
    for cron in "0 * * * *", "@hourly", "0,30 * * * *":
        site.wait(HOUR)
        site.restart()
        site.change(schedules=[{**HOURLY, "cron": cron}])
    site.wait(1800)
    assert site.due_times() == [due(n * 1800) for n in (2, 4, 6, 7)] and site.view()["missed"] == 0


@pytest.mark.parametrize("downtime, missed", [(63, 0), (HOUR + 3, 59), (800 * DAY + 3, 800 * 1440 - 1)])
def test_after_downtime_only_the_latest_time_runs(start, downtime, missed):
    site = Scheduled(start, schedules=[{**MINUTELY, "time_zone": "Europe/Dublin"}])
    site.seconds += downtime
    site.restart()
    eventually(site.due_times)
    assert site.due_times() == [due(downtime - 3)] and site.view()["missed"] == missed


@pytest.mark.parametrize("overflow", ["reject", "dead"])
def test_a_full_queue_delays_the_latest_time(start, overflow):
    site = Scheduled(start, schedules=[HOURLY], max_messages=1, overflow=overflow)
    for _ in range(4):
        site.wait(HOUR)
    assert site.view()["missed"] == 2 and "full" in site.view()["problem"]
    site.finish(SUCCEED)
    site.wait(1)
    assert site.due_times() == [due(HOUR), due(4 * HOUR)] and site.view()["problem"] is None


def test_times_are_skipped_while_a_run_waits_runs_or_retries(start):
    site = Scheduled(start, schedules=[{**HOURLY, "skip_if_unfinished": True}])
    site.wait(HOUR)
    site.wait(HOUR)
    running = site.claim()
    site.restart()
    site.wait(HOUR)
    site.settle(running, [FAIL])
    site.wait(HOUR)
    site.act("run", expect=409)
    site.finish(DIE)
    site.wait(HOUR)
    assert site.due_times() == [due(HOUR), due(5 * HOUR)] and (site.view()["skipped"], site.view()["missed"]) == (3, 0)


@pytest.mark.parametrize("is_held", [False, True])
@pytest.mark.parametrize("has_failed", [False, True])
def test_an_expired_run_is_not_unfinished(start, is_held, has_failed):
    """After the downtime, the schedule is due before the message's timer, and a hold keeps the message."""
    site = Scheduled(start, *FLAGS, "--clock-grace", "3600" if is_held else "0", backoff={"kind": "fixed", "base_seconds": DAY},
                     schedules=[{**MINUTELY, "skip_if_unfinished": True, "ttl_seconds": 300}])
    site.wait(60)
    if has_failed:
        site.finish(FAIL)
    site.seconds += 2 * HOUR
    site.restart()
    assert site.due_times() == [due(60), due(2 * HOUR + 60)] and site.view()["skipped"] == 0
    site.act("run", "minutely", expect=409)


def test_a_run_that_outlasts_its_ttl_in_a_worker_is_unfinished(start):
    site = Scheduled(start, schedules=[{**HOURLY, "skip_if_unfinished": True, "ttl_seconds": 60}])
    site.wait(HOUR)
    site.claim()
    site.wait(HOUR)
    assert site.view()["skipped"] == 1


def test_cancelling_a_run_keeps_the_schedule(start):
    site = Scheduled(start, schedules=[{**HOURLY, "skip_if_unfinished": True}])
    site.wait(HOUR)
    assert site.client.delete(f"/queues/jobs/messages/{site.view()['last_run']['id']}").status == 200
    assert site.wait(HOUR) == "healthy" and site.view()["last_finished_run"]["outcome"] == "discarded"
    assert site.claim()[0]["headers"]["nixie-due"] == due(2 * HOUR)


def test_paused_times_are_neither_run_nor_missed(start):
    site = Scheduled(start, schedules=[HOURLY])
    policy = site.queue.info()["policy"]
    assert site.act("pause")["next"] == []
    site.restart()
    site.wait(5 * HOUR + 10)
    site.act("run")
    site.act("resume")
    site.wait(HOUR)
    assert site.due_times() == [due(5 * HOUR + 10), due(6 * HOUR)] and site.view()["missed"] == 0 and site.queue.info()["policy"] == policy


def test_a_removed_schedule_starts_anew(start):
    site = Scheduled(start, schedules=[HOURLY])
    site.wait(2 * HOUR)
    site.finish(DIE)
    site.client.change_group(site.queue.groups()[0]["key"], state="resolved")
    site.change(schedules=None)
    assert site.wait(0) == site.restart() == "healthy"
    site.change(schedules=[HOURLY])
    assert (site.view()["missed"], site.view()["last_run"], site.due_times()) == (0, None, [due(2 * HOUR)])


def test_outcomes_survive_compaction_and_salvage(start, tmp_path):
    site = Scheduled(start, *FLAGS, *SMALL, schedules=[HOURLY, {**HOURLY, "name": "second"}], retention={"succeeded_seconds": 0})
    site.wait(3 * HOUR)
    site.finish(SUCCEED)
    compact_past(site.server, 2)
    site.finish(DIE)
    before = [site.view(0), site.view(1)]
    site.restart()
    assert [site.view(0), site.view(1)] == before and [v["last_run"]["outcome"] for v in before] == ["succeeded", "dead"]
    site.server.stop()
    assert run("log", "salvage", site.server.data, tmp_path / "salvaged").returncode == 0
    site.client = Client(start(*FLAGS, *SMALL, data=tmp_path / "salvaged"), site.client.now)
    assert [site.view(0), site.view(1)] == before
