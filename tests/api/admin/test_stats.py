"""GET /stats: what happened, minute by minute, and that a restart keeps it."""
import os

import pytest

from lib.client import Client, T0, at

COLUMNS = ("arrivals", "successes", "failures", "deaths", "waiting", "oldest_seconds", "oldest_unfinished_seconds")


@pytest.fixture
def server(start):
    return start()


@pytest.fixture
def clock(server):
    c = Client(server, now=T0)
    c.get("/queues")
    yield c
    c.close()


def stats(client, now, query=""):
    reply = client.get("/stats" + query, now=now)
    assert reply.status == 200, reply
    s = reply.json
    assert set(s) == {"queue", "from", "to", "resolution_seconds", "begins_at", *COLUMNS}, s
    assert len({len(s[name]) for name in COLUMNS}) == 1, s
    return s


def work(client, name, minute, dead=1, done=1, waits=0):
    """So many die, succeed and stay, in that minute."""
    q, now = client.queue(name), at(minute * 60)
    for _ in range(dead):
        q.enqueue("x", max_retries=1, now=now)
        q.fail(q.claim(now=now), now=now)
    for _ in range(done):
        q.enqueue("x", now=now)
        q.succeed(q.claim(now=now), now=now)
    for _ in range(waits):
        q.enqueue("x", now=now)
    return q


def test_each_minute_has_its_own_numbers(clock):
    work(clock, "a", 0, dead=2, done=3)
    work(clock, "a", 2, dead=1, done=0, waits=4)
    work(clock, "b", 3, dead=1, done=1)
    a = stats(clock, at(300), "?queue=a&from=" + T0.replace(" ", "%20"))
    assert (a["queue"], a["from"], a["to"], a["resolution_seconds"]) == ("a", T0, at(300), 60)
    assert a["arrivals"] == [5, 0, 5, 0, 0, 0]
    assert a["successes"] == [3, 0, 0, 0, 0, 0]
    assert a["failures"] == a["deaths"] == [2, 0, 1, 0, 0, 0]
    assert a["waiting"] == [0, 0, 4, 4, 4, 4]
    assert a["oldest_seconds"] == [0, 0, 60, 120, 180, 180]
    every = stats(clock, at(300), "?from=5m")
    assert every["queue"] is None
    assert every["arrivals"] == [5, 0, 5, 2, 0, 0]
    assert every["deaths"] == [2, 0, 1, 1, 0, 0]
    assert every["waiting"] == [0, 0, 4, 4, 4, 4]


def test_the_minute_under_way_is_told(clock):
    work(clock, "a", 1, dead=1, done=2, waits=1)
    for query in ("?queue=a", ""):
        s = stats(clock, at(60), query)
        assert (s["arrivals"][-1], s["successes"][-1], s["deaths"][-1], s["waiting"][-1]) == (4, 2, 1, 1), s


def test_coarser(clock):
    for minute in range(0, 180, 10):
        work(clock, "a", minute, dead=1, done=0)
    s = stats(clock, at(3 * 3600 - 1), "?queue=a&from=3h&resolution=1h")
    assert (s["resolution_seconds"], s["deaths"][-3:]) == (3600, [6, 6, 6])
    assert sum(stats(clock, at(3 * 3600), "?from=7d")["deaths"]) == 18
    assert stats(clock, at(3 * 3600), "?from=7d")["resolution_seconds"] == 600


def test_what_is_older_than_a_day_is_coarse_and_goes_after_a_week(clock):
    work(clock, "a", 7, dead=3, done=0, waits=1)
    day = 24 * 60
    work(clock, "b", 2 * day, dead=0, waits=0)
    s = stats(clock, at(2 * day * 60 + 60), f"?queue=a&from={T0}&to={at(3600)}".replace(" ", "%20"))
    assert (s["resolution_seconds"], s["deaths"][0], sum(s["deaths"])) == (600, 3, 3)
    work(clock, "b", 8 * day, dead=0, waits=0)
    s = stats(clock, at(8 * day * 60 + 60), "?queue=a&from=8d")
    assert sum(s["deaths"]) == 0
    assert (s["waiting"][0], s["waiting"][-1]) == (None, 1)


def test_a_queue_that_is_gone_has_a_past(clock):
    work(clock, "a", 0, dead=1, done=1)
    clock.get("/queues", now=at(60))
    clock.queue("a").delete(discard=True, now=at(60))
    assert sum(stats(clock, at(120), "?queue=a")["deaths"]) == 1
    assert sum(stats(clock, at(120))["arrivals"]) == 2
    assert clock.get("/stats?queue=never").status == 404


@pytest.mark.parametrize("kill", [False, True])
def test_a_restart_keeps_it(server, clock, kill):
    work(clock, "a", 0, dead=2, done=3)
    work(clock, "a", 1, dead=1, done=0, waits=1)
    server.restart(kill=kill)
    again = Client(server, now=at(120))
    s = stats(again, at(120), "?queue=a&from=2m")
    assert s["deaths"] == ([2, 0, 0] if kill else [2, 1, 0])  # the minute under way is lost by a crash
    assert s["waiting"][-1] == 1
    work(again, "b", 3, dead=1, done=0)
    assert stats(again, at(180), "?from=3m")["deaths"] == ([2, 0, 0, 1] if kill else [2, 1, 0, 1])
    again.close()


def test_a_damaged_file_is_no_obstacle(server, clock):
    work(clock, "a", 0, dead=2)
    server.stop()
    path = server.data / "history"
    path.write_bytes(os.urandom(5000))
    server.start()
    again = Client(server, now=at(60))
    assert sum(stats(again, at(60), "?queue=a")["deaths"]) == 0
    work(again, "a", 1, dead=1)
    server.restart()
    again = Client(server, now=at(120))
    assert sum(stats(again, at(120), "?queue=a")["deaths"]) == 1
    again.close()


@pytest.mark.parametrize("query, field", [
    ("from=yesterday", "from"), ("to=-1h", "to"), ("from=1h&to=2h", "from"), ("resolution=30", "resolution"),
    ("resolution=90s", "resolution"), ("from=7d&resolution=60", "resolution"), ("resolution=0", "resolution"),
    ("queue=%ff", "queue"), ("days=3", "days"), ("resolution=1m&resolution=1m", "resolution")])
def test_wrong_queries(clock, query, field):
    reply = clock.get("/stats?" + query)
    assert reply.status == 422, reply
    assert field in [e["field"] for e in reply.json["errors"]], reply
