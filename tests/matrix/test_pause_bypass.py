"""A redrive's sample passes through a paused queue, and its plan names the real destination."""
import time

import pytest

from matrix.adapters import Amqp, Http, Sqs
from matrix.cell import Cell
from matrix.places import PLACES


def pause_with_letters(c, count):
    for i in range(count):
        c.send(f"dead{i}", key="k")
        c.exhaust()
    c.node.call("POST", f"/queues/{c.queue}/pause")
    c.send("backlog", key="k")
    c.send("backlog", key="other")


def redrive(c, **fields):
    job = c.node.call("POST", "/redrives", {"queue": c.storage, "all": True, **fields})
    c.node.advance(1)
    return job


@pytest.mark.parametrize("consumer", [Http, Amqp, Sqs])
@pytest.mark.parametrize("place, order", [(0, "none"), (2, "none"), (3, "batch")])
def test_only_the_sample_is_delivered(node, spare, consumer, place, order):
    c = Cell(node, spare, Http, consumer, PLACES[place])
    c.configure(order=order, fair=False)
    pause_with_letters(c, 3)
    plan = redrive(c, dry_run=True)
    assert (plan["destinations"], [w["code"] for w in plan["warnings"]]) == ([c.queue], ["paused"])
    job = redrive(c, sample=2, hold=True, bypass_pause=True)
    assert c.drain() == ["dead0", "dead1"]
    assert [(j["id"], j["awaiting_approval"]) for j in node.call("GET", "/redrives?state=stopped")["redrives"]] == [(job["id"], True)]
    assert redrive(c, dry_run=True)["other_jobs"] == [job["id"]]
    node.call("PATCH", f"/redrives/{job['id']}", {"state": "running"})
    node.advance(1)
    assert c.drain() == []
    node.call("POST", f"/queues/{c.queue}/resume")
    assert sorted(c.drain()) == ["backlog", "backlog", "dead2"]


def test_a_sample_is_retried_after_a_restart_and_can_fail(node, spare):
    c = Cell(node, spare, Http, Http, PLACES[0])
    pause_with_letters(c, 3)
    redrive(c, all=False, filter="text:dead0")
    path = f"/redrives/{redrive(c, sample=1, hold=True, bypass_pause=True)['id']}"
    node.restart()
    assert c.exhaust().body == "dead1"
    job = node.call("GET", path)
    assert job["state"] == "stopped" and "awaiting_approval" not in job
    node.call("PATCH", path, {"state": "cancelled"})


def test_a_sample_wakes_a_waiting_consumer(node, spare):
    c = Cell(node, spare, Http, Amqp, PLACES[0])
    pause_with_letters(c, 1)
    channel, bodies = c.worker.channel.connection.channel(), []
    channel.basic_consume(c.queue, lambda *delivery: bodies.append(delivery[3]), auto_ack=True)
    redrive(c, sample=0, bypass_pause=True)
    deadline = time.monotonic() + 60
    while not bodies and time.monotonic() < deadline:  # it also returns for an event of another channel
        channel.connection.process_data_events(1)
    channel.close()
    assert bodies == [b"dead0"]
