"""The arguments `x-delayed-retry-*` and the same policy keys, on the test clock."""
import itertools

import pika
import pytest
from proton import symbol, timestamp

from lib.server import Server
from lib.servicebus import Connection
from lib.servicebus_operations import T0_MS
from lib.webhooks import eventually
from matrix.cell import Node

numbers = itertools.count(1)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("delayed") / "data", "--durability", "none", "--idle-timeout", "3600", amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


def connect(node):
    return pika.BlockingConnection(pika.ConnectionParameters(node.server.host, node.server.amqp_port, heartbeat=0))


def declare(node, arguments=None, **retry):
    """Returns the name of a queue with one message."""
    name = f"delayed-{next(numbers)}"
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare(name, durable=True, arguments={f"x-delayed-retry-{k}": v for k, v in retry.items()} | (arguments or {}))
    node.call("POST", f"/queues/{name}/messages", {"payload": "order"})
    return name


def info(node, name):
    return node.call("GET", f"/queues/{name}")


def give_back(node, name, how):
    if how in ("modified", "released"):
        with Connection(node.server) as connection:
            received = connection.receiver(f"/queues/{name}").receive()
            received.delivery.local.failed = how == "modified"
            (received.abandon if how == "modified" else received.release)()
        return
    with connect(node) as connection:
        channel = connection.channel()
        if how == "transaction":
            channel.tx_select()
        tag = channel.basic_get(name)[0].delivery_tag
        if how == "nack":
            channel.basic_nack(tag, requeue=True)
        elif how != "close":
            channel.basic_reject(tag, requeue=True)
        if how == "transaction":
            channel.tx_commit()
    eventually(lambda: info(node, name)["counts"]["processing"] == 0)


def wait_until_ready(node, name):
    for seconds in range(100):
        if info(node, name)["counts"]["ready"]:
            return seconds
        node.advance(1)
    pytest.fail("the message does not return")


def waits(node, name, how, count=4):
    return [give_back(node, name, how) or wait_until_ready(node, name) for _ in range(count)]


GROWING, CONSTANT, AT_ONCE = [2, 4, 6, 7], [2] * 4, [0] * 4


@pytest.mark.parametrize("kind, how, expected", [
    ("all", "reject", GROWING), ("all", "transaction", GROWING), ("all", "close", GROWING), ("all", "modified", GROWING),
    ("all", "nack", CONSTANT), ("all", "released", CONSTANT),
    ("failed", "reject", GROWING), ("failed", "close", GROWING), ("failed", "nack", AT_ONCE), ("failed", "released", AT_ONCE),
    ("returned", "reject", AT_ONCE), ("returned", "close", AT_ONCE), ("returned", "nack", CONSTANT),
    ("disabled", "reject", AT_ONCE), ("disabled", "nack", AT_ONCE),
])
def test_with_a_type_the_waits_are_those_of_rabbitmq(node, kind, how, expected):
    assert waits(node, declare(node, {"x-queue-type": "quorum"}, type=kind, min=2000, max=7000), how) == expected


@pytest.mark.parametrize("retry, how, expected", [
    ({"type": "all"}, "reject", CONSTANT),
    ({}, "nack", [2, 4, 6, 8]), ({}, "reject", [2, 4, 6, 8]), ({}, "close", AT_ONCE), ({"max": 5000}, "nack", [2, 4, 5, 5]),
    ({"multiplier": 1}, "nack", CONSTANT), ({"multiplier": 3, "max": 20000}, "reject", [2, 6, 18, 20]),
    ({"multiplier": 2 ** 62, "max": 9000}, "reject", [2, 9, 9, 9]),
])
def test_without_a_type_they_are_those_of_lavinmq(node, retry, how, expected):
    assert waits(node, declare(node, min=2000, **retry), how) == expected


@pytest.mark.parametrize("how", ["reject", "modified"])
@pytest.mark.parametrize("arguments, deliveries", [({"x-queue-type": "quorum", "x-delivery-limit": 4}, 5), ({}, 21)])
def test_the_delivery_limit_ends_it_without_a_last_wait(node, how, arguments, deliveries):
    name = declare(node, arguments, type="all", min=1000)
    assert waits(node, name, how, deliveries - 1) == [1] * (deliveries - 1)
    give_back(node, name, how)
    assert [(letter["reason"], letter["deliveries"]) for letter in node.call("GET", f"/dead?queue={name}")["letters"]] == [
        ("delivery_limit", deliveries)]


def test_a_pattern_policy_supplies_what_the_arguments_omit(node):
    name = declare(node, max=5000)
    node.call("PUT", f"/policies/{name}", {"pattern": f"^{name}$", "definition": {
        "delayed-retry-type": "failed", "delayed-retry-min": 2000, "delayed-retry-max": 3000}})
    assert waits(node, name, "reject", 3) == [2, 3, 3]
    settings = {s["name"]: (s["value"], s["origin"]) for s in node.call("GET", f"/queues/{name}/effective")["settings"]}
    assert settings["requeue_delay_seconds"] == (2, "pattern")
    node.call("PUT", f"/policies/{name}", {"pattern": f"^{name}$", "definition": {"delayed-retry-type": "disabled"}})
    assert waits(node, name, "reject", 1) == [0]


def test_retry_rejected_waits_at_least_as_long(node):
    name = declare(node, min=3000, multiplier=1)
    node.call("PATCH", f"/queues/{name}", {"retry_rejected": True})
    assert waits(node, name, "reject", 2) == [3, 4]


def test_a_waiting_message_survives_a_restart_and_blocks_no_other(node):
    name = declare(node, min=5000)
    give_back(node, name, "nack")
    node.restart()
    node.call("POST", f"/queues/{name}/messages", {"payload": "later"})
    assert [m["payload"] for m in node.call("POST", f"/queues/{name}/claim", {"count": 2})["messages"]] == ["later"]
    assert wait_until_ready(node, name) == 5


@pytest.mark.parametrize("retry", [{}, {"type": "all", "min": 2000}])
@pytest.mark.parametrize("is_failed", [False, True])
def test_an_amqp_1_0_receiver_can_name_the_time(node, retry, is_failed):
    name = declare(node, **retry)
    with Connection(node.server) as connection:
        received = connection.receiver(f"/queues/{name}").receive()
        received.delivery.local.failed = is_failed
        received.abandon(**{symbol("x-opt-delivery-time"): timestamp(T0_MS + 1000 * (node.seconds + 9))})
    assert wait_until_ready(node, name) == 9


@pytest.mark.parametrize("retry, ignored", [
    ({"min": 5}, None), ({"type": "disabled", "max": 5}, None), ({"type": "all"}, "x-delayed-retry-type"),
    ({"min": 5, "multiplier": "2"}, "x-delayed-retry-multiplier"), ({"min": 5, "maximum": 9}, "x-delayed-retry-maximum"),
])
def test_the_doctor_names_settings_without_effect(node, retry, ignored):
    findings = node.call("GET", f"/doctor?queue={declare(node, **retry)}")["findings"]
    assert [f["fact"].partition(": ")[2] for f in findings if f["code"] in ("D92", "D93")] == ([ignored] if ignored else [])
