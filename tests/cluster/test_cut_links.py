"""A leader that is cut off from Kafka and not from its clients, and the reverse: each node lives in a network namespace of its own, with one link to the
brokers and one to the rest.

It needs root, and a second Kafka."""
import contextlib
import ctypes
import os
import shutil
import subprocess
import threading
import time

import pytest

from lib.client import Client
from lib.cluster import LOST, Cluster, Node, wait_until
from lib.failover import check_failover
from lib.kafka import Kafka
from lib.rabbitmq import CACHE

CLONE_NEWNET = 0x40000000
BROKERS, CLIENTS = "10.77.0", "10.78.0"

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and ip"),
    pytest.mark.skipif(shutil.which("java") is None, reason="Kafka needs Java"),
]


def ip(*words):
    subprocess.run(["ip", *words], check=True)


class Apart(Node):
    """A node behind two links, whose ends here are called k- and c- with its name."""

    def __init__(self, directory, name, url, *flags):
        number = "abc".index(name) + 1
        self.space = subprocess.Popen(["unshare", "--net", "sleep", "600"])
        self.inside = ["nsenter", f"--net=/proc/{self.space.pid}/ns/net"]
        wait_until(lambda: os.readlink(f"/proc/{self.space.pid}/ns/net") != os.readlink("/proc/thread-self/ns/net"), "a namespace")
        subprocess.run([*self.inside, "ip", "link", "set", "lo", "up"], check=True)
        for kind, net in ("k", BROKERS), ("c", CLIENTS):
            ip("link", "add", f"{kind}-{name}", "type", "veth", "peer", "name", kind, "netns", str(self.space.pid))
            ip("link", "set", f"{kind}-{name}", "master", kind, "up")
            subprocess.run([*self.inside, "ip", "address", "add", f"{net}.{number}/24", "dev", kind], check=True)
            subprocess.run([*self.inside, "ip", "link", "set", kind, "up"], check=True)
        super().__init__(directory, name, url, "--insecure", *flags)
        self.host, self.port = f"{CLIENTS}.{number}", 8072
        self.http, self.amqp = f"{self.host}:{self.port}", "off"

    def command(self):
        return [*self.inside, *super().command()]

    def link(self, kind, state):
        ip("link", "set", f"{kind}-{self.name}", state)


class ApartCluster(Cluster):
    def new_node(self, name, *flags):
        return Apart(self.directory, name, self.url, *self.flags, *flags)


@contextlib.contextmanager
def links():
    """In a network of this thread's own, which goes with it."""
    assert ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
    ip("link", "set", "lo", "up")
    for kind, net in ("k", BROKERS), ("c", CLIENTS):
        ip("link", "add", kind, "type", "bridge")
        ip("address", "add", f"{net}.254/24", "dev", kind)
        ip("link", "set", kind, "up")
    yield


def answers(node, timeout):
    """What the node says is in the queue; None: nothing in time."""
    client = Client(node, timeout=timeout)
    try:
        reply = client.get("/queues/work")
        return reply.json["counts"]["pending"] if reply.status == 200 else None
    except LOST:
        return None
    finally:
        client.close()


def cut_off_and_back(directory):
    with links(), Kafka(directory / "kafka", CACHE / "nixie", brokers=1, host=f"{BROKERS}.254") as kafka:
        cluster = ApartCluster(directory, kafka, "links")
        try:
            cluster.init()
            cluster.start()
            old = cluster.leader()
            Client(old).queue("work").enqueue("first")
            old.link("k", "down")
            begin = time.monotonic()
            other = next(n for n in cluster.nodes if n is not old)
            new = cluster.wait_for_leader(other_than=old)
            print(f"another node led after {time.monotonic() - begin:.1f} s")
            cluster.wait_for_answer(other)
            Client(new).queue("work").enqueue("second")
            assert answers(old, 3) is None  # it can be reached, and would know of one message only
            old.link("k", "up")
            wait_until(lambda: answers(old, 3) == 2, "the old leader passes clients on")

            time.sleep(10)  # so long a leader stays at least
            new.link("c", "down")  # Kafka hears it, its clients don't
            begin = time.monotonic()
            cluster.wait_for_answer(other if other is not new else old)
            print(f"a node that can be reached led after {time.monotonic() - begin:.1f} s")
            check_failover(cluster.leader(), "unreachable", alerts=True)
            new.link("c", "up")
            wait_until(lambda: answers(new, 3) == 2, "the one before passes clients on")
        finally:
            cluster.stop()
            for node in cluster.nodes:
                node.space.kill()
                node.space.wait()


def test_a_leader_that_is_cut_off_makes_way(tmp_path):
    failures = []

    def run():
        try:
            cut_off_and_back(tmp_path)
        except BaseException as e:  # told by the test's own thread
            failures.append(e)

    (tmp_path / "kafka").mkdir()
    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    if failures:
        raise failures[0]
