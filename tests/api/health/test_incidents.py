"""The alert `objective` reports missed objectives and nothing else. tests/unit/test_incidents.c has the rules as a table."""
import pytest

from lib.alerting import default_objectives
from lib.jobs import Jobs
from lib.observe import eventually
from lib.on_call import ALERTS, DAY, DIE, FAIL, FLAGS, HOUR, MINUTE, SUCCEED
from lib.pager import PAGERDUTY, WEBHOOK, Pager

TEN_MINUTES = {"finish_seconds": 600}
NO_DEATHS = {"dead_share": 0}
CARD_ERROR = {**DIE, "error_class": "CardError", "error": "declined"}
HOURLY = {"name": "hourly", "cron": "@hourly"}
YEARLY = {"name": "closing", "cron": "@yearly"}
DURABLE = ("--outbound", "off")  # for a kill right after a reply: with `--durability none`, the reply does not wait for the log


def backoff(seconds):
    return {"kind": "fixed", "base_seconds": seconds, "jitter": "none"}


def calm_down(site):
    """Makes the open incidents inactive."""
    site.wait(MINUTE)
    site.process([SUCCEED])
    site.wait(30 * MINUTE)


def report(site, message, **error):
    reply = site.client.post("/queues/jobs/errors", {"message_id": message, "error_class": "KeyError", "error": "rate", **error})
    assert reply.status < 300, reply


def run_schedule(site, name):
    assert site.client.post(f"/queues/jobs/schedules/{name}/run", {}).status < 300


# -- late messages ----------------------------------------------------------------------------------------------------------


def test_an_outage_that_misses_no_objective_does_not_page(start):
    site = Pager(start, objectives={**TEN_MINUTES, **NO_DEATHS}, max_retries=100, backoff=backoff(30))
    site.send(20)
    for _ in range(8):
        site.settle(site.claim(20), [FAIL] * 20)
        state = site.wait(30)
    site.settle(site.claim(20), [SUCCEED] * 20)
    site.wait(HOUR)
    assert state == "failing" and site.raised() == []


def test_a_late_message_pages_with_its_cause_and_its_death_joins_that_page(start):
    site = Pager(start, objectives={**TEN_MINUTES, **NO_DEATHS}, backoff=backoff(1000))
    site.send()
    site.settle(site.claim(), [FAIL])
    site.wait(598)
    assert site.raised() == []
    site.wait(2)
    site.wait(400)
    site.settle(site.claim(), [DIE])
    site.wait(20)
    site.process([SUCCEED])
    site.wait(2)
    assert site.summaries() == ["KeyError: rate - jobs: a message has been due for 10m00s (objective: 10m00s), and it is still being retried"]
    assert site.kinds() == ["dying"] and site.at_pagerduty() == [True]
    Jobs(site.client).discard(queue="jobs", why="other")
    site.wait(2)
    late, recovery = site.documents()
    assert [d["state"] for d in (late, recovery)] == ["stalled", "healthy"]
    assert recovery["incident"] == {"id": late["incident"]["id"], "kind": "late", "key": late["incident"]["key"], "resolved": True}
    assert site.at_pagerduty() == [False]


@pytest.mark.parametrize("options", [{}, {"priority": 3}, {"delay_seconds": 60}])
def test_a_hung_job_hides_no_later_backlog(start, options):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send()
    site.claim()
    site.wait(600)
    calm_down(site)
    site.send(5, **options)
    site.wait(660)
    site.send(5)
    site.wait(20)
    first, second = site.incidents()
    assert (first["active"], second["active"], site.at_pagerduty()) == (False, True, [True, True])
    assert "due for 52m20s" in first["summary"] and f"due for {11 - ('delay_seconds' in options)}m20s" in second["summary"]


def test_a_hung_job_that_has_just_paged_hides_no_loss_of_the_workers(start):
    site = Pager(start, *DURABLE, objectives=TEN_MINUTES)
    site.send()
    site.claim()
    site.wait(600)
    site.restart()
    site.send(5)
    site.wait(600)
    assert site.at_pagerduty() == [True, True]


@pytest.mark.parametrize("first_fails", [False, True], ids=["first attempt", "retry"])
def test_a_backlog_ends_with_its_own_messages_beside_a_hung_job(start, first_fails):
    site = Pager(start, objectives=TEN_MINUTES, backoff=backoff(1))
    site.send()
    if first_fails:
        site.settle(site.claim(), [FAIL])
        site.wait(2)
    hung = site.claim()
    site.wait(600)
    for _ in range(2):
        site.send(5)
        site.wait(600)
        assert site.at_pagerduty()[-1] and len(site.incidents()) == 2
        site.settle(site.claim(5), [SUCCEED] * 5)
        site.wait(2)
    assert site.at_pagerduty() == [True, False, False]
    site.send(5)
    site.wait(600)
    site.settle(hung, [SUCCEED])
    site.wait(2)
    assert site.at_pagerduty() == [False, False, False, True]


@pytest.mark.parametrize("remove", [lambda site, message: site.client.delete(f"/queues/jobs/messages/{message}"),
                                    lambda site, message: site.queue.put(alerts=[WEBHOOK, PAGERDUTY])], ids=["message", "objective"])
def test_lateness_ends_with_a_removal_but_not_with_an_expiry(start, remove):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send(ttl_seconds=700)
    site.wait(600)
    site.wait(DAY)
    assert site.at_pagerduty() == [True] and site.incidents()[0]["summary"] == "messages were due for longer than the objective of 10m00s"
    message = site.queue.enqueue()["id"]
    site.wait(600)
    remove(site, message)
    site.wait(0)
    assert site.at_pagerduty() == [False]


def test_an_old_letter_is_no_late_message_but_a_longer_objective_ends_lateness(start):
    site = Pager(start, objectives=TEN_MINUTES)
    [letter] = site.process([DIE])
    site.send(ttl_seconds=700)
    site.wait(600)
    site.queue.discard(letter)
    site.wait(200)
    assert site.at_pagerduty() == [True]
    site.queue.put(objectives={"finish_seconds": HOUR}, alerts=[WEBHOOK, PAGERDUTY])
    site.wait(2)
    assert site.at_pagerduty() == [False]


# -- dying messages ---------------------------------------------------------------------------------------------------------


def test_a_page_quotes_the_figure_and_its_own_error(start):
    site = Pager(start, objectives={"dead_share": 0.1})
    site.process([DIE] * 500)
    site.wait(10 * MINUTE)
    site.process([CARD_ERROR] * 30 + [DIE] * 10 + [SUCCEED] * 60)
    site.wait(MINUTE)
    site.process([SUCCEED] * 200)
    site.wait(MINUTE)
    for incident in reversed(site.incidents()):
        site.client.change_group(incident["cause"], state="resolved")
        site.wait(2)
    assert site.summaries() == [
        "KeyError: rate - jobs: 500 of 500 messages have died (100%; objective: 10%)",
        "CardError: declined - jobs: 40 of 100 messages have died (40%; objective: 10%), 30 of them with this error",
        "jobs has recovered from CardError: declined; 540 dead letters remain, 30 of them with that error; 1 other incident is open",
        "jobs has recovered from KeyError: rate; 540 dead letters remain, 510 of them with that error"]
    assert [cause["error_class"] for cause in site.documents()[1]["causes"]] == ["CardError"]


def test_an_outage_with_many_errors_hides_no_later_bug(start):
    site = Pager(start, objectives=NO_DEATHS)
    site.process([{**DIE, "error_class": f"{name}Error"} for name in ("Refused", "Closed", "Shutdown", "Startup", "Timeout")])
    site.wait(20 * MINUTE)
    site.process([CARD_ERROR])
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True, True] and site.summaries()[1].startswith("CardError")


def test_masked_errors_of_one_class_are_separate_incidents(start):
    site = Pager(start, objectives=NO_DEATHS, mask=["error"])
    letters = []
    for function in "convert", "ship", "ship":
        detail = f'Traceback (most recent call last):\n  File "/app/shop.py", line 9, in {function}\n    rates[name]\nKeyError: rate\n'
        letters += site.process([{**DIE, "detail": detail}])
        site.wait(10 * MINUTE)
    site.queue.discard(letters[0])
    site.wait(2)
    assert site.at_pagerduty() == [False, True]
    assert "recovered from KeyError: [masked]; 2 dead letters remain, 0 of them with that error" in site.summaries()[-1]


@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "letters"}}], ids=["in place", "in a DLQ"])
def test_each_incident_ends_with_its_own_letters(start, policy):
    site = Pager(start, *DURABLE, objectives=NO_DEATHS, **policy)
    site.client.queue("letters").put()
    letters = []
    for count in 300, 2, 3:
        letters.append(site.process([DIE] * count))
        calm_down(site)
    assert [incident["letters"] for incident in site.incidents()] == [300, 2, 3] and site.figures()["excess"] == 305
    for letter in letters[1]:
        site.queue.discard(letter)
    assert site.restart() == "failing" and site.kinds() == ["dying", "unattended", "dying"] and site.at_pagerduty() == [True] * 3
    Jobs(site.client).discard(queue="jobs", why="other")
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False] * 3
    assert site.summaries()[-1] == "jobs has recovered from KeyError: <*>; no dead letters remain"


@pytest.mark.parametrize("resend", [lambda queue, letter: queue.replay(letter), lambda queue, letter: queue.edit(letter, payload="y")],
                         ids=["replay", "edit"])
@pytest.mark.parametrize("failure", [DIE, CARD_ERROR], ids=["same error", "other error"])
def test_a_failed_redrive_is_neither_a_recovery_nor_a_new_page(start, resend, failure):
    site = Pager(start, objectives=NO_DEATHS)
    [letter] = site.process([DIE])
    for outcome in failure, SUCCEED:
        calm_down(site)
        resend(site.queue, letter)
        site.wait(MINUTE)
        assert site.at_pagerduty() == [True]
        [message] = site.claim()
        site.settle([message], [outcome])
        letter = message["id"]
    site.wait(2)
    assert site.at_pagerduty() == [False]


def test_a_letter_that_fails_its_redrive_with_the_error_of_another_incident_stays_in_its_own(start):
    site = Pager(start, objectives=NO_DEATHS)
    [letter] = site.process([DIE])
    calm_down(site)
    [other] = site.process([CARD_ERROR])
    calm_down(site)
    site.queue.replay(letter)
    site.settle(site.claim(), [CARD_ERROR])
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True, True] and site.figures()["excess"] == 2
    site.queue.discard(other)
    site.wait(MINUTE)
    assert site.kinds() == ["dying", "unattended"] and site.incidents()[0]["error"] == "CardError: declined"


def test_a_letter_that_two_incidents_keep_counts_once(start):
    site, letters = Pager(start, objectives=NO_DEATHS), []
    for _ in range(2):
        letters += site.process([DIE])
        calm_down(site)
    site.queue.replay(letters[0])
    site.settle(site.claim(), [DIE])
    site.queue.discard(letters[1])
    assert site.wait(MINUTE) == "failing" and site.figures()["excess"] == 1


@pytest.mark.parametrize("outcome, is_open", [(SUCCEED, [False]), (DIE, [True, True])], ids=["succeeds", "dies"])
def test_a_redrive_to_another_queue_ends_an_incident_only_with_its_success(start, outcome, is_open):
    site = Pager(start, objectives=NO_DEATHS)
    other = site.client.queue("other")
    other.put(objectives=NO_DEATHS, alerts=[PAGERDUTY])
    site.process([DIE])
    site.wait(MINUTE)
    Jobs(site.client).redrive(queue="jobs", to="other")
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True]
    other.settle([{"id": other.claim()["id"], **outcome}])
    site.wait(MINUTE)
    assert site.at_pagerduty() == is_open


@pytest.mark.parametrize("succeeds", [0, 1])
@pytest.mark.parametrize("members", [[{"filter": "error:KeyError"}, {"filter": "error:CardError"}], [{}],
                                     [{"patch": [{"op": "set", "path": "header.fixed", "value": 1}]}]], ids=["two jobs", "one job", "patched"])
def test_a_success_in_another_queue_ends_only_the_incident_of_its_letter(start, members, succeeds):
    site = Pager(start, *DURABLE, objectives=NO_DEATHS)
    other = site.client.queue("other")
    other.put()
    for outcome in DIE, CARD_ERROR:
        site.process([outcome])
        calm_down(site)
    site.wait(2 * DAY)
    jobs = Jobs(site.client)
    for job in members:
        jobs.read_sent(jobs.redrive(queue="jobs", to="other", sample=0, **job))
    messages = [other.claim() for _ in range(2)]
    site.restart()
    other.settle([{"id": messages[succeeds]["id"], **SUCCEED}])
    site.wait(2)
    assert site.at_pagerduty() == [succeeds != 0, succeeds != 1]


def test_a_letter_that_waits_in_another_queue_keeps_its_incident_until_it_is_discarded(start):
    site = Pager(start, objectives=NO_DEATHS)
    site.client.queue("other").put()
    [letter] = site.process([DIE])
    site.wait(MINUTE)
    Jobs(site.client).redrive(queue="jobs", to="other")
    eventually(lambda: site.queue.info()["dead_letters"] == 0)
    assert site.wait(3 * DAY) == "failing"
    assert site.client.delete(f"/queues/other/messages/{letter}").status < 300
    assert site.wait(MINUTE) == "healthy" and site.at_pagerduty() == [False]


def test_letters_that_die_again_after_their_incident_are_new_deaths(start):
    site = Pager(start, objectives={"dead_share": 0.1})
    letters = site.process([DIE] * 20)
    calm_down(site)
    site.client.change_group(site.incidents()[0]["cause"], state="resolved")
    site.wait(MINUTE)
    for letter in letters:
        site.queue.replay(letter)
    site.settle(site.claim(20), [DIE] * 20)
    assert site.wait(MINUTE) == "failing" and site.at_pagerduty() == [False, True]


def test_a_queue_is_failing_while_its_dying_incident_is_active(start):
    site = Pager(start, objectives={"dead_share": 0.1})
    letters = site.process([DIE] * 30)
    site.wait(MINUTE)
    for letter in letters[:25]:
        site.queue.discard(letter)
    assert site.wait(10 * MINUTE) == "failing" and site.figures()["excess"] == 0 and site.at_pagerduty() == [True]


def test_a_surge_pages_during_a_trickle(start):
    site = Pager(start, *DURABLE, objectives=NO_DEATHS)
    for _ in range(6):
        site.process([DIE, DIE, SUCCEED])
        site.wait(10 * MINUTE)
        site.restart()
    site.process([DIE] * 19)
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True]
    site.process([DIE])
    site.wait(MINUTE)
    assert site.at_pagerduty() == [True, True] and site.summaries()[1].endswith("jobs: 20 messages have died (objective: 0%)")


@pytest.mark.parametrize("end", ["resolved", "a day"])
def test_an_acknowledged_cause_pages_once_for_all_its_bursts(start, end):
    def burst():
        site.process([DIE] * 30)
        site.wait(MINUTE)

    def recover():
        site.process([SUCCEED] * 300)
        site.wait(2 * HOUR)

    site = Pager(start, *DURABLE, objectives={"dead_share": 0.1})
    burst()
    key = site.incidents()[0]["cause"]
    assert f"`nixie group {key} --ack`" in site.documents()[0]["summary"]
    assert site.client.patch(f"/groups/{key}", {"state": "acknowledged"}).status == 200
    for _ in range(2):
        recover()
        assert site.restart() == "failing"
        burst()
    recover()
    assert site.at_pagerduty() == [True] and "--ack" not in site.incidents()[0]["next_step"]
    if end == "resolved":
        assert site.client.patch(f"/groups/{key}", {"state": "resolved"}).status == 200
    assert site.wait(MINUTE if end == "resolved" else 18 * HOUR) == "healthy"
    burst()
    assert site.at_pagerduty() == ([False, True] if end == "resolved" else [True])  # the page outlasts the acknowledgement


def test_a_letter_from_before_the_objective_counts_once_it_dies_again(start):
    site = Pager(start)
    [letter] = site.process([DIE])
    site.wait(HOUR)
    site.queue.put(objectives=NO_DEATHS, alerts=[PAGERDUTY])
    site.queue.replay(letter)
    site.settle(site.claim(), [DIE])
    assert site.wait(MINUTE) == "failing" and site.at_pagerduty() == [True]


def test_an_undone_discard_of_old_letters_is_no_harm_where_deaths_are_tolerated(start):
    site = Pager(start, objectives={"dead_share": 0.1})
    letters = site.process([DIE] * 12 + [SUCCEED] * 200)[:12]
    site.wait(HOUR)
    for letter in letters:
        site.queue.discard(letter)
        site.queue.undiscard(letter)
    assert site.wait(MINUTE) == "healthy" and site.raised() == []


@pytest.mark.parametrize("policy", [{}, {"retention": {"dead_seconds": 1}}], ids=["kept", "removed"])
def test_a_letter_that_dies_in_another_queue_counts_for_a_day(start, policy):
    site = Pager(start, objectives=NO_DEATHS)
    other, jobs = site.client.queue("other"), Jobs(site.client)
    other.put(**policy)
    site.process([DIE])
    site.wait(MINUTE)
    jobs.read_sent(jobs.redrive(queue="jobs", to="other"))
    other.settle([{"id": other.claim()["id"], **DIE}])
    for _ in range(3):
        assert site.wait(HOUR) == "failing"
    assert site.wait(DAY) == "healthy"


def test_an_undone_discard_pages_again(start):
    site = Pager(start, objectives=NO_DEATHS)
    [letter] = site.process([DIE])
    site.wait(HOUR)
    site.queue.discard(letter)
    site.wait(MINUTE)
    site.queue.undiscard(letter)
    assert site.wait(MINUTE) == "failing" and site.at_pagerduty() == [False, True]


def test_a_letter_that_gets_another_cause_keeps_its_incident_open(start):
    site = Pager(start, objectives=NO_DEATHS)
    site.process([{**DIE, "error": "no rate for zloty"}])
    site.wait(MINUTE)
    assert site.client.patch("/queues/jobs", {"mask": ["error"]}).status == 200
    site.wait(10 * MINUTE)
    assert site.wait(MINUTE) == "failing" and site.at_pagerduty() == [True] and "zloty" not in str(site.incidents())


def test_errors_within_five_minutes_share_a_page(start):
    site = Pager(start, objectives=NO_DEATHS)
    [first] = site.process([DIE])
    site.wait(4 * MINUTE)
    [second] = site.process([CARD_ERROR])
    site.wait(MINUTE)
    site.queue.discard(first)
    site.wait(MINUTE)
    assert len(site.summaries()) == 1 and site.at_pagerduty() == [True]
    site.queue.discard(second)
    site.wait(2)
    assert len(site.summaries()) == 2 and site.at_pagerduty() == [False]


@pytest.mark.parametrize("delay", [10, 3 * MINUTE, 10 * MINUTE])
def test_an_error_that_is_reported_late_opens_no_incident(start, delay):
    site = Pager(start, objectives=NO_DEATHS)
    for seconds in delay, 10, 10:
        [letter] = site.process([{"action": "fail", "permanent": True}])
        site.wait(seconds)
        report(site, letter)
        site.wait(10 * MINUTE)
    [incident] = site.incidents()
    assert (incident["error"], incident["letters"], site.at_pagerduty()) == ("KeyError: rate", 3, [True])


def test_old_incidents_merge_without_a_recovery(start):
    site = Pager(start, objectives=NO_DEATHS)
    for _ in range(20):
        site.process([DIE])
        calm_down(site)
    assert [document["state"] for document in site.documents()] == ["failing"] * 20
    assert [incident["letters"] for incident in site.incidents()] == [5] + [1] * 15
    assert site.at_pagerduty() == [True] + [False] * 4 + [True] * 15


@pytest.mark.parametrize("has_retry", [False] * 20 + [True])
def test_an_acknowledged_failure_survives_a_kill(start, has_retry):
    """Repeated, because only in some runs the batch with the acknowledgement leaves before the queue's review."""
    site = Pager(start, *DURABLE, objectives=NO_DEATHS, schedules=[YEARLY])
    run_schedule(site, "closing")
    [message] = site.claim()
    report(site, message["id"])
    if has_retry:
        site.queue.enqueue(message["payload"], headers=message["headers"])
    site.settle([message], [SUCCEED])
    site.restart()
    site.wait(20)
    site.wait(MINUTE)
    assert site.kinds() == ([] if has_retry else ["schedule", "dying"])


def test_a_failure_without_a_letter_ends_after_a_day_and_hides_nothing(start):
    site = Pager(start)
    site.process([CARD_ERROR])
    site.wait(HOUR)
    site.queue.put(objectives=NO_DEATHS, alerts=[WEBHOOK, PAGERDUTY])
    for _ in range(2):
        site.send()
        [message] = site.claim()
        report(site, message["id"])
        site.settle([message], [SUCCEED])
        site.wait(20)
        calm_down(site)
    assert site.at_pagerduty() == [True, True] and "a day has passed" in site.incidents()[0]["ends_when"]
    assert site.wait(DAY) == "healthy" and site.at_pagerduty() == [False, False]


# -- silence ----------------------------------------------------------------------------------------------------------------


def test_silence_counts_from_the_declaration_and_across_restarts(start):
    site = Pager(start)
    site.wait(DAY)
    site.queue.put(objectives={"success_seconds": HOUR}, alerts=[WEBHOOK, PAGERDUTY, *ALERTS])
    for _ in range(2):
        site.wait(HOUR - 2)
        assert site.restart() == "healthy"
        assert site.wait(2) == "stalled" and site.reason() == "no message has succeeded for 1h00m (objective: 1h00m)"
        assert site.figures()["missed"] == ["success_seconds"]
        site.wait(HOUR)
        site.process([SUCCEED])
        assert site.wait(0) == "healthy"
        site.wait(2)
        site.process([SUCCEED])
        site.wait(58)
        site.process([SUCCEED])
    assert [document["state"] for document in site.documents()] == ["stalled", "healthy"] * 2
    assert site.at_pagerduty() == [False] * 4  # also from `unhealthy`


def test_the_default_expects_successes_only_of_work_queues(start):
    site = Pager(start, *FLAGS, *default_objectives(success_seconds="1h"))
    site.client.queue("letters").put(role="dead_letters")
    site.wait(HOUR)
    site.wait(DAY)
    queues = site.client.get("/queues").json["queues"]
    assert len(queues) == 3 and [q["queue"] for q in queues if "incidents" in q["health"]] == ["jobs"]


# -- schedules --------------------------------------------------------------------------------------------------------------


def test_a_dead_run_pages_each_time_without_objectives(start):
    site = Pager(start, *DURABLE, schedules=[HOURLY])
    for outcome in DIE, DIE, SUCCEED, DIE:
        site.wait(HOUR)
        site.settle(site.claim(), [outcome])
        if outcome is SUCCEED:
            site.client.change_group(site.queue.groups()[0]["key"], state="resolved")
        site.restart()
        site.wait(0)
    assert site.at_pagerduty() == [False, True]
    assert site.summaries()[1] == 'jobs has recovered from the broken schedule "hourly"; 2 dead letters remain'


def test_a_dead_run_waits_for_the_runs_that_can_still_meet_the_objective(start):
    site = Pager(start, *DURABLE, objectives={"finish_seconds": 12 * MINUTE}, schedules=[{**HOURLY, "cron": "*/5 * * * *"}])
    for outcome in DIE, DIE, SUCCEED, DIE, DIE, DIE:
        assert site.raised() == []
        site.wait(5 * MINUTE)
        site.settle(site.claim(), [outcome])
        site.restart()
    assert site.at_pagerduty() == [True]


def test_a_dead_run_pages_when_the_next_one_is_not_taken_in_time(start):
    site = Pager(start, objectives={"finish_seconds": 12 * MINUTE}, schedules=[{**HOURLY, "cron": "*/5 * * * *"}])
    site.wait(5 * MINUTE)
    site.settle(site.claim(), [DIE])
    site.wait(12 * MINUTE - 2)
    assert site.raised() == []
    site.wait(2)
    assert site.kinds() == ["schedule"]


@pytest.mark.parametrize("delay", [700, 10], ids=["awaits its retry", "awaits a worker"])
def test_one_failed_run_is_one_page(start, delay):
    site = Pager(start, objectives={**TEN_MINUTES, **NO_DEATHS}, schedules=[HOURLY], backoff=backoff(delay))
    site.wait(HOUR)
    site.settle(site.claim(), [FAIL])
    site.wait(600)
    site.wait(100)
    site.settle(site.claim(), [DIE])
    site.wait(MINUTE)
    assert site.kinds() == ["late", "schedule", "dying"] and site.at_pagerduty() == [True] and len(site.summaries()) == 1


def postpone(site):
    site.settle(site.claim(), [{"action": "release", "delay_seconds": DAY}])


@pytest.mark.parametrize("policy, hold_up, why", [
    ({"schedules": [{**HOURLY, "skip_if_unfinished": True}]}, postpone, "is unfinished"),
    ({"schedules": [{**HOURLY, "cron": "* * * * *"}], "max_messages": 1}, None, "has no room for the run"),
], ids=["skipped", "refused"])
def test_a_due_time_needs_a_success(start, policy, hold_up, why):
    site = Pager(start, objectives={"finish_seconds": 2 * HOUR}, **policy)
    if hold_up is None:
        site.send(delay_seconds=DAY)
        site.wait(MINUTE)
    else:
        site.wait(HOUR)
        hold_up(site)
    for _ in range(7):
        site.wait(15 * MINUTE)
    assert site.wait(15 * MINUTE - 2) == site.restart() == "healthy"
    assert site.wait(2) == site.restart() == "degraded" and site.at_pagerduty() == [True]
    assert site.summaries()[0].startswith('jobs: schedule "hourly" has been due for 2h00m without a successful run') and why in site.reason()
    assert site.client.post("/queues/jobs/schedules/hourly/pause", {}).status == 200
    assert site.wait(DAY // 2) == "healthy" and site.at_pagerduty() == [False]


def test_a_due_time_that_was_missed_without_a_server_needs_a_success(start):
    site = Pager(start, objectives={"finish_seconds": 30 * MINUTE}, schedules=[HOURLY])
    site.wait(3 * HOUR + MINUTE)
    assert "has been due for 2h01m" in site.summaries()[0]
    site.settle(site.claim(), [SUCCEED])
    site.wait(2)
    assert site.at_pagerduty() == [False]


def test_a_slow_run_answers_for_the_times_that_it_made_the_schedule_skip(start):
    site = Pager(start, objectives=TEN_MINUTES, schedules=[{**HOURLY, "cron": "*/5 * * * *", "skip_if_unfinished": True}])
    site.wait(5 * MINUTE)
    for _ in range(4):
        running = site.claim()
        site.wait(8 * MINUTE)
        site.settle(running, [SUCCEED])
        site.wait(2 * MINUTE)
    assert site.raised() == []


# -- delivery ---------------------------------------------------------------------------------------------------------------


def test_a_snooze_postpones_a_page_and_a_repetition_joins_it(start):
    site = Pager(start, objectives=NO_DEATHS, alerts=[{**WEBHOOK, "repeat_seconds": HOUR}, PAGERDUTY])
    assert site.client.post("/queues/jobs/alerts/snooze", {"seconds": HOUR}).status < 300
    site.process([DIE])
    site.wait(HOUR - 2)
    assert site.raised() == [] and site.kinds() == ["dying"]
    site.wait(2)
    site.wait(HOUR)
    assert len(site.summaries()) == 2 and site.at_pagerduty() == [True]


@pytest.mark.parametrize("has_letters", [False, True])
def test_incidents_that_end_within_a_snooze_page_once_if_their_letters_remain(start, has_letters):
    site = Pager(start, objectives={"dead_share": 0.05})
    assert site.client.post("/queues/jobs/alerts/snooze", {"seconds": DAY}).status < 300
    letters = []
    for _ in range(2):
        letters += site.process([DIE] * 30)
        site.wait(MINUTE)
        assert site.kinds() == ["dying"]
        site.process([SUCCEED] * 10)
        calm_down(site)
        if not has_letters:
            for letter in letters[-30:]:
                site.queue.discard({"id": letter})
        else:
            site.client.change_group(site.queue.groups()[0]["key"], state="resolved")
        site.wait(HOUR)
        assert site.kinds() == []
    assert site.raised() == []
    site.wait(DAY - site.seconds)
    report = "jobs had an incident during its snooze: KeyError: rate; 60 dead letters remain"
    assert (site.summaries(), site.at_pagerduty()) == (([report], [True]) if has_letters else ([], []))
    site.wait(15 * MINUTE)
    assert site.at_pagerduty() == [False] * has_letters


def test_a_page_that_died_undelivered_is_raised_again_while_its_incident_is_open(start):
    def kill_pages():
        alerts = site.client.queue("nixie.alerts")
        for _ in range(2):
            alerts.fail(alerts.claim(), permanent=True)

    site = Pager(start, *DURABLE, objectives=NO_DEATHS)
    [letter] = site.process([DIE])
    site.wait(MINUTE)
    site.wait(2 * HOUR)
    assert len(site.raised()) == 2
    site.restart()
    kill_pages()
    site.wait(2)
    assert len(site.raised()) == 4 and site.at_pagerduty() == [True]
    kill_pages()
    site.wait(HOUR - 10)
    assert len(site.raised()) == 4
    site.queue.discard(letter)
    site.wait(2)
    assert [document["state"] for document in site.documents()] == ["failing", "failing", "healthy"]


@pytest.mark.parametrize("shares, pages", [(False, 3), (True, 2)])
def test_queues_can_share_the_page_of_an_error(start, shares, pages):
    site = Pager(start)
    for name, error in ("a", "rate"), ("b", "rate"), ("c", "currency"):
        queue = site.client.queue(name)
        queue.put(objectives=NO_DEATHS, alerts=[{**PAGERDUTY, "share_incidents": shares}])
        queue.enqueue()
        queue.fail(queue.claim(), permanent=True, error_class="KeyError", error=error)
    site.wait(MINUTE)
    Jobs(site.client).discard(queue="a", why="other")
    site.wait(2)
    assert site.at_pagerduty() == [shares] + [True] * (pages - 1)


# -- the alert `unhealthy` --------------------------------------------------------------------------------------------------


UNHEALTHY = [{**WEBHOOK, "kind": "unhealthy"}]


def unhealthy_alerts(site):
    return [document["summary"] for document in site.documents("unhealthy")]


def test_unhealthy_reports_each_incident_once_and_leads_with_no_error_that_has_stopped(start):
    site = Pager(start, objectives={**TEN_MINUTES, **NO_DEATHS}, alerts=UNHEALTHY)
    for _ in range(2):
        site.process([DIE, SUCCEED])
        calm_down(site)
        site.wait(HOUR)
    for _ in range(2):
        site.send()
        hung = site.claim()
        site.wait(600)
        calm_down(site)
        site.settle(hung, [SUCCEED])
        calm_down(site)
    assert [summary.startswith("KeyError") for summary in unhealthy_alerts(site)] == [True, True, False, False]


def test_unhealthy_reports_a_small_error_beside_a_large_one(start):
    site = Pager(start, objectives={"dead_share": 0.01}, alerts=UNHEALTHY)
    site.process([DIE] * 1000)
    site.wait(HOUR)
    site.process([CARD_ERROR] * 12 + [SUCCEED] * 60)
    site.wait(MINUTE)
    assert [summary.partition(":")[0] for summary in unhealthy_alerts(site)] == ["KeyError", "CardError"]
    assert site.reason().endswith("CardError: declined")


def test_unhealthy_reports_a_late_run_once(start):
    site = Pager(start, objectives=TEN_MINUTES, schedules=[HOURLY], alerts=UNHEALTHY)
    for _ in range(12):
        site.wait(10 * MINUTE)
    assert site.kinds() == ["late", "schedule"] and len(unhealthy_alerts(site)) == 1
