"""The policy's max_attempt_seconds, and the doctor's finding about long attempts."""

import pytest

from lib.client import T0, Client
from lib.guards import fill, ids
from lib.webhooks import Endpoint, eventually


def keep_alive(world, queue, messages, seconds):
    for _ in range(seconds // 20):
        world.wait(20)
        queue.settle([{"id": m["id"], "lease": m["lease"], "action": "extend"} for m in messages])


@pytest.mark.parametrize("restarts", [False, True])
def test_each_attempt_has_its_own_deadline(world, restarts):
    queue = world.queue(max_attempt_seconds=60, lease_seconds=30)
    fill(queue, 2)
    for attempt in 1, 2:
        first = queue.claim()
        world.wait(5)
        second = queue.claim()
        assert first["max_attempt_seconds"] == 60
        keep_alive(world, queue, [first, second], 40)
        if restarts:
            world.restart()
        assert queue.read(second)["lease_expires_at"] == world.time(22)
        assert queue.extend(first, lease_seconds=600)["lease_expires_at"] == world.time(17)
        world.wait(22)
        failed = queue.read(first)
        assert (failed["retry_count"], failed["error_class"]) == (attempt, "attempt_timeout")
        [result] = queue.settle([{"id": first["id"], "lease": first["lease"], "action": "extend"}])["results"]
        assert (result["error"]["status"], result["max_attempt_seconds"]) == (409, 60)
        world.wait(60)


def test_reported_timeouts_lead_to_isolation(world):
    queue = world.queue(max_attempt_seconds=60, max_retries=2)
    fill(queue, 2)
    for message in queue.claim_many(2):
        queue.fail(message, error_class="attempt_timeout")
    world.wait(60)
    assert len(queue.claim_many(2)) == 1


def test_the_queue_does_not_wait_behind_hung_messages(world):
    queue = world.queue(max_attempt_seconds=600, lease_seconds=600, max_retries=2)
    fill(queue, 3)
    for message in queue.claim_many(3):
        queue.fail(message, error_class="attempt_timeout")
    world.wait(60)
    healthy = fill(queue, 4)
    assert len(queue.claim_many(8, worker=queue.name)) == 1
    world.wait(30)
    assert ids(queue.claim_many(8, worker=queue.name)) == healthy
    other = world.queue()
    fill(other, 1)
    assert not queue.claim(worker=queue.name) and other.claim(worker=queue.name)


def test_an_earlier_expiry_is_no_timeout(world):
    queue = world.queue(max_attempt_seconds=60, lease_seconds=30)
    fill(queue, 1)
    message = queue.claim()
    world.wait(100)
    assert queue.read(message)["error_class"] == "lease_expired"


@pytest.mark.parametrize("value", [0, 1.5, "60", 604801])
def test_invalid_limits(world, value):
    world.queue().put(max_attempt_seconds=value, expect=422)


def test_it_ends_a_webhook_call(start):
    queue = Client(start("--push-allow", "127.0.0.1"), now=T0).queue("q")
    with Endpoint() as endpoint:
        queue.put(push={"url": endpoint.url, "timeout_seconds": 600}, max_attempt_seconds=1, max_retries=1)
        queue.enqueue("x")
        assert eventually(queue.letters)[0]["error_class"] == "Timeout"


def test_the_doctor_reports_a_hang_and_its_advice_ends_it(world):
    def findings():
        return [f for f in world.client.get(f"/doctor?queue={queue.name}").json["findings"] if f["code"] == "D130"]

    queue = world.queue(lease_seconds=30)
    fill(queue, 6)
    hung, *healthy = queue.claim_many(6)
    assert "max_attempt_seconds" not in hung
    keep_alive(world, queue, [hung, *healthy], 40)
    for message in healthy:
        queue.succeed(message)
    keep_alive(world, queue, [hung], 360)
    assert not findings()
    keep_alive(world, queue, [hung], 20)
    [finding] = findings()
    assert finding["severity"] == "warn" and f"message {hung['id']} has been in one attempt for 420 s" in finding["fact"]
    queue.put(max_attempt_seconds=400)
    keep_alive(world, queue, [hung], 20)
    assert queue.read(hung)["error_class"] == "attempt_timeout" and not findings()
