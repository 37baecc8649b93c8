"""An error that is reported between a plan and its job does not change the selection."""
import json

import pytest

from lib.client import encode
from lib.observe import eventually


def fail(queue, **fields):
    queue.enqueue(max_retries=1, **fields)
    return queue.fail(queue.claim())["id"]


def report(queue, letter):
    queue.client.post(queue.path + "/errors", {"message_id": letter, "error": "card declined"})
    eventually(lambda: queue.letters(f"id:{letter} message:card*"))


def plan(queue, **fields):
    """Returns the request that confirms the plan."""
    request = {"queue": queue.name, **fields}
    return request | {"fence": queue.client.post("/redrives", request | {"dry_run": True}).json["fence"]}


@pytest.mark.parametrize("fields", [{"all": True}, {"filter": "redrives:0"}])
def test_a_plan_keeps_its_letters(world, fields):
    q = world.queue()
    letters = [fail(q), fail(q)]
    request = plan(q, **fields)
    for letter in [*letters, fail(q)]:
        report(q, letter)
    assert world.client.post("/redrives", request).json["selected"] == 2


def test_an_export_keeps_its_letters(world):
    def page(query=""):
        return [json.loads(line) for line in world.client.raw("GET", f"{q.path}/export{query}").body.splitlines()]

    q = world.queue()
    letters = [fail(q, payload="x" * 900_000) for _ in range(6)]
    *exported, trailer = page()
    assert len(exported) < len(letters)
    report(q, letters[-1])
    while "next" in trailer:
        *lines, trailer = page("?cursor=" + encode(trailer["next"]))
        exported += lines
    assert [m["id"] for m in exported] == letters


def test_a_later_letter_with_copies_does_not_cancel_a_plan(world):
    world.client.call("PUT", "/topics/dead", {"type": "fanout"})
    for name in ("audit", "triage"):
        world.client.call("PUT", f"/topics/dead/subscriptions/{name}", {})
    q = world.queue(dead_letter_topic="dead")
    report(q, fail(q))
    request = plan(q, filter="message:card*")
    report(q, fail(q))
    job = world.client.post("/redrives", request).json
    assert (job["selected"], job["stop_reason"]) == (1, None)


def test_a_plan_by_cause_gains_no_letter_after_a_restart(world):
    q = world.queue()
    first, second = fail(q), fail(q)
    report(q, first)
    request = plan(q, filter="message:card*")
    world.restart()
    report(q, second)
    assert world.client.post("/redrives", request).json["selected"] == 1
