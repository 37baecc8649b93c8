"""Retries are suspended while many new messages fail, and resumed when the queue works again."""
import itertools

import pytest

from lib.crew import Crew
from lib.guards import fail_next, fill

ONE_SECOND = {"kind": "fixed", "base_seconds": 1, "jitter": "none"}
NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


def after_healthy_traffic(world, **policy):
    queue = world.queue(protect=True, **{"backoff": ONE_SECOND, **policy})
    crew = Crew(world, queue, "a", slots=20)
    crew.work(10, *["good"] * 5)
    return queue, crew


def mix(good, bad):
    return ["good"] * good + ["bad"] * bad


def recover(crew):
    crew.succeeds = lambda *_: True
    crew.work(30)


@pytest.mark.parametrize("policy, traffic", [({}, mix(1, 4)), ({"outage_share": 0.1}, mix(4, 1)), ({"max_deliveries": 3}, mix(1, 4))])
def test_a_partial_outage_kills_nothing_and_needs_few_calls(world, policy, traffic):
    queue, crew = after_healthy_traffic(world, **policy)
    crew.work(60, *traffic)
    failing = 60 * traffic.count("bad")
    assert queue.counts()["dead"] == 0 and len(crew.attempts_of(payload="bad")) < failing + 40
    assert queue.info()["suspended"] > failing - 15 and queue.counts()["succeeded"] == 50 + 59 * traffic.count("good")
    assert queue.info()["slowdown"]["summary"].startswith("retries are suspended: many new messages have failed since")
    recover(crew)
    assert queue.counts()["succeeded"] == 350 and "slowdown" not in queue.info()


@pytest.mark.parametrize("policy, traffic", [({}, mix(4, 1)), ({"outage_share": 1}, mix(1, 4))])
def test_below_the_share_bad_messages_die_promptly(world, policy, traffic):
    queue, crew = after_healthy_traffic(world, **policy)
    crew.work(20, *traffic)
    crew.work(8, "good")
    bad = 20 * traffic.count("bad")
    assert queue.counts()["dead"] == bad and len(crew.attempts_of(payload="bad")) <= 3.5 * bad


def test_a_flood_dies_after_outage_seconds_with_its_declared_attempts(world):
    queue, crew = after_healthy_traffic(world, outage_seconds=40)
    crew.work(39, *mix(1, 4))
    assert queue.counts()["dead"] == 0
    crew.work(50)
    assert {letter["retry_count"] for letter in queue.all(status="dead")} == {3} and queue.counts()["dead"] == 39 * 4


def in_outage(world, **policy):
    queue, crew = after_healthy_traffic(world, **policy)
    crew.work(10, *mix(0, 5))
    crew.rest(2)
    assert queue.info()["suspended"] >= 48
    return queue, crew


@pytest.mark.parametrize("change", [{"protect": False}, {"outage_seconds": 1}, None])
def test_a_new_policy_or_an_operator_resumes_them(world, change):
    queue, _ = in_outage(world)
    if change:
        queue.put(**{"protect": True, **change})
    else:
        queue.resume()
    world.wait(1)
    assert "suspended" not in queue.info() and queue.counts()["ready"] == 50


def test_they_are_suspended_again_after_a_restart(world):
    queue, crew = in_outage(world, backoff=NO_BACKOFF)
    world.client.close()
    world.server.restart(kill=True)
    world.wait(1)
    assert queue.counts()["ready"] == 1
    recover(crew)
    assert queue.counts()["succeeded"] == 100


def test_a_restart_during_the_outage_of_a_key_kills_nothing(world):
    queue, crew = after_healthy_traffic(world, max_retries=2)
    traffic = [{"payload": "bad", "key": "t"}, *["good"] * 4]
    crew.work(1, *traffic * 3)
    crew.work(14, *traffic)
    for _ in range(2):
        crew.rest(0)
        world.client.close()
        world.server.restart(kill=True)
        crew.work(8, *["good"] * 4)
        crew.work(8, *traffic)
    assert queue.counts()["dead"] == 0
    assert max(message["deliveries"] for message in queue.all(status="pending")) <= 7


def test_overdue_retries_take_turns_in_an_outage(world):
    queue = world.queue(protect=True, outage_seconds=30, backoff=ONE_SECOND)
    fill(queue, 60)
    crew = Crew(world, queue, "a", slots=20, succeeds=lambda *_: False)
    crew.work(200)
    assert len(crew.attempts) >= 90 and queue.counts()["dead"] == 0
    assert max(message["deliveries"] for message in crew.attempts_of()) == 2


@pytest.mark.parametrize("restarts", [0, 1, 3])
@pytest.mark.parametrize("key", [None, "tenant"])
def test_overdue_retries_take_turns_after_a_restart_too(world, restarts, key):
    queue = world.queue(protect=True, outage_seconds=30, max_retries=8, backoff=ONE_SECOND)
    fill(queue, 60, **({"key": key} if key else {}))
    crew = Crew(world, queue, "a", slots=20, succeeds=lambda *_: False)
    crew.work(100)
    for _ in range(restarts):
        crew.rest(0)
        world.client.close()
        world.server.restart(kill=True)
        crew.work(40)
    crew.work(60)
    assert queue.counts()["dead"] == 0
    recover(crew)
    assert queue.counts()["succeeded"] == 60


def test_a_lone_message_is_probed_every_390_seconds(world):
    queue = world.queue(protect=True, backoff=ONE_SECOND)
    queue.enqueue("good")
    runs = []
    for second in range(0, 1500, 20):
        queue.info()
        runs += [second] * len(fail_next(queue))
        world.wait(20)
    assert 390 <= max(later - earlier for earlier, later in itertools.pairwise(runs)) <= 440


@pytest.mark.parametrize("limit, dead", [(3, 1), (5, 0)])
def test_a_tight_limit_on_a_quiet_queue_loses_at_most_one_message(world, limit, dead):
    queue = world.queue(protect=True, max_deliveries=limit, backoff=ONE_SECOND)
    crew = Crew(world, queue, "a")
    for _ in range(4):
        queue.enqueue("bad")
        crew.work(40)
    assert queue.counts()["dead"] == dead


def test_they_go_behind_new_messages_but_do_not_starve(world):
    queue, _ = in_outage(world)
    queue.resume()
    world.wait(1)
    fill(queue, 100)
    assert [message["deliveries"] > 1 for message in queue.claim_many(50)].count(True) == 5


@pytest.mark.parametrize("priority, retries", [(0, 0), (9, 20)])
def test_their_priority_holds(world, priority, retries):
    queue = world.queue(protect=True, backoff=ONE_SECOND)
    fill(queue, 20, priority=priority)
    fail_next(queue, 20)
    world.wait(2)
    queue.resume()
    fill(queue, 40, priority=5)
    assert [message["deliveries"] > 1 for message in queue.claim_many(40)].count(True) == retries


def test_a_failing_tenant_does_not_take_the_probes_of_another(world):
    queue, crew = after_healthy_traffic(world)
    noisy = [{"payload": "bad", "key": "noisy"}] * 15
    crew.work(30, *noisy, "good")
    flaky = queue.enqueue("bad once", key="quiet")
    crew.succeeds = lambda _, message: message["payload"] == "good" or (message["key"] == "quiet" and message["deliveries"] > 1)
    crew.work(15, *noisy, "good")
    assert queue.read(flaky)["status"] == "succeeded" and queue.counts()["dead"] == 0


@pytest.mark.parametrize("limit, runs, dead", [(3, 3, 1), (100, 5, 0)])
def test_a_lone_message_waits_except_for_its_last_delivery(world, limit, runs, dead):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=limit, backoff=NO_BACKOFF)
    queue.enqueue("bad")
    crew = Crew(world, queue, "a")
    crew.work(90)
    assert (len(crew.attempts), queue.counts()["dead"]) == (runs, dead)


def test_the_probes_of_a_batch_with_a_delivery_limit_last_through_the_outage(world):
    queue = world.queue(protect=True, max_deliveries=3, backoff=ONE_SECOND)
    fill(queue, 20)
    crew = Crew(world, queue, "a", slots=20, succeeds=lambda *_: False)
    crew.work(120)
    recover(crew)
    crew.work(30)
    assert queue.counts()["succeeded"] == 20


def test_ordered_keys_before_their_last_delivery_resume_without_new_messages(world):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=2, order="block", backoff=ONE_SECOND)
    queue.batch([{"payload": "good", "key": key} for key in "abcd" * 5])
    crew = Crew(world, queue, "a", slots=4, succeeds=lambda *_: False)
    crew.work(25)
    assert len(crew.attempts) == 4 and queue.info()["slowdown"]["kind"] == "outage"
    crew.rest(500)
    recover(crew)
    assert queue.counts()["succeeded"] == 20


@pytest.mark.parametrize("outage, dead", [(25, 0), (100, 1)])
def test_ordered_keys_before_their_last_delivery_stall_about_as_long_as_the_outage(world, outage, dead):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=2, order="block", backoff=ONE_SECOND)
    queue.batch([{"payload": "good", "key": key} for key in "abcd" * 5])
    crew = Crew(world, queue, "a", slots=4, succeeds=lambda *_: False)
    crew.work(outage)
    recover(crew)
    crew.work(30)
    assert (queue.counts()["succeeded"], queue.counts()["dead"]) == (20 - dead, dead)


def test_a_suspended_message_leaves_a_dead_letter_before_it_expires(world):
    queue = world.queue(protect=True, ttl_seconds=100, backoff=ONE_SECOND)
    message = queue.enqueue("bad")
    Crew(world, queue, "a").work(99)
    assert queue.read(message)["reason"] == "max_retries"


def test_suspended_messages_do_not_fill_the_queue(world):
    queue, crew = after_healthy_traffic(world, max_messages=100)
    crew.work(60, *mix(1, 4))  # a refused batch would raise
    assert queue.counts()["dead"] > 150


def test_a_restarted_process_keeps_the_probes_of_its_host(world):
    queue = world.queue(protect=True)
    crew = Crew(world, queue, "good:1", "bad:1", slots=4, succeeds=lambda worker, _: worker.startswith("good"))
    crew.work(20, *["x"] * 6)
    crew.rest(0)
    fill(queue, 50)
    assert [len(queue.claim_many(10, worker=name)) for name in ("good:2", "other:1")] == [10, 10]
    assert len(queue.claim_many(10, worker="bad:2")) <= 1


def test_a_breaker_that_is_replaced_leaves_the_order_intact(world):
    queue = world.queue(breaker={"min_outcomes": 4}, max_retries=1)
    fill(queue, 60)
    for lucky_probe in (True, False):
        while message := queue.claim(worker="a"):
            queue.fail(message)
        world.wait(30)
        if lucky_probe:
            queue.succeed(queue.claim(worker="a"))
    queue.put(protect=True)
    claimed = [message["id"] for message in queue.claim_many(20, worker="a")]
    assert claimed == sorted(claimed) and len(claimed) == 20


def test_a_few_successes_of_a_failing_key_do_not_convict_its_other_messages(world):
    queue, crew = after_healthy_traffic(world)
    for second in range(30):
        crew.work(1, *({"payload": payload, "key": "t"} for payload in ["good"] * (second in (10, 20)) + ["bad"] * 3), *["good"] * 9)
    assert queue.counts()["dead"] == 0


def test_a_last_delivery_prefers_a_worker_that_has_succeeded(world):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=2, backoff=ONE_SECOND)
    fill(queue, 2)
    queue.fail(queue.claim(worker="broken-1"))
    queue.succeed(queue.claim(worker="healthy"))
    world.wait(1)
    assert queue.claim(worker="broken-2") is None and queue.claim(worker="healthy")


@pytest.mark.parametrize("busy_seconds, is_held", [(45, True), (61, False)])
def test_a_last_delivery_waits_a_minute_for_a_worker_that_is_busy(world, busy_seconds, is_held):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=2, lease_seconds=600, backoff=ONE_SECOND)
    fill(queue, 2)
    queue.claim(worker="healthy")
    queue.fail(queue.claim(worker="broken"))
    world.wait(busy_seconds)
    assert (queue.claim(worker="broken") is None) == is_held


@pytest.mark.parametrize("waited, is_held", [(1, True), (7, False)])
def test_a_last_delivery_briefly_avoids_a_worker_that_fails_some_new_messages(world, waited, is_held):
    queue = world.queue(protect=True, max_retries=9, max_deliveries=2, backoff=ONE_SECOND)
    fill(queue, 12)
    first, other = queue.claim(worker="canary-1"), queue.claim(worker="canary-2")
    queue.fail(other)
    queue.fail(first)
    for worker in ["canary-2", "healthy"] * 4:
        queue.succeed(queue.claim(worker=worker))
    held = queue.claim_many(2, worker="healthy")
    world.wait(waited)
    queue.succeed(held[0])
    assert (queue.claim(worker="canary-2") is None) == is_held


def test_a_killed_deployment_costs_no_attempt_and_no_wait(world):
    queue, _ = after_healthy_traffic(world, lease_seconds=10)
    fill(queue, 5)
    queue.claim_many(5, worker="a")
    for seconds in (10, 6):
        world.wait(seconds)
        queue.info()
    assert [message["retry_count"] for message in queue.claim_many(5, worker="a")] == [0] * 5
