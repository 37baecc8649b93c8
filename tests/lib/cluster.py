"""Three nodes of Nixie that share a log through a topic of a Kafka cluster (kafka.py)."""
import contextlib
import http.client
import re
import signal
import time

from .client import Client
from .kafka import free_ports
from .server import Server, run

LOST = (OSError, http.client.HTTPException)
BACK_SECONDS_MAX = 60  # generous: how long it takes is measured, not tested
# A stall of a loaded machine must not cause a failover, but a standby holds connections for only 10 s.
LONG_ELECTION_TIMEOUT = {"NIXIE_ELECTION_TIMEOUT": "7"}


class ClusterClient(Client):
    """Repeats the requests that are safe to repeat when a leader restarts: reads, and those that no leader has received."""

    def raw(self, method, path, body=None, headers=None):
        deadline = time.monotonic() + BACK_SECONDS_MAX
        while True:
            is_last = time.monotonic() > deadline
            try:
                reply = super().raw(method, path, body, headers)
                if is_last or reply.status != 503 or b'"no leader"' not in reply.body:
                    return reply
            except LOST as e:
                if is_last or not (method == "GET" or isinstance(e, ConnectionRefusedError)):
                    raise
            time.sleep(0.05)


class Node(Server):
    """A server that keeps its ports, so that clients find it again."""

    def __init__(self, directory, name, url, *flags):
        http_port, amqp_port = free_ports(2)
        super().__init__(directory / name, "--cluster", url, "--node", name, *flags, test_clock=False,
                         http=f"127.0.0.1:{http_port}", amqp=f"127.0.0.1:{amqp_port}")
        self.name = name
        self.url = f"http://127.0.0.1:{http_port}"
        self.host, self.port, self.amqp_port = "127.0.0.1", http_port, amqp_port
        self.is_paused = False
        self.env["NIXIE_DISK_TIMEOUT"] = "60"  # a slow sync must not cause a hand-over
        self.env.update(LONG_ELECTION_TIMEOUT)

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        self.is_paused = True

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.is_paused = False

    def kill(self):
        super().kill()
        self.is_paused = False

    def is_well(self):
        return self.is_running() and not self.is_paused

    def epochs(self):
        """In which it led."""
        return [int(n) for n in re.findall(rf"node {self.name} leads, epoch (\d+)", self.stderr(all_starts=True))]


class Cluster:
    def __init__(self, directory, kafka, topic, *flags, nodes=3):
        self.directory, self.kafka, self.topic, self.flags = directory, kafka, topic, flags
        self.url = f"kafka://{kafka.bootstrap}/{topic}"
        self.nodes = [self.new_node("abcdefgh"[i]) for i in range(nodes)]

    def new_node(self, name, *flags):
        return Node(self.directory, name, self.url, *self.flags, *flags)

    def init(self, *args, expect=0):
        def attempt():
            done = run("cluster", "init", self.url, *args, timeout=120)
            return "currently fenced" not in done.stderr and done  # Kafka fences a stalled broker until its next heartbeat

        done = wait_until(attempt, "Kafka has a broker for the topic")
        assert done.returncode == expect, done
        return done

    def start(self):
        """Starts the nodes that do not run, and waits until each of them has caught up and reaches the leader."""
        new = [node for node in self.nodes if node.process is None]
        for node in new:
            node.spawn()
        for node in new:
            node.wait_ready(BACK_SECONDS_MAX)
        self.wait_for_answer()
        for node in new:
            with contextlib.closing(ClusterClient(node)) as client:
                assert client.get("/cluster").status == 200
        return self

    def stop(self):
        for node in self.nodes:
            if node.is_paused:
                node.resume()
            node.stop()

    def leader(self):
        """The node that won last."""
        return max(self.nodes, key=lambda node: max(node.epochs(), default=0))

    def wait_for_leader(self, other_than=None, timeout=BACK_SECONDS_MAX):
        deadline = time.monotonic() + timeout
        while not self.leader().epochs() or self.leader() is other_than:
            assert time.monotonic() < deadline, f"nobody leads after {timeout} s"
            time.sleep(0.02)
        return self.leader()

    def hand_over(self, successor):
        """The leader refuses until the successor is fit, and may resign before its reply is sent."""
        def has_begun():
            leader = self.leader()
            with contextlib.closing(Client(leader)) as client:
                return leader is successor or client.post("/cluster/lead", {"node": successor.name}).status == 202

        wait_until(has_begun, "the hand-over starts")
        wait_until(lambda: self.leader() is successor, f"{successor.name} leads")

    def wait_for_differing_settings(self, *names):
        """Waits until the leader finds exactly these nodes to differ, and has sent a report since."""
        def members():
            with contextlib.closing(Client(self.leader())) as client:
                return client.get("/cluster").json["nodes"]

        def wait_for_report():
            since = time.monotonic()
            wait_until(lambda: time.monotonic() - since > sum(m["heard_ms_ago"] for m in members() if m["leads"]) / 1000, "a report")

        wait_until(lambda: {m["name"] for m in members() if m["different_settings"]} == set(names), f"the settings of {names} differ")
        wait_for_report()  # which may have been sent earlier
        wait_for_report()

    def wait_for_answer(self, through=None, timeout=BACK_SECONDS_MAX):
        """Enqueues through the node, or any that is well, until that is acknowledged; returns how many seconds it took."""
        begin = time.monotonic()
        while True:
            node = through or next(n for n in self.nodes if n.is_well())
            client = Client(node, timeout=timeout)
            try:
                reply = client.post("/queues/probe/messages", {"payload": "are you there?"})
            except LOST as e:
                reply = e
            client.close()
            took = time.monotonic() - begin
            if getattr(reply, "status", 0) == 201:
                return took
            assert took < timeout, f"no answer within {timeout} s: {reply!r}"
            time.sleep(0.02)


def wait_until(is_so, what, timeout=BACK_SECONDS_MAX):
    """Returns the first true result. A failed connection counts as false, because a node that loses the leader role restarts."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            if result := is_so():
                return result
        except LOST as e:
            result = e
        assert time.monotonic() < deadline, f"not within {timeout} s: {what} (last result: {result!r})"
        time.sleep(0.05)
