"""A consumer publishes a redriven letter to the queue from which the job took it (docs/reference/delivery.md#republished-retries)."""
# ruff: noqa: F811
import pytest

from lib.error_queues import Lot, leads_to, shop  # noqa: F401
from lib.observe import eventually


@pytest.fixture
def app(shop):
    """A script has rejected a message of `lot`, which therefore looks like a work queue."""
    app = Lot(shop)
    shop.publish(None, "lot")
    app.reject("lot")
    eventually(app.lot.letters)
    return app


def outcome(job):
    return tuple(job().get(name, 0) for name in ("succeeded", "died_again", "unverified"))


@pytest.mark.parametrize("acks_first", [False, True])
@pytest.mark.parametrize("event", ["none", "claim", "consumer", "restart"])
def test_it_has_died_again_whatever_happens_in_that_queue(app, event, acks_first):
    job = app.shop.redrive("lot", to="orders")
    if event == "claim":
        app.shop.publish(None, "lot", b"other")
        app.take("lot")
    elif event == "consumer":
        app.shop.connect("guest", "guest").basic_consume("lot", lambda *_: None)
    elif event == "restart":
        app.restart_server()
    app.move("orders", "lot", acks_first=acks_first)
    assert outcome(job) == (0, 1, 0)
    advice = app.cli("jobs", str(job()["id"]), "--watch")
    assert advice.returncode == 3 and "declare role: work on lot" in advice.stderr


@pytest.mark.parametrize("acks_first", [False, True])
def test_a_repair_queue_passes_its_results_to_a_declared_work_queue(app, acks_first):
    job = app.shop.redrive("lot", to="orders")
    assert app.cli("queues", "lot", "--set", "role=work").returncode == 0
    app.move("orders", "lot", acks_first=acks_first)
    assert outcome(job) == (1, 0, 0) and app.shop.orders.letters() == []


@pytest.mark.parametrize("acks_first", [False, True])
def test_for_another_job_that_queue_is_the_next_stage(app, acks_first):
    app.shop.redrive("lot", to="audit")
    app.shop.publish(None, "orders", b"invoice")
    app.reject("orders")
    eventually(app.shop.orders.letters)
    job = app.shop.redrive("orders")
    app.move("orders", "lot", acks_first=acks_first)
    assert outcome(job) == (1, 0, 0)


def test_a_restart_remembers_a_dead_letter_target_with_consumers(app):
    app.channel.queue_declare("sales", durable=True, arguments=leads_to("lot"))
    app.shop.publish(None, "sales", b"sale")
    app.reject("sales")
    eventually(app.shop.api.queue("sales").letters)
    job = app.shop.redrive("sales")
    app.restart_server()
    app.move("sales", "lot")
    assert outcome(job) == (0, 1, 0)


def test_a_large_batch_for_that_queue_is_accepted_during_the_job(app):
    app.shop.redrive("lot", to="orders")
    app.get("orders")
    for count in 1, 1000:
        assert app.shop.api.post("/queues/lot/messages", [{"payload": "new"}] * count).status == 201
