"""An acknowledgement belongs to its cause, in every queue."""
import pytest

from lib.client import at
from lib.on_call import DAY, DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.triage import DURABLE, NO_ERROR, SLOW_RETRIES, WITHOUT_TRIAGE, Triage, error


@pytest.fixture
def site(start):
    return Triage(start, *DURABLE, objectives=WITHOUT_TRIAGE, **SLOW_RETRIES)


def resolved_burst(site):
    site.burst()
    site.mark(state="resolved")


@pytest.mark.parametrize("options, seconds", [({}, DAY), ({"for_seconds": 7 * DAY}, 7 * DAY), ({"for_seconds": 4 * HOUR}, 4 * HOUR)])
def test_it_needs_no_open_incident_and_lasts_as_long_as_declared(site, options, seconds):
    resolved_burst(site)
    end = site.seconds + seconds
    assert site.at_pagerduty() == [False] and site.acknowledge(**options)["acknowledged_until"] == at(end)
    site.restart()
    site.wait(seconds - HOUR)
    site.burst()
    assert site.at_pagerduty() == [False]
    site.wait(HOUR)
    site.burst()
    assert site.at_pagerduty() == [False, True]


@pytest.mark.parametrize("body", [{"state": "acknowledged", "for_seconds": 0}, {"state": "acknowledged", "for_seconds": 366 * DAY},
                                  {"state": "resolved", "for_seconds": 60}, {"owner": "ann", "for_seconds": 60}], ids=str)
def test_an_invalid_duration_is_refused(site, body):
    site.process([DIE])
    reply = site.client.patch(f"/groups/{site.key()}", body)
    assert reply.status == 422 and reply.error()[0] == "for_seconds"


def test_a_surge_is_detected_without_an_incident(site):
    resolved_burst(site)
    site.acknowledge()
    site.wait(2 * HOUR)
    site.process([DIE] * 150)
    site.wait(MINUTE)
    site.restart()
    site.process([DIE] * 149)
    site.wait(MINUTE)
    assert site.at_pagerduty() == [False]
    site.process([DIE])
    site.wait(MINUTE)
    assert site.at_pagerduty() == [False, True]


def test_it_hides_no_outage_whose_messages_die_before_they_are_late(site):
    site.process([DIE])
    site.acknowledge()
    site.succeed()
    for deaths in range(1, 30):
        site.process([DIE])
        site.wait(10 * MINUTE)
        assert site.at_pagerduty() == [True] * (deaths > 10)
        if deaths % 7 == 0:
            site.restart()
    assert site.summaries() == ["KeyError: rate - jobs: 11 of 11 messages have died (100%; objective: 5%)"]


def test_another_cause_still_pages(site):
    resolved_burst(site)
    site.acknowledge()
    site.process([DIE] * 50 + [error("CardError")] * 20)
    site.wait(MINUTE)
    assert site.at_pagerduty() == [False, True] and site.summaries()[-1].startswith("CardError")


def test_its_letters_keep_no_other_incident_open(start):
    site = Triage(start, objectives={"dead_share": 0})
    site.process([DIE])
    site.acknowledge()
    site.wait(HOUR)
    *_, letter = site.process([DIE, error("CardError")])
    site.wait(MINUTE)
    site.queue.discard(letter)
    site.wait(2)
    assert site.at_pagerduty()[-1] is False


@pytest.mark.parametrize("end", ["resolve", "reopen", "discard", "redrive", "purge"])
def test_it_ends_when_a_person_has_dealt_with_the_cause(site, end):
    [letter] = site.process([DIE])
    site.acknowledge(**({} if end in ("discard", "purge") else {"for_seconds": 7 * DAY}))
    if end in ("resolve", "reopen"):
        site.mark(state="resolved" if end == "resolve" else "open")
    elif end == "discard":
        site.queue.discard(letter)
    elif end == "purge":
        site.purge()
    else:
        site.redrive([SUCCEED])
    site.wait(2)
    site.restart()
    assert site.client.group(site.key())["state"] != "acknowledged"
    site.burst(12)
    assert site.at_pagerduty() == [True]


def test_it_outlasts_a_failed_redrive_and_the_removal_of_some_letters(site):
    first, _ = site.process([DIE] * 2)
    until = site.acknowledge(for_seconds=HOUR)["acknowledged_until"]
    site.queue.discard(first)
    site.redrive([DIE])
    assert site.client.group(site.key())["acknowledged_until"] == until


def test_it_outlasts_a_consumer_of_the_dead_letters(start):
    site = Triage(start, *DURABLE, objectives=WITHOUT_TRIAGE, dead_target={"queue": "jobs.dlq"})
    letters = site.client.queue("jobs.dlq")
    letters.put()
    site.process([DIE])
    site.acknowledge()
    for _ in range(3):
        letters.settle([{"id": letter["id"], **SUCCEED} for letter in letters.claim_many(100)])
        site.restart()
        site.process([DIE] * 9 + [SUCCEED])
        site.wait(10 * MINUTE)
    assert site.client.group(site.key())["state"] == "acknowledged" and site.at_pagerduty() == []


@pytest.mark.parametrize("has_letter, pages", [(True, []), (False, [True])])
def test_late_messages_do_not_page_while_the_cause_has_letters(site, has_letter, pages):
    if has_letter:
        site.exhaust()
    site.fail(5)
    site.acknowledge()
    site.succeed()
    assert site.wait(HOUR) == "stalled" and site.at_pagerduty() == pages


def test_it_keeps_a_late_page_open(site):
    [message] = site.fail()
    site.wait(HOUR)
    site.acknowledge(for_seconds=2 * HOUR)
    site.hurry(message)
    site.settle(site.claim(), [SUCCEED])
    site.wait(HOUR)
    assert site.restart() == "healthy" and site.at_pagerduty() == [True]
    assert [(i["kind"], i["summary"]) for i in site.incidents()] == [("late", "its cause is acknowledged")]
    site.wait(HOUR)
    assert site.at_pagerduty() == [False]


def test_the_dead_runs_of_its_schedule_do_not_page_again_even_when_it_is_resolved(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE, schedules=[{"name": "sync", "cron": "@hourly"}])
    for number, outcome in enumerate([DIE, SUCCEED, DIE, SUCCEED, DIE]):
        site.wait(HOUR - site.seconds % HOUR)
        site.settle(site.claim(), [outcome])
        site.wait(2)
        if number == 0:
            site.acknowledge()
    assert site.at_pagerduty() == [True] and site.incidents()[0]["schedule"] == "sync"
    site.mark(state="resolved")
    assert site.at_pagerduty() == [False]


@pytest.mark.parametrize("options, pages", [({}, 2), ({"for_seconds": DAY}, 1)], ids=["default", "declared"])
def test_a_cause_without_an_error_is_acknowledged_until_its_burst_ends(site, options, pages):
    site.process([NO_ERROR] * 60)
    site.wait(MINUTE)
    assert "until this burst ends" in site.documents()[0]["summary"]
    site.acknowledge("", **options)
    for _ in range(4):
        site.wait(25 * MINUTE)
        site.burst(outcome=NO_ERROR)
    assert site.at_pagerduty() == [True]
    site.wait(HOUR)
    site.burst(100, NO_ERROR)
    assert len(site.at_pagerduty()) == pages


@pytest.mark.parametrize("before, pages", [(1, 1), (4, 0)])
def test_a_tenfold_day_is_a_surge(site, before, pages):
    site.process([DIE])
    site.acknowledge(for_seconds=30 * DAY)
    for _ in range(3):
        site.wait(DAY)
        site.process([DIE] * before + [SUCCEED] * 100)
    site.wait(DAY + HOUR)
    for _ in range(2):
        for _ in range(24):
            site.process([DIE, SUCCEED, SUCCEED])
            site.wait(HOUR)
        assert site.at_pagerduty() == [True] * pages


@pytest.mark.parametrize("before, pages", [(1, 1), (4, 0)])
def test_a_cause_can_grow_tenfold_on_its_first_day(site, before, pages):
    site.process([DIE])
    site.acknowledge(for_seconds=7 * DAY)
    for _ in range(3):
        site.wait(4 * HOUR)
        site.process([DIE] * before + [SUCCEED] * 100)
    site.wait(4 * HOUR)
    for _ in range(36):
        site.process([DIE, SUCCEED])
        site.wait(10 * MINUTE)
    assert site.at_pagerduty() == [True] * pages


def test_the_page_stays_open_when_its_acknowledgement_runs_out(start):
    site = Triage(start, *DURABLE)
    site.process([DIE])
    site.wait(HOUR + MINUTE)
    site.acknowledge()
    site.succeed()
    site.wait(7 * DAY)
    site.restart()
    assert site.at_pagerduty() == [True] and "its dead letters remain" in site.incidents()[0]["summary"]
    site.mark(state="resolved")
    assert site.at_pagerduty() == [False]


@pytest.mark.parametrize("options, pages", [({"for_seconds": 30 * DAY}, []), ({}, [True])])
def test_a_declared_duration_outlasts_a_discard(start, options, pages):
    site = Triage(start, **SLOW_RETRIES)
    site.exhaust()
    site.acknowledge(**options)
    site.purge()
    site.succeed()
    site.fail()
    site.poll(2 * HOUR)
    assert site.at_pagerduty() == pages


def fail_and_die_late(site):
    [message] = site.fail()
    site.wait(HOUR + MINUTE)
    site.hurry(message)
    site.settle(site.claim(), [FAIL])
    site.wait(MINUTE)


@pytest.mark.parametrize("answer", [{"state": "acknowledged", "for_seconds": 7 * DAY}, {"muted": True}], ids=str)
def test_it_hides_no_outage_whose_late_messages_die_one_at_a_time(start, answer):
    site = Triage(start, **{**SLOW_RETRIES, "max_retries": 2})
    site.exhaust()
    site.mark(**answer)
    site.succeed()
    for number in range(1, 6):
        fail_and_die_late(site)
        assert site.at_pagerduty() == [True] * (number >= 3)


def test_a_success_does_not_end_the_page_of_a_muted_cause_whose_messages_are_late(start):
    site = Triage(start, **SLOW_RETRIES)
    site.exhaust()
    site.mark(muted=True)
    site.fail(3)
    site.wait(HOUR)
    site.succeed()
    site.wait(HOUR)
    assert site.at_pagerduty() == [True]
    site.wait(HOUR)
    assert site.at_pagerduty() == [False]
