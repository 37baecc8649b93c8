"""What waits for a worker that is not there, and who has what is in processing."""
import pytest

from lib.client import T0, Client, at


@pytest.fixture
def own(start):
    """A client of a server that has just started, so that its start is T0."""
    c = Client(start(), now=T0)
    yield c
    c.check_conservation()
    c.close()


def since(queue, now):
    return queue.info(now=at(now)).get("no_worker_since")


def test_nobody_takes_what_is_ready(own):
    queue = own.queue("a")
    queue.put()
    assert since(queue, 100) is None  # nothing waits
    queue.enqueue("x", now=at(100))
    assert since(queue, 160) is None  # whoever asks now and then may still come
    assert since(queue, 161) == at(100)
    assert [q["no_worker_since"] for q in own.get("/queues", now=at(161)).json["queues"]] == [at(100)]


def test_who_asked_a_moment_ago_is_a_worker(own):
    queue = own.queue("a")
    queue.put(lease_seconds=1000)
    assert queue.claim(now=at(100)) is None
    queue.enqueue("x", now=at(101))
    queue.enqueue("y", now=at(101))
    assert since(queue, 161) is None
    assert since(queue, 162) == at(101)
    queue.claim(now=at(200))
    assert since(queue, 900) is None  # it is at work, and asks again when it is done
    assert "D06" not in {f["code"] for f in own.get("/doctor", now=at(900)).json["findings"]}
    assert since(queue, 1300) == at(200)  # its lease has run out


def test_a_paused_queue_wants_none(own):
    queue = own.queue("a")
    queue.enqueue("x")
    own.post("/queues/a/pause")
    assert since(queue, 1000) is None


def test_a_list_without_policies(own):
    own.queue("a").put(owner="ann")
    full, = own.get("/queues").json["queues"]
    brief, = own.get("/queues?policy=no").json["queues"]
    assert full.pop("policy")["owner"] == "ann" and brief == full
    assert own.get("/queues?policy=maybe").status == 422


def test_who_has_it(client, queue):
    m = queue.enqueue("x")
    claimed = queue.claim(worker="w1", worker_version="1.4", lease_seconds=60)
    assert "worker" not in claimed
    for shown in (queue.read(m), client.get(f"/messages/{m['id']}").json, *queue.list(status="processing")):
        assert (shown["worker"], shown["worker_version"], shown["lease_expires_at"]) == ("w1", "1.4", at(60))
    queue.fail(claimed, error="boom")
    assert not {"worker", "lease_expires_at"} & set(queue.read(m))
    queue.claim(now=at(100), lease_seconds=60)  # who says no name has none, whoever had it before
    shown = queue.read(m, now=at(100))
    assert "worker" not in shown and shown["lease_expires_at"] == at(160)
