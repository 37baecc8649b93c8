"""The environment of one cell of the matrix: a queue, its producer and consumer, and an operator who uses the HTTP API and the CLI."""
import itertools
import json
import time
import urllib.parse

from lib.client import Client, at
from lib.server import run
from matrix.places import DELIVERY_LIMIT

numbers = itertools.count(1)


class Node:
    """A server on the test clock, with one connection per protocol."""

    def __init__(self, server):
        self.server, self.seconds, self.adapters = server, 0, {}
        self.client = Client(server)
        self.advance(0)

    def adapter(self, kind):
        if kind not in self.adapters:
            self.adapters[kind] = kind(self)
        return self.adapters[kind]

    def call(self, method, path, body=None, expect=(200, 201, 202)):
        data = None if method == "GET" else json.dumps(body or {}).encode()
        reply = self.client.raw(method, path, data, {"X-Now": at(self.seconds), "Content-Type": "application/json"})
        assert reply.status in expect, reply
        return reply.json

    def cli(self, *args, stdin="", expect=0):
        done = run(*args, stdin=stdin.encode(), env={"NIXIE_SERVER": f"http://{self.server.host}:{self.server.port}"})
        assert done.returncode == expect, done.stderr
        return done.stdout

    def advance(self, seconds):
        self.seconds += seconds
        self.call("GET", "/queues?limit=1")

    def disconnect(self):
        self.client.close()
        while self.adapters:
            self.adapters.popitem()[1].close()

    def restart(self):
        self.disconnect()
        self.server.restart(kill=True)
        self.client = Client(self.server)
        self.advance(0)


class Cell:
    def __init__(self, node, spare, producer, consumer, place):
        self.node, self.spare, self.producer, self.consumer, self.place = node, spare, producer, consumer, place
        self.queue = f"matrix-{next(numbers)}"
        self.storage = self.queue + place.storage_suffix
        self.create()

    def create(self):
        self.place.create(self.node, self.queue, self.storage)
        self.configure(backoff={"kind": "fixed", "base_seconds": 0})

    def configure(self, **changes):
        self.node.call("PUT", f"/queues/{self.queue}", self.info()["policy"] | changes)

    def info(self):
        return self.node.call("GET", f"/queues/{self.queue}")

    def switch_server(self):
        self.spare.advance(max(0, self.node.seconds - self.spare.seconds))
        self.node = self.spare

    # -- the application --

    @property
    def worker(self):
        return self.node.adapter(self.consumer)

    def send(self, *bodies, **options):
        for body in bodies:
            self.node.adapter(self.producer).send(self.queue, body, **options)

    def receive(self):
        delivery = self.worker.receive(self.queue)
        assert delivery is not None, "no message was delivered"
        return delivery

    def consume(self):
        delivery = self.receive()
        self.worker.ack(self.queue, delivery)
        return delivery

    def drain(self, queue=None):
        """Acknowledges all available messages and returns their bodies."""
        queue, bodies = queue or self.queue, []
        while delivery := self.worker.receive(queue):
            bodies.append(delivery.body)
            self.worker.ack(queue, delivery)
        return bodies

    def fail_to_limit(self):
        """Fails the next message up to the delivery limit. Returns its first delivery."""
        deliveries = []
        for _ in range(DELIVERY_LIMIT):
            deliveries.append(self.receive())
            self.worker.fail(self.queue, deliveries[-1])
        assert len({d.body for d in deliveries}) == 1
        return deliveries[0]

    def exhaust(self):
        """Like fail_to_limit, and checks that nothing is delivered afterwards."""
        first = self.fail_to_limit()
        assert self.drain() == []
        return first

    # -- the operator, who names only the source queue --

    def letters(self, query=None):
        parameters = {"queue": self.queue} | ({"q": query} if query else {})
        return self.node.call("GET", "/dead?" + urllib.parse.urlencode(parameters))["letters"]

    def run_job(self, path, **fields):
        """Applies a job to all dead letters and waits until it has dealt with each."""
        job = self.node.call("POST", path, {"queue": self.queue, "all": True, **fields})
        deadline = time.monotonic() + 30
        while job["selecting"] or job["remaining"]:
            assert time.monotonic() < deadline, job
            self.node.advance(1)
            job = self.node.call("GET", f"{path}/{job['id']}")
