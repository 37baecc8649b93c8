"""An open page hides no second problem, and lasts while its own messages are late."""
import pytest

from lib.observe import eventually
from lib.on_call import DAY, DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.storage import SMALL
from lib.triage import DURABLE, RECOMMENDED, SLOW_RETRIES, Triage, error


def run(site, minutes, outcomes):
    """Processes the outcomes every ten minutes."""
    for _ in range(minutes // 10):
        site.process(outcomes)
        site.wait(10 * MINUTE)


def postpone(site, seconds):
    """Postpones the waiting message after another has succeeded."""
    [waiting] = site.claim()
    site.process([SUCCEED])
    site.settle([waiting], [{"action": "release", "delay_seconds": seconds}])
    site.wait(seconds)


def page_for_one_tenant(start, **policy):
    site = Triage(start, *DURABLE, **SLOW_RETRIES, **policy)
    run(site, 90, [FAIL, SUCCEED])
    assert site.at_pagerduty() == [True]
    return site


# -- a second problem -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("restarts", [False, True])
def test_the_same_error_pages_once_however_long_it_makes_messages_late(start, restarts):
    site = page_for_one_tenant(start)
    for _ in range(4):
        run(site, 10, [FAIL, SUCCEED])
        run(site, 50, [SUCCEED])
        if restarts:
            site.restart()
    assert site.at_pagerduty() == [True] and site.kinds() == ["late"]


def test_absent_workers_page_again_and_recover_by_themselves(start):
    site = page_for_one_tenant(start)
    site.send(5)
    for _ in range(8):
        site.wait(10 * MINUTE)
    assert site.at_pagerduty() == [True, True] and site.summaries()[1].endswith("no worker asks for work")
    site.settle(site.claim(5), [SUCCEED] * 5)
    site.post("hurry", {"filter": "error:KeyError"})
    site.wait(2)
    retries = site.claim(100)
    site.settle(retries, [FAIL] + [SUCCEED] * (len(retries) - 1))
    site.wait(2)
    assert site.at_pagerduty() == [True, False]


@pytest.mark.parametrize("pauses", [False, True], ids=["absence", "pause"])
def test_a_short_stop_is_not_blamed_for_the_messages_of_a_known_error(start, pauses):
    site = page_for_one_tenant(start)
    for _ in range(3):
        site.send()
        assert not pauses or site.client.post("/queues/jobs/pause", {}).status == 200
        site.wait(11 * MINUTE)
        assert not pauses or site.client.post("/queues/jobs/resume", {}).status == 200
        site.settle(site.claim(), [SUCCEED])
        run(site, 50, [FAIL, SUCCEED])
    assert site.at_pagerduty() == [True]


def test_the_page_for_a_pause_hides_no_absent_workers(start):
    site = Triage(start)
    assert site.client.post("/queues/jobs/pause", {}).status == 200
    for turn in range(12):
        assert turn != 9 or site.client.post("/queues/jobs/resume", {}).status == 200
        site.send()
        site.wait(10 * MINUTE)
    assert [summary.rpartition(", and ")[2] for summary in site.summaries()] == ["the queue is paused", "no worker asks for work"]


@pytest.mark.parametrize("minutes, pages", [(20, 1), (50, 2)])
def test_workers_that_leave_again_page_after_30_minutes_of_successes(start, minutes, pages):
    site = Triage(start)
    for turn in range(48):
        site.send(2)
        if 24 <= turn < 24 + minutes // 5:
            site.settle(site.claim(), [SUCCEED])
        site.wait(5 * MINUTE if turn < 24 + minutes // 5 else 10 * MINUTE)
    assert site.at_pagerduty() == [True] * pages


def test_a_backlog_behind_hung_jobs_does_not_ask_for_more_workers(start):
    site = Triage(start)
    site.send()
    site.claim()
    run(site, 70, [SUCCEED])
    site.send()
    site.wait(HOUR)
    assert site.documents()[1]["summary"].endswith("the workers finish nothing. Next: check whether the workers hang or fail")


@pytest.mark.parametrize("outcome", [FAIL, DIE], ids=["late", "dying"])
def test_after_a_split_by_key_an_acknowledged_tenant_hides_no_other(start, outcome):
    def work(minutes, *broken):
        for _ in range(minutes // 10):
            site.post("messages", [{"payload": "x", "key": key} for key in ("ann", "bob", "cy")])
            messages = site.claim(3)
            site.settle(messages, [outcome if m["key"] in broken else SUCCEED for m in messages])
            site.wait(10 * MINUTE)

    site = Triage(start, **SLOW_RETRIES)
    site.send(key="ann", max_retries=1)
    site.settle(site.claim(), [outcome])
    work(180, "ann")
    site.mark(split_by="key")
    eventually(lambda: not any(cause.get("regrouping") for cause in site.queue.groups(all="yes")))
    work(30, "ann")
    site.acknowledge("key=ann", for_seconds=7 * DAY)
    work(60, "ann")
    assert site.at_pagerduty() == [True]
    work(180, "ann", "bob")
    assert site.at_pagerduty() == [True, True]


def test_too_few_workers_page_again(start):
    site = page_for_one_tenant(start)
    site.send(100)
    for _ in range(14):
        site.settle(site.claim(), [SUCCEED])
        site.wait(4 * MINUTE + 30)
        site.settle(site.claim(), [SUCCEED])
        site.wait(30)
    assert site.at_pagerduty() == [True, True] and site.summaries()[1].endswith("have not caught up with the backlog")


def test_another_error_pages_again_and_each_only_once(start):
    site = page_for_one_tenant(start)
    for _ in range(8):
        run(site, 10, [error("CardError", FAIL), SUCCEED])
        run(site, 10, [FAIL, SUCCEED])
    assert [summary.partition(":")[0] for summary in site.summaries()] == ["KeyError", "CardError"]


def test_an_outage_with_the_error_of_one_tenant_pages_again(start):
    site = page_for_one_tenant(start)
    run(site, 180, [FAIL] * 5)
    assert site.at_pagerduty() == [True, True]


@pytest.mark.parametrize("outcome, minutes", [(FAIL, 90), (DIE, 20)], ids=["late", "dying"])
@pytest.mark.parametrize("answer", [{"owner": "ann"}, {"state": "acknowledged"}], ids=str)
@pytest.mark.parametrize("calm, pages", [(20, 1), (50, 2)])
def test_a_new_outage_pages_after_30_minutes_of_successes(start, outcome, minutes, answer, calm, pages):
    site = Triage(start, *DURABLE, **{**SLOW_RETRIES, "max_retries": 2})
    run(site, minutes, [outcome] * 12)
    site.post("hurry", {"filter": "error:KeyError"})
    site.wait(2)
    retries = site.claim(1000)
    site.settle(retries, [FAIL] * len(retries))
    site.mark(**answer)
    before = len(site.at_pagerduty())
    run(site, calm, [SUCCEED] * 500)
    site.restart()
    run(site, minutes, [outcome] * 12)
    assert site.at_pagerduty() == [True] * (before + pages - 1)


# -- a blocked key ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "jobs.dlq"}}], ids=["own letters", "dead-letter queue"])
def test_a_blocked_key_pages_once_and_names_its_first_message(start, policy):
    site = Triage(start, order="park", **policy)
    site.client.queue("jobs.dlq").put()
    site.send(key="ann")
    [first] = site.claim()
    site.settle([first], [DIE])
    for _ in range(8):
        site.send(key="ann")
        run(site, 50, [SUCCEED])
    [page] = site.documents()
    assert page["summary"].startswith("KeyError: rate - ") and f"its key is blocked by message {first['id']}. " in page["summary"]
    assert site.at_pagerduty() == [True] and site.kinds() == ["late"]


def test_an_acknowledged_cause_pages_for_the_messages_that_it_blocks(start):
    site = Triage(start, order="park")
    site.send(key="ann")
    site.settle(site.claim(), [DIE])
    site.poll(2 * HOUR)
    site.acknowledge()
    site.send(key="ann")
    run(site, 70, [SUCCEED])
    assert site.at_pagerduty() == [True, True]


def test_a_backlog_of_an_ordered_queue_blames_no_message(start):
    site = Triage(start, order="block")
    for _ in range(24):
        site.send(5, key="ann")
        site.wait(4 * MINUTE + 30)
        site.settle(site.claim(), [SUCCEED])
        site.wait(30)
    assert [summary.rpartition(", and ")[2] for summary in site.summaries()] == ["the workers have not caught up with the backlog"]


# -- postponements ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("delays", [[50 * MINUTE], [7, 59 * MINUTE, 10 * MINUTE]], ids=str)
@pytest.mark.parametrize("finish", [HOUR, 6 * HOUR])
def test_short_postponements_make_a_message_late_after_a_day(start, delays, finish):
    site = Triage(start, *DURABLE, objectives={**RECOMMENDED, "finish_seconds": finish})
    site.send()
    turn = 0
    while site.seconds + delays[turn % len(delays)] < DAY:
        postpone(site, delays[turn % len(delays)])
        turn += 1
        if turn % 10 == 0:
            site.restart()
    assert site.at_pagerduty() == []
    postpone(site, DAY - site.seconds)
    postpone(site, 6 * MINUTE)
    [page] = site.documents()
    assert "message 1 keeps being postponed" in page["summary"] and "`nixie show jobs 1`" in page["summary"]
    for _ in range(5):
        postpone(site, 50 * MINUTE)
    assert site.at_pagerduty() == [True]
    site.settle(site.claim(), [SUCCEED])
    assert site.wait(2) == "healthy" and site.at_pagerduty() == [False]


def test_a_checkpoint_keeps_the_time_of_postponements(start):
    site = Triage(start, *DURABLE, *SMALL)
    site.send()
    for _ in range(20):
        postpone(site, 50 * MINUTE)
    for _ in range(25):
        site.client.queue("filler").enqueue("x" * 60000)
    eventually((site.server.data / "checkpoint").exists)
    site.restart()
    assert "and a checkpoint" in site.server.stderr()
    for _ in range(9):
        postpone(site, 50 * MINUTE)
    assert site.at_pagerduty() == [True]


def test_a_long_postponement_starts_the_day_again(start):
    site = Triage(start)
    site.send()
    for seconds in [*[50 * MINUTE] * 20, HOUR, *[50 * MINUTE] * 20]:
        postpone(site, seconds)
    assert site.at_pagerduty() == []


def test_a_page_for_an_error_hides_no_postponed_message(start):
    site = Triage(start, max_retries=100, backoff={**SLOW_RETRIES["backoff"], "base_seconds": DAY})
    site.send()
    for turn in range(30):
        [waiting] = site.claim()
        site.process([FAIL] * (turn > 20) + [SUCCEED])
        site.settle([waiting], [{"action": "release", "delay_seconds": 50 * MINUTE}])
        for _ in range(5):
            site.wait(10 * MINUTE)
    assert site.at_pagerduty() == [True, True] and "message 1 keeps being postponed" in site.summaries()[1]


# -- the present harm -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("form", ["Pool(host='{}', port=443): Max retries exceeded", "503 Service Unavailable for url: https://{}/v1"])
@pytest.mark.parametrize("hosts, shown", [(["api.crm.example"] * 12, "api.crm.example"), ([f"t{n}.crm.example" for n in range(12)], None)],
                         ids=["one host", "many"])
@pytest.mark.parametrize("outcome", [FAIL, DIE], ids=["late", "dying"])
def test_a_page_names_the_host_of_the_present_failures(start, form, hosts, shown, outcome):
    def fail_at(host):
        return {**outcome, "error_class": "ConnectionError", "error": form.format(host)}

    site = Triage(start, **SLOW_RETRIES)
    site.send(max_retries=1)
    site.settle(site.claim(), [fail_at("tenant.example")])
    run(site, 60, [SUCCEED])
    site.process([fail_at(host) for host in hosts])
    site.poll(HOUR)
    page = site.documents()[0]
    for text in page["summary"], page["causes"][0]["title"]:
        assert "tenant.example" not in text and (text.count(shown) == 1 if shown else "crm.example" not in text)
