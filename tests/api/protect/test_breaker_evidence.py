"""The circuit breaker opens for an outage, and not for retries, old attempts, one worker or one key."""
import pytest

from lib.crew import Crew
from lib.guards import fail_next, fill

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


def openings(queue):
    return (queue.info()["breaker"] or {}).get("opened_total", 0)


def state(queue):
    return queue.info()["breaker"]["state"]


def test_retries_of_bad_messages_do_not_open_it(world):
    queue = world.queue(breaker={}, max_retries=10, backoff={"kind": "fixed", "base_seconds": 2, "jitter": "none"})
    Crew(world, queue, "a", slots=20).work(35, "good", "good", "good", "good", "bad")
    assert openings(queue) == 0 and queue.counts()["succeeded"] == 34 * 4


@pytest.mark.parametrize("policy", [{}, {"order": "block"}])
def test_resent_letters_do_not_open_it(world, policy):
    queue = world.queue(breaker={"min_outcomes": 4}, max_retries=1, **policy)
    queue.batch([{"payload": "bad", "key": str(n)} for n in range(20)])
    fail_next(queue, 20, permanent=True)
    crew = Crew(world, queue, "a", slots=20)
    crew.work(2, "good")
    for letter in queue.list(status="dead"):
        queue.replay(letter)
    crew.work(3, "good")
    assert openings(queue) == 0 and queue.counts()["dead"] == 20


@pytest.mark.parametrize("expires_when", ["half_open", "closed"])
def test_attempts_from_before_do_not_reopen_it(world, expires_when):
    queue = world.queue(breaker={"min_outcomes": 4}, lease_seconds=40)
    fill(queue, 30)
    queue.claim_many(10)
    fail_next(queue, 4)
    world.wait(30)
    if expires_when == "closed":
        queue.succeed(queue.claim())
    world.wait(10)
    assert (state(queue), openings(queue)) == (expires_when, 1)


@pytest.mark.parametrize("is_known_bad", [True, False])
def test_a_failed_retry_makes_way_for_a_new_probe(world, is_known_bad):
    queue = world.queue(breaker={"min_outcomes": 2, "share": 0.6}, backoff={"kind": "fixed", "base_seconds": 5, "jitter": "none"}, max_retries=9)
    fill(queue, 9)
    fail_next(queue)
    world.wait(1)
    if is_known_bad:
        queue.succeed(queue.claim())
    queue.settle([{"id": message["id"], "lease": message["lease"], "action": "fail"} for message in queue.claim_many(9)])
    new = queue.enqueue("new")
    world.wait(30)
    assert fail_next(queue) != [new["id"]] and state(queue) == ("half_open" if is_known_bad else "open")
    world.wait(30)
    assert queue.claim()["id"] == new["id"]


@pytest.mark.parametrize("scope", ["worker", "key"])
def test_one_worker_or_key_does_not_open_it_but_an_outage_does(world, scope):
    queue = world.queue(breaker={"share": 0.2}, max_retries=1)
    crew = Crew(world, queue, "a", "b", slots=3, succeeds=lambda *_: True)
    traffic = [{"payload": "x", "key": key} for key in "aaabcd"]
    crew.work(2, *traffic)
    crew.succeeds = lambda worker, message: (worker if scope == "worker" else message["key"]) != "a"
    crew.work(15, *traffic)
    assert openings(queue) == 0
    crew.succeeds = lambda *_: False
    crew.work(10, *traffic)
    assert state(queue) == "open"


def test_it_closes_when_another_worker_shows_that_one_alone_opened_it(world):
    queue = world.queue(breaker={"min_outcomes": 4})
    fill(queue, 20)
    slow = queue.claim(worker="healthy")
    for _ in range(4):
        queue.fail(queue.claim(worker="bad"))
    assert state(queue) == "open"
    queue.succeed(slow)
    for _ in range(8):
        queue.fail(queue.claim(worker="bad"))
    assert (state(queue), openings(queue)) == ("closed", 1)


def test_a_bad_worker_that_does_not_open_it_kills_nothing_either(world):
    queue = world.queue(breaker={"min_outcomes": 8}, max_retries=3, backoff=NO_BACKOFF)
    crew = Crew(world, queue, "a", "bad", slots=1, succeeds=lambda worker, _: worker != "bad")
    fill(queue, 100)
    for _ in range(40):
        crew.work(1)
        for _ in range(2):
            crew.step("bad")
    assert openings(queue) == 0 and queue.counts()["dead"] <= 2 and 'worker "bad"' in queue.info()["slowdown"]["summary"]
    assert queue.counts()["succeeded"] == 39


def test_a_bad_worker_beside_busy_ones_is_slowed_although_most_of_its_failures_are_retries(world):
    queue = world.queue(breaker={}, max_retries=3, backoff={"kind": "fixed", "base_seconds": 2, "jitter": "none"})
    crew = Crew(world, queue, "a", "b", "bad", slots=1, succeeds=lambda *_: True)
    crew.work(10, "x", "x", "x")
    crew.succeeds = lambda worker, _: worker != "bad"
    for _ in range(50):
        crew.work(1, "x", "x", "x")
        for _ in range(5):
            crew.step("bad")
    assert openings(queue) == 0 and queue.counts()["dead"] <= 8 and 'worker "bad"' in queue.info()["slowdown"]["summary"]


def test_long_jobs_that_succeed_into_an_outage_do_not_convict_the_others(world):
    queue = world.queue(breaker={"min_outcomes": 8}, max_retries=3, backoff=NO_BACKOFF)
    fill(queue, 6)
    long_jobs = queue.claim_many(2)
    for _ in range(5):
        for message in queue.claim_many(4):
            queue.fail(message)
        world.wait(1)
        if long_jobs:
            queue.succeed(long_jobs.pop())
    assert queue.counts()["dead"] == 0


def test_failed_retries_below_its_share_use_exactly_their_attempts(world):
    queue = world.queue(breaker={}, max_retries=3, backoff=NO_BACKOFF)
    crew = Crew(world, queue, "a", "b", slots=10)
    crew.work(20, "bad", *["good"] * 9)
    crew.work(5, "good")
    assert queue.counts()["dead"] == 20 and len(crew.attempts_of(payload="bad")) == 20 * 3


def fail_two_in_five(world, breaker=None, **policy):
    """For 20 s. The first failures alone stay below the breaker's share, and all failures together exceed it."""
    queue = world.queue(breaker=breaker or {}, max_retries=3, backoff={"kind": "fixed", "base_seconds": 1, "jitter": "none"}, **policy)
    crew = Crew(world, queue, "a", "b", slots=20)
    crew.work(20, "good", "good", "good", "bad", "bad")
    return queue, crew


def test_a_dependency_that_only_some_messages_need_kills_none_after_the_share_is_reached(world):
    queue, crew = fail_two_in_five(world)
    early = queue.counts()["dead"]
    crew.work(100, "good", "good", "good", "bad", "bad")
    assert queue.counts()["succeeded"] == 119 * 3
    crew.succeeds = lambda *_: True
    crew.work(125, "good")
    assert openings(queue) == 0 and queue.counts()["dead"] == early <= 4
    assert len({message["id"] for _, _, message, is_success in crew.attempts if is_success and message["payload"] == "bad"}) == 240 - early


def test_if_it_is_a_bug_instead_the_messages_die_after_outage_seconds(world):
    queue, crew = fail_two_in_five(world, outage_seconds=120)
    early = queue.counts()["dead"]
    crew.work(95, "good", "good", "good", "bad", "bad")
    assert queue.counts()["dead"] == early <= 4
    crew.work(35, "good", "good", "good", "bad", "bad")
    assert openings(queue) == 0 and queue.counts()["dead"] >= 40 and "slowdown" not in queue.info()


@pytest.mark.parametrize("new_ones_fail", [True, False])
def test_they_are_spared_only_while_enough_new_messages_fail(world, new_ones_fail):
    queue, crew = fail_two_in_five(world, {"window_seconds": 20})
    early = queue.counts()["dead"]
    crew.work(100, "good", "good", "bad later" if new_ones_fail else "good")
    spared_deaths = [letter["payload"] for letter in queue.list(status="dead", limit=100)].count("bad")
    assert spared_deaths == (early if new_ones_fail else 40)


def a_bad_message_dies_within_a_minute(queue, crew, *traffic):
    probe = queue.enqueue("bad probe")
    crew.work(60, *traffic)
    return queue.read(probe)["status"] == "dead"


def test_the_added_attempts_do_not_spare_the_messages_of_a_smaller_bug(world):
    queue, crew = fail_two_in_five(world, {"window_seconds": 20})
    traffic = ["bad", *["good"] * 5]
    crew.work(120, *traffic)
    assert a_bad_message_dies_within_a_minute(queue, crew, *traffic)


def test_an_error_that_the_breaker_does_not_watch_keeps_no_attempt(world):
    queue, crew = fail_two_in_five(world, {"error": "Boom"})
    crew.error_classes["bad probe"] = "Other"
    assert a_bad_message_dies_within_a_minute(queue, crew, "good", "good", "good", "bad", "bad")


def test_a_message_that_crashes_its_worker_keeps_no_attempt(world):
    queue, crew = fail_two_in_five(world, lease_seconds=3)
    probe = queue.enqueue("poison")
    for _ in range(120):
        crew.work(1, "good", "good", "good", "bad", "bad")
        for held in crew.held.values():
            held[:] = [message for message in held if message["payload"] != "poison"]
    assert queue.read(probe)["status"] == "dead" and queue.counts()["dead"] <= 5


@pytest.mark.parametrize("waiting, status", [(1, "dead"), (0, "pending")])
def test_a_message_that_blocks_its_key_keeps_no_attempt(world, waiting, status):
    queue, crew = fail_two_in_five(world, order="block")
    probe = queue.enqueue("bad probe", key="k")
    for _ in range(waiting):
        queue.enqueue("good", key="k")
    crew.work(60, "good", "good", "good", "bad", "bad")
    crew.rest(0)
    assert queue.read(probe)["status"] == status


def work_on_ordered_keys(world, payloads, max_retries):
    """`payloads(second)` returns the pairs of key and payload to enqueue, for 30 s."""
    backoff = {"kind": "fixed", "base_seconds": 1, "jitter": "none"}
    queue = world.queue(breaker={"min_outcomes": 10}, order="block", max_retries=max_retries, backoff=backoff)
    crew = Crew(world, queue, "a", slots=20)
    for second in range(30):
        crew.work(1, *({"payload": payload, "key": key} for key, payload in payloads(second)))
    return queue


def test_a_partial_outage_of_ordered_keys_opens_it(world):
    queue = work_on_ordered_keys(world, lambda second: [(f"{second % 4}-{n}", "good" if n < 3 else "bad") for n in range(5)], 3)
    assert state(queue) == "open" and queue.counts()["dead"] <= 6


def test_the_retries_of_one_ordered_key_do_not_open_it(world):
    queue = work_on_ordered_keys(world, lambda second: [("a", "bad"), ("b", "good")][:2 if second % 3 == 0 else 1], 10)
    assert openings(queue) == 0 and queue.counts()["succeeded"] == 10


@pytest.mark.parametrize("limit", [{"max_messages": 120}, {"max_bytes": 360}])
def test_kept_attempts_do_not_fill_the_queue(world, limit):
    queue, crew = fail_two_in_five(world, **limit)
    crew.work(100, "good", "good", "good", "bad", "bad")  # a refused batch would raise
    assert queue.counts()["succeeded"] == 119 * 3 and queue.counts()["dead"] > 100


@pytest.mark.parametrize("ttl_seconds, waits", [(16, False), (60, True), (600, True)])
def test_a_kept_attempt_is_used_before_the_message_expires(world, ttl_seconds, waits):
    queue, crew = fail_two_in_five(world, {"window_seconds": 3600}, ttl_seconds=ttl_seconds)
    assert (queue.counts()["dead"] <= 4) == waits
    crew.work(60, "good", "good")
    for _ in range(19):
        crew.rest(28)
        crew.work(2, "good", "good")
    assert [letter["reason"] for letter in queue.list(status="dead", limit=100)] == ["max_retries"] * 40


def test_a_mask_does_not_change_which_errors_keep_an_attempt(world):
    queue, crew = fail_two_in_five(world, {"error": "*Boom"}, mask=["header.tenant"])
    crew.error_classes["bad probe"] = "no route to tenant-Boom"
    probe = queue.enqueue("bad probe", headers={"tenant": "tenant-Boom"})
    crew.work(60, "good", "good", "good", "bad", "bad")
    assert queue.read(probe)["status"] != "dead"


def test_a_late_success_does_not_close_it_in_an_outage_of_all_workers(world):
    queue = world.queue(breaker={"min_outcomes": 6})
    fill(queue, 20)
    slow = queue.claim(worker="a")
    for worker in "abcabc":
        queue.fail(queue.claim(worker=worker))
    queue.succeed(slow)
    assert state(queue) == "open"


def test_newer_messages_pass_a_long_run_of_bad_ones(world):
    queue = world.queue(breaker={"min_outcomes": 4})
    queue.batch([{"payload": payload} for payload in ["bad"] * 200 + ["good"] * 20])
    crew = Crew(world, queue, "a", slots=1)
    for _ in range(5):
        crew.work(25)
        world.wait(30)
    assert queue.counts()["succeeded"] == 20


def test_the_reason_names_the_start_of_the_whole_stall(world):
    queue = world.queue(breaker={"min_outcomes": 1})
    fill(queue, 5)
    began = world.time()
    for _ in range(3):
        fail_next(queue, error_class="Down")
        world.wait(30)
    assert queue.info()["slowdown"]["summary"] == (
        f"all workers get only probes: the circuit breaker has not closed since {began} UTC (last error: Down)")


@pytest.mark.parametrize("succeeding, is_blamed", [("2", False), ("1", True), (None, True)])
def test_the_doctor_does_not_blame_the_version_that_has_every_success(world, succeeding, is_blamed):
    queue = world.queue(max_retries=1)
    fill(queue, 21)
    if succeeding:
        queue.succeed(queue.claim(worker="a", worker_version=succeeding))
    for message in queue.claim_many(20, worker="a", worker_version="2"):
        queue.fail(message)
    codes = [finding["code"] for finding in world.client.get(f"/doctor?queue={queue.name}").json["findings"]]
    assert ("D14" in codes) == is_blamed
