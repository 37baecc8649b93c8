"""Every way into a queue that is full, by every rule of what happens then.

A queue holds two messages, x and y; a third one, a, comes. A cell of the table says what can be taken from the queue afterwards; then
what lies dead: +a in this queue, -a in the one it came from; and ! when whoever brought it was refused.
"""
import time

import pika
import pytest

TABLE = """
way        reject   dead    quorum  classic  reject-publish  reject-publish-dlx
publish    xy!      xy+a    ay      ay       xy!             xy+a!
enqueue    xy!      xy+a    ay      ay       xy!             xy!
batch      xy!      xy+a    ay      ay       xy!             xy!
replay     xy+a!    xy+a!   axy     axy      xy+a!           xy+a!
edit       xy+a!    xy+a!   axy+a   axy+a    xy+a!           xy+a!
redrive    xy+a     xy+a    xy+a    xy+a     xy+a            xy+a
patched    xy+a     xy+a    xy+a    xy+a     xy+a            xy+a
import     xy+a     xy+a    xy+a    xy+a     xy+a            xy+a
target     xy-a     xy-a    ay      ay       xy-a            xy-a
exchange   xy-a     xy-a    ay      ay       xy-a            xy-a
expiry     xy-a     xy-a    ay      ay       xy-a            xy-a
retry      ax       ax+y    ay      ay       axy             axy
release    ax       ax+y    ay      xy       axy             axy
due        ax       ax+y    ay      ay       axy             axy
hurry      ax       ax+y    ay      ay       axy             axy
later      ax       ax+y    ay      ay       axy             axy
nack       ax       ax+y    ay      xy       axy             axy
"""
HEAD, *ROWS = [line.split() for line in TABLE.strip().splitlines()]
CELLS = [(row[0], rule, cell) for row in ROWS for rule, cell in zip(HEAD[1:], row[1:])]

RULES = {"quorum": ("quorum", "drop-head"), "classic": ("classic", "drop-head"), "reject-publish": ("classic", "reject-publish"),
         "reject-publish-dlx": ("classic", "reject-publish-dlx")}


class Full:
    """The queue, and what may come to it."""

    def __init__(self, broker, channel, name, rule, unit):
        self.broker, self.channel, self.name, self.home = broker, channel, name, name + ".home"
        if rule in RULES:
            kind, overflow = RULES[rule]
            limit = {"messages": "x-max-length", "bytes": "x-max-length-bytes"}[unit]
            arguments = {"x-queue-type": kind, limit: 2, "x-overflow": overflow}
            if overflow == "reject-publish-dlx":  # it leads nowhere, so that the dead rest here
                arguments.update({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + ".nowhere"})
            channel.queue_declare(name, durable=True, arguments=arguments)
            self.put(name)
        else:
            self.put(name, overflow=rule, **{"max_" + unit: 2})

    def put(self, queue, **policy):
        self.broker.request("PUT", f"/queues/{queue}", {"backoff": {"kind": "fixed", "base_seconds": 0}, **policy})

    def post(self, path, body=None):
        return self.broker.request("POST", f"/queues/{self.name}{path}", body)

    def publish(self, body, queue=None, **properties):
        self.channel.basic_publish("", queue or self.name, body, pika.BasicProperties(**properties))

    def fill(self):
        for body in "xy":
            try:
                self.publish(body)
            except pika.exceptions.NackError:
                pass

    def is_dead(self, queue=None):
        return "".join(sorted(m["payload"] for m in self.broker.letters(queue or self.name)))

    def until(self, condition):
        deadline = time.monotonic() + 10
        while not condition():
            assert time.monotonic() < deadline, self.broker.counts(self.name)
            time.sleep(0.005)

    # -- the ways: each fills the queue and has `a` come

    def new(self, bring):
        self.fill()
        bring()

    def way_publish(self):
        self.new(lambda: self.publish("a"))

    def way_enqueue(self):
        self.new(lambda: self.post("/messages", {"payload": "a"}))

    def way_batch(self):
        self.new(lambda: self.post("/messages", [{"payload": "a"}]))

    def letter(self):
        """a died here; its path."""
        self.publish("a")
        path = f"/messages/{self.post('/claim')['message']['id']}"
        self.post(path + "/fail", {"permanent": True})
        self.fill()
        return path

    def way_replay(self):
        self.post(self.letter() + "/replay")

    def way_edit(self):
        self.post(self.letter() + "/edit", {"headers": {"edited": True}})

    def way_redrive(self, **more):
        self.letter()
        job = self.broker.request("POST", "/redrives", {"queue": self.name, "all": True, **more})
        self.until(lambda: "no_room" in [w["code"] for w in self.broker.request("GET", f"/redrives/{job['id']}")["warnings"]])
        self.broker.request("PATCH", f"/redrives/{job['id']}", {"state": "cancelled"})

    def way_patched(self):
        self.way_redrive(patch=[{"op": "set", "path": "header.edited", "value": True}])

    def way_import(self):
        self.fill()
        letter = {"id": 2**51 + int(time.time() * 1e6) % 2**50, "payload": "a", "max_retries": 3, "reason": "rejected",
                  "created_at": "2026-01-01 00:00:00", "died_at": "2026-01-01 00:00:01"}
        self.broker.request("POST", "/dead", {"queue": self.name, "letters": [letter]})

    def way_target(self):
        self.put(self.home, dead_target={"queue": self.name})
        self.dies_at_home()

    def way_exchange(self):
        self.declare_home()
        self.dies_at_home()

    def declare_home(self):
        self.channel.queue_declare(self.home, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.name})

    def dies_at_home(self):
        self.fill()
        self.publish("a", self.home)
        method, _, _ = self.channel.basic_get(self.home)
        self.channel.basic_reject(method.delivery_tag, requeue=False)
        self.until(lambda: self.broker.counts(self.home)["counts"]["processing"] == 0)

    def way_expiry(self):
        self.declare_home()
        self.fill()
        self.publish("a", self.home, expiration="1")
        self.until(lambda: self.broker.counts(self.home)["counts"]["pending"] == 0)

    def settle(self, action, **more):
        """A worker gives a back when the queue is full."""
        self.publish("a")
        m = self.post("/claim")["message"]
        self.fill()
        self.post("/settle", {"items": [{"id": m["id"], "lease": m["lease"], "action": action, **more}]})
        return m["id"]

    def way_retry(self):
        self.settle("fail")

    def way_release(self):
        self.settle("release")

    def way_due(self):
        self.post("/messages", {"payload": "a", "delay_seconds": 1})
        self.fill()
        self.until(lambda: (counts := self.broker.counts(self.name)["counts"])["ready"] == counts["pending"])

    def hurry(self, mid):
        assert self.post(f"/messages/{mid}/hurry")["status"] == "pending"

    def way_hurry(self):
        mid = self.post("/messages", {"payload": "a", "delay_seconds": 60})["id"]
        self.fill()
        self.hurry(mid)

    def way_later(self):
        self.hurry(self.settle("release", delay_seconds=60))

    def way_nack(self):
        self.publish("a")
        method, _, _ = self.channel.basic_get(self.name)
        self.fill()
        self.channel.basic_nack(method.delivery_tag, requeue=True)
        self.until(lambda: self.broker.counts(self.name)["counts"]["processing"] == 0)


def left(full):
    bodies = []
    while (found := full.channel.basic_get(full.name, auto_ack=True))[0]:
        bodies.append(found[2].decode())
    return "".join(sorted(bodies))


@pytest.mark.parametrize("unit", ["messages", "bytes"])
@pytest.mark.parametrize("way, rule, cell", CELLS, ids=["-".join(c[:2]) for c in CELLS])
def test_what_comes_to_a_full_queue(broker, channel, queue, way, rule, unit, cell):
    full = Full(broker, channel, queue + ".full", rule, unit)
    refused = ""
    try:
        getattr(full, "way_" + way)()
    except pika.exceptions.NackError:
        refused = "!"
    except AssertionError as refusal:
        assert " 429 " in str(refusal)
        refused = "!"
    dead, away = full.is_dead(), ""
    if way in ("target", "exchange", "expiry"):
        away = full.is_dead(full.home)
    assert left(full) + ("+" + dead if dead else "") + ("-" + away if away else "") + refused == cell
