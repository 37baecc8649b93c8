"""GET /queues?sort=harm: stalled and failing queues come first."""
import pytest

from lib.guards import World, fail_next, fill
from lib.server import WITHOUT_OBJECTIVES

RETRY = {"max_retries": 25, "backoff": {"kind": "fixed", "base_seconds": 30, "jitter": "none"}}


@pytest.fixture
def world(start):
    w = World(start(*WITHOUT_OBJECTIVES))
    yield w
    w.close()


def order(world, sort="harm", limit=100):
    return [q["queue"] for q in world.client.get(f"/queues?sort={sort}&limit={limit}").json["queues"]]


def test_stalled_and_failing_queues_come_first(world):
    for name in ("b_healthy", "a_healthy"):
        world.queue(name).put()
    world.queue("dead").dead("x")
    world.queue("paused", max_retries=2).pause()
    fill(world.queue("stalled_large"), 9)
    fill(world.queue("stalled_small"), 1)
    world.wait(3600)
    failing, occasional = world.queue("failing", **RETRY), world.queue("occasional", **RETRY)
    fill(failing, 5)
    for _ in range(3):
        assert len(fail_next(failing, 5, error_class="KeyError")) == 5
        world.wait(31)
    fill(occasional, 1)
    fail_next(occasional)
    expected = ["stalled_large", "failing", "stalled_small", "paused", "dead", "occasional", "a_healthy", "b_healthy"]
    assert order(world) == expected
    assert order(world, limit=2) == expected[:2]
    assert order(world, "trouble") == ["stalled_large", "stalled_small", "paused"]


def test_healthy_backlogs_are_no_stalls(world):
    world.queue("a_idle").put()
    batch = world.queue("batch", lease_seconds=7200)
    fill(batch, 50)
    batch.claim()
    fill(world.queue("lot", role="dead_letters"), 3)
    world.queue("nightly").enqueue(delay_seconds=86400)
    arguments = {"x-message-ttl": 86400000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "batch"}
    assert world.client.put("/api/queues/%2F/wait", {"durable": True, "arguments": arguments}).status < 300
    fill(world.queue("wait"), 3)
    world.queue("z_paused", max_retries=2).pause()
    world.wait(3600)
    assert order(world)[0] == "z_paused"
