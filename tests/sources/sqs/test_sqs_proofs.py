"""An empty queue proves that letters were processed, and a standing backlog or a possible expiry holds a job."""
import time

import pytest

from lib.collector import numbered
from lib.observe import eventually


def start(nixie, broker, count, sample, observe_seconds):
    """Returns a function that reads the job."""
    broker.put(broker.dlq, numbered(count))
    nixie.collect(count, observe_seconds=observe_seconds)
    path = f"/redrives/{nixie.redrive(topic=broker.work, sample=sample)['id']}"
    return lambda: nixie.call("GET", path)


def test_an_empty_queue_ends_the_wait_before_the_visibility_timeout(nixie, broker):
    job = start(nixie, broker, 3, sample=1, observe_seconds=None)
    eventually(lambda: "no consumer activity" in str(job()["waiting_for"]), 120)
    broker.consume(broker.work, 3)
    eventually(lambda: job()["state"] == "done", 120)
    assert job()["not_returned"] == 3 and job()["unverified"] == 0


def test_counts_that_may_predate_the_send_prove_nothing(nixie, broker):
    broker.put(broker.dlq, numbered(1))
    nixie.collect(1, observe_seconds=3600)
    earliest_proof = time.monotonic() + 5
    path = f"/redrives/{nixie.redrive(topic=broker.work)['id']}"
    broker.consume(broker.work, 1)
    eventually(lambda: "has taken" in str(nixie.call("GET", path)["waiting_for"]), 120)
    assert time.monotonic() >= earliest_proof


def test_a_job_without_a_sample_waits_for_the_counts_that_can_prove_it(nixie, broker):
    job = start(nixie, broker, 1, sample=0, observe_seconds=3)
    broker.consume(broker.work, 1)
    eventually(lambda: job()["state"] == "done", 120)
    assert (job()["not_returned"], job()["unverified"]) == (1, 0)


@pytest.mark.parametrize("others", [0, 1])
def test_a_depth_proves_nothing_after_the_retention_period(nixie, broker, proxy, others):
    def describe(body, forward):
        status, reply = forward(body)
        return status, {"Attributes": reply["Attributes"] | {"MessageRetentionPeriod": "9"}}  # SQS allows no less than 60

    job = start(nixie, broker, 4, sample=3, observe_seconds=1)
    nixie.wait(sent=3)
    nixie.server.stop()
    proxy.hooks["GetQueueAttributes"] = describe
    broker.consume(broker.work, 3)  # as by expiry
    broker.put(broker.work, ["other"] * others)
    time.sleep(9)
    nixie.server.start()
    eventually(lambda: job()["state"] in ("done", "stopped"), 120)
    assert (job()["state"], job()["sent"], job()["unverified"]) == ("stopped", 3, 3)
    assert job()["missing_proof"].endswith("a proof needs a longer MessageRetentionPeriod")


def test_a_standing_backlog_holds_the_sample_and_gives_an_unverified_result(nixie, broker):
    broker.put(broker.work, ["other"] * 20)
    broker.receive(broker.work, 5)
    job = start(nixie, broker, 3, sample=1, observe_seconds=1)
    eventually(lambda: job()["state"] in ("done", "stopped"), 120)
    assert (job()["state"], job()["sent"]) == ("stopped", 1) and "has not drained" in job()["stop_reason"]
    nixie.call("PATCH", f"/redrives/{job()['id']}", {"state": "running"})
    eventually(lambda: job()["state"] in ("done", "stopped"), 120)
    assert (job()["state"], job()["unverified"]) == ("done", 3)


def test_a_message_that_stays_in_flight_does_not_delay_each_round_by_its_visibility_timeout(nixie, broker):
    broker.put(broker.work, ["other"])
    broker.receive(broker.work, 1)
    job = start(nixie, broker, 40, sample=10, observe_seconds=None)
    broker.consume(broker.work, 40)
    assert (job()["remaining"], job()["open"]) == (0, 40)


def test_a_late_failure_corrects_a_finished_job(nixie, broker):
    job = start(nixie, broker, 2, sample=0, observe_seconds=1)
    eventually(lambda: job()["state"] == "done")
    broker.fail(2)
    eventually(lambda: job()["died_again"] == 2)
    nixie.server.restart()
    assert (job()["not_returned"], job()["died_again"]) == (0, 2) and job()["unverified"] == 0


def test_the_plan_includes_the_wait_for_outcomes(nixie, broker):
    broker.put(broker.dlq, numbered(7))
    nixie.collect(7, observe_seconds=None)
    assert 30 <= nixie.redrive(topic=broker.work, sample=1, dry_run=True)["estimated_seconds"] < 60
    broker.put(broker.work, ["backlog"])
    assert nixie.redrive(topic=broker.work, sample=1, dry_run=True)["estimated_seconds"] > 3 * 630
