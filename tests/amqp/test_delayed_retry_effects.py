"""How a delayed retry affects pattern policies, length limits, the management API, `nixie plan` and the doctor."""
import json
import subprocess

import pika
import pytest

from lib.server import NIXIE, Server
from matrix.cell import Node


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("delayed") / "data", "--durability", "none", "--idle-timeout", "3600", amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


class Queue:
    def __init__(self, node):
        self.node, self.name = node, f"q{len(node.call('GET', '/queues?limit=1000')['queues'])}"
        self.connect()

    def connect(self):
        self.channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.node.server.amqp_port, heartbeat=0)).channel()
        self.channel.confirm_delivery()

    def declare(self, arguments=None, **retry):
        self.channel.queue_declare(self.name, durable=True, arguments={
            "x-queue-type": "quorum", **(arguments or {}), **{f"x-delayed-retry-{k}": v for k, v in retry.items()}})

    def publish(self):
        try:
            self.channel.basic_publish("", self.name, "order")
        except pika.exceptions.NackError:
            return False
        return True

    def requeue(self):
        self.channel.basic_reject(self.channel.basic_get(self.name)[0].delivery_tag, requeue=True)
        self.channel.queue_declare(self.name, passive=True)

    def counts(self):
        queue = self.node.call("GET", f"/api/queues/%2F/{self.name}")
        return [queue["messages" + kind] for kind in ("", "_ready", "_unacknowledged", "_delayed")]

    def plan(self, *options):
        url = f"http://127.0.0.1:{self.node.server.port}"
        return json.loads(subprocess.check_output([NIXIE, "plan", "--server", url, "--queue", self.name, "-o", "json", *options]))

    def outage_findings(self):
        return [f for f in self.node.call("GET", f"/doctor?queue={self.name}")["findings"] if f["code"] == "D04"]


@pytest.fixture
def queue(node):
    queue = Queue(node)
    yield queue
    queue.channel.connection.close()


@pytest.mark.parametrize("own, policy, expected", [
    ({"type": "all", "min": 2000}, {"type": "disabled"}, None),
    ({"type": "disabled", "min": 2000}, {"type": "all", "min": 3000}, (2, "amqp")),
    ({"type": "all", "min": 2000}, {"min": 1000}, (1, "pattern")),
    ({"min": 2000}, {"min": 1000}, (2, "amqp")),
])
def test_the_type_of_the_policy_and_the_shorter_delay_win(node, queue, own, policy, expected):
    queue.declare(**own)
    node.call("PUT", f"/policies/{queue.name}", {
        "pattern": f"^{queue.name}$", "definition": {f"delayed-retry-{k}": v for k, v in policy.items()}})
    settings = {s["name"]: (s["value"], s["origin"]) for s in node.call("GET", f"/queues/{queue.name}/effective")["settings"]}
    assert settings.get("requeue_delay_seconds") == expected


@pytest.mark.parametrize("limit", [{"x-max-length": 3}, {"x-max-length-bytes": 15}])
@pytest.mark.parametrize("overflow", ["reject-publish", "drop-head"])
def test_delayed_messages_are_counted_and_fill_the_queue(node, queue, limit, overflow):
    queue.declare({**limit, "x-overflow": overflow}, type="all", min=5000)
    for _ in range(3):
        assert queue.publish()
        queue.requeue()
    node.restart()
    queue.connect()
    assert queue.publish() == (overflow == "drop-head")
    assert queue.counts() == [3, 0, 0, 3]
    node.advance(5)
    assert queue.counts() == [3, 3, 0, 0]
    queue.channel.basic_get(queue.name)
    assert queue.publish()
    assert queue.counts() == [4, 3, 1, 0]


def test_scheduled_messages_do_not_fill_the_queue(node, queue):
    queue.declare({"x-max-length": 1, "x-overflow": "reject-publish"}, type="all", min=5000)
    node.call("POST", f"/queues/{queue.name}/messages", {"payload": "later", "delay_seconds": 60})
    assert queue.publish()
    assert queue.counts() == [1, 1, 0, 0]


@pytest.mark.parametrize("limit, retry, policy, runs, seconds", [
    (None, {"type": "all"}, {}, 21, 40),
    (4, {"type": "failed", "max": 7000}, {}, 5, 2 + 4 + 6 + 7),
    (4, {"type": "returned", "max": 7000}, {}, 5, 8),
    (4, {"multiplier": 3, "max": 20000}, {}, 5, 2 + 6 + 18 + 20),
    (9, {}, {"max_deliveries": 3}, 3, 2 + 4),
    (9, {}, {"retry_rejected": True, "max_retries": 4, "backoff": {"kind": "fixed", "base_seconds": 5, "jitter": "none"}}, 4, 5 + 5 + 6),
])
def test_the_plan_and_the_doctor_add_up_the_waits(node, queue, limit, retry, policy, runs, seconds):
    queue.declare(limit and {"x-delivery-limit": limit}, min=2000, **retry)
    node.call("PATCH", f"/queues/{queue.name}", policy)
    plan = queue.plan()
    assert (plan["max_runs"], plan["outage_survived_seconds"]) == (runs, seconds)
    finding, = queue.outage_findings()
    assert f"{runs} attempts take {seconds} s" in finding["fact"]
    node.call("PATCH", f"/queues/{queue.name}", {"protect": True})
    assert queue.outage_findings() == []


@pytest.mark.parametrize("limit", [20, 1000, 2 ** 31 - 1, -1])
def test_long_delayed_retries_survive_an_outage(queue, limit):
    queue.declare({"x-delivery-limit": limit}, type="all", min=45000)
    assert queue.outage_findings() == []
    plan = queue.plan()
    assert plan["outage_survived_seconds"] >= 900 and plan.get("max_runs", 0) == limit + 1
    assert queue.plan("--attempts", "3")["outage_survived_seconds"] == 90


def test_requeues_into_a_delayed_retry_are_failures(node):
    queue = Queue(node)
    queue.declare(type="all", min=300000)
    for _ in range(20):
        queue.publish()
        queue.requeue()
        node.advance(5)
    view = node.call("GET", f"/queues/{queue.name}")
    assert (view["retrying"], view["health"]["state"]) == (20, "failing") and view["health"]["reason"].endswith("requeued")
