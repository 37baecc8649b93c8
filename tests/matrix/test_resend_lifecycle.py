"""Every way to resend, to every kind of destination, with every ending (src/engine/redrive/README.md#life-cycle).

A ledger of the consumer's actions checks that a job never counts more successes than final acknowledgements, that each letter ends
acknowledged, listed or explicitly removed, and that no live message is evicted."""
import collections
import itertools
import json

import pika
import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.server import Server
from lib.sqs import Raw

DELAY_SECONDS, LEASE_SECONDS, TTL_SECONDS, IDLE_SECONDS = 5, 30, 100, 1000
RETRY_HEADERS = {"celery": {"retries": 1},
                 "symfony": {"X-Message-Stamp-Symfony\\Component\\Messenger\\Stamp\\RedeliveryStamp": '[{"retryCount":1}]'},
                 "nservicebus": {"NServiceBus.Retries": "1"}}
# A letter's name lists the consumer's actions on its deliveries after the resend.
SCRIPTS = ["ack", "fail", "timeout", *(f"{framework} {last}" for framework in RETRY_HEADERS for last in ("ack", "fail"))]
DESTINATIONS = {
    "plain": {},
    "source of a DLQ": {"has_dlq": True},
    "full": {"arguments": {"x-max-length": 2 * len(SCRIPTS)}, "live": 2 * len(SCRIPTS)},
    "ordered": {"policy": {"order": "park"}},
    "delay": {"is_delayed": True},
    "forwarding to a queue": {"subscriptions": 1},
    "forwarding to a topic": {"subscriptions": 2},
    "error queue": {"has_dlq": True, "has_error_queue": True},
    "auto-delete": {"auto_delete": True},
    "expiring": {"arguments": {"x-expires": IDLE_SECONDS * 1000}},
    "non-durable": {"is_transient": True},
    "deleted": {"is_deleted": True},
}
WAYS = ["replay", "edit", "redrive", "patch", "replay from DLQ", "edit from DLQ", "redrive from DLQ", "move task from DLQ",
        "named from DLQ"]


class Node:
    def __init__(self, server):
        self.server, self.seconds, self.numbers = server, 0, itertools.count()
        self.connect()

    def connect(self):
        self.api = Client(self.server, now=at(self.seconds))
        self.channel = pika.BlockingConnection(pika.ConnectionParameters(self.server.host, self.server.amqp_port, heartbeat=0)).channel()

    def disconnect(self):
        self.api.close()
        self.channel.connection.close()

    def call(self, method, path, *body):
        reply = self.api.call(method, path, *body)
        assert reply.status < 300, reply
        return reply.json

    def advance(self, seconds):
        self.seconds += seconds
        self.api.now = at(self.seconds)
        self.call("GET", "/redrives?limit=1")


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("resend") / "data", "--idle-timeout", "3600", amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


class Cell:
    def __init__(self, node, way, kind, letters):
        self.node, self.way, self.kind, self.letters = node, way, collections.defaultdict(bool, kind), letters
        self.prefix, self.queues, self.job = f"c{next(node.numbers)}", [], None
        self.deliveries, self.acks, self.removed = collections.Counter(), collections.Counter(), set()
        self.live = [f"live{n}" for n in range(self.kind["live"])]
        self.dlq = self.declare("dlq", {"error_queue": self.kind["has_error_queue"]})
        target = {"dead_target": {"queue": self.dlq}} if self.kind["has_dlq"] or "DLQ" in way else {}
        self.work = self.declare("work", {**target, **kind.get("policy", {})}, durable=not self.kind["is_transient"],
                                 auto_delete=self.kind["auto_delete"], arguments=kind.get("arguments"))
        self.consumed = [self.work]
        self.entry = self.delay_queue(self.work) if self.kind["is_delayed"] else self.work

    def queue(self, name):
        return self.node.api.queue(name)

    def declare(self, suffix, policy=(), durable=True, **options):
        name = f"{self.prefix}-{suffix}"
        if name not in self.queues:
            self.queues.append(name)
            self.node.channel.queue_declare(name, durable=durable, **options)
            self.node.call("PATCH", f"/queues/{name}", {"max_retries": 1, **dict(policy)})
        return name

    def delay_queue(self, to):
        return self.declare(f"delay-{to}", arguments={"x-message-ttl": DELAY_SECONDS * 1000, "x-dead-letter-exchange": "",
                                                      "x-dead-letter-routing-key": to})

    def publish(self, queue, names, **fields):
        self.queue(queue).batch([{"payload": json.dumps({"name": name}), "key": name, **fields,
                                  "headers": {"task": "charge", "id": self.prefix + name, "retries": 0} if "celery" in name else {}}
                                 for name in names])

    def republish(self, queue, message, to, headers):
        self.queue(to).enqueue(message["payload"], key=message["key"], headers={**(message.get("headers") or {}), **headers})
        self.queue(queue).succeed(message)

    def fail(self, queue, message):
        if self.kind["has_error_queue"]:
            self.republish(queue, message, self.dlq, {"NServiceBus.FailedQ": queue, "NServiceBus.ExceptionInfo.Message": "no answer"})
        else:
            self.queue(queue).fail(message, permanent=True)

    def prepare(self, **fields):
        self.publish(self.entry, self.letters, **fields)
        self.node.advance(DELAY_SECONDS)
        for message in self.queue(self.work).claim_many(len(self.letters)):
            self.fail(self.work, message)
        assert self.listed() == set(self.letters)
        if self.live:
            self.publish(self.work, self.live)
        if self.kind["subscriptions"]:
            self.forward()
        if self.kind["is_deleted"]:
            self.node.channel.queue_delete(self.work)
            if "DLQ" in self.way:  # no letter keeps the queue, so its consumer has to declare it again
                self.queues.remove(self.work)
                self.declare("work", {"dead_target": {"queue": self.dlq}})

    def forward(self):
        self.consumed = [self.declare(f"next{n}") for n in range(self.kind["subscriptions"])]
        to = self.consumed[0]
        if len(self.consumed) > 1:
            to = f"{self.prefix}-topic"
            self.node.call("PUT", f"/topics/{to}", {})
            for queue in self.consumed:
                self.node.call("PUT", f"/topics/{to}/subscriptions/{queue}", {})
        self.node.call("PATCH", f"/queues/{self.work}", {"forward_to": to})

    def resend(self):
        via = self.dlq if "DLQ" in self.way else self.work
        if self.way.startswith(("replay", "edit")):
            for letter in self.queue(via).letters():
                edit = {"payload": json.dumps({"name": letter["key"], "fixed": 1})} if "edit" in self.way else {}
                self.queue(via).act(letter["id"], self.way.split()[0], expect=201 if edit else 200, **edit)
        elif self.way.startswith("move task"):
            sqs = Raw(self.node.server, "json")
            sqs("StartMessageMoveTask", SourceArn=f"arn:aws:sqs:us-east-1:000000000000:{via}")
            sqs.close()
            self.job = self.node.call("GET", "/redrives?limit=1")["redrives"][0]["id"]
        else:
            options = {"patch": {"patch": [{"op": "set", "path": "payload.fixed", "value": 1}]}, "named from DLQ": {"to": self.entry}}
            self.job = self.node.call("POST", "/redrives", {"queue": via, "all": True, **options.get(self.way, {})})["id"]
        self.check_job()

    def handle(self, queue, message):
        name = message["key"]
        action = "ack" if name in self.live else name.split()[self.deliveries[queue, name]]
        self.deliveries[queue, name] += 1
        if action == "ack":
            self.queue(queue).succeed(message)
            self.acks[name] += 1
        elif action == "fail":
            self.fail(queue, message)
        elif action == "timeout":
            self.node.advance(LEASE_SECONDS)
        else:
            self.republish(queue, message, queue if action == "celery" else self.delay_queue(queue), RETRY_HEADERS[action])
        self.check_job()

    def consume(self):
        """Until a delay passes without a delivery."""
        total = None
        while total != self.deliveries.total():
            total = self.deliveries.total()
            self.node.advance(DELAY_SECONDS)
            for queue in self.consumed:
                while message := self.queue(queue).claim(lease_seconds=LEASE_SECONDS):
                    self.handle(queue, message)

    def acknowledged(self):
        return {name for name in self.letters if self.acks[name] == len(self.consumed)}

    def listed(self):
        """Without letters that an edited copy has replaced."""
        pages = (self.node.api.get(f"/dead?queue={queue}&q=edited:no").json for queue in self.queues)
        return {letter["key"] for page in pages for letter in page.get("letters", [])}

    def check_job(self):
        job = self.job and self.node.call("GET", f"/redrives/{self.job}")
        assert not job or job["succeeded"] <= len(self.acknowledged())
        return job

    def check_ledger(self):
        assert self.acknowledged() | self.listed() | self.removed >= set(self.letters)
        assert [name for name in self.live if not self.acks[name] and name not in self.removed] == []
        if job := self.check_job():
            assert (job["open"], job["succeeded"]) == (0, len(self.acknowledged()))
            assert job["discarded"] <= len(self.removed)

    def close(self):
        if self.job:
            self.node.api.patch(f"/redrives/{self.job}", {"state": "cancelled"})
        for queue in self.queues:
            self.node.api.delete(f"/queues/{queue}?discard=true")


def consumed(cell):
    cell.consume()
    assert cell.deliveries == {(queue, name): len(name.split()) for queue in cell.consumed for name in cell.letters + cell.live}


def purged(cell):
    for queue in {cell.entry, *cell.consumed}:
        cell.removed |= {message["key"] for message in cell.queue(queue).all(status="pending")}
        cell.node.channel.queue_purge(queue)


def expired(cell):
    """A resent message expires only after a delivery."""
    cell.node.advance(DELAY_SECONDS)
    for queue in cell.consumed:
        for message in cell.queue(queue).claim_many(100):
            cell.queue(queue).release(message)
    cell.node.advance(TTL_SECONDS)


def queue_disappears(cell):
    node = cell.node
    cell.removed |= set(cell.live)
    if cell.kind["is_transient"]:
        node.disconnect()
        node.server.restart()
        node.connect()
    elif cell.kind["auto_delete"]:
        cell.queue(cell.work).pause()
        node.channel.basic_cancel(node.channel.basic_consume(cell.work, print))
    elif "x-expires" in (cell.kind["arguments"] or {}):
        node.advance(IDLE_SECONDS + 1)
    else:
        for queue in {cell.entry, *cell.consumed}:
            node.channel.queue_delete(queue)
    if not cell.live:  # a job that waited for room restores the queue
        eventually(lambda: cell.listed() == set(cell.letters))


@pytest.mark.parametrize("ending", [consumed, purged, expired, queue_disappears])
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("destination", DESTINATIONS)
def test_a_resent_letter_is_accounted_for(shared, request, destination, way, ending):
    cell = Cell(shared, way, DESTINATIONS[destination], SCRIPTS if ending is consumed else ["ack"])
    request.addfinalizer(cell.close)
    cell.prepare(**({"ttl_seconds": TTL_SECONDS} if ending is expired else {}))
    cell.resend()
    ending(cell)
    cell.consume()
    cell.check_ledger()


def test_a_parked_message_does_not_stall_its_job(shared, request):
    cell = Cell(shared, "redrive", {"policy": {"max_messages": 5}}, ["fail", "ack"])
    request.addfinalizer(cell.close)
    cell.prepare()
    cell.queue(cell.work).park("fail")
    cell.resend()
    cell.consume()
    assert cell.acknowledged() == {"ack"}


def test_the_copy_of_a_delayed_retry_is_no_dead_letter(shared, request):
    cell = Cell(shared, "replay", {}, [])
    request.addfinalizer(cell.close)
    shared.channel.exchange_declare(cell.prefix, "fanout")
    delay = cell.declare("delay", arguments={"x-message-ttl": DELAY_SECONDS * 1000, "x-dead-letter-exchange": cell.prefix})
    work, audit = cell.queue(cell.declare("retrying", {"dead_target": {"queue": delay}})), cell.queue(cell.declare("audit"))
    for queue in work, audit:
        shared.channel.queue_bind(queue.name, cell.prefix)
    work.enqueue()
    work.fail(work.claim(), permanent=True)
    shared.advance(DELAY_SECONDS)
    assert audit.letters() == work.letters() == []
    assert len(audit.claim_many(2)) == len(work.claim_many(2)) == 1
