"""One bug is one cause, whichever exhausted limit ends its letters."""
import itertools

import pytest

from lib.client import at

TRACE = """Traceback (most recent call last):
  File "/app/mail.py", line 12, in render
    return order["locale"]
KeyError: 'locale'
"""
BUG = {"error_class": "KeyError", "error": "'locale'", "detail": TRACE}
POLICY = {"max_retries": 3, "max_deliveries": 3, "lease_seconds": 10, "backoff": {"kind": "fixed", "base_seconds": 0}}


def by_max_retries(queue, error):
    queue.enqueue(max_retries=2)
    for _ in range(2):
        queue.fail(queue.claim(), **error)


def by_delivery_limit(queue, error):
    queue.enqueue()
    queue.release(queue.claim())
    for _ in range(2):
        queue.fail(queue.claim(), **error)


def by_delivery_limit_at_a_claim(queue, error):
    queue.enqueue()
    queue.fail(queue.claim(), **error)
    for _ in range(2):
        queue.release(queue.claim())
    assert queue.claim() is None


def by_expired_lease(queue, error):
    """The worker reports the error, but does not settle the message."""
    queue.enqueue(max_retries=1)
    message = queue.claim()
    assert queue.client.post(f"/queues/{queue.name}/errors", {"receipt": message["lease"], **error}).status == 204
    queue.client.now = message["lease_expires_at"]
    queue.counts()


DEATHS = {by_max_retries: "max_retries", by_delivery_limit: "delivery_limit", by_delivery_limit_at_a_claim: "delivery_limit",
          by_expired_lease: "lease_expired"}


@pytest.fixture
def limited(queue):
    queue.client.now = at(0)
    queue.put(**POLICY)
    return queue


@pytest.mark.parametrize("first, second", itertools.permutations(DEATHS, 2))
def test_each_pair_of_limits_shares_a_cause(limited, first, second):
    for die in first, second, first, second:
        die(limited, BUG)
    (cause,) = limited.groups(retrying="yes")
    assert (cause["count"], cause["total"], cause["reason"]) == (4, 4, DEATHS[first])
    assert sorted(letter["reason"] for letter in limited.letters(f"group:{cause['key']}")) == sorted([DEATHS[first], DEATHS[second]] * 2)


def test_filters_select_by_each_letters_own_reason(limited):
    for die in by_max_retries, by_delivery_limit, by_delivery_limit:
        die(limited, BUG)
    letters = {q: len(limited.letters(q)) for q in ("reason:max_retries", "reason:delivery_limit", "-reason:max_retries", "reason:rejected")}
    assert letters == {"reason:max_retries": 1, "reason:delivery_limit": 2, "-reason:max_retries": 2, "reason:rejected": 0}
    assert [len(limited.groups(f"reason:{reason}")) for reason in ("max_retries", "delivery_limit", "lease_expired")] == [1, 1, 0]


def test_a_retrying_message_keeps_its_cause_if_another_limit_ends_it(limited):
    limited.enqueue()
    limited.fail(limited.claim(), **BUG)
    (retrying,) = limited.groups(retrying="yes")
    limited.release(limited.claim())
    limited.fail(limited.claim(), **BUG)
    (cause,) = limited.groups(retrying="yes")
    assert (cause["key"], cause["count"], retrying["reason"], cause["reason"]) == (retrying["key"], 1, "max_retries", "delivery_limit")


def test_a_variable_is_learned_across_limits(limited):
    for die, tenant in zip(itertools.cycle(DEATHS), ["acme", "globex", "initech", "hooli", "umbrella"]):
        error = f"the tenant {tenant} has no plan"
        die(limited, {"error_class": "LookupError", "error": error, "detail": TRACE.replace("KeyError: 'locale'", f"LookupError: {error}")})
    assert [cause["count"] for cause in limited.groups()] == [5]


def test_a_resolved_cause_regresses_by_another_limit(limited):
    by_max_retries(limited, BUG)
    limited.client.change_group(limited.groups()[0]["key"], state="resolved")
    limited.client.now = at(60)
    by_delivery_limit(limited, BUG)
    (cause,) = limited.groups()
    assert (cause["total"], cause["regressed_at"]) == (2, at(60))


def test_other_bugs_and_permanent_failures_stay_apart(limited):
    by_max_retries(limited, BUG)
    by_delivery_limit(limited, BUG | {"error": "'name'", "detail": TRACE.replace("locale", "name")})
    limited.enqueue()
    limited.fail(limited.claim(), permanent=True, **BUG)
    assert [cause["count"] for cause in limited.groups()] == [1, 1, 1]
