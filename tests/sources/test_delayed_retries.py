"""Redrives to a queue with RabbitMQ 4.3's delayed retry. A second Nixie is the broker, and counts delayed messages as 4.3 does."""
import types

import pika
import pytest

from lib.collector import Collector
from lib.observe import eventually
from lib.server import Server

PASSWORD = "a-dummy-password"
DELAY_SECONDS, DELIVERY_LIMIT = 600, 2


@pytest.fixture
def broker(tmp_path):
    with Server(tmp_path / "broker", "--amqp-user", f"nixie:{PASSWORD}", "--amqp-user", f"limited:{PASSWORD}",
                "--amqp-permission", r"limited / ^$ ^amq\.default$ ^dlq$", test_clock=False, amqp="127.0.0.1:0") as server:
        address = f"127.0.0.1:{server.amqp_port}"
        with pika.BlockingConnection(pika.URLParameters(f"amqp://nixie:{PASSWORD}@{address}/?heartbeat=0")) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare("dlq", durable=True)
            channel.queue_declare("work", durable=True, arguments={
                "x-queue-type": "quorum", "x-delivery-limit": DELIVERY_LIMIT, "x-delayed-retry-type": "failed",
                "x-delayed-retry-min": DELAY_SECONDS * 1000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dlq"})
            for body in "ab":
                channel.basic_publish("", "work", body)
                for _ in range(DELIVERY_LIMIT + 1):
                    channel.basic_nack(channel.basic_get("work")[0].delivery_tag)  # the type `failed` does not delay a nack
            yield types.SimpleNamespace(url=f"amqp://nixie@{address}", dlq="dlq", channel=channel, secrets={"rabbit": PASSWORD},
                                        options={"password": "rabbit", "management-url": f"http://127.0.0.1:{server.port}"})


@pytest.fixture
def nixie(start, tmp_path, broker):
    return Collector(start, tmp_path, broker)


def await_job(nixie, job, condition):
    path = f"/redrives/{job['id']}"
    eventually(lambda: condition(nixie.call("GET", path)), 60)
    return nixie.call("GET", path)


def test_a_delayed_letter_does_not_pass_the_sample(nixie, broker):
    nixie.collect(2, observe_seconds=None)
    job = nixie.redrive(sample=1)
    deliveries = broker.channel.consume("work", inactivity_timeout=60)
    broker.channel.basic_reject(next(deliveries)[0].delivery_tag)
    assert await_job(nixie, job, lambda job: "delayed messages" in str(job["waiting_for"]))["state"] == "sampling"

    broker.channel.basic_publish("", "work", "passes the letter")
    broker.channel.basic_ack(next(deliveries)[0].delivery_tag)
    job = await_job(nixie, job, lambda job: "unverified" in str(job["waiting_for"]))
    assert job["state"] == "sampling" and job["wait_seconds"] > DELAY_SECONDS * DELIVERY_LIMIT


def test_a_healthy_consumer_does_not_wait_for_the_delays(nixie, broker):
    nixie.collect(2, observe_seconds=None)
    job = nixie.redrive(sample=1)
    broker.channel.basic_ack(next(broker.channel.consume("work", inactivity_timeout=60))[0].delivery_tag)
    assert await_job(nixie, job, lambda job: job["state"] != "sampling")["state"] == "running"


def test_the_plan_for_a_busy_queue_includes_the_delays(nixie, broker):
    nixie.collect(2, observe_seconds=30)
    assert "can take" not in str(nixie.redrive(dry_run=True))
    broker.channel.basic_publish("", "work", "backlog")
    assert f"can take {DELAY_SECONDS * DELIVERY_LIMIT} seconds" in str(nixie.redrive(dry_run=True))


def test_without_the_management_api_the_retries_have_an_unknown_length(nixie, broker):
    del broker.options["management-url"]
    nixie.collect(2, observe_seconds=None)
    assert "retries of unknown length" in str(nixie.redrive(dry_run=True))


def test_a_refused_passive_declaration_names_its_permission(nixie, broker):
    broker.url = broker.url.replace("nixie@", "limited@")
    assert "must be configure" in str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=["work"])))
    nixie.collect(2)
    assert "must be configure" in str(nixie.redrive(dry_run=True))
