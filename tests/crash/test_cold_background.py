"""Background work does not make the event loop wait for the disk."""
import os

import pytest

from lib.client import Client
from lib.cold import COUNT, ColdServer, reject, restart_cold
from lib.false_clock import FalseClock
from lib.management import Management
from lib.observe import eventually, metric
from lib.storage import backup, flip, locate, server_env
from lib.server import run
from lib.webhooks import Endpoint


@pytest.fixture
def clock(tmp_path):
    return FalseClock(tmp_path / "clock")


@pytest.fixture
def cold(start, tmp_path):
    return ColdServer(start, tmp_path, "--push-allow", "127.0.0.1", "--alerts-private")


@pytest.fixture
def broker(start):
    return start(amqp="127.0.0.1:0", test_clock=False)


def evict_running(cold):
    """Without a restart, other writes have to displace the log's own buffers."""
    for _ in range(20):
        cold.client.queue("other").enqueue("o" * 300)
    cold.evict()


def await_sent(broker):
    eventually(lambda: Client(broker).queue("work").counts()["pending"] == COUNT)


def test_a_redrive_to_a_broker_and_its_second_failures(cold, broker):
    source = cold.collect(broker, COUNT)
    restart_cold(cold)
    source.redrive()
    await_sent(broker)
    cold.assert_read_in_background()
    evict_running(cold)
    reject(broker, COUNT)
    eventually(lambda: source.count("dead") == COUNT)
    cold.assert_read_in_background()
    assert {letter["redrive_count"] for letter in source.letters(COUNT)} == {1}


@pytest.mark.parametrize("action", [("POST", "/sources/orders/resume"), ("POST", "/sources/orders/withdraw"), ("DELETE", "/sources/orders"),
                                    ("PATCH", "/redrives/1", {"state": "cancelled"})], ids=str)
def test_unsent_letters(cold, broker, action):
    source = cold.collect(broker, COUNT)
    source.call("POST", "/sources/orders/pause")
    source.redrive()
    eventually(lambda: source.count("dead") == 0)
    restart_cold(cold)
    assert source.request(*action).status < 300
    if action[1].endswith("resume"):
        await_sent(broker)
    else:
        assert source.count("dead") == COUNT
    cold.assert_read_in_background()


def test_push_and_its_late_failures(cold):
    with Endpoint() as endpoint:
        queue = cold.fill("q", max_retries=1, mask=["payload.n"])
        restart_cold(cold)
        assert cold.client.patch(queue.path, {"push": {"url": endpoint.url}}).status == 200
        first = endpoint.take()
        cold.assert_read_in_background()
        evict_running(cold)
        first.respond(500, b"down")
        eventually(lambda: queue.counts()["dead"] == 1)
        cold.assert_read_in_background()


def test_alerts_that_waited_for_their_receiver(cold):
    with Endpoint() as endpoint:
        for name in "abc":
            cold.client.queue(name).put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "url": endpoint.url}])
            cold.client.queue(name).dead()
        first = endpoint.take()
        eventually(lambda: cold.client.queue("nixie.alerts").counts()["processing"] == 3)
        evict_running(cold)
        first.respond()
        endpoint.take()
        cold.assert_read_in_background()


def evict_but_header(cold):
    """A read that meets damage checks the disk by reading the log's first block on the loop. That known call is not counted."""
    evict_running(cold)
    with min(cold.server.data.glob("segment-*")).open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        os.pread(file.fileno(), 4096, 0)


def test_damage_is_set_aside_and_repaired(cold, tmp_path):
    queue = cold.fill("q")
    restart_cold(cold)
    backup(cold.server, tmp_path / "backup")
    cold.assert_read_in_background()
    flip(*locate(cold.server.data, '{"n": 7,'))
    evict_but_header(cold)
    queue.list()
    eventually(lambda: metric(cold.client, "nixie_damaged_messages") == 1)
    cold.assert_read_in_background()
    evict_but_header(cold)
    assert run("repair", tmp_path / "backup", "--server", server_env(cold.server)["NIXIE_SERVER"]).returncode == 0
    cold.assert_read_in_background()


@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "dlq"}}])
def test_expiry(start, tmp_path, clock, policy):
    cold = ColdServer(start, tmp_path, "--clock-grace", "0", env=clock.env)
    cold.client.queue("dlq").put()
    queue = cold.fill("q", ttl_seconds=600, **policy)
    restart_cold(cold)
    clock.shift("+600")
    eventually(lambda: queue.counts()["pending"] == 0)
    cold.assert_read_in_background()


def test_the_review_after_a_clock_jump(start, tmp_path, clock):
    cold = ColdServer(start, tmp_path, env=clock.env)
    year = cold.fill("before", ttl_seconds=86400).list()[0]["created_at"][:4]
    restart_cold(cold)
    clock.shift("+800d")
    eventually(lambda: metric(cold.client, "nixie_clock_grace") == 1)
    queue = cold.fill("during")
    cold.assert_read_in_background()
    evict_running(cold)
    clock.shift("+0")
    eventually(lambda: cold.has_read() and not cold.client.get("/clock").json["correcting"])
    cold.assert_read_in_background()
    assert all(int(m["created_at"][:4]) <= int(year) + 1 for m in queue.list())


def test_parking_counts_uncached_messages(cold):
    queue = cold.fill("q")
    restart_cold(cold)
    assert cold.client.post(f"{queue.path}/park", {"key": "k1"}).json["keys"][0]["messages"] == COUNT / 10
    cold.assert_read_in_background()


def test_an_error_for_a_letter_that_was_indexed_earlier(cold):
    queue = cold.client.queue("q")
    queue.batch([{"payload": "x" * 9000}] * 2)
    messages = queue.claim_many(2)
    queue.settle([{"id": m["id"], "action": "fail", "permanent": True} for m in messages])
    for message in messages:
        evict_running(cold)
        assert cold.client.post("/queues/q/errors", {"message_id": message["id"], "error": "late"}).status == 202
        eventually(lambda m=message: queue.read(m)["last_error"] == "late")
        cold.assert_read_in_background()


def test_checkpoints_and_new_segments(start, tmp_path):
    cold = ColdServer(start, tmp_path, "--segment-bytes", "1M", "--payload-max", "20000")
    cold.fill("old", fails=True)
    restart_cold(cold)
    for _ in range(20):
        cold.fill("new")
    eventually((cold.server.data / "checkpoint").exists)
    assert cold.blocking_reads() == 0


@pytest.mark.parametrize("job", [{}, {"patch": [{"op": "set", "path": "payload.n", "value": 0}]}])
def test_a_deleted_queue_takes_back_its_resent_letters(cold, job):
    queue = cold.fill("q", fails=True)
    number = cold.client.post("/redrives", {"queue": "q", "all": True, **job}).json["id"]
    eventually(lambda: queue.counts()["pending"] == COUNT)
    restart_cold(cold)
    Management(cold.server)("DELETE", "queues/%2F/q")
    eventually(lambda: cold.client.get(f"/redrives/{number}").json["state"] == "done")
    cold.assert_read_in_background()
    assert cold.client.get(f"/redrives/{number}").json["discarded"] == 0
