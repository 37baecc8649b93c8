"""A broken schedule pages."""
import json

import pytest

from lib.on_call import DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.schedules import HOURLY, MINUTELY, Scheduled

SLOW_RETRIES = {"backoff": {"kind": "fixed", "base_seconds": 1200, "jitter": "none"}}
YEARLY = {**HOURLY, "cron": "@yearly"}


def pages_after(site, minutes):
    for _ in range(minutes):
        site.wait(MINUTE)
    return site.pages()


@pytest.mark.parametrize("repair", ["next run", "replay", "edit", "discard"])
@pytest.mark.parametrize("storage", ["jobs", "letters"])
def test_a_dead_run_pages_once_until_it_is_repaired(start, repair, storage):
    site = Scheduled(start, schedules=[HOURLY], dead_target=None if storage == "jobs" else {"queue": storage})
    site.client.queue("letters").put()
    site.wait(HOUR)
    letter = site.finish(DIE)
    site.process([SUCCEED] * 50)
    assert pages_after(site, 2) == ["trigger"]
    assert site.restart() == "degraded" and site.reason().startswith(f'a run of schedule "hourly" (message {letter}) has died: ')
    alert = json.loads(site.client.queue("nixie.alerts").all()[0]["payload"])
    assert '"hourly"' in alert["summary"] and [cause["key"] for cause in alert["causes"]] == [site.queue.info()["health"]["cause"]]
    letters = site.client.queue(storage)
    {"next run": lambda: site.wait(HOUR), "replay": lambda: letters.replay(letter), "edit": lambda: letters.edit(letter, payload="fixed"),
     "discard": lambda: letters.discard(letter)}[repair]()
    if repair != "discard":
        assert site.wait(0) == "degraded"
        site.finish(SUCCEED)
    if repair == "next run":
        assert site.wait(0) == "degraded" and site.reason().startswith("1 dead letter is unattended")
        letters.discard(letter)
    assert site.wait(0) == "healthy" and pages_after(site, 6) == ["trigger", "resolve"]


def test_a_run_may_fail_for_five_minutes(start):
    site = Scheduled(start, schedules=[HOURLY], **SLOW_RETRIES)
    site.wait(HOUR)
    site.finish(FAIL)
    assert site.wait(299) == site.restart() == "healthy"
    assert site.wait(1) == "degraded" and '"hourly"' in site.reason() and "keeps failing: " in site.reason()
    site.wait(900)
    site.finish(SUCCEED)
    assert site.wait(0) == "healthy"


def test_new_runs_do_not_hide_that_all_runs_fail(start):
    site = Scheduled(start, schedules=[MINUTELY], **SLOW_RETRIES)
    broken = []
    for _ in range(12):
        site.wait(MINUTE)
        site.finish(FAIL)
        broken.append(site.view()["broken"])
    assert broken == [False] * 5 + [True] * 7 and '"minutely"' in site.reason()


def test_a_backlog_does_not_hide_deaths(start):
    site = Scheduled(start, schedules=[MINUTELY])
    pages_after(site, 12)
    site.finish(DIE)
    assert site.wait(MINUTE) == "degraded" and site.reason().startswith("a run of schedule")
    site.finish(SUCCEED)
    assert site.wait(0) == "degraded" and site.reason().startswith("1 dead letter is unattended")


def test_only_a_success_or_an_operator_repairs_it(start):
    site = Scheduled(start, schedules=[YEARLY], dead_target={"queue": "letters"})
    site.client.queue("letters").put()
    site.act("run")
    site.finish(DIE)
    site.client.delete(f"/queues/jobs/messages/{site.act('run')['last_run']['id']}")
    letters = site.client.queue("letters")
    letters.succeed(letters.claim())
    site.queue.pause()
    assert site.wait(HOUR) == "degraded"


def test_an_expired_run_is_dead(start):
    site = Scheduled(start, schedules=[{**HOURLY, "ttl_seconds": 60}], retention={"dead_seconds": 60})
    site.wait(HOUR)
    assert site.wait(MINUTE) == site.wait(2 * MINUTE) == "degraded" and site.queue.letters() == []


def test_a_broken_schedule_hides_no_later_fault(start):
    site = Scheduled(start, schedules=[YEARLY, {**YEARLY, "name": "second"}])
    for count, name in enumerate(["hourly", "second"], 1):
        site.act("run", name)
        site.finish(DIE)
        site.process([SUCCEED] * 50)
        assert pages_after(site, 6) == ["trigger"] * count and f'"{name}"' in site.reason()
    for count in 3, 4:
        site.send()
        assert pages_after(site, 17).count("trigger") == count and "no worker" in site.reason()
        site.finish(SUCCEED)
        pages_after(site, 3)


def test_a_run_that_also_misses_an_objective_pages_once(start):
    site = Scheduled(start, schedules=[YEARLY], objectives={"dead_share": 0})
    site.act("run")
    site.finish(DIE)
    assert pages_after(site, 20) == ["trigger"] and site.wait(0) == "failing" and '"hourly"' in site.reason()
