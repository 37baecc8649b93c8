"""Verdicts without objectives that take long: backlogs, recoveries, and hosts that fail by chance."""
import random

import pytest

from lib.on_call import DIE, FAIL, HOUR, MINUTE, SUCCEED, OnCall


@pytest.mark.parametrize("policy, wanted, arrivals, pages", [
    ({}, 1, 2, ["trigger"]),
    ({}, 1, 0, []),
    ({"max_processing": 50}, 1, 2, ["trigger"]),
    ({"max_processing": 1}, 5, 2, []),
    ({"max_rate": 1}, 1, 2, ["trigger"]),
    ({"max_rate": 0.01}, 5, 2, []),
], ids=["growing", "a batch", "unused concurrency", "limited concurrency", "unused rate", "limited rate"])
def test_a_growing_backlog_of_long_jobs_pages_unless_a_limit_holds_it_back(start, policy, wanted, arrivals, pages):
    site = OnCall(start, **policy)
    site.send(200)
    for _ in range(20):
        running = site.claim(wanted)
        if arrivals:
            site.send(arrivals)
        state = site.wait(2 * MINUTE)
        site.settle(running, [SUCCEED])
    assert site.pages() == pages and state == ("stalled" if pages else "healthy")


def test_one_more_job_does_not_make_a_batch_grow(start):
    site = OnCall(start)
    site.send(16)
    for turn in range(8):
        running = site.claim(2)
        for minute in range(10):
            site.wait(MINUTE)
            if (turn, minute) == (2, 8):
                site.send()
        site.settle(running, [SUCCEED] * 2)
    assert site.pages() == []


def test_each_absence_of_the_workers_pages_while_a_backlog_drains(start):
    site = OnCall(start)
    site.send(500)
    for _ in range(2):
        for _ in range(30):
            site.wait(MINUTE)
        for _ in range(3):
            site.settle(site.claim(20), [SUCCEED] * 20)
            site.wait(MINUTE)
    assert site.pages() == ["trigger", "resolve"] * 2


def test_the_death_of_a_lone_message_is_no_recovery(start):
    site = OnCall(start, max_retries=5, backoff={"kind": "fixed", "base_seconds": MINUTE, "jitter": "none"})
    site.send()
    for _ in range(10):
        site.settle(site.claim(), [FAIL])
        site.wait(MINUTE)
    site.wait(HOUR)
    assert site.queue.counts()["dead"] == 1 and site.pages() == ["trigger"]
    site.process([SUCCEED])
    site.wait(2 * MINUTE)
    assert site.pages() == ["trigger", "resolve"]


@pytest.mark.parametrize("per_minute", [1, 4])
def test_a_steady_bug_is_one_incident(start, per_minute):
    site, dice = OnCall(start), random.Random(per_minute)
    site.process([DIE, SUCCEED, SUCCEED] * 5)  # closer together than the later deaths
    for share, minutes, pages in (0.15, 500, ["trigger"]), (0, 100 // per_minute, ["trigger", "resolve"]):
        for _ in range(minutes):
            site.process([DIE if dice.random() < share else SUCCEED for _ in range(per_minute)])
            site.wait(MINUTE)
        assert site.pages() == pages


@pytest.mark.parametrize("failures, state", [(9, "healthy"), (25, "degraded")])
def test_a_host_is_blamed_only_beyond_chance(start, failures, state):
    """One of two equal hosts has nine failures in a row about once in 256 times."""
    site = OnCall(start, backoff={"kind": "fixed", "base_seconds": HOUR})
    for _ in range(failures):
        site.process([FAIL] + [SUCCEED] * 9, worker="unlucky:1")
        site.process([SUCCEED] * 10, worker="lucky:1")
        site.wait(10)
    assert site.wait(0) == state


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("end", ["succeeds", "leaves"])
def test_a_bad_host_stays_suspect_until_it_succeeds_or_leaves(start, protect, end):
    site = OnCall(start, protect=protect, max_retries=100, backoff={"kind": "fixed", "base_seconds": 1, "jitter": "none"})

    def work(bad_outcome, seconds):
        for host, outcome in ("bad:1", bad_outcome), ("good:1", SUCCEED), ("other:1", SUCCEED):
            if outcome is not None:
                site.send()
                messages = site.claim(1 if host == "bad:1" else 9, worker=host)
                site.settle(messages, [outcome] * len(messages))
                site.wait(2)
        return site.wait(seconds)
    for _ in range(30):
        work(FAIL, 5)
    assert [work(FAIL, 5 * MINUTE) for _ in range(6)] == ["degraded"] * 6 and site.pages() == ["trigger"]
    for _ in range(8 if end == "succeeds" else 28):
        work(SUCCEED if end == "succeeds" else None, 20)
    assert site.pages() == ["trigger", "resolve"]
