"""A message's own `max_retries`, and any limit of 1, counts every delivery that may have run."""
import socket

import pytest

from lib.client import Client
from lib.crew import Crew
from lib.observe import eventually

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}
PATIENT = [{"error": "Boom", "action": "retry", "max_retries": 9}]


def fails(_worker, _message):
    return False


@pytest.mark.parametrize("has_traffic", [False, True], ids=["quiet", "outage"])
@pytest.mark.parametrize("policy, options, runs", [
    ({}, {"max_retries": 1}, 1), ({}, {"max_retries": 3}, 3), ({"rules": PATIENT}, {"max_retries": 2}, 2),
    ({"breaker": {"min_outcomes": 2, "open_seconds": 1}}, {"max_retries": 2}, 2),
    ({"max_retries": 1}, {}, 1), ({"max_deliveries": 1}, {}, 1), ({"rules": [PATIENT[0] | {"max_retries": 1}]}, {}, 1)], ids=str)
def test_it_runs_that_often_while_nothing_succeeds(world, policy, options, runs, has_traffic):
    queue = world.queue(**{"protect": True, "max_retries": 8, "outage_seconds": 60} | policy)
    crew = Crew(world, queue, "a", "b", succeeds=fails)
    payout = queue.enqueue("payout", **options)
    crew.work(4, *["other"] * has_traffic)
    for _ in range(40):
        if queue.read(payout)["status"] == "dead":
            break
        crew.rest(10)
        crew.work(2)
    assert (queue.read(payout)["status"], len(crew.attempts_of(payload="payout"))) == ("dead", runs)


def test_it_stays_exact_after_a_restart(world):
    queue = world.queue(protect=True, max_retries=2, backoff=NO_BACKOFF, outage_seconds=120)
    queue.batch([{"payload": "own", "max_retries": 2}, {"payload": "inherited"}])
    world.restart()
    crew = Crew(world, queue, "a", succeeds=fails)
    for _ in range(20):
        crew.work(2)
        crew.rest(10)
    assert len(crew.attempts_of(payload="own")) == 2 < len(crew.attempts_of(payload="inherited"))


@pytest.mark.parametrize("policy, options, status", [({}, {"max_retries": 1}, "dead"), ({"max_retries": 1}, {}, "dead"), ({}, {}, "pending")])
def test_the_expired_lease_of_a_batch_counts(world, policy, options, status):
    queue = world.queue(protect=True, lease_seconds=10, **policy)
    queue.batch([{"payload": "payout", **options}] * 2)
    assert len(queue.claim_many(2)) == 2
    world.wait(11)
    assert [message["status"] for message in queue.all()] == [status] * 2


def test_a_release_rule_still_uses_no_attempt(world):
    queue = world.queue(protect=True, rules=[{"error": "Http429", "action": "release", "delay_seconds": 0}])
    queue.enqueue(max_retries=1)
    assert queue.fail(queue.claim(), error_class="Http429")["status"] == "pending"


@pytest.mark.parametrize("options, status", [({"max_retries": 1}, "dead"), ({}, "pending")])
@pytest.mark.parametrize("error_class", ["interrupted", "lease_expired"])
def test_an_attempt_that_a_shutdown_interrupts_counts(world, options, status, error_class):
    queue = world.queue(protect=True, lease_seconds=10)
    queue.enqueue(**options)
    message = queue.claim()
    queue.extend(message, stopping=True)
    if error_class == "interrupted":
        queue.release(message)
    world.wait(11)
    found = queue.read(message)
    assert (found["status"], found.get("error_class")) == (status, error_class if options else None)


@pytest.mark.parametrize("is_stopping, release", [(False, {}), (True, {"unstarted": True}), (True, {"delay_seconds": 5})])
def test_a_declared_release_uses_no_attempt(world, is_stopping, release):
    queue = world.queue(protect=True)
    queue.enqueue(max_retries=1)
    message = queue.claim()
    queue.extend(message, stopping=is_stopping)
    assert queue.release(message, **release)["status"] == "pending"


def test_a_release_can_declare_the_shutdown_itself(world):
    queue = world.queue()
    queue.enqueue(max_retries=1)
    assert queue.release(queue.claim(), stopping=True)["error_class"] == "interrupted"


def test_a_webhook_call_that_a_crash_interrupts_counts(start):
    server = start("--push-allow", "127.0.0.1")
    with socket.create_server(("127.0.0.1", 0)) as endpoint:
        queue = Client(server).queue("payouts")
        queue.put(push={"url": f"http://127.0.0.1:{endpoint.getsockname()[1]}/"})
        payout = queue.enqueue(max_retries=1)
        endpoint.settimeout(30)
        with endpoint.accept()[0] as call:
            assert call.recv(4) == b"POST"
            server.restart(kill=True)
            queue = Client(server).queue("payouts")
            eventually(lambda: queue.read(payout)["status"] == "dead")
    assert (queue.read(payout)["error_class"], queue.read(payout)["deliveries"]) == ("interrupted", 1)


def test_a_lone_message_keeps_its_backoff(world):
    queue = world.queue(protect=True)
    queue.enqueue(max_retries=5)
    for wait in 2, 4, 8, 16:
        assert queue.fail(queue.claim(), error_class="Timeout")["retry_after"] == world.time(wait)
        world.wait(wait)
    assert queue.fail(queue.claim())["status"] == "dead"
