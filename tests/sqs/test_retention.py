"""Attribute changes reach waiting messages, and expired messages are reported and can be removed."""
import pytest

from lib.server import run
from lib.sqs import Failure, Raw
from lib.sqs_queue import Queue

DAY = 86400


@pytest.fixture
def server(start):
    """A server of the test's own. Its log must pass the consistency check afterwards."""
    s = start()
    yield s
    s.stop()
    done = run("log", "check", s.data)
    assert done.returncode == 0, done


@pytest.fixture
def make(server, client):
    client.get("/queues")
    return lambda name, **attributes: Queue(Raw(server, "json"), client, name, **attributes)


@pytest.fixture(params=["q", "q.fifo"])
def queue(request, make):
    return make(request.param, **({"FifoQueue": "true"} if request.param.endswith(".fifo") else {}))


def fill(queue, hundreds):
    for _ in range(hundreds):
        queue.client.queue(queue.name).batch([{"payload": "a", "key": str(i % 7)} for i in range(100)])


def dead_by_reason(queue):
    return queue.client.get(f"/queues/{queue.name}").json["dead_by_reason"]


def findings(client):
    return {(f["queue"], f["code"]): f["fact"] for f in client.get("/doctor").json["findings"] if f["queue"]}


def test_a_longer_retention_saves_the_backlog(server, queue):
    """More messages than one step updates, some in flight."""
    fill(queue, 5)
    queue.pass_time(3 * DAY)
    queue.receive()
    for days in (5, 14):
        queue.set(MessageRetentionPeriod=str(days * DAY))
    assert queue.counts == [490, 10, 0]
    queue.client.close()
    server.restart(kill=True)
    queue.raw = Raw(server, "json")
    queue.pass_time(11 * DAY - 60)
    queue.pass_time(59)
    assert queue.counts == [500, 0, 0]
    queue.pass_time(1)
    assert dead_by_reason(queue) == {"expired": 500}


def test_a_shorter_retention_counts_from_the_time_of_sending(make):
    queue = make("q")
    queue.send("old")
    queue.pass_time(100)
    queue.send("new")
    queue.send("delayed", DelaySeconds=900)
    queue.set(MessageRetentionPeriod="60")
    assert queue.bodies() == ["new"]
    queue.pass_time(901)
    assert queue.bodies() == ["delayed"]


def test_a_refused_change_leaves_the_backlog(queue):
    fill(queue, 1)
    with pytest.raises(Failure):
        queue.set(MessageRetentionPeriod="60", VisibilityTimeout="-1")
    queue.pass_time(100)
    assert queue.counts == [100, 0, 0]


def test_own_ttls_and_moved_letters_are_not_changed(client, make):
    client.queue("dead").put()
    queue, dead = make("q"), make("dead")
    queue.dies_into(dead, 1)
    queue.send("letter")
    queue.receive(VisibilityTimeout=0)
    dead.send("plain")
    client.queue("dead").enqueue("own", ttl_seconds=1000)
    dead.set(MessageRetentionPeriod="60")
    dead.pass_time(100)
    assert dead.bodies() == ["letter", "own"]


def test_a_longer_retention_reaches_a_replayed_message(client, make):
    queue = make("q", MessageRetentionPeriod="60")
    message = client.queue("q").enqueue("a")
    queue.pass_time(1000)
    client.post(f"/queues/q/messages/{message['id']}/replay", {})
    queue.set(MessageRetentionPeriod="600")
    queue.pass_time(599)
    assert queue.bodies() == ["a"]


@pytest.mark.parametrize("limit", [10, 250, 260])
def test_max_receive_count_overrides_max_retries(client, make, limit):
    client.queue("q").enqueue("waiting")
    queue, dead = make("q"), make("dead")
    queue.dies_into(dead, limit)
    queue.send("new")
    for _ in range(limit):
        assert len(queue.receive(VisibilityTimeout=0)) == 2
    assert dead.counts == [2, 0, 0]


@pytest.mark.parametrize("action", ["PurgeQueue", "DeleteQueue"])
def test_expired_messages_are_reported_and_removed(client, queue, action):
    native = client.queue(queue.name)
    fill(queue, 12)
    native.fail(native.claim(), error="kept", permanent=True)
    queue.pass_time(5 * DAY)
    assert "1,199 expired messages" in findings(client)[queue.name, "D43"]
    queue(action)
    assert dead_by_reason(queue) == {"permanent": 1}
    assert (queue.name, "D43") not in findings(client)
    assert sum(entry["count"] for entry in client.get("/audit?action=discard").json["entries"]) == 1199


@pytest.mark.parametrize("hundreds", [1, 12])
def test_a_purge_leaves_no_message_of_any_group(queue, hundreds):
    fill(queue, hundreds)
    queue.receive()
    queue("PurgeQueue")
    assert queue.counts == [0, 0, 0]


def test_a_purge_of_dead_letters_is_audited(client, make):
    queue, dead = make("q"), make("dead")
    queue.dies_into(dead, 1)
    queue.send("a", "b")
    queue.receive(VisibilityTimeout=0)
    dead.send("plain")
    dead("PurgeQueue")
    (entry,) = client.get("/audit?action=discard").json["entries"]
    assert (entry["queue"], entry["count"], entry["result"]) == ("dead", 3, "purged; dead letters: 2")


def test_the_doctor_counts_receives_and_visibility_timeouts(client, make):
    dead = make("dead")
    make("short").dies_into(dead, 3)
    make("long", VisibilityTimeout="300").dies_into(dead, 5)
    make("unlimited")
    found = {key: fact for key, fact in findings(client).items() if key[1] != "D11"}
    assert set(found) == {("short", "D04"), ("unlimited", "D03")}
    assert "3 attempts (from SQS RedrivePolicy) take 1 min" in found["short", "D04"]
