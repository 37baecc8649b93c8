"""With `protect`, a failed Celery task becomes a dead letter after its `expires`, instead of being dropped by its worker."""
import base64
import json

import pytest

from lib import sqs
from lib.guards import World

UTC, LOCAL = "+00:00", ""


def task(expires):
    wrapper = {"body": base64.b64encode(b"[[], {}, {}]").decode(), "headers": {"task": "mail", "id": "1", "expires": expires},
               "properties": {"body_encoding": "base64"}}
    return base64.b64encode(json.dumps(wrapper).encode()).decode()


@pytest.mark.parametrize("protect, has_failed, seconds, zone, is_kept", [
    (True, True, 30, UTC, True),
    (True, True, 9000, UTC, False),
    (True, True, 30, LOCAL, False),
    (True, False, 30, UTC, False),
    (False, True, 30, UTC, False),
])
def test_only_an_expired_task_that_has_failed_is_kept(start, protect, has_failed, seconds, zone, is_kept):
    world = World(start())
    queue = world.queue("celery", protect=protect, backoff={"kind": "fixed", "base_seconds": 60})
    queue.enqueue(task(world.time(seconds).replace(" ", "T") + zone))
    if has_failed:
        queue.fail(queue.claim())
    world.wait(7200)
    assert queue.counts()["ready"] == 1
    received = sqs.connect(world.server).receive_message(QueueUrl="celery").get("Messages", [])
    assert (len(received), queue.info()["dead_by_reason"]) == ((0, {"expired": 1}) if is_kept else (1, {}))
