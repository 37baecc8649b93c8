"""The doctor's finding about long attempts, for tasks that their worker holds until a time."""
import base64
import json

import pytest

from lib.guards import fill

HOUR = 3600


@pytest.mark.parametrize("is_wrapped", [False, True], ids=["headers", "wrapped for SQS"])
def test_an_attempt_begins_when_its_countdown_ends(world, is_wrapped):
    def facts():
        return [f["fact"] for f in world.client.get(f"/doctor?queue={queue.name}").json["findings"] if f["code"] == "D130"]

    queue = world.queue(lease_seconds=12 * HOUR)
    fill(queue, 5)
    for message in queue.claim_many(5):
        queue.succeed(message)
    headers = {"task": "shop.remind", "eta": world.time(HOUR).replace(" ", "T") + "+00:00", "argsrepr": "x" * 400}
    wrapper = {"body": "W10=", "content-type": "application/json", "headers": headers, "properties": {"body_encoding": "base64"}}
    if is_wrapped:
        queue.enqueue(base64.b64encode(json.dumps(wrapper).encode()).decode())
    else:
        queue.enqueue("[]", headers=headers)
    held = queue.claim()
    world.wait(HOUR + 60)
    assert facts() == []
    world.wait(60)
    [fact] = facts()
    assert f"message {held['id']} has been in one attempt for 120 s" in fact
