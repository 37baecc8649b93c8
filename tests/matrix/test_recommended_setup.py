"""An unchanged client is no worse off on a server from `nixie init` than on a plain one.

Each row of declarations.py meets each incident on both servers. A ledger outside the server records what the worker saw.
"""
import collections
import contextlib
import dataclasses
import math

import pika.exceptions
import pytest

from lib.recommended import recommended_settings
from lib.server import Server
from matrix import adapters
from matrix.cell import Node, numbers
from matrix.declarations import ROWS
from matrix.workers import SLOTS

TICK = 10
ROUNDS = 2  # of deliveries in a tick, because a plain server redelivers without end
HELD_MAX = 400  # the longest wait between two probes, which the manual states, and a tick


@dataclasses.dataclass
class Incident:
    arrivals: dict  # the kinds of the messages that are sent at each second
    fails_until: dict  # the second from which each kind succeeds
    key_wait_max: int = HELD_MAX  # longer if all keys are blocked, which looks like an outage for a quarter of an hour
    worker_leaves_at: int = 9000  # after `protect` has ended


def stream(start, end):
    return {second: ["good", "good"] for second in range(start, end, TICK)}


INCIDENTS = {
    "bad among healthy": Incident({0: ["bad"]} | stream(10, 80), {"bad": math.inf}),
    "lone bad": Incident({0: ["bad"], 600: ["good", "good"]}, {"bad": math.inf}),
    "bad batch": Incident({0: ["bad"] * 4, 60: ["good", "good"], 120: ["good", "good"]}, {"bad": math.inf}, key_wait_max=1200),
    "slow among healthy": Incident({0: ["slow"]} | stream(10, 30), {"slow": 510}),
    "outage": Incident(stream(0, 130), {"good": 100}),
    "worker leaves": Incident({0: ["bad", "good"]}, {"bad": math.inf}, worker_leaves_at=4 * TICK),
}
# The difference that docs/protocols/amqp.md states, with its remedies. It loses no message.
DOCUMENTED = {("amqp requeue", "slow among healthy"): ["unfinished"]}


class Run:
    """One incident on one server. `runs` and `done_at` are the ledger."""

    def __init__(self, node, row, incident):
        self.node, self.row, self.incident, self.start = node, row, incident, node.seconds
        self.name = f"compared-{next(numbers):06}"
        self.queue = self.name + (".fifo" if row.is_ordered and row.sender is adapters.Sqs else "")
        self.sent_at, self.refused, self.runs, self.done_at = {}, set(), collections.Counter(), {}
        row.declare(node, self.queue)
        with contextlib.closing(row.worker(node, self.queue)) as self.worker:
            self.work()
        self.stored = self.collect()

    @property
    def now(self):
        return self.node.seconds - self.start

    def send(self, kind):
        body = f"{kind}-{len(self.sent_at):02}"
        key = {"key": "ab"[len(self.sent_at) % 2]} if self.row.is_ordered else {}
        self.sent_at[body] = self.now
        try:
            self.node.adapter(self.row.sender).send(self.queue + self.row.entrance, body, **self.row.options, **key)
        except pika.exceptions.NackError:
            self.refused.add(body)
        except AssertionError as error:
            assert "queue full" in str(error), error
            self.refused.add(body)

    def deliver(self):
        for _ in range(ROUNDS):
            if not (deliveries := self.worker.receive(SLOTS)):
                break
            for delivery in deliveries:
                self.runs[delivery.body] += 1
                if self.now < self.incident.fails_until.get(delivery.body.split("-")[0], 0):
                    self.worker.fail(delivery)
                else:
                    self.worker.ack(delivery)
                    self.done_at.setdefault(delivery.body, self.now)

    def queues(self):
        return [q for q in self.node.call("GET", "/queues?limit=1000")["queues"] if q["queue"].startswith(self.name)]

    def is_busy(self):
        return any(q["counts"]["pending"] + q["counts"]["processing"] for q in self.queues() if "-dlq" not in q["queue"])

    def work(self):
        """The steps grow while nothing changes, but stay short while a message may still succeed."""
        changes = {*self.incident.arrivals, *(second for second in self.incident.fails_until.values() if second < math.inf)}
        step = TICK
        while self.now <= max(changes) or (self.now < self.incident.worker_leaves_at and self.is_busy()):
            for kind in self.incident.arrivals.get(self.now, []):
                self.send(kind)
            done = len(self.done_at)
            self.deliver()
            waiting = [body for body in self.sent_at.keys() - self.done_at.keys() if not body.startswith("bad")]
            is_awaited = waiting and self.now < max(changes) + self.incident.key_wait_max
            step = TICK if self.now in changes or len(self.done_at) > done else min(2 * step, 3 * TICK if is_awaited else HELD_MAX)
            self.node.advance(min([step, *(second - self.now for second in changes if second > self.now)]))

    def collect(self):
        """Returns the queue's suffix and the status of each message that the server still has, and deletes the queues."""
        self.node.advance(600)
        stored = {}
        for queue in [q["queue"] for q in self.queues()]:
            for m in self.node.call("GET", f"/queues/{queue}/messages?limit=1000")["messages"]:
                if m["status"] not in ("succeeded", "discarded"):
                    stored[m["payload"]] = queue.removeprefix(self.name), m["status"]
            assert self.node.client.raw("DELETE", f"/queues/{queue}?discard=true").status == 204
        return stored


def harms(plain, recommended):
    """The messages that fare worse on the recommended server, by the kind of harm."""
    row, incident = plain.row, plain.incident

    def delay_max(body):
        """A backoff doubles, a key waits for its bad message, and a last attempt is isolated for a lease."""
        fails_until = incident.fails_until.get(body.split("-")[0], 0)
        if row.is_ordered:
            return fails_until + incident.key_wait_max
        if fails_until > plain.sent_at[body]:
            return fails_until + HELD_MAX + row.jitter_max
        return 6 * TICK if fails_until else TICK  # a message from after an outage may wait for its backlog

    def is_misrouted(body, place):
        awaits_worker = incident.worker_leaves_at < HELD_MAX and recommended.stored.get(body) == ("", "pending")
        return "-dlq" in place and body not in recommended.done_at and recommended.stored.get(body, ("",))[0] != place and not awaits_worker

    unfinished = plain.done_at.keys() - recommended.done_at.keys()
    if row.is_bounded:  # the backlog of an outage can reach the bound, and its messages are then kept or refused
        unfinished = {body for body in unfinished if plain.sent_at[body] > incident.fails_until.get("good", -1)}
    found = {
        "lost": (plain.done_at.keys() | plain.stored.keys()) - recommended.done_at.keys() - recommended.stored.keys() - recommended.refused,
        "repeated": {body for body, runs in recommended.runs.items() if runs > (row.runs_max or math.inf)},
        "unfinished": unfinished,
        "stalled": {body for body, at in plain.done_at.items() if recommended.done_at.get(body, at) - at > delay_max(body)},
        "misrouted": {body for body, (place, _) in plain.stored.items() if is_misrouted(body, place)},
    }
    return {harm: sorted(bodies) for harm, bodies in found.items() if bodies}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("compared")
    recommended = [f"--{name}={value}" for name, value in recommended_settings(folder / "init").items() if name.startswith("default.")]
    assert "--default.protect=true" in recommended
    common = "--durability", "none", "--push-allow", "127.0.0.1", "--idle-timeout", "3600"
    with contextlib.ExitStack() as stack:
        nodes = [Node(stack.enter_context(Server(folder / name, *common, *flags, amqp="127.0.0.1:0")))
                 for name, flags in {"plain": [], "recommended": recommended}.items()]
        for node in nodes:
            stack.callback(node.disconnect)
        yield nodes


@pytest.mark.parametrize("incident", INCIDENTS)
@pytest.mark.parametrize("name", ROWS)
def test_the_client_is_no_worse_off(nodes, name, incident):
    plain, recommended = (Run(node, ROWS[name], INCIDENTS[incident]) for node in nodes)
    assert plain.runs and recommended.runs
    found = harms(plain, recommended)
    assert list(found) == DOCUMENTED.get((name, incident), []), found
