"""`protect`: a worker that only fails gets probes, healthy work goes on, and the queue says what it holds back."""
import concurrent.futures
import contextlib
import json

from lib.client import T0, Client
from lib.crew import Crew
from lib.guards import World, fill
from lib.server import run
from lib.webhooks import Endpoint, eventually


def is_not_on_bad(worker, _message):
    return worker != "bad"


def in_outage(world, backlog=200, **policy):
    """A queue whose only worker is slowed, and holds nothing."""
    queue = world.queue(protect=True, **policy)
    fill(queue, backlog)
    crew = Crew(world, queue, "a", succeeds=lambda *_: False)
    crew.work(35)
    while crew.held["a"]:
        crew.work(1)
    assert queue.info()["slowdown"]
    return queue, crew


def test_a_bad_worker_gets_probes_and_the_others_keep_working(world):
    queue = world.queue(protect=True, max_retries=2)
    crew = Crew(world, queue, "a", "b", "bad", slots=4, succeeds=is_not_on_bad)
    crew.work(35, *["good"] * 6)
    since = world.seconds
    crew.work(30, *["good"] * 6)
    assert 1 <= len(crew.attempts_of("bad", since=since)) <= 6
    assert len(crew.attempts_of(since=since)) >= 180 and queue.counts()["dead"] == 0
    assert queue.info()["slowdown"]["kind"] == "worker" and queue.info()["attention"] == ["slowed"]


def test_one_success_ends_the_probes(world):
    queue, crew = in_outage(world)
    crew.succeeds = lambda *_: True
    crew.work(12)
    assert len(crew.held["a"]) == 2 and "slowdown" not in queue.info()


def test_a_waiting_claim_gets_the_next_probe(world):
    queue, _ = in_outage(world)
    while message := queue.claim(worker="a"):
        queue.fail(message)
    with contextlib.closing(Client(world.server)) as client, concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(client.queue(queue.name).claim, worker="a", wait_seconds=20)
        eventually(lambda: queue.info()["consumers"] == 1)
        world.wait(10)
        queue.info()
        assert waiting.result(15)


def test_a_failing_webhook_gets_probes_and_loses_nothing(start):
    world = World(start("--push-allow", "127.0.0.1"))
    with Endpoint(500) as endpoint:
        queue = world.queue(protect=True, max_retries=2, push={"url": endpoint.url}, backoff={"kind": "fixed", "base_seconds": 0})

        def calls_after(seconds):
            before = len(endpoint.received)
            world.wait(seconds)
            queue.info()
            eventually(lambda: len(endpoint.received) > before and queue.counts()["processing"] == 0)
            return len(endpoint.received) - before

        queue.pause()
        fill(queue, 30)
        queue.resume()
        eventually(lambda: len(endpoint.received) == 30 and queue.counts()["processing"] == 0)
        calls_after(20)
        assert calls_after(20) == 1 and queue.info()["slowdown"]
        endpoint.status = 200
        calls_after(120)
        eventually(lambda: queue.counts()["succeeded"] == 30)
    world.close()


def test_probes_that_outlast_the_failures_double(world):
    queue, _ = in_outage(world)
    world.wait(10)
    started = []
    for _ in range(5):
        started.append(len(queue.claim_many(100, worker="a")))
        world.wait(3)
    assert started == [1, 1, 2, 4, 8]


def test_a_new_message_does_not_wait_behind_probes_of_bad_ones(world):
    queue, crew = in_outage(world, backlog=20)
    crew.succeeds = lambda _, message: message["payload"] == "good"
    seen = len(crew.attempts)
    while len(crew.attempts) == seen:
        crew.work(1)
    crew.work(2, "good")
    assert crew.attempts_of(payload="good")


def test_healthy_messages_between_runs_of_bad_ones_are_found(world):
    queue = world.queue(protect=True)
    queue.batch([{"payload": payload} for payload in ["bad"] * 300 + ["good"] * 300 + ["bad"] * 300])
    crew = Crew(world, queue, "a", slots=8)
    crew.work(20)
    assert crew.attempts_of(payload="good") and len(crew.held["a"]) == 8


def test_priorities_hold_and_bad_urgent_messages_do_not_starve_the_rest(world):
    queue = world.queue(protect=True, backoff={"kind": "fixed", "base_seconds": 600, "jitter": "none"})
    queue.batch([{"payload": "good"}] * 10 + [{"payload": "bad", "priority": 5}] * 100)
    crew = Crew(world, queue, "a", slots=4)
    crew.work(45)
    assert [message["payload"] for message in crew.attempts_of()] == ["bad"] * 100 + ["good"] * 10


def test_a_probe_passes_urgent_retries_that_would_fill_every_slot(world):
    queue = world.queue(protect=True, max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    queue.batch([{"payload": "good"}] * 10 + [{"payload": "bad", "priority": 5}] * 25)
    crew = Crew(world, queue, "a", slots=1)
    crew.work(140)
    assert queue.counts()["succeeded"] == 10 and [message["payload"] for message in crew.attempts_of()][:25] == ["bad"] * 25


def test_the_order_of_each_key_holds_through_an_outage(world):
    queue = world.queue(protect=True, order="block")
    queue.batch([{"payload": str(n), "key": f"k{n % 8}"} for n in range(40)])
    crew = Crew(world, queue, "a", slots=8, succeeds=lambda *_: False)
    crew.work(30)
    crew.succeeds = lambda *_: True
    world.wait(120)
    crew.work(20)
    done = [int(message["payload"]) for _, _, message, is_success in crew.attempts if is_success]
    assert sorted(done, key=lambda n: n % 8) == sorted(range(40), key=lambda n: n % 8)


def test_free_retries_yield_to_new_messages(world):
    queue = world.queue(protect=True)
    queue.batch([{"payload": "bad"}] * 3)
    for message in queue.claim_many(3):
        queue.fail(message)
    world.wait(120)
    queue.enqueue("new")
    assert [queue.claim(worker="a")["payload"] for _ in range(2)] == ["new", "bad"]


def test_killed_workers_are_not_slowed(world):
    queue = world.queue(protect=True, lease_seconds=10, max_retries=9)
    fill(queue, 300)
    for _ in range(5):
        claimed = queue.claim_many(50, worker="a")
        assert len(claimed) == 50
        queue.succeed(claimed[0])
        world.wait(10)
    assert "only probes" not in queue.info().get("slowdown", {}).get("summary", "")


def test_resume_ends_the_probes(world):
    queue, _ = in_outage(world)
    queue.resume()
    assert len(queue.claim_many(10, worker="a")) == 10 and "slowdown" not in queue.info()


def test_a_worker_that_has_left_is_no_longer_reported(world):
    queue, _ = in_outage(world)
    world.wait(200)
    assert queue.info()["slowdown"]["summary"].startswith("retries are suspended")


def test_a_mask_hides_the_key(world):
    queue = world.queue(protect=True, mask=["payload.email"])
    crew = Crew(world, queue, "a", slots=16)
    crew.work(20, {"payload": "bad", "key": "ann@example.com"}, "good")
    assert queue.info()["slowdown"]["kind"] == "key" and "ann" not in queue.info()["slowdown"]["summary"]


def test_the_queue_the_doctor_and_the_alert_share_one_sentence(start):
    server = start("--alerts-private")
    world = World(server)
    with Endpoint(200) as endpoint:
        queue = world.queue("orders", protect=True, alerts=[{"kind": "breaker_opened", "url": endpoint.url}])
        Crew(world, queue, "a", "bad", succeeds=is_not_on_bad).work(20, "good", "good", "good", "good")
        sentence = ('worker "bad" at 127.0.0.1 gets only probes: every attempt has failed since '
                    f"{queue.info()['slowdown']['since']} UTC (last error: Boom)")
        assert queue.info()["slowdown"]["summary"] == sentence
        findings = world.client.get("/doctor").json["findings"]
        assert [(f["severity"], f["fact"]) for f in findings if f["code"] == "D160"] == [("warn", sentence)]
        table = run("--server", f"http://127.0.0.1:{server.port}", "queues", "--output", "table")
        assert "slowed" in table.stdout and f"orders: {sentence}" in table.stderr
        world.wait(60)
        queue.info()
        eventually(lambda: endpoint.received)
        assert json.loads(endpoint.received[0].body)["summary"] == f"orders: {sentence}"
    world.close()


def test_an_outage_is_reported_as_one(world):
    queue = world.queue(protect=True)
    fill(queue, 200)
    Crew(world, queue, "a", "b", succeeds=lambda *_: False).work(20)
    assert queue.info()["slowdown"]["kind"] == "outage"


def test_the_plan_accounts_for_protect(start):
    server = start()
    client = Client(server, now=T0)
    client.queue("safe").put(protect=True)
    client.queue("plain").put()
    client.close()

    def outage_dead(*options):
        done = run("--server", f"http://127.0.0.1:{server.port}", "plan", "--rate", "10/s", *options)
        return json.loads(done.stdout)["outage_dead_letters"]

    assert outage_dead("--queue", "plain", "--outage", "30m") > 17000
    assert outage_dead("--queue", "safe", "--outage", "30m") == outage_dead("--queue", "plain", "--protect", "--outage", "30m") == 0
    assert outage_dead("--queue", "safe", "--outage", "90m") > 17000
