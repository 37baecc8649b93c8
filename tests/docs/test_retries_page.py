"""Produces the numbers of the retries guide's table of how often a job runs."""
import pytest

from lib.client import at
from lib.on_call import HOUR, MINUTE, SUCCEED
from lib.worked_examples import TIMEOUT, Traffic, table

pytestmark = pytest.mark.heavy

OUTAGE_SECONDS = 10 * MINUTE
# The row's heading, and then the job's failure, its options and the queue's policy.
JOBS = {
    "Fails with a timeout, another error or none": (TIMEOUT, {}, {}),
    "Fails with a defect": ({"action": "fail", "error_class": "KeyError", "error": "'total'"}, {}, {}),
    "Times out, in a queue with max_deliveries: 5": (TIMEOUT, {}, {"max_deliveries": 5}),
    "Times out, and has its own max_retries: 3": (TIMEOUT, {"max_retries": 3}, {}),
    "Times out, under any limit of 1": (TIMEOUT, {}, {"max_retries": 1}),
    "Fails permanently, or is rejected": ({**TIMEOUT, "permanent": True}, {}, {}),
}


def describe(runs, is_dead, seconds):
    count = "1 run" if runs == 1 else f"{runs} runs"
    if not is_dead:
        return f"{count}, succeeds"
    return f"{count}, dead " + ("at once" if seconds == 0 else f"after {seconds} s" if seconds < 2 * MINUTE else f"after {round(seconds / MINUTE)} min")


def run_job(start, job, situation):
    failure, options, policy = JOBS[job]
    traffic = Traffic(start, **{"protect": True, "max_retries": 8, **policy})
    if situation != "quiet":
        for _ in range(MINUTE):
            traffic.send()
            traffic.step([])
    traffic.send(payload="job", **options)
    began, runs = traffic.seconds, 0
    while traffic.seconds - began < 2 * HOUR:
        elapsed = traffic.seconds - began
        is_down = situation == "outage" and elapsed < OUTAGE_SECONDS
        if situation != "quiet":
            traffic.send()
        traffic.post("settle", {"items": []})
        while messages := traffic.claim():
            [message] = messages
            is_job = message["payload"] == "job"
            fails = is_down or (is_job and situation != "outage")
            traffic.settle(messages, [failure if fails else SUCCEED])
            runs += is_job
            if is_job and (not fails or traffic.queue.read(message, now=at(traffic.seconds))["status"] == "dead"):
                return describe(runs, fails, elapsed)
        traffic.seconds += 1
    raise AssertionError("the job has not ended")


def test_the_table_has_every_job():
    assert [row[0] for row in table("guides/retries.md", "The job")] == list(JOBS)


@pytest.mark.parametrize("job", JOBS)
def test_the_row_has_the_measured_numbers(start, job):
    measured = [run_job(start, job, situation) for situation in ("busy", "quiet", "outage")]
    assert [job, *measured] in table("guides/retries.md", "The job"), " | ".join(measured)
