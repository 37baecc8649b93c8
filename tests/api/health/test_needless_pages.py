"""Credit for retries, postponements, and what the chat is told. These rules apply to every queue."""
import pytest

from lib.on_call import DAY, DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.triage import DURABLE, WITHOUT_TRIAGE, Triage

ONE_RETRY = {"max_retries": 2, "backoff": {"kind": "fixed", "base_seconds": 240, "jitter": "none"}}


def postpone(site, seconds):
    site.settle(site.claim(), [{"action": "release", "delay_seconds": seconds}])
    site.wait(seconds)


# -- credit -----------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("bad, pages", [(20, []), (100, ["KeyError: rate - jobs: 100 of 1000 messages have died (10%; objective: 5%)"])])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_batch_is_judged_as_a_whole_although_its_bad_rows_die_later(start, bad, pages, restarts):
    site = Triage(start, *DURABLE, objectives=WITHOUT_TRIAGE, **ONE_RETRY)
    site.process([FAIL] * bad + [SUCCEED] * (1000 - bad))
    site.wait(2 * MINUTE)
    if restarts:
        site.restart()
    assert site.figures()["excess"] == 0
    site.wait(2 * MINUTE)
    site.settle(site.claim(bad), [FAIL] * bad)
    site.wait(MINUTE)
    assert site.summaries() == pages and site.figures()["missed"] == ["dead_share"] * len(pages)


def test_the_credit_ends_with_the_retries(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE, **ONE_RETRY)
    site.process([FAIL] * 20 + [SUCCEED] * 980)
    site.wait(4 * MINUTE)
    site.settle(site.claim(20), [SUCCEED] * 20)
    site.wait(MINUTE)
    site.process([DIE] * 12)
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True]


# -- postponements ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("flags, objectives", [((), WITHOUT_TRIAGE), (("--default.objectives.finish_seconds", "1h"), None)], ids=["own", "default"])
def test_short_postponements_without_a_success_make_a_message_late(start, flags, objectives):
    site = Triage(start, *DURABLE, *flags, objectives=objectives)
    site.send()
    for _ in range(11):
        postpone(site, 5 * MINUTE)
    assert site.restart() == "healthy"
    postpone(site, 5 * MINUTE)
    assert site.summaries() == ["jobs: message 1 keeps being postponed, and is late"]
    site.settle(site.claim(), [SUCCEED])
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False]


def test_a_success_lets_a_postponement_restart_the_clock(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE)
    site.send()
    for _ in range(9):
        [waiting] = site.claim()
        site.process([SUCCEED])
        site.settle([waiting], [{"action": "release", "delay_seconds": 50 * MINUTE}])
        assert site.wait(50 * MINUTE) == "healthy"


def test_a_long_postponement_is_a_declared_wait(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE)
    site.send()
    for _ in range(3):
        postpone(site, HOUR)
    assert site.at_pagerduty() == [] and site.figures()["oldest_unfinished_seconds"] == 0


# -- the chat ---------------------------------------------------------------------------------------------------------------


def test_the_chat_hears_of_no_recovery_while_a_page_is_open_but_of_the_next_problem(start):
    def calm_down():
        for _ in range(4):
            site.succeed(500)
        site.wait(HOUR)
        site.wait(2 * MINUTE)

    site = Triage(start, *DURABLE)
    site.burst()
    calm_down()
    site.restart()
    calm_down()
    assert len(site.chat()) == 1 and "jobs is failing" in site.chat()[0]
    site.send()
    site.wait(HOUR)
    assert len(site.chat()) == 2 and "jobs is stalled" in site.chat()[1]
    site.settle(site.claim(), [SUCCEED])
    calm_down()
    assert len(site.chat()) == 2
    site.mark(state="resolved")
    site.wait(2 * MINUTE)
    assert site.chat()[2:] == ["jobs has recovered"]


@pytest.mark.parametrize("removal, seconds, recurs", [("consumer", HOUR, False), ("consumer", DAY, True), ("redrive", HOUR, True),
                                                      ("resolve", HOUR, True)])
def test_a_cause_recurs_only_after_a_person_has_dealt_with_it_or_a_day(start, removal, seconds, recurs):
    site = Triage(start, objectives=WITHOUT_TRIAGE, dead_target={"queue": "jobs.dlq"})
    letters = site.client.queue("jobs.dlq")
    letters.put()
    site.process([DIE])
    if removal == "consumer":
        letters.succeed(letters.claim())
    elif removal == "redrive":
        site.redrive([SUCCEED])
    else:
        site.mark(state="resolved")
    site.wait(seconds)
    site.process([DIE])
    site.wait(2 * MINUTE)
    assert (site.client.group(site.key())["regressed_at"] is not None, len(site.chat("regressed_group"))) == (recurs, recurs)


@pytest.mark.parametrize("has_earlier_backlog", [False, True])
def test_a_schedule_that_misses_a_run_joins_the_page_of_its_late_queue(start, has_earlier_backlog):
    site = Triage(start, objectives=WITHOUT_TRIAGE, schedules=[{"name": "sync", "cron": "30 * * * *"}])
    if has_earlier_backlog:
        site.send()
    for _ in range(4):
        site.wait(30 * MINUTE)
    assert site.kinds() == ["late", "schedule"] and site.at_pagerduty() == [True]
