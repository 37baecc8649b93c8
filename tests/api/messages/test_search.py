"""Searching among messages that have not died: GET /queues/{queue}/messages?q=FILTER."""
import json
import urllib.parse

import pytest

from lib.client import at


def page(client, queue, q, **more):
    d = client.get(f"/queues/{queue.name}/messages?" + urllib.parse.urlencode({"q": q, **more})).json
    assert d["count"] == len(d["messages"]) and d["looked_at"] >= d["count"]
    return d


def found(client, queue, q, **more):
    d = page(client, queue, q, **more)
    assert d["complete"] is True
    return [m["id"] for m in d["messages"]]


@pytest.fixture
def some(queue):
    """Six that wait, with a customer each, a key or a priority, and one that failed once."""
    ids = [queue.enqueue(json.dumps({"customer": i}), key=f"k{i % 2}", priority=i)["id"] for i in range(6)]
    queue.fail(queue.claim(worker="w1", worker_version="1.4"), error="boom", error_class="Timeout")
    return ids


def test_words(client, queue, some):
    assert found(client, queue, "payload.customer:2") == [some[2]]
    assert found(client, queue, "payload.customer:>3") == some[4:]
    assert found(client, queue, "key:k1 priority:<4") == [some[1], some[3]]
    assert found(client, queue, "error:Timeout worker:w1 version:1.4") == [some[5]]
    assert found(client, queue, "-error:Timeout") == some[:5]
    assert found(client, queue, f"id:{some[0]} OR id:{some[3]}") == [some[0], some[3]]
    assert found(client, queue, "age:>1h") == []


def test_other_states(client, queue, some):
    m = queue.claim(worker="w2")
    assert found(client, queue, "worker:w2") == [m["id"]]  # who has it
    assert found(client, queue, "payload.customer:>=0", status="processing") == [m["id"]]
    queue.succeed(m)
    assert found(client, queue, "payload.customer:4", status="succeeded") == [some[4]]


def test_pages(client, queue, some):
    seen, after = [], 0
    while after is not None:
        d = page(client, queue, "payload.customer:>=1", limit=2, after=after)
        seen += [m["id"] for m in d["messages"]]
        after = d["next"]
    assert seen == some[1:]
    assert found(client, queue, "payload.customer:>=1", offset=3) == some[4:]


def test_one_call_looks_at_a_bounded_number(client, queue):
    """It says so, and how to go on."""
    ids = []
    for begin in range(0, 5000, 1000):
        ids += queue.batch([{"payload": json.dumps({"n": begin + i})} for i in range(1000)])["ids"]
    pages, seen, after = [], [], 0
    while after is not None:
        d = page(client, queue, "payload.n:>=4998", after=after)
        pages.append((d["complete"], d["looked_at"]))
        seen += [m["id"] for m in d["messages"]]
        after = d["next"]
    assert seen == ids[4998:] and pages == [(False, 2000), (False, 2000), (True, 1000)]


def test_what_cannot_be_judged(client, queue):
    queue.enqueue("no JSON")
    assert page(client, queue, "payload.n:1")["unjudged"] == 1


@pytest.mark.parametrize("q", ["", "colour:red", "reason:expired", "a", "\u00a0", "(" * 20])
def test_wrong_filters(client, queue, q):
    reply = client.get(f"/queues/{queue.name}/messages?" + urllib.parse.urlencode({"q": q}))
    assert reply.status == 422 and reply.error() == ("q", "bad_filter")


def test_without_a_filter_nothing_has_changed(client, queue, some):
    assert set(client.get(f"/queues/{queue.name}/messages").json) == {"messages", "count"}


def test_a_queue_that_was_never_used(client):
    d = client.get("/queues/never/messages?q=id:1").json
    assert d == {"messages": [], "count": 0, "next": None, "complete": True, "looked_at": 0}
    assert at(0)
