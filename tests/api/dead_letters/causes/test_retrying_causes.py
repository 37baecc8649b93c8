"""Retrying messages have the cause that they would die of, and a cause is failing if it harms its queue."""
import json

import pytest

from lib.client import T0, Client, at
from lib.observe import eventually

TRACE = """Traceback (most recent call last):
  File "/app/mail.py", line 12, in render
    return order["locale"]
KeyError: 'locale'
"""
BUG = {"error_class": "KeyError", "error": "'locale'", "detail": TRACE}
TIMEOUT = {"error_class": "Timeout", "error": "no answer"}
PATIENT = {"max_retries": 25, "backoff": {"kind": "fixed", "base_seconds": 10, "jitter": "none"}}


def work(queue, handler, seconds=0, version="1"):
    """Settles all ready messages at that time. The handler returns the members of a failure, or None."""
    queue.client.now = at(seconds)
    claimed = queue.claim_many(1000, worker="w", worker_version=version)
    errors = [handler(json.loads(m["payload"])) for m in claimed]
    if claimed:
        queue.settle([{"id": m["id"], "action": "fail" if error else "succeed", **(error or {})}
                      for m, error in zip(claimed, errors, strict=True)])
    return len(claimed)


def send(queue, payloads):
    queue.batch([{"payload": json.dumps(payload)} for payload in payloads])


def needs_locale(order):
    return None if "locale" in order else BUG


def causes(queue):
    return queue.groups(retrying="yes")


def is_failing(queue, seconds):
    queue.client.now = at(seconds)
    listed = queue.client.get(f"/queues?name={queue.name}&limit=1").json["queues"][0]
    assert listed["queue"] == queue.name and "failing_causes" not in queue.info()
    return "failing_causes" in listed


@pytest.fixture
def broken(queue):
    """Half of 40 messages have failed once."""
    queue.put(**PATIENT)
    send(queue, [{"n": n, "locale": "de"} if n % 2 else {"n": n} for n in range(40)])
    work(queue, needs_locale, version="2.0")
    return queue


def test_the_first_failure_has_a_cause_with_its_trace_and_trigger(broken):
    (cause,) = causes(broken)
    assert (cause["title"], cause["culprit"], cause["state"]) == ("KeyError: 'locale'", "render (mail.py)", "open")
    assert (cause["count"], cause["total"], cause["retrying"]["count"]) == (0, 0, 20)
    assert cause["retrying"]["versions"] == [{"version": "2.0", "failures": 20}]
    assert cause["retrying"]["failures_by_minute"][-1] == 20
    assert broken.read(cause["retrying"]["newest_id"])["detail"] == TRACE
    assert broken.client.group(cause["key"]) == cause
    first = broken.client.get(f"/groups/{cause['key']}/differences").json["differences"][0]
    assert (first["field"], first["kind"]) == ("payload.locale", "missing")


def test_released_lists_and_counts_leave_retrying_messages_out(broken):
    assert broken.groups() == broken.groups(all="yes") == []
    assert (broken.info()["groups"], broken.info()["dead_letters"]) == (0, 0)


def test_retrying_is_counted_apart_from_scheduled(broken):
    broken.enqueue("later", delay_seconds=100)
    assert (broken.info()["retrying"], broken.info()["scheduled"]) == (20, 1)
    work(broken, lambda _: None, 10)
    assert "retrying" not in broken.info() and causes(broken) == []


@pytest.mark.parametrize("policy, reason", [({"max_retries": 3}, "max_retries"), ({"max_retries": 25, "max_deliveries": 3}, "delivery_limit"),
                                            ({"max_retries": 3, "max_deliveries": 3}, "max_retries"),
                                            ({"max_retries": 3, "group_by": "payload.kind"}, "max_retries")])
def test_a_message_dies_of_the_cause_under_which_it_was_retried(queue, policy, reason):
    queue.put(**{**PATIENT, **policy})
    send(queue, [{"kind": "a"}])
    work(queue, needs_locale)
    (retrying,) = causes(queue)
    work(queue, needs_locale, 10)
    send(queue, [{"kind": "a"}])
    work(queue, needs_locale, 20)
    queue.claim(now=at(21))
    (both,) = causes(queue)
    assert (both["key"], both["reason"], both["count"], both["retrying"]["count"]) == (retrying["key"], reason, 1, 1)
    assert "retrying" not in queue.groups()[0]


def test_a_learned_pattern_keeps_its_key_whichever_message_dies_first(queue):
    def unknown(order):
        return {"error_class": "LookupError", "error": f"customer {order['name']} is unknown", "detail": TRACE.replace(
            "KeyError: 'locale'", f"LookupError: customer {order['name']} is unknown")}

    queue.put(**PATIENT)
    queue.batch([{"payload": json.dumps({"name": name}), "max_retries": retries} for name, retries in (("ann", 9), ("bo", 9), ("cy", 2))])
    work(queue, unknown)
    (retrying,) = causes(queue)
    work(queue, unknown, 10)
    (both,) = causes(queue)
    assert (both["key"], both["count"], both["retrying"]["count"]) == (retrying["key"], 1, 2)


def test_a_message_follows_its_latest_error(broken):
    work(broken, lambda order: TIMEOUT if order["n"] < 10 else BUG, 10)
    assert {cause["error_class"]: cause["retrying"]["count"] for cause in causes(broken)} == {"KeyError": 15, "Timeout": 5}


def test_failures_that_look_like_frequent_ones_keep_their_own_causes(queue):
    def error(kind, message, function="render", root=""):
        trace = TRACE.replace("render", function).replace("KeyError: 'locale'", f"{kind}: {message}")
        cause = TRACE.replace("KeyError: 'locale'", root) + "\nThe above exception was the direct cause of the following exception:\n\n"
        return {"error_class": kind, "error": message, "detail": (cause if root else "") + trace}

    kinds = [lambda n: error("HTTPError", f"order {n}001 returned 503"), lambda n: error("HTTPError", f"order {n}001 returned 404"),
             lambda n: error("HTTPError", f"order {n}001 returned 503", "send"), lambda n: error("KeyError", "'zip'"),
             lambda n: error("KeyError", "'city'"), lambda n: error("JobError", "failed", root=f"OSError: errno 28 in job {n}"),
             lambda n: error("JobError", "failed", root=f"OSError: errno 13 in job {n}")]
    queue.put(max_retries=2, backoff=PATIENT["backoff"])
    send(queue, range(280))
    work(queue, lambda n: kinds[n // 40](n))
    retrying = {cause["key"]: cause["retrying"]["count"] for cause in causes(queue)}
    work(queue, lambda n: kinds[n // 40](n), 10)
    assert retrying == {cause["key"]: cause["count"] for cause in queue.groups()} and len(retrying) >= 6


def test_a_filter_lists_the_retrying_messages_with_their_errors(broken):
    key = causes(broken)[0]["key"]
    send(broken, [{"n": 40}])
    work(broken, lambda _: TIMEOUT)
    listed = broken.list(status="pending", q=f"group:{key}")
    assert len(listed) == 20 and {m["last_error"] for m in listed} == {"'locale'"}


def test_a_flood_of_causes_is_bounded_and_fully_counted(queue):
    queue.put(**PATIENT)
    send(queue, range(150))
    work(queue, lambda n: {"error_class": f"Error{'abcdefghijklmnopqrstuvwxyz'[n % 26] * (1 + n // 26)}"})
    listed = queue.groups(sort="failing", limit=1000)
    assert (len(listed), listed[0]["title"], sum(cause["retrying"]["count"] for cause in listed)) == (101, "(other causes)", 150)


# -- failing causes ---------------------------------------------------------------------------------------------------------

def test_one_message_that_keeps_failing_makes_its_cause_failing(queue):
    queue.put(**PATIENT)
    send(queue, [{}])
    for seconds in range(0, 160, 10):
        assert not is_failing(queue, seconds)
        send(queue, [{"locale": "de"}] * 50)
        work(queue, needs_locale, seconds)
    assert is_failing(queue, 150)
    work(queue, lambda _: None, 160)
    assert not is_failing(queue, 160)


def test_a_widespread_failure_needs_no_retry(queue):
    queue.put(max_retries=25, backoff={"kind": "fixed", "base_seconds": 3600})
    send(queue, [{}, {"locale": "de"}] * 10)
    work(queue, needs_locale)
    assert not is_failing(queue, 89) and is_failing(queue, 90)
    (finding,) = [f for f in queue.client.get(f"/doctor?queue={queue.name}").json["findings"] if f["code"] == "D131"]
    assert "KeyError" in finding["fact"] and finding["advisory"]


def test_a_crash_loop_is_failing(queue):
    queue.put(lease_seconds=10, max_retries=25, backoff={"kind": "fixed", "base_seconds": 1, "jitter": "none"})
    send(queue, [{}])
    for seconds in range(0, 100, 12):
        queue.info(now=at(max(0, seconds - 2)))
        assert queue.claim(now=at(seconds), worker=f"w{seconds}")
    assert is_failing(queue, 100) and [cause["reason"] for cause in causes(queue)] == ["lease_expired"]


@pytest.mark.parametrize("backoff, every, failures", [(10, 20, 1), (10, 3, 1), (60, 3, 1), (10, 10, 3), (600, 20, 1)])
def test_failures_that_succeed_on_retry_are_not_failing(queue, backoff, every, failures):
    queue.put(max_retries=25, backoff={"kind": "fixed", "base_seconds": backoff, "jitter": "none"})
    seen = {}

    def flaky(n):
        seen[n] = seen.get(n, 0) + 1
        return TIMEOUT if n % every == 0 and seen[n] <= failures else None

    for step in range(20):
        send(queue, range(step * 40, step * 40 + 40))
        work(queue, flaky, step * 10)
        assert not is_failing(queue, step * 10 + 9)
    assert causes(queue)[0]["retrying"]["count"] > 0


@pytest.mark.parametrize("backoff, end", [(10, 50), (120, 30)])
def test_a_short_outage_is_not_failing(queue, backoff, end):
    queue.put(max_retries=25, backoff={**PATIENT["backoff"], "base_seconds": backoff})
    for seconds in range(0, 160, 10):
        send(queue, range(20))
        work(queue, lambda _, seconds=seconds: TIMEOUT if 20 <= seconds <= end else None, seconds)
        assert not is_failing(queue, seconds + 9)


def test_throttling_that_a_rule_releases_is_not_failing(queue):
    queue.put(**PATIENT, rules=[{"error": "Timeout", "action": "release", "delay_seconds": 10}])
    send(queue, range(20))
    for seconds in range(0, 120, 10):
        assert work(queue, lambda _: TIMEOUT, seconds) == 20
    assert not is_failing(queue, 120)


def test_a_cause_can_be_muted_before_its_first_death(broken):
    key = causes(broken)[0]["key"]
    assert is_failing(broken, 90)
    assert broken.client.change_group(key, muted=True, note="ticket 7")["muted"]
    assert not is_failing(broken, 91)
    for seconds in range(100, 350, 10):
        work(broken, needs_locale, seconds)
    (dead,) = broken.groups()
    assert (dead["key"], dead["count"], dead["muted"], dead["note"], dead["regressed_at"]) == (key, 20, True, "ticket 7", None)


def test_a_split_and_a_merge_apply_to_retrying_messages(queue):
    queue.put(**PATIENT)
    send(queue, [{"shop": shop} for shop in "aabc"])
    work(queue, lambda order: TIMEOUT if order["shop"] == "c" else BUG)
    keys = {cause["error_class"]: cause["key"] for cause in causes(queue)}

    def counts():
        return {cause["title"].split()[0]: cause["retrying"]["count"] for cause in causes(queue)}

    queue.client.change_group(keys["Timeout"], merged_into=keys["KeyError"])
    eventually(lambda: counts() == {"KeyError:": 4})
    queue.client.change_group(keys["Timeout"], merged_into=None)
    queue.client.change_group(keys["KeyError"], split_by="payload.shop")
    eventually(lambda: counts() == {"[payload.shop=a]": 2, "[payload.shop=b]": 1, "Timeout:": 1})


def test_a_new_mask_applies_to_the_title(queue):
    queue.put(**PATIENT)
    send(queue, [{"name": "Marguerite"}])
    work(queue, lambda _: {"error_class": "Refused", "error": "no account for Marguerite"})
    assert "Marguerite" in causes(queue)[0]["title"]
    queue.put(**PATIENT, mask=["payload.name"])
    assert "Marguerite" not in json.dumps(causes(queue))
    eventually(lambda: causes(queue))
    assert "Marguerite" not in json.dumps(causes(queue))


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_restart_finds_the_causes_again(start, end):
    server = start()
    queue = Client(server, now=T0).queue("mail")
    queue.put(**PATIENT)
    send(queue, [{}, {}, {"locale": "de"}])
    for seconds in range(0, 80, 10):
        work(queue, needs_locale, seconds)
    (before,) = causes(queue)
    getattr(server, end)()
    queue = Client(start(data=server.data), now=at(130)).queue("mail")
    eventually(lambda: [cause["retrying"]["count"] for cause in causes(queue)] == [2])
    assert causes(queue)[0]["key"] == before["key"]
    assert is_failing(queue, 180)


def test_a_mask_does_not_end_a_failing_cause(queue):
    queue.put(**PATIENT)
    send(queue, [{}])
    for seconds in range(0, 40, 10):
        work(queue, needs_locale, seconds)
    queue.client.now = at(200)
    queue.put(**PATIENT, mask=["payload.card"])  # this has the stored errors sorted again
    eventually(lambda: causes(queue))
    assert is_failing(queue, 200)


# -- retrying now -----------------------------------------------------------------------------------------------------------

def hurry(queue, expect=200, **body):
    reply = queue.client.post(queue.path + "/hurry", body)
    assert reply.status == expect, reply
    return reply.json


def test_a_cause_is_retried_at_a_rate(queue):
    queue.put(max_retries=25, backoff={"kind": "fixed", "base_seconds": 3600})
    send(queue, range(700))
    work(queue, lambda n: BUG if n else TIMEOUT)
    queue.enqueue("later", delay_seconds=3600)
    key = queue.groups("error:KeyError", retrying="yes")[0]["key"]
    reply = hurry(queue, filter=f"group:{key}", rate=100, reason="fixed in 2.1")
    assert (reply["count"], reply["duration_seconds"]) == (699, 7)
    assert [work(queue, lambda _: None, seconds) for seconds in (0, 1, 2, 10, 100)] == [1, 100, 100, 498, 0]
    entries = queue.client.audit(queue=queue.name, action="hurry")
    assert sum(e["count"] for e in entries) == 699 and {(e["scope"], e["reason"]) for e in entries} == {(f"group:{key}", "fixed in 2.1")}


def test_a_slow_rate_delays_no_retry(broken):
    hurry(broken, filter="error:KeyError", rate=0.01)
    assert work(broken, lambda _: None, 10) == 20


def test_a_confirmed_hurry_leaves_later_messages_alone(broken):
    plan = hurry(broken, filter="error:KeyError", dry_run=True)
    assert plan["count"] == 20 and broken.counts()["ready"] == 0
    send(broken, [{}])
    work(broken, needs_locale)
    assert hurry(broken, filter="error:KeyError", fence=plan["fence"])["count"] == broken.counts()["ready"] == 20


@pytest.mark.parametrize("body", [{}, {"filter": ""}, {"filter": " "}, {"filter": "died:>1h"}, {"filter": "id:1", "rate": 0}, []])
def test_a_hurry_needs_a_valid_filter(broken, body):
    assert broken.client.post(broken.path + "/hurry", body).status == 422
    assert broken.counts()["ready"] == 0
