"""A worker keeps a message until its cancelled handler has ended. The server's clock stands still, so only the worker can end an attempt."""
import json

import pytest

ENDINGS = ["fail", "return"]


def ledger(worker):
    return [(line["event"], line["id"]) for line in worker.lines() if "event" in line]


def record_settlements(proxy, worker):
    """Returns a list that gets the message's status after each settlement or extension, with the handler's latest event before it."""
    def record(path, forward):
        latest = [event for event, _ in ledger(worker)][-1:]
        status, body = forward()
        if path.endswith("/settle"):
            settlements.extend((result.get("status"), *latest) for result in json.loads(body)["results"])
        return status, body

    settlements, proxy.intercept = [], record
    return settlements


@pytest.mark.parametrize("ending", ENDINGS)
def test_at_the_time_limit_the_next_job_of_a_key_follows_the_rollback(work, queue, ending):
    queue.put(order="block", max_retries=1, max_attempt_seconds=2, protect=False)
    first, second = (queue.enqueue(payload, key="account")["id"] for payload in (f"rollback 0.2 {ending}", "good"))
    worker = work(concurrency=2)
    worker.wait_for(lambda: queue.counts()["succeeded"])
    assert ledger(worker) == [("start", first), ("cancelled", first), ("end", first), ("start", second)]
    assert (queue.read(first)["status"], queue.read(first)["error_class"]) == ("dead", "attempt_timeout")


@pytest.mark.parametrize("ending", ENDINGS)
def test_after_the_grace_period_the_release_and_the_exit_follow_the_rollback(work, connect, queue, proxy, ending):
    """A handler that returns may have stopped early, so that is no success."""
    message = queue.enqueue(f"rollback 0.2 {ending}")
    worker = connect(proxy.address)
    settlements = record_settlements(proxy, worker)
    work(worker, grace=0.1).wait_for(worker.events)
    worker.stop()
    assert ("pending", "end") in settlements
    assert queue.read(message)["retry_count"] == 0


def test_an_endless_rollback_keeps_its_lease_until_it_is_given_up(work, connect, queue, proxy):
    queue.enqueue("rollback 3600 return")
    worker = connect(proxy.address)
    settlements = record_settlements(proxy, worker)
    work(worker, grace=0.1, lease=2).wait_for(worker.events)
    worker.stop()
    assert {("processing", "cancelled"), ("pending", "cancelled")} <= set(settlements)


def test_the_end_of_the_grace_period_does_not_hide_a_timeout(work, queue):
    queue.put(max_retries=1, max_attempt_seconds=1)
    message = queue.enqueue("rollback 3600 return")
    worker = work(grace=0.1)
    worker.wait_for(lambda: worker.events("cancelled"))
    worker.stop()
    assert (queue.read(message)["status"], queue.read(message)["error_class"]) == ("dead", "attempt_timeout")


def test_a_handler_that_returns_after_unconfirmed_extensions_is_no_success(work, connect, queue, proxy):
    """The server still holds the lease, and would accept the success."""
    def lose_extension_replies(path, forward):
        status, body = forward()
        is_extension = path.endswith("/settle") and any(result.get("status") == "processing" for result in json.loads(body)["results"])
        return None if is_extension and not worker.events("cancelled") else (status, body)

    message = queue.enqueue("rollback 0 return")
    worker = connect(proxy.address)
    proxy.intercept = lose_extension_replies
    work(worker, lease=3).wait_for(lambda: len(worker.events()) > 1 or queue.counts()["succeeded"])
    assert (queue.read(message)["deliveries"], queue.read(message)["retry_count"]) == (2, 0)
