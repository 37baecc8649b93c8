"""A work queue that keeps dropping its messages without a success is late."""
import pytest

from lib.on_call import FAIL, HOUR, MINUTE, SUCCEED
from lib.pager import WEBHOOK, Pager

CHAT = {**WEBHOOK, "kind": "unhealthy"}
EXPIRED = "were dropped without a dead letter, because their time to live expired"
LIMITS = {
    "amqp ttl": ({"protocols": {"amqp": {"arguments": {"x-message-ttl": 300_000}}}}, EXPIRED),
    "service bus": ({"ttl_seconds": 300, "protocols": {"servicebus": {}}}, EXPIRED),
    "length": ({"protocols": {"amqp": {"arguments": {"x-max-length": 1}}}},
               "were dropped without a dead letter, because the queue was at its length limit"),
}
SHORT_TTL = LIMITS["service bus"][0]


def work_queue(start, policy=SHORT_TTL, **more):
    """Its worker has finished one message."""
    site = Pager(start, "--outbound", "off", alerts=[WEBHOOK, CHAT], **{"objectives": {"finish_seconds": HOUR}, **policy, **more})
    site.process([SUCCEED])
    return site


def produce(site, minutes):
    """Sends a message every five minutes, and returns the last state."""
    for _ in range(minutes // 5):
        site.send()
        state = site.wait(5 * MINUTE)
    return state


def chat(site):
    return [document["summary"] for document in site.documents("unhealthy")]


@pytest.mark.parametrize("limit", LIMITS)
def test_it_pages_once_after_finish_seconds_of_drops(start, limit):
    policy, reason = LIMITS[limit]
    site = work_queue(start, policy)
    assert produce(site, 60) == "healthy" and site.documents() == []
    assert produce(site, 10) == "stalled" and site.figures()["missed"] == ["finish_seconds"]
    assert produce(site, 120) == "stalled"
    [page] = site.documents()
    assert page["summary"] == (f"jobs: 13 messages {reason}; that has continued for 1h00m without a success (objective: 1h00m), "
                               "and no worker asks for work. Next: start the queue's workers")
    assert page["incident"]["kind"] == "late" and page["incident"]["ends_when"] == "a message succeeds, or a worker returns"
    [warning] = chat(site)
    assert f"13 messages {reason}" in warning
    assert site.reason().startswith(f"{sum(site.queue.info()['dropped_total'].values())} messages {reason}")


def test_workers_that_only_fail_end_nothing_but_a_success_does(start):
    site = work_queue(start, backoff={"kind": "fixed", "base_seconds": HOUR})
    for _ in range(140):
        site.process([FAIL])
        site.wait(30)
    assert site.kinds() == ["late"] and site.summaries()[0].endswith("and the workers finish nothing")
    site.process([SUCCEED])
    assert site.wait(2) != "stalled" and site.incidents() == [] and len(site.documents()) == 2


def test_a_worker_that_returns_to_an_empty_queue_ends_it(start):
    site = work_queue(start)
    produce(site, 70)
    assert site.wait(10 * HOUR) == "stalled" and len(site.documents()) == len(chat(site)) == 1
    assert site.claim() == []
    assert site.wait(10 * MINUTE) == "healthy" and site.incidents() == []
    assert "has recovered" in site.summaries()[-1]
    assert produce(site, 60) == "healthy"


def test_a_return_is_noticed_after_a_short_absence_too(start):
    site = work_queue(start, ttl_seconds=2, objectives={"finish_seconds": 10})
    for _ in range(8):
        site.send()
        state = site.wait(2)
    assert state == "stalled" and site.reason().endswith("no worker asks for work")
    site.claim()
    assert site.wait(2) == "healthy" and site.incidents() == []


def test_restarts_of_a_worker_that_finishes_nothing_hide_no_stall(start):
    site = work_queue(start, lease_seconds=30, max_retries=100)
    for _ in range(6):
        produce(site, 50)
        site.send()
        assert site.claim()
        site.wait(2)
    assert site.kinds() == ["late"] and len(site.documents()) == 1
    site.wait(HOUR)
    site.wait(HOUR)
    assert site.claim() == [] and site.wait(2) != "stalled" and site.incidents() == []


def test_a_worker_that_polls_a_paused_queue_ends_nothing(start):
    site = work_queue(start)
    site.queue.pause()
    for _ in range(14):
        site.claim()
        state = produce(site, 5)
    assert state == "stalled"
    assert site.documents()[0]["summary"].endswith("the queue is paused. Next: resume the queue with `nixie resume jobs`")


def test_drops_between_successes_are_no_stall(start):
    site = work_queue(start)
    for _ in range(4):
        assert produce(site, 50) == "healthy"
        site.process([SUCCEED])
    assert site.documents() == []


def test_one_burst_is_no_stall(start):
    site = work_queue(start)
    site.send(100)
    site.wait(5 * MINUTE)
    assert site.wait(10 * HOUR) == "healthy" and site.queue.info()["dropped_total"] == {"expired": 100, "max_length": 0}


def test_a_queue_that_has_never_had_a_consumer_is_exempt_until_one_asks(start):
    site = Pager(start, objectives={"finish_seconds": HOUR}, **SHORT_TTL)
    assert produce(site, 120) == "healthy"
    site.claim()
    assert produce(site, 70) == "stalled"


@pytest.mark.parametrize("policy", [{"role": "dead_letters"}, {"role": "delay"}, {"objectives": {"dead_share": 0}}])
def test_other_roles_and_queues_without_the_objective_are_exempt(start, policy):
    site = work_queue(start, **policy)
    assert produce(site, 120) == "healthy" and site.documents() == []


def test_a_restart_neither_delays_nor_repeats_the_page(start):
    site = work_queue(start)
    produce(site, 40)
    site.restart()
    assert produce(site, 25) == "stalled" and site.reason().startswith("13 messages")
    assert site.restart() == "stalled"
    produce(site, 120)
    assert len(site.documents()) == len(chat(site)) == 1
    site.restart()
    site.claim()
    assert site.wait(2) == "healthy" and site.incidents() == []


def test_drops_join_the_page_of_late_messages_and_the_chat_hears_of_them(start):
    site = work_queue(start, ttl_seconds=2 * HOUR)
    produce(site, 70)
    assert len(site.documents()) == len(chat(site)) == 1 and "dropped" not in chat(site)[0]
    produce(site, 120)
    assert len(site.documents()) == 1 and EXPIRED in site.incidents()[0]["summary"]
    assert len(chat(site)) == 2 and EXPIRED in chat(site)[1]


def test_the_drops_behind_a_hung_worker_have_their_own_page(start):
    site = work_queue(start, ttl_seconds=10 * MINUTE)
    site.send()
    site.claim()
    produce(site, 120)
    assert ["has not finished message" in summary for summary in site.summaries()] == [True, False] and EXPIRED in site.summaries()[1]


def test_a_backlog_that_expires_is_no_recovery(start):
    site = work_queue(start, ttl_seconds=2 * HOUR)
    site.send(5)
    for _ in range(5):
        site.wait(HOUR)
    assert len(site.documents()) == len(chat(site)) == 1
    assert site.incidents()[0]["summary"].startswith(f"5 messages {EXPIRED}")
    site.claim()
    site.wait(2)
    site.wait(2 * MINUTE)
    assert "has recovered" in site.summaries()[-1] and "has recovered" in chat(site)[-1]
