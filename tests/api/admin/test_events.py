"""GET /events: what whoever watches is told, how it goes on after a break, and that it holds nobody up."""
import http.server
import json
import socket
import threading
import time

import pytest

from lib.client import Client


class Hook(http.server.BaseHTTPRequestHandler):
    """Takes alerts."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *args):
        pass


@pytest.fixture
def hook():
    receiver = http.server.HTTPServer(("127.0.0.1", 0), Hook)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{receiver.server_address[1]}/hook"
    receiver.shutdown()
    receiver.server_close()


class Watcher:
    """Reads the stream as a browser's EventSource does."""

    def __init__(self, server, query="", last=None, buffer=None):
        self.socket = socket.socket()
        if buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # the server's buffer grows with it
        self.socket.settimeout(20)
        self.socket.connect((server.host, server.port))
        header = f"Last-Event-ID: {last}\r\n" if last else ""
        self.socket.sendall(f"GET /events{query} HTTP/1.0\r\n{header}\r\n".encode())
        self.file = self.socket.makefile("rb")
        self.head = b"".join(iter(self.file.readline, b"\r\n")).decode()
        self.id = None
        self.first = self.block()

    def block(self):
        """The next block of lines, as a dictionary; None at the end."""
        fields = {}
        for line in iter(self.file.readline, b""):
            line = line.decode().rstrip("\n")
            if not line and fields:
                self.id = fields.get("id", self.id)
                return fields
            name, _, value = line.partition(": ")
            if name and not name.startswith(":"):
                assert name in ("id", "event", "data", "retry") and name not in fields, line
                fields[name] = value
        return None

    def next(self, kind=None):
        while True:
            b = self.block()
            assert b is not None, "the stream ended"
            if kind in (None, b["event"]):
                return json.loads(b["data"])

    def close(self):
        self.file.close()
        self.socket.close()


@pytest.fixture
def server(start):
    return start(test_clock=False)


@pytest.fixture
def client(server):
    c = Client(server)
    yield c
    c.close()


@pytest.fixture
def watch(server):
    opened = []

    def factory(*args, **options):
        opened.append(Watcher(server, *args, **options))
        return opened[-1]

    yield factory
    for w in opened:
        w.close()


def die(client, name, n=1):
    q = client.queue(name)
    for _ in range(n):
        q.enqueue("x", max_retries=1)
        q.fail(q.claim(), error="Boom")


def test_changes_and_deaths(client, watch):
    w = watch()
    assert "Content-Type: text/event-stream" in w.head
    client.queue("a").put()
    e = w.next("change")
    assert (e["action"], e["queue"]) == ("queue_created", "a")
    die(client, "a", 3)
    total = 0
    while total < 3:
        e = w.next("deaths")
        assert e["queue"] == "a" and e["title"] and e["total"] > total
        total = e["total"]
    assert e == {**client.get("/groups/" + e["key"]).json, "last_hour": 3, "last_day": 3}


def test_many_deaths_and_changes_are_few_events(client, watch):
    w = watch()
    q = client.queue("a")
    for _ in range(4):
        q.batch([{"payload": "x"}] * 1000)
        items = q.claim_many(1000)
        q.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True} for m in items])
    for m in items[:250]:
        q.discard(m["id"])
    q.pause(reason="the last")
    seen, changes = [], 0
    while changes < 251 or "deaths" not in seen:
        b = w.block()
        seen.append(b["event"])
        changes += json.loads(b["data"])["count"] if b["event"] == "more_changes" else b["event"] == "change"
    assert changes == 251
    assert 0 < seen.count("deaths") < 60, seen


def test_breakers(client, watch):
    w = watch()

    def outage(name, seconds):
        q = client.queue(name)
        q.put(max_retries=100, breaker={"min_outcomes": 2, "open_seconds": seconds})
        for _ in range(4):
            q.enqueue("x")
        for m in q.claim_many(2):
            q.fail(m, error="no answer", error_class="Timeout")
        return q

    long = outage("long", 3600)
    e = w.next("breaker")
    assert (e["queue"], e["ready"], e["breaker"]["state"], e["breaker"]["cause"]) == ("long", 2, "open", "Timeout")
    assert e["breaker"] == long.info()["breaker"]
    short, states = outage("short", 1), []
    while "closed" not in states:  # after as many probes as the breaker wants
        for m in short.claim_many(1, wait_seconds=1):
            short.succeed(m)
        if short.info()["breaker"]["state"] == "closed":
            states.append(w.next("breaker")["breaker"]["state"])
    assert set(states) <= {"open", "half_open", "closed"}


def test_only_one_queue(client, watch):
    w = watch("?queue=b")
    client.queue("a").put()
    client.queue("b").put()
    assert w.next()["queue"] == "b"


def test_goes_on_after_a_break(client, watch):
    first = watch()
    client.queue("a").put()
    first.next()
    first.close()
    client.queue("b").put()
    second = watch(last=first.id)
    assert second.next()["queue"] == "b"
    third = watch("?after=" + first.id)
    assert third.next()["queue"] == "b"
    assert "event" not in third.first


def test_a_gap_is_told(server, client, watch):
    first = watch()
    client.queue("a").put()
    first.next()
    server.restart()
    assert watch(last=first.id).first["event"] == "gap"
    for rubbish in ("x", "-", "1-", "-1", "9" * 50 + "-1", first.id + "0"):
        assert watch(last=rubbish).first["event"] == "gap", rubbish


def test_alerts(start, hook):
    server = start("--alerts-private", test_clock=False)
    c, w = Client(server), Watcher(server)
    c.queue("nixie.alerts").enqueue('{"queue":"a"}\n\nevent: forged')
    c.queue("a").put(alerts=[{"kind": "dead_letter", "url": hook, "after_seconds": 0}])
    die(c, "a")
    e = w.next("alert")
    assert (e["kind"], e["queue"]) == ("dead_letter", "a")
    assert "url" not in e
    w.close()
    c.close()


def test_the_alert_objective_is_tested_and_streamed(start, hook):
    server = start("--alerts-private", test_clock=False)
    c, w = Client(server), Watcher(server)
    c.queue("a").put(alerts=[{"kind": "objective", "url": hook}], objectives={"dead_share": 0})
    assert c.post("/queues/a/alerts/test", {}).json["succeeded"]
    die(c, "a")
    e = w.next("alert")
    assert (e["kind"], e["queue"], e["incident"]["kind"]) == ("objective", "a", "dying")
    w.close()
    c.close()


def test_who_does_not_read_is_sent_away_and_others_are_served(client, watch):
    """It gets what is in its buffers, and then why it ends, if it reads soon."""
    slow, quick = watch(buffer=4096), watch()
    alerts = client.queue("nixie.alerts")
    for n in range(4):  # as many as are told at once; what is kept and what the sockets hold is less than all
        alerts.batch([{"payload": json.dumps({"queue": "a", "n": f"{n}.{i}", "text": "x" * 60000})} for i in range(50)])
        while quick.next("alert")["n"] != f"{n}.49":
            continue
    last = None
    while (b := slow.block()) is not None:
        last = b
    assert last["event"] != "end" or json.loads(last["data"]) == {"reason": "too slow"}
    assert int(slow.id.split("-")[1]) < int(quick.id.split("-")[1])


def test_readers_do_not_delay_the_end(server, client, watch):
    readers = [watch() for _ in range(20)] + [watch(buffer=4096)]
    client.queue("a").put()
    for r in readers[:20]:
        r.next()
    begin = time.monotonic()
    server.stop()
    assert time.monotonic() - begin < 4  # a connection that is waited for takes five seconds
    for r in readers:
        while (b := r.block()) is not None:
            last = b
        assert json.loads(last["data"]) == {"reason": "the server stops"}


def test_not_too_many(client, watch):
    for _ in range(200):
        watch()
    reply = client.get("/events")
    assert reply.status == 503 and reply.headers["Retry-After"] == "5"
    assert client.queue("a").enqueue("x")


def test_a_head(client):
    assert client.call("HEAD", "/events").status == 200
    assert client.get("/healthz").status == 200


def test_wrong_queries(client):
    assert client.get("/events?kind=x").status == 422
    assert client.get("/events?queue=%ff").status == 422
