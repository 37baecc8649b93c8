"""A declared delivery limit is exact in every protocol, also for a message that hangs or crashes its worker.

The test keeps its own ledger of deliveries, and compares it with the limit, the protocol's counter and the final state of the queue.
"""
# ruff: noqa: F811
import collections
import itertools

import pytest

from lib.webhooks import Endpoint, eventually
from matrix.delivery_limits import PROTOCOLS, node  # noqa: F401
from matrix.workers import SLOTS

TICK_SECONDS = 2
LEASE_SECONDS = 10
HEALTHY_SECONDS = (4, 2, 6, 4, 6)  # the run times of successive healthy messages
BAD_SECONDS = 2  # until a bad message fails or crashes its worker
TICKS_MAX = 300  # for each phase
numbers = itertools.count(1)


# -- each protocol's way to allow `limit` deliveries --

















class Ledger:
    """What the producer sent and the workers saw, by message body."""

    def __init__(self):
        self.healthy, self.bad = {}, set()  # `healthy` has the run times
        self.counters = collections.defaultdict(list)  # the protocol's counter at each delivery
        self.acknowledged = []

    def deliveries(self, body):
        return len(self.counters[body])


class Scenario:
    """A queue with one worker, which is replaced when it crashes."""

    def __init__(self, node, queue, kind, fault):
        self.node, self.queue, self.fault = node, queue, fault
        self.ledger, self.worker = Ledger(), kind(node, queue)
        self.running = []  # (delivery, time of its end)

    def send(self, bad=0, healthy=0):
        """The bad messages follow the first healthy one."""
        ledger, bodies = self.ledger, []
        for _ in range(healthy):
            bodies.append(f"healthy-{len(ledger.healthy)}")
            ledger.healthy[bodies[-1]] = HEALTHY_SECONDS[len(ledger.healthy) % len(HEALTHY_SECONDS)]
        for _ in range(bad):
            bodies.insert(1, f"bad-{len(ledger.bad)}")
            ledger.bad.add(bodies[1])
        self.node.call("POST", f"/queues/{self.queue}/messages", [{"payload": body} for body in bodies])

    def receive(self):
        for delivery in self.worker.receive(SLOTS - len(self.running)):
            self.ledger.counters[delivery.body].append(delivery.number)
            seconds = self.ledger.healthy.get(delivery.body, LEASE_SECONDS if self.fault == "hang" else BAD_SECONDS)
            self.running.append((delivery, self.node.seconds + seconds))

    def take_due(self, bodies):
        due = [d for d, end in self.running if end <= self.node.seconds and d.body in bodies]
        self.running = [(d, end) for d, end in self.running if d not in due]
        return due

    def tick(self):
        self.receive()
        self.node.advance(TICK_SECONDS)
        if self.fault == "hang":
            for delivery in self.take_due(self.ledger.bad):
                self.worker.abort(delivery)
        elif self.fault == "fail":
            for delivery in self.take_due(self.ledger.bad):
                self.worker.fail(delivery)
        elif self.take_due(self.ledger.bad):
            self.receive()  # the ledger needs all that the server has pushed
            self.worker, self.running = self.worker.crash(), []
        for delivery in self.take_due(self.ledger.healthy):
            self.worker.ack(delivery)
            self.ledger.acknowledged.append(delivery.body)

    def counts(self):
        return self.node.call("GET", f"/queues/{self.queue}")["counts"]

    def dead(self):
        return [letter["payload"] for letter in self.node.call("GET", f"/dead?queue={self.queue}&limit=1000")["letters"]]

    def run(self, limit):
        """One bad message, then two together. Healthy ones keep arriving until those are dead."""
        for bad in 1, 2:
            self.send(bad=bad, healthy=SLOTS - bad)
            for _ in range(TICKS_MAX):
                self.tick()
                if all(self.ledger.deliveries(body) >= limit for body in self.ledger.bad) and self.ledger.bad <= set(self.dead()):
                    break
                if len(self.ledger.healthy) - len(self.ledger.acknowledged) < 3 * SLOTS:
                    self.send(healthy=1)
        for _ in range(TICKS_MAX):
            self.tick()
            if not self.running and not any(map(self.counts().get, ("pending", "processing"))):
                break


@pytest.mark.parametrize("limit", [1, 2, 3, 5])
@pytest.mark.parametrize("fault", ["fail", "hang", "crash"])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_delivery_limit_is_exact(node, protocol, fault, limit):
    (kind, declare), queue = PROTOCOLS[protocol], f"limits-{next(numbers)}"
    declare(node, queue, limit)
    node.call("PATCH", f"/queues/{queue}", {"backoff": {"kind": "fixed", "base_seconds": 0}, kind.timeout_setting: LEASE_SECONDS})
    scenario = Scenario(node, queue, kind, fault)
    try:
        scenario.run(limit)
    finally:
        scenario.worker.close()

    ledger, dead = scenario.ledger, scenario.dead()
    sent = sorted([*ledger.healthy, *ledger.bad])
    problems = {
        "delivered beyond the limit": {body: ledger.deliveries(body) for body in sent if ledger.deliveries(body) > limit},
        "dead before the limit": {body: ledger.deliveries(body) for body in dead if ledger.deliveries(body) < limit},
        "wrong counters": {body: seen for body, seen in ledger.counters.items() if seen != list(range(1, len(seen) + 1))},
        "neither succeeded nor dead": [body for body in sent if body not in dead and body not in ledger.acknowledged],
        "ended twice": [body for body, ends in collections.Counter(dead + ledger.acknowledged).items() if ends > 1],
    }
    if fault != "crash" or (limit > 1 and kind.is_identified):
        problems["healthy but dead"] = [body for body in dead if body in ledger.healthy]
    assert not any(problems.values()), "; ".join(f"{name}: {found}" for name, found in problems.items() if found)
    assert scenario.counts()["succeeded"] == len(ledger.acknowledged)


def test_a_webhook_call_that_times_out_counts(node):
    """Only one limit, because each call takes a real second."""
    with Endpoint() as endpoint:
        node.call("PUT", "/queues/silent", {"push": {"url": endpoint.url, "timeout_seconds": 1}, "breaker": None, "max_deliveries": 2,
                                            "backoff": {"kind": "fixed", "base_seconds": 0}})
        node.call("POST", "/queues/silent/messages", [{"payload": "a"}, {"payload": "b"}])
        eventually(lambda: node.call("GET", "/queues/silent")["counts"]["dead"] == 2 and len(endpoint.received) >= 4)
        calls = sorted((call.body, call.headers["Nixie-Attempt"]) for call in endpoint.received)
        assert calls == [(b"a", "1"), (b"a", "2"), (b"b", "1"), (b"b", "2")]
        assert {letter["error_class"] for letter in node.call("GET", "/dead?queue=silent")["letters"]} == {"Timeout"}
