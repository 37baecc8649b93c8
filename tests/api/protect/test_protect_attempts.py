"""`protect`: a failure uses an attempt only with evidence against its message."""
import pytest

from lib.client import Client
from lib.crew import Crew
from lib.guards import HOUR, World, fail_next, fill


def fails(_worker, _message):
    return False


def dead(queue):
    return sorted(message["payload"] for message in queue.all(status="dead"))


def keyed(payload, key):
    return {"payload": payload, "key": key}


def test_a_bad_message_among_healthy_ones_dies_after_its_attempts(world):
    queue = world.queue(protect=True, max_retries=3, backoff={"kind": "fixed", "base_seconds": 4, "jitter": "none"})
    crew = Crew(world, queue, "a", "b")
    crew.work(3, "good")
    queue.enqueue("bad")
    crew.work(20, "good")
    assert dead(queue) == ["bad"] and len(crew.attempts_of(payload="bad")) == 3


@pytest.mark.parametrize("policy", [{"max_retries": 2}, {"max_retries": 3}, {"max_retries": 9, "max_deliveries": 4}])
@pytest.mark.parametrize("protect", [True, False])
def test_an_outage_kills_nothing(world, policy, protect):
    queue = world.queue(protect=protect, **policy)
    crew = Crew(world, queue, "a")
    crew.work(3, "good")
    crew.succeeds = fails
    crew.work(25, "good")
    assert bool(dead(queue)) != protect


def test_a_lone_bad_message_dies_after_an_hour_and_slows_nothing(world):
    queue = world.queue(protect=True, max_retries=2)
    message = queue.enqueue("bad")
    runs, began = 0, world.seconds
    for _ in range(HOUR // 20 + 3):
        while claimed := queue.claim(worker="a"):
            runs += 1
            assert (queue.fail(claimed)["retry_count"] == 0) == (world.seconds - began < HOUR)
        assert "slowdown" not in queue.info()
        world.wait(20)
    assert 13 <= runs <= 17
    assert queue.read(message)["reason"] == "max_retries"


def test_the_hour_outlasts_a_restart(world):
    queue = world.queue(protect=True, max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    fill(queue, 1)
    fail_next(queue)
    world.restart()
    world.wait(HOUR)
    assert queue.fail(queue.claim())["retry_count"] == 1
    assert queue.fail(queue.claim())["status"] == "dead"


def test_a_permanent_failure_dies_at_once(world):
    queue = world.queue(protect=True, rules=[{"error": "Invalid", "action": "dead"}])
    fill(queue, 2)
    fail_next(queue, permanent=True)
    fail_next(queue, error_class="Invalid")
    assert queue.counts()["dead"] == 2


def test_free_failures_back_off_even_without_a_backoff(world):
    queue = world.queue(protect=True, backoff={"kind": "fixed", "base_seconds": 0})
    crew = Crew(world, queue, "a")
    queue.enqueue("bad")
    crew.work(30)
    assert 3 <= len(crew.attempts) <= 5


def test_a_bad_message_without_a_backoff_still_dies_quickly(world):
    queue = world.queue(protect=True, max_retries=10, backoff={"kind": "fixed", "base_seconds": 0})
    message = queue.enqueue("bad")
    for _ in range(12):
        queue.enqueue("good")
        for _ in range(2):
            while claimed := queue.claim(worker="a"):
                (queue.succeed if claimed["payload"] == "good" else queue.fail)(claimed)
            world.wait(2)
    assert queue.read(message)["status"] == "dead"


def test_a_longer_backoff_takes_precedence(world):
    queue = world.queue(protect=True, backoff={"kind": "fixed", "base_seconds": 600, "jitter": "none"})
    fill(queue, 1)
    fail_next(queue)
    world.wait(599)
    assert queue.claim() is None
    world.wait(1)
    assert queue.claim()


def test_a_failing_key_keeps_its_attempts_until_it_recovers(world):
    queue = world.queue(protect=True, max_retries=3)
    crew = Crew(world, queue, "a", slots=16, succeeds=lambda _, message: message["key"] != "t")
    crew.work(20, keyed("good", "t"), keyed("good", "u"))
    assert not dead(queue) and queue.info()["slowdown"]["kind"] == "key" and 'key "t"' in queue.info()["slowdown"]["summary"]
    assert len([attempt for attempt in crew.attempts if attempt[3]]) == 19
    crew.succeeds = lambda *_: True
    world.wait(120)
    crew.work(4)
    assert queue.counts()["succeeded"] == 40 and "slowdown" not in queue.info()


def test_a_key_that_never_recovers_dies(world):
    queue = world.queue(protect=True, max_retries=2)
    crew = Crew(world, queue, "a", slots=8)
    queue.batch([keyed("bad", "t")] * 5)
    crew.work(10, "good")
    assert not dead(queue)
    crew.rest(HOUR)
    crew.work(6)
    assert dead(queue) == ["bad"] * 5


def test_a_bad_message_with_a_key_of_its_own_dies_in_time(world):
    queue = world.queue(protect=True, max_retries=6, backoff={"kind": "fixed", "base_seconds": 2, "jitter": "none"})
    crew = Crew(world, queue, "a")
    crew.work(2, "good")
    queue.enqueue("bad", key="order-7")
    crew.work(20, "good")
    assert dead(queue) == ["bad"]


@pytest.mark.parametrize("order", ["block", "batch"])
def test_bad_heads_do_not_block_the_only_key_for_an_hour(world, order):
    queue = world.queue(protect=True, max_retries=2, order=order, backoff={"kind": "fixed", "base_seconds": 0})
    crew = Crew(world, queue, "a", slots=1)
    queue.batch([keyed(payload, "k") for payload in ["bad"] * 5 + ["1", "2"]])
    crew.work(20)
    assert dead(queue) == ["bad"] * 5 and [message["payload"] for message in crew.attempts_of()][-2:] == ["1", "2"]


def test_an_outage_does_not_kill_the_backlog_of_the_first_key(world):
    queue = world.queue(protect=True, max_deliveries=5, order="block", backoff={"kind": "fixed", "base_seconds": 0})
    queue.batch([keyed(f"a{i}", "a") for i in range(10)])
    queue.enqueue("b0", key="b", delay_seconds=60)
    crew = Crew(world, queue, "a", slots=1)
    crew.succeeds = fails
    crew.work(20)
    assert dead(queue) == ["a0", "a1"]
    crew.succeeds = lambda _worker, _message: True
    crew.work(70)
    assert queue.counts()["succeeded"] == 9


def test_a_run_of_bad_messages_blocks_its_key_only_once(world):
    queue = world.queue(protect=True, max_deliveries=3, order="block", backoff={"kind": "fixed", "base_seconds": 0})
    queue.batch([keyed(payload, "k") for payload in ["bad"] * 8 + ["good"]])
    queue.enqueue("later", key="other", delay_seconds=24 * 3600)
    crew = Crew(world, queue, "a", slots=1)
    crew.work(20)
    crew.rest(15 * 60)
    crew.work(60)
    assert dead(queue) == ["bad"] * 8


def test_keys_that_all_have_a_bad_head_wait_for_fifteen_minutes_at_most(world):
    queue = world.queue(protect=True, max_retries=2, order="block")
    queue.batch([keyed(payload, key) for payload in ("bad", "good") for key in "abc"])
    crew = Crew(world, queue, "a", slots=3)
    crew.work(5)
    assert not dead(queue)
    crew.rest(15 * 60)
    crew.work(9)
    assert dead(queue) == ["bad"] * 3 and queue.counts()["succeeded"] == 3


def test_a_bad_message_dies_beside_jobs_that_outlast_its_backoff(world):
    queue = world.queue(protect=True, max_retries=3, lease_seconds=900)
    message, running = queue.enqueue("bad"), []
    for _ in range(14):
        queue.enqueue("good")
        while claimed := queue.claim(worker="a"):
            if claimed["payload"] == "good":
                running.append(claimed)
            else:
                queue.fail(claimed)
        if len(running) > 3:
            queue.succeed(running.pop(0))
        world.wait(120)
    assert queue.read(message)["status"] == "dead"


@pytest.mark.parametrize("messages, dead_letters", [(1, 1), (10, 0)])
def test_lost_deliveries_are_free_only_if_several_messages_are_lost(world, messages, dead_letters):
    queue = world.queue(protect=True, max_retries=3, lease_seconds=30)
    fill(queue, messages)
    for _ in range(3):
        while queue.claim(worker="a"):
            continue
        for seconds in (30, 120):
            world.wait(seconds)
            queue.info()
    assert queue.counts()["dead"] == dead_letters


@pytest.mark.parametrize("names, is_faulty", [(["a", "b", "c"], lambda name: name == "a"),
                                              (["a@2", "b@2", "c@2", "d@1"], lambda name: name.endswith("2"))])
def test_a_retry_goes_to_another_worker_and_version(world, names, is_faulty):
    queue = world.queue(protect=True, max_retries=2)
    crew = Crew(world, queue, *names, slots=8, succeeds=lambda name, message: message["payload"] == "good" or not is_faulty(name))
    crew.work(12, "good", "good", "special")
    crew.work(8)
    assert not dead(queue) and queue.counts()["succeeded"] == 36
    assert 12 < len(crew.attempts_of(payload="special")) <= 24


def test_a_retry_waits_only_briefly_for_a_worker_that_has_left(world):
    queue = world.queue(protect=True, backoff={"kind": "fixed", "base_seconds": 4, "jitter": "none"})
    assert queue.claim(worker="left") is None
    fill(queue, 1)
    queue.fail(queue.claim(worker="a"))
    world.wait(8)
    assert queue.claim(worker="a") is None
    world.wait(1)
    assert queue.claim(worker="a")


def test_the_only_worker_does_not_wait_for_another(world):
    queue = world.queue(protect=True, backoff={"kind": "fixed", "base_seconds": 4, "jitter": "none"})
    fill(queue, 1)
    queue.fail(queue.claim(worker="a"))
    world.wait(4)
    assert queue.claim(worker="a")


def test_a_redrive_before_the_fix_stops_on_an_idle_queue(world):
    queue = world.queue(protect=True, max_retries=2)
    fill(queue, 200)
    queue.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True} for m in queue.claim_many(200)])
    job = world.client.post("/redrives", {"queue": queue.name, "all": True}).json
    crew = Crew(world, queue, "a", slots=16, succeeds=fails)
    crew.work(20)
    job = world.client.get(f"/redrives/{job['id']}").json
    assert job["adaptive"] and job["state"] == "stopped" and job["sent"] <= 30, job
    assert "slowdown" not in queue.info()


@pytest.mark.parametrize("protect, body, is_adaptive", [(True, {}, True), (True, {"adaptive": False}, False), (False, {}, False)])
def test_redrives_are_adaptive_by_default(world, protect, body, is_adaptive):
    queue = world.queue(protect=protect)
    fill(queue, 1)
    fail_next(queue, permanent=True)
    assert world.client.post("/redrives", {"queue": queue.name, "all": True, **body}).json.get("adaptive", False) == is_adaptive


@pytest.mark.parametrize("protect", [True, False])
def test_throttled_messages_are_spread_out(world, protect):
    queue = world.queue(protect=protect, rules=[{"error": "Http429", "action": "release", "delay_seconds": 30}])
    fill(queue, 200)
    queue.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "error_class": "Http429"} for m in queue.claim_many(200)])
    ready = []
    for seconds in (29, 16, 15):
        world.wait(seconds)
        ready.append(queue.counts()["ready"])
    assert ready[0] == 0 and ready[2] == 200 and (40 < ready[1] < 160 if protect else ready[1] == 200)


@pytest.mark.parametrize("flags, env", [(["--default.protect=true"], {}), ([], {"NIXIE_DEFAULT_PROTECT": "true"})])
def test_the_server_setting_is_the_default(start, flags, env):
    server = start(*flags, env=env)
    world = World(server)
    implicit, exempt = world.queue(), world.queue(protect=False)
    for _ in range(2):
        for queue in (implicit, exempt):
            fill(queue, 1)
        assert [queue.fail(queue.claim())["retry_count"] for queue in (implicit, exempt)] == [0, 1]
        assert implicit.info()["protected"] and "protected" not in exempt.info()
        settings = [{s["name"]: s["value"] for s in q.client.get(q.path + "/effective").json["settings"]} for q in (implicit, exempt)]
        assert [(s["protect"], s.get("retry_rejected")) for s in settings] == [(True, None), (False, None)]
        world.restart()
    world.close()


def test_it_is_off_by_default(start):
    client = Client(start())
    queue = client.queue("orders")
    fill(queue, 1)
    assert queue.fail(queue.claim())["retry_count"] == 1 and "protect" not in queue.info()["policy"]
    client.close()


def test_a_protected_webhook_gets_no_default_breaker(world):
    queue = world.queue(protect=True, push={"url": "https://hooks.invalid/"})
    assert queue.info()["policy"]["breaker"] is None
