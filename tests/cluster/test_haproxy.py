"""The HAProxy configuration of docs/operations/high-availability.md, with the real HAProxy and with pika at its defaults.

The nodes share their ports, as on separate machines, so each has its own loopback address."""
import contextlib
import itertools
import pathlib
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator

import pika
import pytest
import requests
from pika.adapters.blocking_connection import BlockingChannel

from lib.certificates import issue
from lib.cluster import Cluster, Node, wait_until
from lib.http_proxy import listening
from lib.kafka import Kafka, free_ports
from lib.server import ROOT

[CONFIGURATION] = re.findall(r"```haproxy\n(.*?)```", (ROOT / "docs/operations/high-availability.md").read_text(), re.S)
BALANCER = "127.0.0.1"
HOSTS = {"a": "127.0.0.2", "b": "127.0.0.3", "c": "127.0.0.4"}
STALL_SECONDS_MAX = 45  # generous: pika's heartbeat needs more than 120
TOKEN = "secret"
LOGIN = pika.PlainCredentials("shop", "secret")


class Site(contextlib.ExitStack):
    """Three nodes with the listeners of `nixie init --cluster`, behind HAProxy."""

    def __init__(self, folder: pathlib.Path, broker: Kafka) -> None:
        super().__init__()
        self.folder, self.cluster = folder, Cluster(folder, broker, folder.name, nodes=0)
        self.https, self.status, self.amqps = free_ports(3)
        self.certificate = issue(folder / "tls", ",".join(f"IP:{host}" for host in [BALANCER, *HOSTS.values()]))

    def start(self, *flags: str) -> None:
        self.callback(self.cluster.stop)
        self.cluster.init("--segment-bytes", "4M")
        for name, host in HOSTS.items():
            node = self.cluster.new_node(name, "--amqps", f"{host}:{self.amqps}", "--status-http", f"{host}:{self.status}",
                                         "--tls-cert", self.certificate.chain, "--tls-key", self.certificate.key, "--token", TOKEN,
                                         "--amqp-user", f"{LOGIN.username}:{LOGIN.password}", *flags)
            node.http, node.amqp = f"{host}:{self.https}", "off"
            self.cluster.nodes.append(node.start())
        wait_until(lambda: self.readiness() == [200] * 3, "all nodes are ready")
        text = CONFIGURATION.replace(":8072", f"{BALANCER}:{self.https}").replace(":5671", f"{BALANCER}:{self.amqps}")
        text = re.sub(r"(\w)\.example\.com", lambda name: HOSTS[name[1]], text.replace("8073", str(self.status)))
        (self.folder / "haproxy.cfg").write_text(text)
        self.enter_context(listening(self.https, "/usr/sbin/haproxy", "-db", "-dW", "-f", self.folder / "haproxy.cfg"))

    def request(self, method: str, address: str, path: str, body: object = None) -> requests.Response:
        with requests.Session() as session:
            session.trust_env = False
            return session.request(method, f"https://{address}{path}", json=body, timeout=60, verify=self.certificate.chain,
                                   headers={"Authorization": f"Bearer {TOKEN}"})

    def post(self, path: str, body: object) -> requests.Response:
        return self.request("POST", f"{BALANCER}:{self.https}", path, body)

    def readiness(self) -> list[int]:
        return [self.request("GET", f"{host}:{self.status}", "/readyz").status_code for host in HOSTS.values()]

    def amqp_connections(self, node: Node) -> int:
        """The connections to the node's AMQP port, which on the leader include those that the standbys relay."""
        local = f"{int.from_bytes(socket.inet_aton(node.host), 'little'):08X}:{self.amqps:04X}"
        return len(re.findall(rf": {local} \S+ 01 ", pathlib.Path("/proc/net/tcp").read_text()))

    def connect(self) -> pika.BlockingConnection:
        tls = pika.SSLOptions(ssl.create_default_context(cafile=self.certificate.chain))
        return pika.BlockingConnection(pika.ConnectionParameters(BALANCER, self.amqps, credentials=LOGIN, ssl_options=tls))


class Application(threading.Thread):
    """Repeats a step on a channel, and reconnects when the connection fails."""

    def __init__(self, site: Site, step: Callable[[BlockingChannel], object]) -> None:
        super().__init__(daemon=True)
        self.site, self.step, self.steps, self.done = site, step, 0, threading.Event()
        self.start()
        site.callback(self.done.set)
        wait_until(lambda: self.steps > 0, "the client works")

    def run(self) -> None:
        while not self.done.wait(0.1):
            with contextlib.suppress(pika.exceptions.AMQPError, OSError), self.site.connect() as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                channel.queue_declare("orders", durable=True)
                while not self.done.wait(0.02):
                    self.step(channel)
                    self.steps += 1


def wait_until_no_node_is_ready(capfd: pytest.CaptureFixture[str]) -> None:
    wait_until(lambda: "backend 'ready' has no server available" in capfd.readouterr().err, "HAProxy has no ready node")


@pytest.fixture
def site(tmp_path: pathlib.Path, broker: Kafka) -> Iterator[Site]:
    with Site(tmp_path, broker) as s:
        yield s


def test_clients_continue_and_lose_nothing_when_the_leader_freezes(site: Site, tell: Callable[[str, float], object]) -> None:
    site.start()
    serials, confirmed, received = itertools.count(), set(), set()

    def publish(channel: BlockingChannel) -> None:
        body = str(next(serials)).encode()
        channel.basic_publish("", "orders", body, pika.BasicProperties(delivery_mode=2))
        confirmed.add(body)

    def consume(channel: BlockingChannel) -> None:
        for delivery, _, body in channel.consume("orders", inactivity_timeout=0.1):
            if delivery is None:
                return
            received.add(body)
            channel.basic_ack(delivery.delivery_tag)

    producers = [Application(site, publish) for _ in HOSTS]
    leader = site.cluster.leader()
    assert [site.amqp_connections(node) for node in site.cluster.nodes] == [3 if node is leader else 1 for node in site.cluster.nodes]

    leader.pause()
    frozen_at = time.monotonic()
    goals = [producer.steps + 10 for producer in producers]
    wait_until(lambda: all(p.steps >= goal for p, goal in zip(producers, goals, strict=True)), "all producers continue", STALL_SECONDS_MAX)
    tell("frozen leader, pika behind HAProxy", time.monotonic() - frozen_at)
    assert site.post("/queues/other/messages", {"payload": "x"}).status_code == 201

    leader.resume()
    for producer in producers:
        producer.done.set()
        producer.join()
    Application(site, consume)
    wait_until(lambda: confirmed <= received, "every confirmed message is delivered")


def test_idle_consumers_and_long_polls_stay_connected(site: Site) -> None:
    site.start()
    with site.connect() as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        deliveries = channel.consume("orders", inactivity_timeout=1)
        assert next(deliveries) == (None, None, None)
        site.request("PUT", f"{BALANCER}:{site.https}", "/queues/empty", {}).raise_for_status()
        poll = site.post("/queues/empty/claim", {"wait_seconds": 20})
        assert poll.ok and poll.elapsed.total_seconds() > 19
        assert site.post("/queues/orders/messages", {"payload": "late"}).status_code == 201
        assert wait_until(lambda: next(deliveries)[2], "the delivery") == b"late"


def test_clients_reach_a_standby_during_an_election(site: Site, capfd: pytest.CaptureFixture[str]) -> None:
    site.start("--election-timeout", "300")
    leader = site.cluster.leader()
    leader.kill()
    wait_until_no_node_is_ready(capfd)
    assert site.post("/queues/orders/messages", {"payload": "x"}).json()["title"] == "no leader"


def test_consumers_can_empty_full_disks(site: Site, capfd: pytest.CaptureFixture[str]) -> None:
    site.start("--data-max-bytes", "24M")
    batch = [{"payload": "x" * 100_000}] * 8
    wait_until(lambda: site.post("/queues/orders/messages", batch).status_code == 507 and site.readiness() == [503] * 3, "full disks")
    wait_until_no_node_is_ready(capfd)

    def consume(channel: BlockingChannel) -> None:
        if delivery := channel.basic_get("orders")[0]:
            channel.basic_ack(delivery.delivery_tag)

    Application(site, consume)
    wait_until(lambda: site.readiness() == [200] * 3, "the disks have room again")
