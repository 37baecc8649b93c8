"""With `protect`, each protocol's delivery limit stays exact, and its counter counts every delivery."""
import contextlib

import pytest

from matrix import adapters, delivery_limits, workers
from matrix.cell import numbers
from matrix.delivery_limits import PROTOCOLS
from matrix.workers import SLOTS

LIMIT = 3
TICK_SECONDS = 5
node = delivery_limits.node


class Traffic:
    """A queue with one worker. `counters` has the protocol's counter at each delivery of each message."""

    def __init__(self, node, kind, declare, **policy):
        self.node, self.queue = node, f"protected-{next(numbers)}"
        declare(node, self.queue, LIMIT)
        node.call("PATCH", f"/queues/{self.queue}", {"protect": True, "backoff": {"kind": "fixed", "base_seconds": 1}})
        self.worker, self.counters, self.acknowledged = kind(node, self.queue), {}, set()
        node.call("PATCH", f"/queues/{self.queue}", policy)

    def close(self):
        self.worker.close()

    def send(self, kinds):
        bodies = [f"{kind}-{len(self.counters) + n}" for n, kind in enumerate(kinds)]
        self.counters.update((body, []) for body in bodies)
        self.node.call("POST", f"/queues/{self.queue}/messages", [{"payload": body} for body in bodies])

    def run(self, seconds, arrivals=(), is_down=False):
        """The arrivals are sent at every tick."""
        for _ in range(seconds // TICK_SECONDS):
            if arrivals:
                self.send(arrivals)
            while deliveries := self.worker.receive(SLOTS):
                for delivery in deliveries:
                    self.counters[delivery.body].append(delivery.number)
                    if is_down or delivery.body.startswith("bad"):
                        self.worker.fail(delivery)
                    else:
                        self.worker.ack(delivery)
                        self.acknowledged.add(delivery.body)
            self.node.advance(TICK_SECONDS)

    def most_deliveries(self):
        return max(map(len, self.counters.values()))

    def check(self):
        """The bad messages are dead at the limit, all others have succeeded, and no counter has skipped a delivery."""
        bad = sorted(body for body in self.counters if body.startswith("bad"))
        letters = self.node.call("GET", f"/dead?queue={self.queue}&limit=1000")["letters"]
        assert sorted(letter["payload"] for letter in letters) == bad
        assert self.acknowledged == self.counters.keys() - set(bad)
        assert {body: len(self.counters[body]) for body in bad} == dict.fromkeys(bad, LIMIT)
        assert not {body: seen for body, seen in self.counters.items() if seen != list(range(1, len(seen) + 1))}


@pytest.fixture(params=PROTOCOLS)
def limited(request, node):
    with contextlib.closing(Traffic(node, *PROTOCOLS[request.param])) as traffic:
        yield traffic
    assert traffic.most_deliveries() <= LIMIT


def test_a_lone_bad_message_dies_at_the_limit(limited):
    limited.send(["bad"])
    limited.run(30)
    limited.check()


def test_an_outage_adds_no_delivery(limited):
    limited.send(["good"] * 8)
    limited.run(120, ["good"], is_down=True)
    limited.run(120, ["good"])
    limited.check()


def test_a_bug_ends_at_the_limit(limited):
    limited.run(30, ["good", "bad", "good", "good", "good"])
    limited.run(60, ["good"])
    limited.check()


def only_max_retries(node, queue, limit):
    node.call("PUT", f"/queues/{queue}", {"max_retries": limit})


def quorum_queue(node, queue, limit):
    node.adapter(adapters.Amqp).channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": -1})
    node.call("PATCH", f"/queues/{queue}", {"max_retries": limit})


@pytest.mark.parametrize("kind, declare", [  # Pub/Sub sends its counter only with a limit
    (workers.HttpProcess, only_max_retries), (workers.Amqp091, quorum_queue), (workers.PlainAmqp1, only_max_retries),
    (workers.Sqs, only_max_retries), (workers.ServiceBus, only_max_retries), (workers.Webhook, only_max_retries)])
def test_the_counter_includes_free_failures(node, kind, declare):
    with contextlib.closing(Traffic(node, kind, declare)) as traffic:
        traffic.send(["good"] * 4)
        traffic.run(300, is_down=True)
        traffic.run(300, ["good"])
    assert traffic.most_deliveries() > LIMIT
    traffic.check()


@pytest.mark.parametrize("protocol", [name for name, (kind, _) in PROTOCOLS.items() if not issubclass(kind, workers.ServiceBus)])
def test_the_counter_includes_the_probes_of_a_breaker(node, protocol):
    """AMQP 1.0's counter omits all deliveries that are exempt from the limit, because it must omit the prefetched ones."""
    policy = {"protect": False, "retry_rejected": True, "breaker": {"min_outcomes": 2, "open_seconds": TICK_SECONDS}}
    with contextlib.closing(Traffic(node, *PROTOCOLS[protocol], **policy)) as traffic:
        traffic.send(["good"] * 2)
        traffic.run(60, is_down=True)
        traffic.run(30)
    assert traffic.most_deliveries() > LIMIT
    traffic.check()
