"""A cluster with a pager and a chat, whose nodes have the test clock. Elections and the nodes' reports still take real time."""
import json
import uuid
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from lib.alerting import bodies, receiver
from lib.client import at
from lib.cluster import Cluster, ClusterClient, Node, wait_until
from lib.kafka import Kafka
from lib.observe import eventually
from lib.server import NIXIE, run
from lib.webhooks import Endpoint


class ClockedNode(Node):
    program = NIXIE

    def command(self) -> list[str]:
        return [self.program, *super().command()[1:], "--test-clock"]


class ClockedCluster:
    def __init__(self, broker: Kafka, directory: Path, existing_topic: str = "") -> None:
        self.topic, self.directory, self.needs_topic = existing_topic or uuid.uuid4().hex, directory, not existing_topic
        self.cluster = Cluster(directory, broker, self.topic, nodes=0)
        self.nodes: dict[str, ClockedNode] = {}
        self.pager, self.chat = Endpoint(202), Endpoint(200)
        self.flags = ["--pager", json.dumps(receiver(self.pager, "pagerduty")), "--chat", f"json:{self.chat.url}"]
        self.seconds = 0

    def __enter__(self) -> Self:
        if self.needs_topic:
            self.cluster.init("--segment-bytes", "4M")
        self.pager.__enter__()
        self.chat.__enter__()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.stop_all()
        self.pager.__exit__(kind, error, trace)
        self.chat.__exit__(kind, error, trace)

    def start(self, *names: str, flags: list[str] | None = None, program: str = NIXIE) -> None:
        """Starts one node after the other, so the first one leads unless another does."""
        for name in names:
            if name not in self.nodes:
                self.nodes[name] = ClockedNode(self.directory, name, self.cluster.url)
                self.cluster.nodes.append(self.nodes[name])
            node = self.nodes[name]
            node.flags = ["--cluster", self.cluster.url, "--node", name, *(self.flags if flags is None else flags)]
            node.program = program
            node.start()
            assert ClusterClient(node, now=at(self.seconds), timeout=60).get("/queues").status == 200
            self.await_report(name)

    def await_report(self, name: str) -> None:
        wait_until(lambda: any(m["name"] == name and not (m["away"] or m["incomplete"]) for m in self.members()), f"{name} has joined")

    def stop_all(self) -> None:
        """The standbys first, so that none takes over."""
        for node in sorted(self.nodes.values(), key=lambda node: node is self.cluster.leader()):
            node.stop()

    def hand_over(self, name: str) -> None:
        self.cluster.hand_over(self.nodes[name])

    @property
    def running(self) -> ClockedNode:
        return next(node for node in self.nodes.values() if node.process is not None)

    @property
    def client(self) -> ClusterClient:
        return ClusterClient(self.running, now=at(self.seconds), timeout=60)

    def cli(self, *words: str) -> Any:
        return run(*words, "--server", self.running.url)

    def members(self) -> list[dict[str, Any]]:
        nodes: list[dict[str, Any]] = self.client.get("/cluster").json["nodes"]
        return nodes

    def await_members(self, **expected: str) -> None:
        wait_until(lambda: {m["name"]: "away" if m["away"] else "up" for m in self.members()} == expected, f"the members are {expected}")

    def wait(self, *steps: int) -> None:
        """Advances the clock, and waits for the alerts. The second request of a step follows the server's check."""
        for seconds in steps:
            self.seconds += seconds
            for _ in range(2):
                self.client.get("/queues")
        eventually(lambda: all(m["status"] == "succeeded" for m in self.client.get("/queues/nixie.alerts/messages").json.get("messages", [])))

    def events(self) -> list[str]:
        """The pager's, which must all belong to one incident."""
        assert len({body["dedup_key"] for body in bodies(self.pager)}) <= 1
        return [body["event_action"] for body in bodies(self.pager)]

    def summaries(self) -> list[str]:
        """The pager's, without the host and details."""
        return [body["payload"]["summary"].split(": ")[1] for body in bodies(self.pager)]
