"""A job's first letters keep the count of retries that a source cannot see, so that they show their outcome."""
import json

import pytest

from lib.observe import eventually

BODIES = {
    "dramatiq": lambda n, count: {"actor_name": "bill", "args": [n], "options": {"retries": count} if count else {}, "message_id": str(n),
                                  "message_timestamp": 1},
    "celery": lambda n, count: {"body": "e30=", "headers": {"id": str(n), "task": "bill", "argsrepr": "()", "retries": count}},
    "masstransit": lambda n, count: {"messageType": ["urn:message:Bill"], "message": {"n": n},
                                     "headers": {"MT-Redelivery-Count": count} if count else {}},
    "rebus": lambda n, count: {"headers": {"rbs2-msg-id": str(n), **({"rbs2-defer-count": str(count)} if count else {})}, "body": "e30="},
}


def collect(nixie, broker, bodies):
    broker.put(broker.dlq, [json.dumps(body) for body in bodies])
    nixie.collect(len(bodies), observe_seconds=1, options={"default-topic": broker.work})


def redrive(nixie, **members):
    return nixie.call("POST", "/redrives", {"queue": "orders", "all": True, **members})


def consume(broker, count):
    return [json.loads(message["Body"]) for message in broker.consume(broker.work, count)]


@pytest.mark.parametrize("dialect", BODIES)
def test_a_small_job_resets_counts_only_after_a_sample(nixie, broker, dialect):
    used, new = ([BODIES[dialect](n, count) for n in range(12)] for count in (2, 0))
    collect(nixie, broker, used)
    plan = redrive(nixie, dry_run=True)
    assert plan["sample"] == 10 and "retry counter" in str(plan["warnings"])
    redrive(nixie)
    sent = consume(broker, 12)
    assert all(body in used for body in sent[:10]) and all(body in new for body in sent[10:])


@pytest.mark.parametrize("members, retries", [({"sample": 0}, {"retries": 2}), ({"sample": 0, "without_evidence": True}, {})], ids=str)
def test_without_a_declared_time_every_letter_that_needs_proof_keeps_its_count(nixie, broker, members, retries):
    collect(nixie, broker, [BODIES["dramatiq"](n, 2) for n in range(3)])
    nixie.add(observe_seconds=None, options={"default-topic": broker.work})
    assert "unverified" not in str(redrive(nixie, dry_run=True, **members)["warnings"])
    redrive(nixie, **members)
    assert [body["options"] for body in consume(broker, 3)] == [retries] * 3


@pytest.mark.parametrize("count, restarts", [(1, False), (2, False), (30, False), (30, True), (101, False)])
def test_a_broken_worker_fails_the_first_letters(nixie, broker, count, restarts):
    collect(nixie, broker, [BODIES["dramatiq"](n, 2) for n in range(count)])
    nixie.add(observe_seconds=3600, options={"default-topic": broker.work})
    path, first = f"/redrives/{redrive(nixie)['id']}", min(count, 10)
    if restarts:
        eventually(lambda: nixie.call("GET", path)["sent"] == first)
        nixie.server.restart()
    assert [json.loads(message["Body"])["options"] for message in broker.fail(first)] == [{"retries": 2}] * first
    eventually(lambda: nixie.call("GET", path)["died_again"] == first and nixie.call("GET", path)["state"] != "sampling")
    job = nixie.call("GET", path)
    assert (job["state"], job["remaining"]) == ("stopped" if count > first else "done", count - first)


@pytest.mark.parametrize("retries, argument_bytes, members, sample", [(0, 1, {}, 0), (2, 100_000, {}, 10), (2, 1, {"sample": 0}, 0),
                                                                      (2, 1, {"sample": 1}, 1), (2, 1, {"stop_if": None}, 10)])
def test_the_size_of_the_sample(nixie, broker, retries, argument_bytes, members, sample):
    task = BODIES["dramatiq"]
    collect(nixie, broker, [task(0, 0), {**task(1, retries), "args": ["x" * argument_bytes]}])
    assert redrive(nixie, dry_run=True, **members)["sample"] == sample
    path = f"/redrives/{redrive(nixie, **members)['id']}"
    eventually(lambda: nixie.call("GET", path)["sent"] > 0)
    assert nixie.call("GET", path)["sample"] == sample
