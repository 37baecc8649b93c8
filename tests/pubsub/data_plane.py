"""Shorthands for tests of publishing and receiving, on a server whose clock the test moves."""
import itertools

from lib.client import T0, Client, at
from lib.pubsub import Client as PubsubClient
from lib.server import run

numbers = itertools.count(1)


class Bench:
    """A server with a gRPC client (`rpc`) and a client of the HTTP API (`api`)."""

    def __init__(self, server):
        self.server, self.seconds = server, 0
        self.connect()

    def connect(self):
        self.api, self.rpc = Client(self.server, now=T0), PubsubClient(self.server)
        self.advance(0)

    def close(self):
        self.api.close()
        self.rpc.close()

    def restart(self):
        """After kill -9."""
        self.server.kill()
        self.close()
        self.server.start()
        self.connect()

    def advance(self, seconds):
        self.seconds += seconds
        self.api.now = at(self.seconds)
        assert self.api.get("/queues?limit=1").status == 200

    def cli(self, *args, stdin=""):
        done = run(*args, "--server", f"http://{self.server.host}:{self.server.port}", stdin=stdin.encode())
        assert done.returncode == 0, done.stderr
        return done.stdout

    def topic(self, project="shop"):
        return Topic(self, project)

    def subscription(self, **settings):
        """On a topic of its own."""
        return self.topic().subscribe(**settings)


class Topic:
    def __init__(self, bench, project):
        self.bench, self.project = bench, project
        self.name = f"projects/{project}/topics/topic-{next(numbers)}"
        bench.rpc.call("CreateTopic", name=self.name)

    def publish(self, *messages, **fields):
        """A message is a dict, or only its data as text."""
        batch = [m if isinstance(m, dict) else {"data": m.encode(), **fields} for m in messages]
        return self.bench.rpc.call("Publish", topic=self.name, messages=batch)["message_ids"]

    def subscribe(self, **settings):
        return Subscription(self, settings)


class Subscription:
    def __init__(self, topic, settings):
        self.bench, self.topic, self.publish = topic.bench, topic, topic.publish
        self.id = f"subscription-{next(numbers)}"
        self.name = f"projects/{topic.project}/subscriptions/{self.id}"
        self.queue_name = f"//{topic.project}/{self.id}"
        self.create(**settings)

    def create(self, **settings):
        self.bench.rpc.call("CreateSubscription", name=self.name, topic=self.topic.name, **settings)

    @property
    def queue(self):
        return self.bench.api.queue(self.queue_name)

    def call(self, method, **fields):
        return self.bench.rpc.call(method, subscription=self.name, **fields)

    def pull(self, count=1000):
        return self.call("Pull", max_messages=count, return_immediately=True)["received_messages"]

    def ack(self, *received):
        self.call("Acknowledge", ack_ids=ack_ids(received))

    def extend(self, seconds, *received):
        self.call("ModifyAckDeadline", ack_ids=ack_ids(received), ack_deadline_seconds=seconds)

    def nack(self, *received):
        self.extend(0, *received)

    def stream(self, **fields):
        """Returns once the server has opened it."""
        stream = self.bench.rpc.stream(subscription=self.name, **{"stream_ack_deadline_seconds": 10, "protocol_version": 1, **fields})
        return Stream(stream)

    def configure(self, **policy):
        assert self.bench.api.patch(self.queue.path, policy).status == 200


class Stream:
    def __init__(self, call):
        self.call, self.unread = call, []
        self.unread = self.settled()

    def take(self, count):
        while len(self.unread) < count:
            self.unread += self.call.receive()["received_messages"]
        taken, self.unread = self.unread[:count], self.unread[count:]
        return taken

    def settled(self):
        """Returns all messages that have not been taken. Two keep-alives span a whole iteration of the server's loop."""
        for _ in range(2):
            self.call.send()
            while messages := self.call.receive()["received_messages"]:
                self.unread += messages
        return self.take(len(self.unread))


def ack_ids(received):
    return [r["ack_id"] for r in received]


def texts(received):
    return [r["message"]["data"].decode() for r in received]


def drain(subscription):
    received = []
    while batch := subscription.pull():
        subscription.ack(*batch)
        received += batch
    return received


def snapshot_of(subscription, **fields):
    name = f"projects/{subscription.topic.project}/snapshots/snapshot-{next(numbers)}"
    subscription.bench.rpc.call("CreateSnapshot", name=name, subscription=subscription.name, **fields)
    return name
