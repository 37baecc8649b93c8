"""A delivery counts toward `max_deliveries` only if its handler has started. The server's clock stands still, so no lease expires."""
import json
import threading

import pytest

from lib.contract import PATIENCE
from lib.faulty_proxy import FaultyProxy
from lib.observe import eventually


@pytest.fixture
def queue(queue):
    queue.put(max_deliveries=1, lease_seconds=3600)
    return queue


def count_deaths_at_next_claim(queue):
    queue.claim_many(10)
    return [letter["reason"] for letter in queue.letters()].count("delivery_limit")


def test_a_claim_that_arrives_after_the_stop_is_released(work, connect, server, queue):
    """The extension of a running job shows that the shutdown has begun."""
    def delay_claims(exchange):
        if any(item.get("stopping") for item in json.loads(exchange.body or "{}").get("items", ())):
            stopping.set()
        status, body = exchange.forward()
        if b'"late"' in body and exchange.path.endswith("/claim"):
            claimed.set()
            stopping.wait(PATIENCE)
        exchange.reply(status, body)

    claimed, stopping = threading.Event(), threading.Event()
    running = queue.enqueue("gate gate")
    with FaultyProxy(server.port) as proxy:
        proxy.intercept = delay_claims
        worker = work(connect(proxy.address), concurrency=4)
        worker.wait_for(worker.events)
        queue.batch([{"payload": "late"}] * 3)
        worker.wait_for(claimed.is_set)
        worker.process.terminate()
        worker.wait_for(stopping.is_set)
        worker.open_gate()
        assert worker.answer() == {"result": None}
    assert len(worker.events()) == 1 and queue.read(running)["status"] == "succeeded"
    released = [m for m in queue.all()[1:] if m.get("deliveries")]
    assert {m["status"] for m in released} == {"pending"}
    assert count_deaths_at_next_claim(queue) == 0
    assert "not confirmed" not in worker.output.read_text()


def test_a_handler_that_outlasts_the_grace_period_counts(work, queue):
    message = queue.enqueue("gate never")
    worker = work(grace=0.1)
    worker.wait_for(worker.events)
    worker.process.terminate()
    eventually(lambda: queue.read(message)["status"] != "processing", PATIENCE)
    assert count_deaths_at_next_claim(queue) == 1


def test_a_handlers_postponement_counts(work, queue):
    message = queue.enqueue("postpone 0")
    work().wait_for(lambda: queue.read(message)["status"] in ("dead", "succeeded"))
    assert queue.read(message)["reason"] == "delivery_limit"
