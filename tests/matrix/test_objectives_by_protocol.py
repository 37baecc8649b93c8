"""Objectives and refused producers, through each protocol."""
import base64
import json
from datetime import datetime

import pika
import pytest

from lib.client import at
from lib.full_disk import Backlog
from lib.observe import eventually
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Cell, Node
from matrix.places import PLACES

SMALL_DISK = ("--segment-bytes", "256K", "--payload-max", "64K", "--data-max-bytes", "4M")


@pytest.mark.parametrize("protocol", [Http, Amqp, Sqs, PubSub, ServiceBus])
def test_a_message_is_due_until_it_dies(node, protocol):
    cell = Cell(node, None, protocol, protocol, PLACES[0])
    cell.configure(objectives={"finish_seconds": 60, "dead_share": 0})
    cell.send("order")
    node.advance(60)
    assert cell.info()["objectives"]["missed"] == ["finish_seconds"]
    cell.exhaust()
    node.advance(60)
    assert cell.info()["objectives"]["missed"] == ["dead_share"] and cell.info()["objectives"]["excess"] == 1


def health(node, queue):
    return node.call("GET", f"/queues/{queue}")["health"]


@pytest.mark.parametrize("flags, size, why", [(SMALL_DISK, 200, "its disk is full"), (("--memory-max", "64M"), 1, "memory-max is reached")])
def test_a_queue_whose_producers_are_refused_is_failing(start, flags, size, why):
    node = Node(start(*flags))
    for queue in "orders", "idle":
        node.call("PUT", f"/queues/{queue}")
    Backlog(node.server).fill(size, 1000 // size * 20 if size > 1 else 1000)
    while node.client.post("/queues/orders/messages", {"payload": "x" * 1000}).status != 507:
        pass
    assert health(node, "orders")["state"] == "failing" and health(node, "orders")["reason"].endswith(why)
    assert health(node, "idle")["state"] == "healthy"
    node.client.queue("q").delete(discard=True)
    eventually(lambda: node.client.post("/queues/orders/messages", {"payload": "x"}).status == 201 and health(node, "orders")["since"] is None)


def test_a_blocked_amqp_connection_is_a_refused_producer(start):
    node = Node(start(*SMALL_DISK, amqp="127.0.0.1:0"))
    node.call("PUT", "/queues/orders")
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.server.amqp_port)).channel()
    channel.confirm_delivery()
    channel.basic_publish("", "orders", "x")
    backlog = Backlog(node.server)
    backlog.fill(200, 100)
    eventually(lambda: backlog.fill(200, 1) >= 0 and health(node, "orders")["state"] == "failing", 20)
    assert node.call("GET", "/queues/orders")["counts"]["pending"] == 1


def test_a_celery_task_is_due_at_its_eta_even_after_a_restart(start):
    import celery  # the quick suite collects this file without it

    node = Node(start(amqp="127.0.0.1:0"))
    node.call("PUT", "/queues/tasks", {"objectives": {"finish_seconds": 60}})
    task = celery.Celery().amqp.as_task_v2("1", "remind", eta=at(600).replace(" ", "T") + "+00:00")
    node.adapter(Amqp).send("tasks", "[]", headers=task.headers)
    assert node.adapter(Amqp).receive("tasks")
    node.advance(300)
    assert health(node, "tasks")["state"] == "healthy"
    node.adapters.clear()  # the kill ends the connection
    node.restart()
    assert health(node, "tasks")["state"] == "healthy"
    assert node.adapter(Amqp).receive("tasks")
    node.advance(360)
    assert health(node, "tasks")["reason"].startswith("a message has been due for 1m00s")


@pytest.mark.parametrize("encode", [lambda text: base64.b64encode(text.encode()).decode(), str], ids=["base64", "plain"])
def test_a_celery_task_is_due_at_its_eta_over_sqs(start, encode):
    import celery  # the quick suite collects this file without it

    node = Node(start())
    node.call("PUT", "/queues/tasks", {"objectives": {"finish_seconds": 60}, "lease_seconds": 3600})
    task = celery.Celery().amqp.as_task_v2("1", "remind", eta=at(600).replace(" ", "T") + "+00:00")
    wrapper = {"body": "W10=", "content-type": "application/json", "headers": task.headers, "properties": {"body_encoding": "base64"}}
    node.adapter(Sqs).send("tasks", encode(json.dumps(wrapper)))
    assert node.adapter(Sqs).receive("tasks")
    node.advance(300)
    assert health(node, "tasks")["state"] == "healthy"
    node.restart()
    assert health(node, "tasks")["state"] == "healthy"
    node.advance(360)
    assert health(node, "tasks")["reason"].startswith("a message has been due for 1m00s")


def dramatiq_message(number=1, **options):
    return json.dumps({"queue_name": "default", "actor_name": "bill", "args": [], "options": options, "message_id": str(number)})


def epoch_ms(seconds):
    return int(datetime.fromisoformat(at(seconds) + "+00:00").timestamp() * 1000)


@pytest.mark.parametrize("options, state", [({}, "healthy"), ({"retries": 8}, "stalled")], ids=["delay", "retry"])
def test_a_delayed_dramatiq_message_is_due_at_its_eta_unless_it_is_a_retry(start, options, state):
    node = Node(start(amqp="127.0.0.1:0"))
    node.call("PUT", "/queues/default.DQ", {"objectives": {"finish_seconds": 60}})
    node.adapter(Amqp).send("default.DQ", dramatiq_message(eta=epoch_ms(600), **options))
    assert node.adapter(Amqp).receive("default.DQ")
    node.advance(300)
    assert health(node, "default.DQ")["state"] == state
    node.advance(360)
    assert health(node, "default.DQ")["state"] == "stalled"


@pytest.mark.parametrize("failures, state", [(1, "healthy"), (2, "healthy"), (9, "failing")])
def test_dramatiqs_retries_make_a_queue_fail_unless_they_succeed(start, failures, state):
    node = Node(start(amqp="127.0.0.1:0"))
    for queue in "default", "default.DQ":
        node.call("PUT", f"/queues/{queue}", {"protect": True})
    amqp = node.adapter(Amqp)
    for number in range(20):
        for retries in range(min(failures, 2) + 1):
            amqp.send("default", dramatiq_message(number, **({"retries": retries} if retries else {})))
            delivery_tag = amqp.channel.basic_get("default")[0].delivery_tag
            if retries < failures:
                amqp.send("default.DQ", dramatiq_message(number, retries=retries + 1, eta=epoch_ms(600)))
            amqp.channel.basic_ack(delivery_tag)
        amqp.wait_until_processed()
        node.advance(5)
    assert health(node, "default")["state"] == state


@pytest.mark.parametrize("auto_delete, arguments, has_consumer, state", [
    (True, {"x-expires": 86400000}, False, "healthy"),  # Celery's backend rpc://
    (True, {"x-expires": 86400000}, True, "stalled"),
    (False, {"x-expires": 86400000}, False, "stalled"),
    (True, {}, False, "stalled")])
def test_replies_that_nobody_reads_are_not_late(start, auto_delete, arguments, has_consumer, state):
    node = Node(start("--default.objectives.finish_seconds", "1h", amqp="127.0.0.1:0"))
    amqp = node.adapter(Amqp)
    amqp.channel.queue_declare("replies", durable=True, auto_delete=auto_delete, arguments=arguments)
    amqp.send("replies", "result")
    if has_consumer:
        assert amqp.receive("replies")
    node.advance(3700)
    assert health(node, "replies")["state"] == state
