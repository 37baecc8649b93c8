"""Clients of each protocol work through random nodes, while nodes and brokers are killed, frozen and stopped. Afterwards every
acknowledged message is accounted for.

CLUSTER_SECONDS=n CLUSTER_SEED=n make it longer, or repeat the choices of a run (what happens between them can't be repeated)."""
import collections
import os
import random
import threading
import time
import traceback

import pika

from lib.client import Client, check_queue
from lib.cluster import BACK_SECONDS_MAX, LOST, ClusterClient, wait_until
from lib.kafka import Broker
from lib.ledger import QUEUES, Audit, Worker, drain, final_check
from lib.server import run
from lib.sqs import Failure, Raw

SECONDS = int(os.environ.get("CLUSTER_SECONDS", 90))
SEED = int(os.environ.get("CLUSTER_SEED", random.randrange(10**6)))
WORKERS = 4  # and one of each other protocol
UNKNOWN = (503, 507)  # nothing was promised


class Chaos(Audit):
    patience = BACK_SECONDS_MAX

    def __init__(self, cluster, kafka):
        super().__init__(SEED)
        self.cluster, self.kafka = cluster, kafka
        self.broken = []  # (what, how to mend it)
        self.times = collections.defaultdict(list)

    def node(self, rng):
        return rng.choice([n for n in self.cluster.nodes if n.is_well()] or self.cluster.nodes)

    def connect(self, rng):
        return Cautious(self.node(rng), timeout=20)

    # -- faults --------------------------------------------------------------------------------------------------------------------

    def choose(self):
        """A fault: what, how, and how to mend it. One node and two brokers are always well."""
        nodes = [n for n in self.cluster.nodes if n.is_well()]
        faults = []
        if len(nodes) > 1:
            leader = self.cluster.leader()
            node = leader if leader in nodes and self.rng.random() < 0.7 else self.rng.choice(nodes)
            what = "node that leads" if node is leader else "other node"
            faults += [(f"{what}: killed", node, node.kill, node.start), (f"{what}: frozen", node, node.pause, node.resume),
                       (f"{what}: stopped", node, node.stop, node.start)]
        if not any(isinstance(broken, Broker) for broken, _ in self.broken):
            leader = self.kafka.leader(self.cluster.topic)
            broker = leader if self.rng.random() < 0.5 else self.rng.choice(list(self.kafka.brokers.values()))
            what = "broker that leads" if broker is leader else "other broker"
            faults += [(f"{what}: killed", broker, broker.kill, self.kafka.start), (f"{what}: frozen", broker, broker.pause, broker.resume)]
        return self.rng.choice(faults)

    def break_something(self):
        what, thing, how, mend = self.choose()
        with_others = f" ({len(self.broken)} more away)" if self.broken else ""
        begin = time.monotonic()
        how()
        self.broken.append((thing, mend))
        self.kills += 1
        self.cluster.wait_for_answer()
        self.times[what].append(time.monotonic() - begin)
        print(f"{what}{with_others}: {self.times[what][-1]:.1f} s", flush=True)

    def mend_something(self):
        _, mend = self.broken.pop(self.rng.randrange(len(self.broken)))
        mend()

    def go_on(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.break_something()
            self.no_violations()
            self.over.wait(self.rng.choice([0, 1, 3, 8]))
            while self.broken and (len(self.broken) > 1 or self.rng.random() < 0.6):
                self.mend_something()
            self.wait_for_promises(self.rng.choice([1, 20, 100]))
        while self.broken:
            self.mend_something()

    def table(self):
        return [f"| {what:<28} {len(times):3}  {sorted(times)[len(times) // 2]:5.1f} s  {max(times):5.1f} s"
                for what, times in sorted(self.times.items())]


class Cautious(Client):
    """What was refused for now is as good as lost: it may have happened or not."""

    def call(self, *args, **more):
        reply = super().call(*args, **more)
        if reply.status in UNKNOWN:
            raise ConnectionError(f"{reply}")
        return reply


# -- the other protocols -----------------------------------------------------------------------------------------------------------


class Other(threading.Thread):
    """Sends messages and settles them, one after the other, over a connection of its protocol."""

    lost = LOST

    def __init__(self, chaos, queue):
        super().__init__(name=queue)
        self.chaos, self.queue = chaos, queue
        self.rng = random.Random(f"{SEED}/{queue}")
        self.sent, self.confirmed, self.leaving, self.settled = set(), set(), set(), set()

    def run(self):
        connected = False
        while not self.chaos.over.is_set():
            try:
                if not connected:
                    self.connect(self.chaos.node(self.rng))
                    connected = True
                self.rng.choice([self.produce, self.consume])()
            except self.lost:
                connected = False
                self.chaos.over.wait(0.05)
            except Exception as e:  # the main thread fails with it
                self.violation(f"{e!r}\n{traceback.format_exc()}")
                return

    def violation(self, text):
        with self.chaos.ledger.lock:
            self.chaos.ledger.violation(f"{self.name}: {text}")

    def produce(self):
        label = f"{self.queue}-{len(self.sent)}"
        self.sent.add(label)
        self.send(label)
        self.confirmed.add(label)

    def consume(self):
        label, settle = self.receive()
        if label is None:
            return
        self.check(label)
        self.leaving.add(label)
        settle()
        self.settled.add(label)

    def check(self, label):
        if label in self.settled or label not in self.sent:
            self.violation(f"{label} came {'again' if label in self.settled else 'from nowhere'}")

    def finish(self, client):
        """What is left is there once."""
        left, queue = collections.Counter(), client.queue(self.queue)
        wait_until(lambda: queue.counts()["processing"] == 0, f"{queue.info()}")
        while messages := queue.claim_many(1000):
            left.update(m["payload"] for m in messages)
            queue.settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in messages])
        for label in left:
            self.check(label)
        twice = [label for label, n in left.items() if n > 1]
        lost = self.confirmed - self.leaving - set(left)
        assert not twice and not lost, f"seed {SEED}: {self.queue}: twice {twice}, lost {lost}"
        assert self.settled, f"{self.queue}: nothing was settled"


class Amqp(Other):
    lost = (*LOST, pika.exceptions.AMQPError)

    def connect(self, node):
        connection = pika.BlockingConnection(pika.ConnectionParameters(
            "127.0.0.1", node.amqp_port, heartbeat=4, socket_timeout=10, stack_timeout=20, blocked_connection_timeout=20))
        self.publisher, self.consumer = connection.channel(), connection.channel()
        self.publisher.queue_declare(self.queue, durable=True)
        self.publisher.confirm_delivery()
        self.consumer.tx_select()

    def send(self, label):
        self.publisher.basic_publish("", self.queue, label.encode(), pika.BasicProperties(delivery_mode=2), mandatory=True)

    def receive(self):
        method, _, body = self.consumer.basic_get(self.queue)
        if method is None:
            return None, None

        def settle():
            self.consumer.basic_ack(method.delivery_tag)
            self.consumer.tx_commit()
        return body.decode(), settle


class Sqs(Other):
    lost = (*LOST, Failure)

    def connect(self, node):
        self.raw = Raw(node, "json")
        self.url = self.raw("CreateQueue", QueueName=self.queue, Attributes={"VisibilityTimeout": "5"})["QueueUrl"]

    def send(self, label):
        self.raw("SendMessage", QueueUrl=self.url, MessageBody=label)

    def receive(self):
        messages = self.raw("ReceiveMessage", QueueUrl=self.url).get("Messages")
        if not messages:
            return None, None
        m, = messages
        return m["Body"], lambda: self.raw("DeleteMessage", QueueUrl=self.url, ReceiptHandle=m["ReceiptHandle"])


# -- the run -----------------------------------------------------------------------------------------------------------------------


def totals(cluster):
    """What must be the same whoever leads."""
    client = ClusterClient(cluster.leader())
    queues = client.get("/queues?limit=1000").json["queues"]
    for q in queues:
        check_queue(q)
    return {q["queue"]: q["conservation"] for q in queues}


def check_each_leads(cluster):
    """Each node leads in turn, and says the same."""
    expected, leaders = totals(cluster), {cluster.leader().name}
    while len(leaders) < len(cluster.nodes):
        leader = cluster.leader()
        others = [n for n in cluster.nodes if n.name in leaders and n is not leader]
        for node in [*others, leader]:
            node.stop()
        cluster.wait_for_leader(other_than=leader)
        wait_until(lambda: Client(cluster.leader()).get("/readyz").status == 200, "the next leader serves")
        assert totals(cluster) == expected, f"seed {SEED}"
        leaders.add(cluster.leader().name)
        for node in [*others, leader]:
            node.start()


def content(path):
    return path.read_bytes().rstrip(b"\0")


def check_logs(cluster):
    """What two nodes hold of a segment is the same, as far as both have it."""
    for node in cluster.nodes:
        done = run("log", "check", node.data)
        assert done.returncode == 0, f"seed {SEED}: {done}"
    first, *others = cluster.nodes
    for path in sorted(first.data.glob("segment-*")):
        for other in others:
            if (other.data / path.name).exists():
                a, b = content(path), content(other.data / path.name)
                n = min(len(a), len(b))
                assert a[:n] == b[:n], f"seed {SEED}: {path} and {other.data / path.name}"


def test_nothing_acknowledged_is_lost_or_doubled(new_cluster, kafka, capsys):
    cluster = new_cluster("--payload-max", "100000", "--election-timeout", "2")
    cluster.init("--segment-bytes", "1M")
    cluster.start()
    chaos = Chaos(cluster, kafka)
    client = Client(cluster.nodes[0])
    for name, policy in QUEUES.items():
        client.queue(name).put(**policy)
    others = [Amqp(chaos, "amqp"), Sqs(chaos, "sqs")]
    workers = [Worker(chaos, n) for n in range(WORKERS)] + others
    for w in workers:
        w.start()
    chaos.up.set()
    try:
        with capsys.disabled():
            print(f"\n  seed {SEED}")
            chaos.go_on(SECONDS)
            print("\n".join(["| fault                        times  median  longest", *chaos.table()]))
    finally:
        chaos.over.set()
        for w in workers:
            w.join(60)
    assert not any(w.is_alive() for w in workers)
    chaos.no_violations()
    cluster.wait_for_answer()
    client = ClusterClient(cluster.leader(), timeout=60)
    for other in others:
        other.finish(client)
    final_check(chaos, client)
    drain(chaos, client)
    check_each_leads(cluster)
    cluster.stop()
    check_logs(cluster)
