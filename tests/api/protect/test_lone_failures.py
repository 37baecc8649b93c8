"""`protect` takes neither a lone defect nor the rest of an ordered batch for an outage."""
import pytest

from lib.worked_examples import prose

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}
PYTHON = 'Traceback (most recent call last):\n  File "/app/shop.py", line 3, in bill\n{}: no\n'
CAUSED = "\nThe above exception was the direct cause of the following exception:\n\n"
JVM = "com.shop.BillingException: no\n\tat com.shop.Bill.run(Bill.java:3)\nCaused by: {}: no\n\tat com.shop.Bill.pay(Bill.java:9)\n"
GO = "panic: {}\n\ngoroutine 1 [running]:\nmain.bill()\n\t/app/shop.go:3 +0x1d\n"


def count_dead(world, messages, **error):
    """Fails so many messages whenever they come, for two minutes."""
    queue = world.queue(protect=True, max_retries=3, backoff=NO_BACKOFF)
    queue.batch([{"payload": "row"}] * messages)
    for _ in range(12):
        for message in queue.claim_many(messages):
            queue.fail(message, **error)
        world.wait(10)
    return queue.counts()["dead"]


@pytest.mark.parametrize("error_class, detail, is_defect", [
    ("KeyError", "", True), ("pydantic_core._pydantic_core.ValidationError", "", True), ("System.NullReferenceException", "", True),
    ("ActiveRecord::RecordInvalid", "", True), ("ConnectionError", "", False), ("ApiKeyError", "", False), ("", "", False),
    ("exit 1", PYTHON.format("KeyError"), True),
    ("ImportFailed", PYTHON.format("KeyError") + CAUSED + PYTHON.format("ImportFailed"), True),
    ("KeyError", PYTHON.format("ConnectionError") + CAUSED + PYTHON.format("KeyError"), False),
    ("BillingException", JVM.format("java.lang.NullPointerException"), True),
    ("BillingException", JVM.format("java.net.ConnectException"), False),
    ("TypeError", "TypeError: fetch failed\n    at bill (/app/shop.js:3:9) {\n  [cause]: Error: connect ECONNREFUSED\n      at connect (node:net:1:2)\n}", False),
    ("panic", GO.format("runtime error: index out of range [1] with length 1"), True),
    ("panic", GO.format("dial tcp: connection refused"), False)])
def test_only_a_defect_uses_its_attempts_in_a_quiet_queue(world, error_class, detail, is_defect):
    error = {name: value for name, value in {"error_class": error_class, "detail": detail}.items() if value}
    assert count_dead(world, 1, **error) == is_defect


@pytest.mark.parametrize("messages, dead", [(2, 2), (3, 0)])
def test_three_defects_are_an_outage(world, messages, dead):
    assert count_dead(world, messages, error_class="KeyError") == dead


def test_each_name_of_the_manual_is_a_defect(world):
    section = prose("reference/delivery.md").partition("| Kind | Names |")[2].partition("A `runtime error`")[0]
    names = [name.replace("*", "My") for name in section.split("`")[1::2]]
    assert len(names) > 30
    assert [name for name in names if count_dead(world, 1, error_class=name) != 1] == []


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("keys", ["a", "ab"])
def test_the_rest_of_an_ordered_batch_is_not_failing(world, keys, restarts):
    queue = world.queue(protect=True, order="batch", max_retries=5, lease_seconds=10, backoff=NO_BACKOFF)
    queue.batch([{"payload": payload, "key": key} for key in keys for payload in ("bad", "1", "2", "3", "4")])
    for attempt in range(5):
        claimed = [message for batch in iter(lambda: queue.claim_many(10), []) for message in batch]
        assert [message["payload"] for message in claimed].count("bad") == len(keys)
        world.wait(11)
        assert queue.info().get("retrying", 0) == (len(keys) if attempt < 4 else 0)
        if restarts:
            world.restart()
    assert [message["payload"] for message in queue.all(status="dead")] == ["bad"] * len(keys)
    assert {message["retry_count"] for message in queue.all(status="pending")} == {0}
