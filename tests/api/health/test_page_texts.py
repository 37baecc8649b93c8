"""A page of the alert `objective` names the cause and the next step."""
import pytest

from lib.observe import eventually
from lib.on_call import DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.pager import WEBHOOK, Pager
from lib.triage import NO_ERROR, Triage

TEN_MINUTES = {"finish_seconds": 600}
LATE = "jobs: a message has been due for 10m00s (objective: 10m00s), and "
BACKOFF = {"kind": "fixed", "base_seconds": 5, "jitter": "none"}


def only_page(site):
    """Its summary, which ends with the next step of its incident."""
    [page] = site.documents()
    assert page["summary"].endswith(". Next: " + page["incident"]["next_step"])
    assert page["incident"]["next_step"] == site.incidents()[0]["next_step"]
    return page["summary"]


def test_no_workers(start):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send(5)
    site.wait(600)
    assert only_page(site) == LATE + "no worker asks for work. Next: start the queue's workers"


def test_a_pause(start):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send(5)
    assert site.client.post("/queues/jobs/pause", {}).status == 200
    site.wait(600)
    assert only_page(site) == LATE + "the queue is paused. Next: resume the queue with `nixie resume jobs`"


def test_too_few_workers(start):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send(50)
    for _ in range(20):
        running = site.claim()
        site.wait(30)
        site.settle(running, [SUCCEED])
    assert only_page(site) == LATE + "the workers have not caught up with the backlog. Next: add workers, because there are too few for this load"


def test_a_worker_that_has_just_taken_a_late_message_is_not_blamed(start):
    site = Pager(start, objectives=TEN_MINUTES)
    site.send()
    site.wait(570)
    site.claim(worker="web-3:17")
    site.wait(30)
    assert only_page(site).startswith(LATE + "the workers have not caught up")


def test_one_failure_in_a_backlog_is_no_outage(start):
    site = Pager(start, objectives=TEN_MINUTES, backoff=BACKOFF)
    site.send(50)
    site.wait(540)
    site.settle(site.claim(2), [FAIL, SUCCEED])
    site.wait(30)
    site.claim()
    site.wait(30)
    assert only_page(site).startswith(LATE + "the workers have not caught up")


@pytest.mark.parametrize("others", [0, 5], ids=["alone", "before a backlog"])
@pytest.mark.parametrize("first_fails", [False, True], ids=["first attempt", "retry"])
def test_a_worker_that_holds_a_message(start, first_fails, others):
    site = Pager(start, "--outbound", "off", objectives=TEN_MINUTES, backoff=BACKOFF)
    site.send(1 + others)
    if first_fails:
        site.settle(site.claim(), [FAIL])
    site.wait(10)
    [message] = site.claim(worker="web-3:17")
    site.wait(580)
    site.settle([message], [{"action": "extend"}])
    site.restart()
    site.wait(10)
    assert only_page(site).startswith(LATE + f'worker "web-3:17" has not finished message {message["id"]}. Next: check that worker')


@pytest.mark.parametrize("policy", [{"protect": True}, {"breaker": {}}, {}], ids=["protect", "breaker", "plain"])
def test_an_outage(start, policy):
    site = Pager(start, objectives=TEN_MINUTES, max_retries=200, backoff=BACKOFF, **policy)
    for _ in range(60):
        site.send(10)
        for worker in "a:1", "b:1":
            messages = site.claim(3, worker=worker)
            site.settle(messages, [FAIL] * len(messages))
        site.wait(10)
    key = site.incidents()[0]["cause"]
    page = only_page(site)
    assert page.startswith("KeyError: rate - " + LATE) and page.endswith(f"Next: fix the error, which `nixie group {key}` shows")
    assert [cause["key"] for cause in site.documents()[0]["causes"]] == [key]


def test_the_only_worker_is_not_compared_with_others(start):
    site = Pager(start, protect=True, max_retries=200, backoff=BACKOFF)
    reasons = set()
    for _ in range(60):
        site.send(3)
        messages = site.claim(3, worker="a:1")
        site.settle(messages, [FAIL] * len(messages))
        state = site.wait(5)
        reasons.add(site.reason())
    assert state == "failing" and not [reason for reason in reasons if "than the others" in reason]


@pytest.mark.parametrize("downtime, reason", [(HOUR, "it became late while the server was not running"),
                                              (9 * MINUTE, "the workers have not caught up with the backlog")], ids=["long", "short"])
def test_a_downtime_is_not_blamed_on_the_leases_that_it_has_ended(start, downtime, reason):
    site = Pager(start, "--outbound", "off", objectives=TEN_MINUTES, lease_seconds=30, backoff=BACKOFF)
    site.send(40)
    site.claim(20)
    site.seconds += downtime
    site.restart()
    for _ in range(3):
        site.wait(20)
        site.settle(running := site.claim(), [SUCCEED] * len(running))
    [page] = site.documents()
    assert page["summary"].startswith("jobs: ") and reason in page["summary"] and page["causes"] == []


def test_a_downtime_hides_no_error(start):
    site = Pager(start, "--outbound", "off", objectives=TEN_MINUTES, backoff={**BACKOFF, "base_seconds": 3000})
    site.send()
    site.settle(site.claim(), [FAIL])
    site.seconds += 600
    site.restart()
    eventually(lambda: site.incidents()[0].get("error") == "KeyError: rate")
    assert site.incidents()[0]["summary"].endswith("it is still being retried")


def die_in(function):
    return {**DIE, "detail": f'Traceback (most recent call last):\n  File "/app/shop.py", line 9, in {function}\n    run()\nKeyError: rate\n'}


def test_deaths_lead_with_their_largest_cause(start):
    site = Pager(start, objectives={"dead_share": 0})
    site.process([die_in("ship")] + [die_in("convert")] * 5 + [die_in("bill")])
    site.wait(MINUTE)
    [page] = site.documents()
    assert "convert" in page["causes"][0]["culprit"] and page["causes"][0]["key"] in only_page(site)


def test_a_postponed_page_leads_with_its_largest_error(start):
    site = Pager(start, objectives={"dead_share": 0})
    assert site.client.post("/queues/jobs/alerts/snooze", {"seconds": 10 * MINUTE}).status < 300
    site.process([DIE])
    site.wait(MINUTE)
    site.process([{**DIE, "error_class": "CardError"}] * 5)
    site.wait(10 * MINUTE)
    assert site.summaries() == ["CardError: rate - jobs: 5 messages have died (objective: 0%); this page has 1 more error"]


def test_deaths_without_an_error_are_not_blamed_on_one(start):
    site = Triage(start)
    site.burst(outcome=NO_ERROR)
    [page] = site.documents()
    assert page["incident"]["next_step"].startswith(f"find out why they died with `nixie group {site.key('')}`, and redrive")


@pytest.mark.parametrize("name, headers", [("jobs.parking-lot", {}), ("rejects", {"x-exception-message": "no rate"})])
def test_a_parking_lot_needs_a_declaration_instead_of_workers(start, name, headers):
    site = Pager(start)
    lot = site.client.queue(name)
    lot.put(objectives=TEN_MINUTES, alerts=[WEBHOOK])
    lot.enqueue(headers=headers)
    site.wait(600)
    [page] = site.documents()
    assert page["summary"].endswith(f"declare that with `nixie queues {name} --set error_queue=true --adopt`")
    [fix] = [finding["fix"] for finding in site.client.get("/doctor").json["findings"] if finding["code"] == "D132"]
    assert "error_queue" in fix
