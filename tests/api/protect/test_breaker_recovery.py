"""The circuit breaker recovers from runs of bad messages, its probes are free, and an operator can close it."""
import pytest

from lib.guards import fail_next, fill

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


def open_breaker(queue):
    fail_next(queue, error_class="Down")
    assert queue.info()["breaker"]["state"] == "open"


def bad(n, **fields):
    return [{"payload": "bad", "key": f"bad-{i}", **fields} for i in range(n)]


def good(n, **fields):
    return [{"payload": "good", "key": f"good-{i}", **fields} for i in range(n)]


def run_round(world, queue):
    """Waits for the half-open period and works until the breaker opens or the queue is empty. Returns the number of successes."""
    world.wait(30)
    successes = 0
    while m := queue.claim():
        if m["payload"] == "good":
            queue.succeed(m)
            successes += 1
        else:
            queue.fail(m)
    return successes


@pytest.mark.parametrize("probes", [1, 3])
def test_bad_messages_at_the_head_die_and_healthy_ones_complete(world, probes):
    queue = world.queue(breaker={"probes": probes}, backoff=NO_BACKOFF)
    queue.batch(bad(30) + good(40))
    assert sum(run_round(world, queue) for _ in range(12)) == 40
    assert queue.counts()["dead"] == 30 and queue.info()["breaker"]["state"] == "closed"


@pytest.mark.parametrize("policy, messages, rounds", [
    pytest.param({}, bad(900) + good(1), 2, id="long run"),
    pytest.param({}, bad(20) + good(1) + bad(20), 41, id="surrounded"),
    pytest.param({}, bad(450, priority=9) + good(1, priority=5) + bad(450), 8, id="priorities"),
    pytest.param({"fair": True}, bad(450, key="noisy") + good(1) + bad(450, key="noisy"), 2, id="fair"),
    *[pytest.param({"order": order}, bad(900) + good(1), 2, id=order) for order in ("block", "park", "batch")]])
def test_probes_reach_the_only_healthy_message(world, policy, messages, rounds):
    queue = world.queue(breaker={"min_outcomes": 1}, backoff=NO_BACKOFF, **policy)
    queue.batch(messages)
    open_breaker(queue)
    assert any(run_round(world, queue) for _ in range(rounds))


def test_a_stream_of_new_bad_messages_does_not_hide_healthy_ones(world):
    queue = world.queue(breaker={"min_outcomes": 1}, backoff=NO_BACKOFF)
    queue.batch(bad(30) + good(900))
    open_breaker(queue)
    for _ in range(300):
        queue.batch(bad(2))
        if run_round(world, queue):
            return
    pytest.fail("no probe reached a healthy message")


@pytest.mark.parametrize("order", ["block", "park", "batch"])
def test_probes_keep_the_order_of_a_key(world, order):
    queue = world.queue(breaker={"min_outcomes": 1}, backoff=NO_BACKOFF, order=order)
    heads = {fill(queue, 5, key=key)[0] for key in "ab"}
    open_breaker(queue)
    probed = set()
    for _ in range(6):
        world.wait(30)
        probed.update(fail_next(queue))
    assert probed == heads


@pytest.mark.parametrize("outcome", ["Down", "Paused", "Throttled", "release", "lease expiry"])
def test_probes_count_against_no_limit(world, outcome):
    queue = world.queue(breaker={"min_outcomes": 1, "error": "Down"}, backoff=NO_BACKOFF, max_retries=3, max_deliveries=3,
                        rules=[{"error": "Paused", "action": "pause"}, {"error": "Throttled", "action": "release"}])
    fill(queue, 1)
    open_breaker(queue)
    for _ in range(5):
        world.wait(30)
        probe = queue.claim(lease_seconds=5)
        if outcome == "release":
            queue.release(probe)
        elif outcome != "lease expiry":
            queue.fail(probe, error_class=outcome)
        world.wait(5)
        assert queue.read(probe)["status"] == "pending"
    world.restart()
    queue.resume()
    assert [queue.fail(queue.claim(), error_class="Other")["status"] for _ in range(2)] == ["pending", "dead"]


@pytest.mark.parametrize("half_open", [False, True])
@pytest.mark.parametrize("action", ["resume", "remove"])
def test_an_operator_closes_the_breaker(world, action, half_open):
    queue = world.queue(breaker={"min_outcomes": 1}, backoff=NO_BACKOFF)
    fill(queue, 5)
    open_breaker(queue)
    world.wait(30)
    if not half_open:
        open_breaker(queue)  # the failed probe must be available immediately, too
    if action == "resume":
        queue.resume()
    else:
        queue.put(max_retries=3)
    world.restart()
    assert queue.info()["breaker"]["state"] == "closed" and len(queue.claim_many(10)) == 5
    assert "circuit breaker closed" in world.client.get(f"/audit?queue={queue.name}").json["entries"][-1]["result"]


def test_resume_clears_the_failure_window(world):
    queue = world.queue(breaker={"min_outcomes": 3}, backoff=NO_BACKOFF)
    fill(queue, 5)
    assert len(fail_next(queue, 9)) == 3
    queue.resume()
    assert len(fail_next(queue, 9)) == 3


def test_a_shorter_open_period_applies_immediately(world):
    queue = world.queue(breaker={"min_outcomes": 1, "open_seconds": 3600})
    fill(queue, 2)
    open_breaker(queue)
    queue.put(breaker={"open_seconds": 10})
    world.wait(10)
    assert queue.claim()


@pytest.mark.parametrize("restart_step", range(3))
def test_a_job_from_before_a_restart_is_no_probe(world, restart_step):
    queue = world.queue(lease_seconds=600, breaker={"min_outcomes": 5, "open_seconds": 10})

    def open_breaker():
        queue.batch([{"payload": "short"}] * 20)
        while message := queue.claim():
            queue.fail(message, error_class="ConnectionError")
        world.wait(12)

    queue.enqueue("long")
    long = queue.claim()
    world.wait(5)
    steps = [open_breaker, lambda: queue.extend(long), lambda: queue.succeed(long)]
    steps.insert(restart_step, world.restart)
    for step in steps:
        step()
    assert queue.info()["breaker"]["state"] == "half_open"
