"""Each cause of dead letters pages once. tests/unit/test_incidents.c has the rules as a table."""
import pytest

from lib.jobs import Jobs
from lib.observe import eventually
from lib.on_call import DAY, DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.triage import DURABLE, NO_ERROR, RECOMMENDED, SLOW_RETRIES, WITHOUT_TRIAGE, Triage, error

HOURLY = {"name": "sync", "cron": "@hourly"}


def pages_at(site, second):
    """True if the next page opens at that second, and not before."""
    before = len(site.at_pagerduty())
    site.wait(second - 2 - site.seconds)
    is_early = len(site.at_pagerduty()) > before
    site.wait(2)
    return not is_early and site.at_pagerduty()[before:] == [True]


# -- when a cause pages -----------------------------------------------------------------------------------------------------


def test_one_letter_pages_after_a_day_with_its_commands(start):
    site = Triage(start)
    site.process([DIE])
    site.succeed()
    assert pages_at(site, DAY)
    [page], [incident], key = site.documents(), site.incidents(), site.key()
    assert site.summaries() == ["KeyError: rate - jobs: 1 dead letter is unattended (objective: 1d00h)"]
    for command in f"redrive jobs group:{key}", f"group {key} --ack", f"group {key} --mute":
        assert f"`nixie {command}`" in page["summary"]
    assert (page["incident"]["kind"], page["incident"]["objective"]) == ("unattended", "triage_seconds")
    assert (incident["kind"], incident["letters"], incident["cause"]) == ("unattended", 1, key)
    assert site.wait(9 * DAY) == "degraded" and site.figures()["missed"] == ["triage_seconds"]
    assert site.at_pagerduty() == [True] and site.chat() == []


def test_without_the_objective_it_does_not(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE)
    site.process([DIE])
    assert site.wait(9 * DAY) == "healthy" and site.at_pagerduty() == []


def test_without_the_objective_a_page_still_lasts_until_its_cause_is_attended(start):
    site = Triage(start, objectives=WITHOUT_TRIAGE)
    site.burst()
    assert site.wait(9 * DAY) == "degraded" and site.at_pagerduty() == [True]
    assert [incident["objective"] for incident in site.incidents()] == ["dead_share"] and site.figures()["missed"] == []
    site.mark(state="resolved")
    assert site.at_pagerduty() == [False]


@pytest.mark.parametrize("deaths, remaining", [(1, {"dead_share": 0.05}), (30, {"finish_seconds": HOUR})], ids=["old letter", "burst"])
def test_a_page_ends_when_its_objectives_are_turned_off(start, deaths, remaining):
    site = Triage(start)
    site.burst(deaths)
    site.wait(2 * DAY)
    assert site.at_pagerduty() == [True]
    site.queue.put(objectives=remaining, alerts=site.queue.info()["policy"]["alerts"])
    site.wait(2)
    assert site.wait(DAY) == "healthy" and site.at_pagerduty() == [False]


@pytest.mark.parametrize("seconds", [10, 610])
def test_the_objective_needs_no_other(start, seconds):
    site = Triage(start, objectives={"triage_seconds": seconds})
    site.process([DIE])
    assert pages_at(site, seconds)


def test_a_letter_that_no_success_follows_pages_after_the_time_to_finish(start):
    site = Triage(start)
    site.succeed()
    site.process([DIE])
    assert pages_at(site, 2 * MINUTE + HOUR)
    assert site.summaries()[0].endswith("1 dead letter is unattended, and no message has succeeded since the last death")


def test_that_holds_for_a_permanent_failure_which_successes_have_followed_before(start):
    site = Triage(start)
    site.process([DIE])
    site.succeed()
    site.process([DIE])
    assert pages_at(site, 2 * MINUTE + HOUR)


def test_the_bad_rows_of_a_batch_wait_for_a_day_although_they_die_last(start):
    site = Triage(start, max_retries=2, backoff={"kind": "fixed", "base_seconds": 10 * MINUTE, "jitter": "none"})
    site.fail(5)
    site.succeed(500)
    site.wait(10 * MINUTE)
    site.settle(site.claim(5), [FAIL] * 5)
    assert pages_at(site, site.seconds + DAY)


def test_letters_from_before_the_objective_count_from_then_across_restarts(start):
    site = Triage(start, *DURABLE, objectives=WITHOUT_TRIAGE)
    site.process([DIE])
    site.wait(3 * DAY)
    site.queue.put(objectives=RECOMMENDED, alerts=site.queue.info()["policy"]["alerts"])
    for _ in range(2):
        site.wait(0)
        site.wait(10 * HOUR)
        site.restart()
    assert pages_at(site, 4 * DAY)


def test_imported_letters_count_from_their_import(start):
    site = Triage(start)
    site.process([error("CardError")])
    site.mark("CardError", muted=True)
    other = site.client.queue("other")
    other.dead()
    site.wait(5 * DAY - site.seconds)
    site.client.take_in("jobs", [{**letter, "id": 10**6} for letter in other.letters(exact="yes", attempts="yes")])
    site.succeed()
    assert pages_at(site, 6 * DAY)


def test_letters_in_a_dead_letter_queue_page_for_their_owner(start):
    site = Triage(start, dead_target={"queue": "jobs.dlq"})
    site.client.queue("jobs.dlq").put(objectives={"triage_seconds": MINUTE})
    site.process([DIE])
    assert pages_at(site, HOUR)
    assert site.client.queue("jobs.dlq").info()["health"].get("incidents", []) == []


def test_causes_that_are_due_together_share_a_page_however_many(start):
    site = Triage(start, *DURABLE, objectives={"triage_seconds": DAY})
    names = [f"Error{letter}{other}" for letter in "ABCDE" for other in "abcdefgh"]
    letters = site.process([error(name) for name in [*names, "ErrorEh", "ErrorEh"]])
    site.wait(HOUR)
    site.process([error("CardError")])
    assert pages_at(site, DAY) and "this page has 15 more errors" in site.summaries()[0]
    site.restart()
    assert pages_at(site, DAY + HOUR) and site.summaries()[1].startswith("CardError")
    for letter in letters[1:]:
        site.queue.discard(letter)
    site.wait(2)
    assert site.at_pagerduty() == [True, True]
    site.queue.discard(letters[0])
    site.wait(2)
    assert site.at_pagerduty() == [False, True]


@pytest.mark.parametrize("change", [{"state": "resolved"}, {"state": "acknowledged"}, {"muted": True}], ids=str)
def test_a_decision_about_the_cause_prevents_the_page(start, change):
    site = Triage(start)
    site.process([DIE])
    site.mark(**change)
    assert site.wait(9 * DAY) == "healthy" and site.at_pagerduty() == []


def test_only_the_new_letters_of_a_resolved_cause_are_unattended(start):
    site = Triage(start)
    site.process([DIE] * 3)
    site.mark(state="resolved")
    site.wait(5 * DAY - site.seconds)
    [letter] = site.process([DIE])
    site.succeed()
    assert pages_at(site, 6 * DAY) and site.incidents()[0]["letters"] == 1
    site.queue.discard(letter)
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False]


def test_a_letter_that_dies_during_an_acknowledgement_is_attended_and_a_later_one_is_not(start):
    site = Triage(start)
    site.process([DIE])
    site.acknowledge(for_seconds=HOUR)
    site.wait(HOUR - MINUTE)
    site.process([DIE])
    site.succeed()
    site.wait(3 * DAY - site.seconds)
    site.process([DIE])
    site.succeed()
    assert pages_at(site, 4 * DAY) and site.incidents()[0]["letters"] == 1


def test_an_acknowledgement_does_not_cover_a_later_cause_with_the_same_title(start):
    def raised_in(function):
        return {**DIE, "detail": f'Traceback (most recent call last):\n  File "/app/shop.py", line 9, in {function}\n    run()\nKeyError: rate\n'}

    site = Triage(start)
    site.process([raised_in("convert")])
    site.wait(HOUR)
    site.acknowledge(for_seconds=30 * DAY)
    site.wait(DAY - site.seconds)
    site.process([raised_in("refund")])
    assert pages_at(site, DAY + HOUR) and "refund" in site.documents()[1]["causes"][0]["culprit"]


# -- one problem is one page ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("end", ["discard", "redrive", "resolve", "mute"])
def test_a_page_stays_open_until_its_letters_are_attended(start, end):
    site = Triage(start, *DURABLE)
    site.burst(12)
    site.wait(3 * DAY)
    assert site.restart() == "degraded" and site.at_pagerduty() == [True] and site.kinds() == ["unattended"]
    if end == "discard":
        for letter in site.queue.letters():
            site.queue.discard(letter["id"])
    elif end == "redrive":
        site.redrive([SUCCEED] * 12)
    else:
        site.mark(**({"muted": True} if end == "mute" else {"state": "resolved"}))
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False] and len(site.documents()) == 2


def test_the_originals_of_edited_copies_are_attended(start):
    site = Triage(start)
    site.burst(300)
    site.redrive([SUCCEED] * 300, patch=[{"op": "set", "path": "header.fixed", "value": "yes"}])
    site.wait(2 * DAY)
    assert site.queue.counts()["dead"] == 300 and site.at_pagerduty() == [False]


def test_a_failed_redrive_keeps_the_page(start):
    site = Triage(start)
    site.process([DIE])
    site.wait(HOUR)
    site.redrive([DIE])
    site.wait(3 * DAY)
    assert site.at_pagerduty() == [True] and len(site.documents()) == 1


def test_the_usual_failures_among_redriven_letters_do_not_page(start):
    site = Triage(start)
    site.process([error("Bounce")])
    site.mark("Bounce", muted=True)
    site.queue.discard(site.queue.letters()[0]["id"])
    site.burst(500)
    site.redrive([SUCCEED] * 485 + [error("Bounce")] * 15)
    site.wait(2 * MINUTE)
    assert site.at_pagerduty() == [False]


def test_an_open_page_takes_further_bursts_until_a_quiet_day_or_a_surge(start):
    site = Triage(start, *DURABLE)
    for _ in range(3):
        site.burst()
        site.wait(20 * HOUR)
        site.restart()
    site.burst(299)
    assert site.at_pagerduty() == [True] and len(site.documents()) == 1
    site.wait(DAY)
    site.burst()
    assert site.at_pagerduty() == [True, True]
    site.wait(2 * HOUR)
    site.burst(300)
    site.burst(1000)
    site.wait(2 * HOUR)
    assert site.at_pagerduty() == [True, True]


def test_a_flood_of_a_cause_with_an_open_page_is_a_surge(start):
    site = Triage(start)
    site.process([DIE])
    site.wait(HOUR)
    site.wait(HOUR)
    site.burst(20)
    assert site.at_pagerduty() == [True, True] and site.summaries()[1].startswith("KeyError: rate - jobs: 20 of 20 messages have died")


@pytest.mark.parametrize("objectives, outcome", [(RECOMMENDED, NO_ERROR), ({**RECOMMENDED, "dead_share": 0}, DIE)],
                         ids=["no error", "no tolerance"])
def test_some_pages_take_harm_for_only_30_minutes(start, objectives, outcome):
    site = Triage(start, objectives=objectives)
    for minutes in 20, 40, 0:
        site.burst(outcome=outcome)
        site.wait(minutes * MINUTE)
    assert site.at_pagerduty() == [True, True]


def test_a_late_message_and_its_death_are_one_page(start):
    site = Triage(start, objectives={**RECOMMENDED, "dead_share": 0}, max_retries=2, backoff={**SLOW_RETRIES["backoff"], "base_seconds": 4500})
    site.fail()
    site.wait(HOUR)
    site.wait(900)
    site.settle(site.claim(), [FAIL])
    site.succeed()
    assert site.at_pagerduty() == [True] and site.kinds() == ["dying"]


@pytest.mark.parametrize("next_problem, pages", [("same error", 1), ("other error", 2), ("no workers", 2)])
def test_an_open_page_takes_only_the_lateness_of_its_cause(start, next_problem, pages):
    site = Triage(start, **SLOW_RETRIES)
    site.burst()
    site.fail(5)
    site.wait(10 * MINUTE)
    if next_problem == "other error":
        site.fail(outcome=error("CardError", FAIL))
    for _ in range(7):
        site.wait(8 * MINUTE)
        if next_problem == "no workers":
            site.send()
            site.wait(2 * MINUTE)
        else:
            site.succeed()
    assert site.at_pagerduty() == [True] * pages and "late" in site.kinds()
    assert site.summaries()[-1].startswith("CardError") == (next_problem == "other error")


@pytest.mark.parametrize("late, pages", [(10, [True]), (11, [True, True])])
def test_a_page_about_a_few_letters_does_not_take_a_large_outage(start, late, pages):
    site = Triage(start, *DURABLE, **SLOW_RETRIES)
    site.exhaust()
    site.wait(HOUR)
    site.succeed()
    site.fail(late)
    site.poll(HOUR)
    assert site.at_pagerduty() == pages
    site.restart()
    for _ in range(20):
        site.exhaust()
        site.wait(10 * MINUTE)
    assert site.at_pagerduty() == [True, True]


def test_a_page_takes_harm_for_a_day_from_the_last_death(start):
    site = Triage(start, **SLOW_RETRIES)
    site.exhaust()
    site.succeed()
    site.wait(DAY + HOUR)
    site.fail(3)
    site.poll(HOUR)
    assert site.at_pagerduty() == [True, True]


def test_merging_a_cause_into_a_younger_one_repeats_no_page(start):
    site = Triage(start)
    site.process([DIE])
    site.succeed()
    site.wait(DAY)
    site.process([error("CardError")])
    site.succeed()
    site.mark(merged_into=site.key("CardError"))
    for _ in range(3):
        site.wait(DAY)
    assert site.at_pagerduty() == [True]


def test_a_flaky_schedule_pages_once(start):
    site = Triage(start, schedules=[HOURLY])
    for outcome in DIE, SUCCEED, SUCCEED, DIE, SUCCEED:
        site.wait(HOUR)
        site.settle(site.claim(), [outcome])
        site.wait(0)
    assert site.at_pagerduty() == [True] and len(site.documents()) == 1


def test_splitting_a_cause_repeats_no_page(start):
    site = Triage(start)
    site.post("messages", [{"payload": "x", "headers": {"country": country}} for country in ("de", "fr")])
    site.settle(site.claim(2), [DIE] * 2)
    site.wait(HOUR)
    site.mark(split_by="header.country")
    for _ in range(3):
        site.wait(DAY)
    assert len(site.queue.groups()) == 2 and site.at_pagerduty() == [True]


def test_a_kill_loses_neither_the_success_that_delays_a_page_nor_the_page(start):
    site = Triage(start, *DURABLE)
    site.process([DIE])
    site.wait(10)
    site.process([SUCCEED])
    site.wait(MINUTE)
    site.restart()
    assert pages_at(site, DAY)
    site.restart()
    site.wait(DAY)
    assert site.at_pagerduty() == [True] and len(site.documents()) == 1


# -- muted causes -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("objectives", [RECOMMENDED, WITHOUT_TRIAGE], ids=["triage", "off"])
def test_the_messages_of_a_muted_cause_are_not_late(start, objectives):
    site = Triage(start, *DURABLE, objectives=objectives, **SLOW_RETRIES)
    site.fail(5)
    site.mark(muted=True)
    site.succeed()
    site.wait(2 * HOUR)
    site.wait(MINUTE)
    site.restart()
    assert site.wait(MINUTE) == "healthy" and site.at_pagerduty() == []


def test_muted_messages_hide_no_other_late_message_and_keep_no_page_open(start):
    site = Triage(start, **SLOW_RETRIES)
    site.fail(5)
    site.mark(muted=True)
    site.succeed()
    [other] = site.fail(outcome=error("CardError", FAIL))
    assert pages_at(site, site.seconds + HOUR) and site.summaries()[0].startswith("CardError")
    site.hurry(other)
    site.settle(site.claim(), [SUCCEED])
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False]


@pytest.mark.parametrize("others, lead", [(0, "Bounce"), (1, "KeyError")])
def test_muted_deaths_count_against_the_share_and_lead_only_alone(start, others, lead):
    site = Triage(start)
    site.process([error("Bounce")])
    site.mark("Bounce", muted=True)
    site.process([error("Bounce")] * 30 + [DIE] * others)
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True] and site.summaries()[0].startswith(lead)


def test_the_dead_run_of_a_muted_cause_does_not_page(start):
    site = Triage(start, schedules=[HOURLY])
    site.process([DIE])
    site.mark(muted=True)
    site.wait(HOUR)
    site.settle(site.claim(), [DIE])
    site.wait(30 * MINUTE)
    assert site.at_pagerduty() == []


@pytest.mark.parametrize("change", [{"muted": True}, {"state": "acknowledged"}], ids=str)
@pytest.mark.parametrize("late, pages", [(2, []), (3, [True])])
def test_no_decision_hides_an_outage(start, change, late, pages):
    site = Triage(start, **SLOW_RETRIES)
    site.exhaust()
    site.mark(**change)
    site.succeed()
    site.fail(late)
    site.wait(HOUR)
    assert site.at_pagerduty() == pages


def test_the_death_of_a_late_message_joins_its_page(start):
    site = Triage(start, objectives={**RECOMMENDED, "finish_seconds": 15 * MINUTE, "dead_share": 0}, **SLOW_RETRIES)
    [late] = site.fail()
    site.poll(16 * MINUTE)
    site.succeed()
    site.poll(45 * MINUTE)
    site.hurry(late)
    site.settle(site.claim(), [DIE])
    site.wait(2 * MINUTE)
    assert site.at_pagerduty() == [True]
    site.succeed()
    site.poll(HOUR)
    site.process([DIE])
    site.wait(2 * MINUTE)
    assert site.at_pagerduty() == [True, True]


@pytest.mark.parametrize("others, stays_open", [(30, True), (10, False)])
def test_each_large_cause_of_a_burst_keeps_the_page_open(start, others, stays_open):
    site = Triage(start)
    site.process([DIE] * 40 + [error("OSError")] * others)
    site.wait(MINUTE)
    jobs = Jobs(site.client)
    job = jobs.discard(queue="jobs", filter="error:KeyError", reason="expected")
    eventually(lambda: jobs.is_done(job))
    site.wait(2 * MINUTE)
    assert site.at_pagerduty() == [stays_open]


def test_one_late_message_pages_again_after_a_quiet_day(start):
    site = Triage(start, **SLOW_RETRIES)
    site.exhaust()
    site.poll(2 * HOUR)
    site.succeed()
    site.poll(3 * DAY)
    site.fail()
    site.poll(HOUR)
    assert site.at_pagerduty() == [True, True]


def test_a_muted_cause_pages_only_for_an_outage_where_no_death_is_tolerated(start):
    site = Triage(start, objectives={**RECOMMENDED, "dead_share": 0})
    site.process([DIE])
    site.wait(MINUTE)
    site.mark(muted=True)
    for _ in range(3):
        site.succeed()
        site.wait(HOUR)
        site.process([DIE])
    site.succeed()
    assert site.at_pagerduty() == [False]
    for _ in range(12):
        site.process([DIE])
        site.wait(5 * MINUTE)
    assert site.at_pagerduty() == [False, True]


@pytest.mark.parametrize("is_over", [False, True])
def test_a_page_follows_its_letters_into_another_cause(start, is_over):
    site = Triage(start)
    site.process([error("CardError")])
    site.succeed(500)
    site.process([DIE] * 30)
    site.wait(2 * MINUTE)
    if is_over:
        site.succeed(1000)
        site.wait(HOUR)
    site.mark(merged_into=site.key("CardError"))
    for _ in range(3):
        site.wait(HOUR)
    assert site.at_pagerduty() == [True] and len(site.documents()) == 1


@pytest.mark.parametrize("answer", [{"owner": "ann"}, {"muted": True}, {"state": "acknowledged"}], ids=str)
def test_a_page_for_deaths_hides_no_stopped_producer(start, answer):
    site = Triage(start, objectives={**RECOMMENDED, "success_seconds": 2 * HOUR})
    site.process([SUCCEED] * 50 + [DIE] * 50)
    site.wait(MINUTE)
    site.mark(**answer)
    site.wait(2 * HOUR)
    assert site.kinds() == ["dying", "silent"] and site.at_pagerduty() == [True, True]


def test_without_objectives_a_schedule_that_breaks_again_after_a_day_pages_again(start):
    site = Triage(start, objectives={}, schedules=[{"name": "nightly", "cron": "@daily"}])
    for outcome in DIE, SUCCEED, SUCCEED, DIE:
        site.wait(DAY)
        site.settle(site.claim(), [outcome])
        site.wait(2)
    assert site.at_pagerduty() == [True, True]
