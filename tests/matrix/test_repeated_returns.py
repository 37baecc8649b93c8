"""Under `protect`, one bad message does not stop a consumer that gives up everything that it holds and is restarted."""
import collections
import itertools

import pytest

from lib.observe import eventually
from lib.server import Server
from matrix import workers
from matrix.cell import Node

RESTART_SECONDS = LEASE_SECONDS = 10
HEALTHY = [str(n) for n in range(11)]
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("returns") / "data", "--durability", "none", "--idle-timeout", "3600", amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


class Scene:
    """A queue whose second message is bad."""

    def __init__(self, node, bodies=(HEALTHY[0], "bad", *HEALTHY[1:]), headers=None, **policy):
        self.node, self.queue = node, f"returns-{next(numbers)}"
        self.done, self.runs = [], collections.Counter()
        node.call("PUT", f"/queues/{self.queue}", {"protect": True, "lease_seconds": LEASE_SECONDS, **policy})
        node.call("POST", f"/queues/{self.queue}/messages", [{"payload": body, "headers": headers or {}} for body in bodies])

    def counts(self):
        return self.node.call("GET", f"/queues/{self.queue}")["counts"]

    def dead(self):
        return [letter["payload"] for letter in self.node.call("GET", f"/dead?queue={self.queue}")["letters"]]

    def end(self, worker, give_up):
        give_up(worker)
        if not isinstance(worker, workers.Amqp091 | workers.PlainAmqp1):
            self.node.advance(LEASE_SECONDS)
        eventually(lambda: self.counts()["processing"] == 0)

    def run(self, kind, give_up, restarts):
        """Each worker handles its messages in order, and ends at the bad one or when it gets none."""
        for _ in range(restarts):
            worker, held = kind(self.node, self.queue), []
            while held := held + worker.receive(workers.SLOTS - len(held)):
                self.runs[held[0].body] += 1
                if held[0].body == "bad":
                    break
                self.done.append(held[0].body)
                worker.ack(held.pop(0))
            self.end(worker, give_up)
            self.node.advance(RESTART_SECONDS)

    def next_claim(self):
        return [m["payload"] for m in self.node.call("POST", f"/queues/{self.queue}/claim", {"count": 100})["messages"]]


def crash(worker):
    worker.close()


def close(worker):
    worker.connection.close()


def close_channel(worker):
    worker.channel.close()
    close(worker)


def cancel(worker):
    worker.channel.basic_cancel(worker.channel.consumer_tags[0])


def nack_all(worker):
    cancel(worker)
    worker.channel.basic_nack(0, multiple=True, requeue=True)
    worker.round_trip()
    close(worker)


def recover(worker):
    cancel(worker)
    worker.channel.basic_recover(requeue=True)
    close(worker)


class OneAtATime(workers.Amqp091):
    def round_trip(self):
        self.channel.basic_qos(prefetch_count=1, global_qos=True)

    def connect(self):
        self.node.call("POST", f"/queues/{self.queue}/pause")
        socket = super().connect()
        self.round_trip()
        self.node.call("POST", f"/queues/{self.queue}/resume")
        return socket


ENDINGS = [(workers.Amqp091, nack_all), (workers.Amqp091, recover), (workers.Amqp091, close), (workers.Amqp091, close_channel),
           (workers.Amqp091, crash), (OneAtATime, crash), (workers.PlainAmqp1, close), (workers.PlainAmqp1, crash),
           (workers.ServiceBus, close), (workers.ServiceBus, crash), (workers.HttpProcess, crash), (workers.NamedHttp, crash),
           (workers.Sqs, crash)]


@pytest.mark.parametrize("kind, give_up", ENDINGS)
@pytest.mark.parametrize("limit", [{}, {"max_deliveries": 20}], ids=["unlimited", "limited"])
def test_the_healthy_messages_succeed(node, kind, give_up, limit):
    scene = Scene(node, max_retries=20, **limit)
    scene.run(kind, give_up, restarts=9)
    assert sorted(scene.done) == sorted(HEALTHY) and scene.dead() == []


def test_a_message_is_isolated_from_its_second_return_in_a_group(node):
    for returns, expected in (1, ["bad", "1", "2"]), (2, ["bad"]):
        scene = Scene(node, ["bad", "1", "2"])
        scene.run(workers.Amqp091, nack_all, restarts=returns)
        assert scene.next_claim() == expected


def test_a_batch_whose_leases_expire_twice_is_isolated_long_before_its_limit(node):
    """Other messages succeed meanwhile, so it is no outage."""
    scene, batches = Scene(node, ["bad", "1", "2"], max_retries=8, backoff={"kind": "fixed", "base_seconds": 0}), []
    while len(batches) < 3:
        claimed = node.call("POST", f"/queues/{scene.queue}/claim", {"count": 100})["messages"]
        if lost := [message["payload"] for message in claimed if message["payload"] != "healthy"]:
            batches.append(lost)
        for message in claimed:
            if message["payload"] == "healthy":
                node.call("POST", f"/queues/{scene.queue}/messages/{message['id']}/succeed")
        node.call("POST", f"/queues/{scene.queue}/messages", [{"payload": "healthy"}] * 2)
        node.advance(1)
    assert [len(batch) for batch in batches] == [3, 3, 1]


def test_without_protect_the_group_is_delivered_as_before(node):
    scene = Scene(node, ["bad", "1", "2"], protect=False)
    scene.run(workers.Amqp091, nack_all, restarts=6)
    assert scene.runs == {"bad": 6} and scene.next_claim() == ["bad", "1", "2"]


def test_the_bad_message_stays_alone_and_dies_of_its_attempts(node):
    scene = Scene(node)
    scene.run(workers.Amqp091, nack_all, restarts=2)
    for _ in range(6):
        node.call("POST", f"/queues/{scene.queue}/messages", [{"payload": "later"}] * 4)
        scene.run(workers.Amqp091, nack_all, restarts=1)
    assert scene.dead() == ["bad"] and scene.done.count("later") == 24


def test_a_redriven_message_is_isolated_too(node):
    scene = Scene(node, ["bad"], max_retries=2)
    [message] = node.call("POST", f"/queues/{scene.queue}/claim", {"count": 1})["messages"]
    node.call("POST", f"/queues/{scene.queue}/messages/{message['id']}/fail", {"permanent": True})
    node.call("POST", f"/queues/{scene.queue}/messages/{message['id']}/replay")
    node.call("POST", f"/queues/{scene.queue}/messages", [{"payload": body} for body in HEALTHY])
    scene.run(workers.Amqp091, nack_all, restarts=5)
    assert sorted(scene.done) == sorted(HEALTHY) and scene.dead() == ["bad"]


def test_a_message_that_crashes_its_consumer_waits_ever_longer_and_gets_no_limit(node):
    scene = Scene(node)
    for _ in range(20):
        node.call("POST", f"/queues/{scene.queue}/messages", {"payload": "later"})
        scene.run(workers.Amqp091, crash, restarts=1)
    runs = scene.runs["bad"]
    assert runs < 12 and scene.dead() == [] and scene.done.count("later") == 20
    node.advance(400)
    scene.run(workers.Amqp091, crash, restarts=1)
    assert scene.runs["bad"] == runs + 1


def test_a_message_does_not_wait_while_no_other_is_ready(node):
    """It may be healthy, and would then be late after the outage."""
    scene = Scene(node, ["bad"])
    scene.run(workers.Amqp091, crash, restarts=20)
    assert scene.runs["bad"] == 20 and scene.next_claim() == ["bad"]


def test_a_delivery_limit_stays_exact(node):
    scene = Scene(node, max_deliveries=7)
    scene.run(workers.Amqp091, crash, restarts=9)
    assert scene.runs["bad"] == 7 and scene.dead() == ["bad"]


def test_a_wait_ends_before_the_time_to_live(node):
    scene = Scene(node, ["bad", "1"], ttl_seconds=75)
    scene.run(OneAtATime, crash, restarts=7)
    assert scene.next_claim() == ["bad", "1"]


def test_clean_restarts_cost_prefetched_messages_no_delivery(node):
    """Each worker handles one message, as one that is started for each job."""
    scene = Scene(node, HEALTHY[:8], max_deliveries=1)
    for _ in range(5):
        worker = workers.Amqp091(node, scene.queue)
        held = worker.receive(workers.SLOTS)
        worker.ack(held[0])
        assert len(held) == workers.SLOTS
        worker.receive(workers.SLOTS)
        scene.end(worker, close)
    assert scene.dead() == [] and scene.next_claim() == HEALTHY[5:8]


def test_tasks_that_are_not_due_are_not_isolated(node):
    scene = Scene(node, ["bad", "1", "2"], headers={"task": "remind", "id": "1", "eta": "2100-01-01T00:00:00+00:00"})
    scene.run(workers.Amqp091, close, restarts=6)
    assert scene.next_claim() == ["bad", "1", "2"]
