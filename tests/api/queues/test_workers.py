"""GET /workers: who claims from what, what they have in hand, and what came of it. Each test has a server of its own: the list is one
for all queues."""
import concurrent.futures

import pytest

from lib.client import NOTHING, Client, at, encode
from lib.server import Server

WORKER = {"id", "queue", "protocol", "worker", "worker_version", "address", "client", "consumer_tag", "state", "since", "heard_at", "in_hand",
          "lease_seconds", "lease_expires_at", "succeeded", "failed", "released", "expired"}


@pytest.fixture
def client(tmp_path):
    with Server(tmp_path / "data") as s:
        c = Client(s, now=at(0))
        yield c
        assert s.is_running(), s.stderr()
        c.check_conservation()
        c.close()


def workers(client, query="", **more):
    d = client.get("/workers" + query, **more).json
    assert d["count"] == len(d["workers"])
    for w in d["workers"]:
        assert set(w) == WORKER, w
    return d["workers"]


def claim(client, queue="a", now=NOTHING, **body):
    return client.call("POST", f"/queues/{encode(queue)}/claim", body, now=now).json


def test_what_one_has_done(client):
    q = client.queue("a")
    for _ in range(4):
        q.enqueue("x")
    body = {"worker": "w1", "worker_version": "1.4", "lease_seconds": 90}
    first, second, third, fourth = [claim(client, now=at(10), **body)["message"] for _ in range(4)]
    one, = workers(client, now=at(11))
    assert (one["queue"], one["protocol"], one["worker"], one["worker_version"]) == ("a", "http", "w1", "1.4")
    assert (one["state"], one["since"], one["heard_at"], one["in_hand"]) == ("working", at(10), at(10), 4)
    assert (one["lease_seconds"], one["lease_expires_at"]) == (90, at(100))
    assert one["address"].startswith("127.0.0.1") and one["client"] is None and one["consumer_tag"] is None

    client.call("POST", f"/queues/a/messages/{first['id']}/succeed", {"lease": first["lease"]}, now=at(20))
    client.call("POST", f"/queues/a/messages/{second['id']}/fail", {"error": "boom"}, now=at(21))
    client.call("POST", f"/queues/a/messages/{third['id']}/release", now=at(22))
    client.call("POST", f"/queues/a/messages/{fourth['id']}/extend", {"lease_seconds": 200}, now=at(30))
    one, = workers(client, now=at(31))
    assert (one["in_hand"], one["succeeded"], one["failed"], one["released"], one["expired"]) == (1, 1, 1, 1, 0)
    assert (one["heard_at"], one["lease_expires_at"]) == (at(30), at(230))


def test_one_that_is_silent(client):
    """Its lease ran out, or it did not ask again: after a while it is forgotten."""
    client.queue("a").enqueue("x")
    claim(client, now=at(0), worker="lost", lease_seconds=100)
    claim(client, now=at(0), worker="idle")
    by_name = {w["worker"]: w for w in workers(client, now=at(60))}
    assert (by_name["lost"]["state"], by_name["idle"]["state"]) == ("working", "idle")
    by_name = {w["worker"]: w for w in workers(client, now=at(101))}
    assert (by_name["lost"]["state"], by_name["lost"]["expired"], by_name["lost"]["in_hand"]) == ("silent", 1, 0)
    assert by_name["lost"]["lease_expires_at"] is None and by_name["idle"]["state"] == "silent"
    assert {w["worker"] for w in workers(client, "?silent=no", now=at(101))} == set()
    claim(client, now=at(102), worker="idle")
    assert [w["worker"] for w in workers(client, "?silent=no", now=at(103))] == ["idle"]
    assert workers(client, now=at(102 + 3 * 3600)) == []


def test_names(client):
    """One worker may claim from several queues, and one without a name is known by its address."""
    claim(client, "a", worker="w")
    claim(client, "b", worker="w", worker_version="1")
    claim(client, "b", worker="w", worker_version="2")
    claim(client, "b")
    assert [(w["queue"], w["worker"], w["worker_version"]) for w in workers(client)] == [("a", "w", None), ("b", "w", "2"), ("b", None, None)]
    assert [w["queue"] for w in workers(client, "?queue=a")] == ["a"]
    assert workers(client, "?queue=nowhere") == []
    assert [w["worker"] for w in workers(client, "?queue=b")] == ["w", None]


def test_pages(client):
    for i in range(5):
        claim(client, worker=f"w{i}")
    seen, after = [], 0
    while after is not None:
        d = client.get(f"/workers?limit=2&after={after}").json
        seen += [w["worker"] for w in d["workers"]]
        after = d["next"]
    assert seen == [f"w{i}" for i in range(5)]


def test_wrong_parameters(client):
    for query in ("limit=0", "limit=1001", "after=x", "silent=perhaps", "colour=red", "queue=%ff"):
        reply = client.call("GET", "/workers?" + query)
        assert reply.status == 422, query


def test_settled_with_the_next_claim(client):
    q = client.queue("a")
    q.enqueue("x")
    q.enqueue("y")
    m = claim(client, worker="w")["message"]
    body = {"items": [{"id": m["id"], "lease": m["lease"], "action": "succeed"}], "claim": {"worker": "w"}}
    client.call("POST", "/queues/a/settle", body)
    one, = workers(client)
    assert (one["succeeded"], one["in_hand"]) == (1, 1)


def test_what_goes_with_its_queue(client):
    """A worker's messages are no longer in its hand when their queue is deleted, or a person discards them."""
    q = client.queue("a")
    for _ in range(3):
        q.enqueue("x")
    claim(client, worker="w", count=3)
    client.call("DELETE", "/queues/a?discard=true")
    client.queues.clear()
    one, = workers(client, now=at(1))
    assert one["in_hand"] == 0 and one["succeeded"] == 0


def test_many_that_come_and_go(client):
    """Names that never come again take a bounded number of places, and those who are at work keep theirs."""
    client.queue("a").enqueue("x")
    claim(client, worker="at work")
    for i in range(300):
        claim(client, worker=f"job-{i}", now=at(i * 60))
        if i == 200:
            break
    names = [w["worker"] for w in workers(client, "?limit=1000", now=at(200 * 60))]
    assert "job-0" not in names and "job-200" in names and len(names) < 150


def test_one_that_waits(client):
    other = Client(client.server, now=at(0))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(claim, other, worker="w", wait_seconds=20)
        while not (found := workers(client)):
            pass
        assert [(w["worker"], w["state"], w["in_hand"]) for w in found] == [("w", "waiting", 0)]
        client.queue("a").enqueue("x")
        assert waiting.result()["message"]["payload"] == "x"
    other.close()
    assert [(w["worker"], w["state"], w["in_hand"]) for w in workers(client)] == [("w", "working", 1)]


def test_what_is_said_is_text(client):
    name = '<b>"&\\\u202e\n'
    claim(client, "a/b?c", worker=name, worker_version="\t")
    one, = workers(client, "?queue=a/b%3Fc")
    assert (one["queue"], one["worker"], one["worker_version"]) == ("a/b?c", name, "\t")
