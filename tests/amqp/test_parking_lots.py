"""A consumer parks its failures without any framework's headers (docs/guides/error-queues.md)."""
import json

import pika
import pytest

from lib.error_queues import Lot, leads_to, shop  # noqa: F401
from lib.jobs import counts
from lib.observe import eventually


@pytest.fixture
def lot(shop):  # noqa: F811
    return Lot(shop)


@pytest.mark.parametrize("named", ["orders", "errors"])
def test_the_origin_is_the_message_in_flight(lot, named):
    lot.shop.publish(None, "orders")
    lot.move("orders", "errors")
    assert len(lot.shop.orders.letters()) == 1
    job = lot.shop.redrive(named)
    method, properties, body = lot.get("orders")
    assert (method.exchange, method.routing_key, properties.headers or {}, body) == ("", "orders", {}, b"order")
    lot.channel.basic_ack(method.delivery_tag)
    eventually(lambda: job()["succeeded"] == 1)
    assert lot.shop.api.letters() == []


@pytest.mark.parametrize("is_rejected", [True, False])
def test_without_a_message_in_flight_the_origin_is_in_x_death(lot, is_rejected):
    lot.shop.publish(None, "work")
    if is_rejected:
        lot.reject("work")
    else:
        lot.move("work", "wait")
    lot.move("work", "errors", acks_first=True)
    assert len(lot.work.letters()) == 1
    assert "--clear-deaths" in lot.plan("work")["retry_counter"] and "retry_counter" not in lot.plan("work", "--clear-deaths")
    lot.shop.redrive("work", clear_deaths=True)
    method, properties, _ = lot.get("work")
    assert method.routing_key == "work" and "x-death" not in (properties.headers or {})


def test_an_origin_that_is_unknown_or_ambiguous_needs_to(lot):
    lot.shop.publish(None, "", exchange="events")
    lot.get("audit")
    lot.move("orders", "errors")
    assert lot.shop.orders.letters() == lot.shop.audit.letters() == []
    refused = lot.cli("redrive", "errors", "--all", "--yes")
    assert refused.returncode != 0 and "--to" in refused.stderr
    assert lot.shop.redrive("errors", to="orders")()["sent"] == 0
    assert lot.shop.redrive("errors", to="orders", force=True)()["sent"] == 1


def test_a_listener_on_the_dlq_parks_a_letter_of_its_origin(lot):
    lot.channel.queue_declare("listened", durable=True, arguments=leads_to("dlq"))
    lot.channel.queue_declare("dlq", durable=True)
    lot.shop.publish(None, "listened")
    lot.reject("listened")
    _, _, body = message = lot.get("dlq")
    lot.shop.publish(None, "errors", body)
    lot.channel.basic_ack(message[0].delivery_tag)
    eventually(lambda: [letter["queue"] for letter in lot.shop.api.queue("listened").letters()] == ["errors"])


def test_a_parked_copy_gets_the_masks_of_its_origin(lot):
    lot.shop.orders.put(mask=["payload.card"])
    lot.shop.publish(None, "orders", b'{"card": "4000123412341234"}')
    lot.move("orders", "errors")
    [letter] = lot.shop.errors.letters()
    assert "4000123412341234" not in str(letter)


@pytest.mark.parametrize("acks_first", [False, True])
@pytest.mark.parametrize("policy", [{}, {"role": "work"}, {"role": "dead_letters"}, {"error_queue": True}])
def test_a_letter_that_returns_to_the_queue_it_was_redriven_from_has_died_again(lot, policy, acks_first):
    lot.lot.put(error_queue=True)
    lot.shop.publish(None, "lot")
    lot.lot.put(**policy)
    job = lot.shop.redrive("lot", to="orders")
    lot.move("orders", "lot", acks_first=acks_first)
    eventually(lambda: job()["open"] == 0)
    assert counts(job(), "died_again", "succeeded") == (1, 0)
    assert [letter["queue"] for letter in lot.shop.orders.letters()] == ["lot"]


def test_an_adoption_reports_the_letters_without_an_origin(lot):
    lot.shop.publish(None, "work")
    lot.reject("work")
    lot.move("work", "lot")
    lot.shop.publish(None, "lot")
    report = lot.cli("queues", "lot", "--set", "error_queue=true", "--adopt").stderr
    assert "as dead letters: 2" in report and "1 of them show no origin" in report and "--to" in report
    assert len(lot.work.letters()) == 1


def test_the_doctor_finds_a_parking_lot_and_its_messages_are_adopted(lot):
    lot.shop.publish(None, "work")
    lot.reject("work")
    lot.move("work", "lot", {"x-error": "no zip"})
    lot.lot.batch([{"payload": str(n)} for n in range(300)])
    lot.shop.publish(None, "orders")
    assert lot.shop.api.letters() == [] and lot.cli("queues", "lot", "--adopt").returncode != 0
    assert list(lot.findings()) == [("D170", "lot")]
    assert lot.findings()["D170", "lot"].endswith("nixie queues lot --set error_queue=true --adopt")
    lot.lot.put(role="dead_letters")
    assert list(lot.findings()) == [("D170", "lot")] and lot.shop.api.letters() == []
    lot.lot.put(error_queue=True)
    assert lot.findings() == {("D171", "lot"): "nixie queues lot --adopt"}
    for count in 301, 0:
        assert f"adopted as dead letters: {count}" in lot.cli("queues", "lot", "--set", "error_queue=true", "--adopt").stderr
    assert lot.findings() == {} and lot.lot.info()["dead_letters"] == 301
    assert [letter["last_error"] for letter in lot.work.letters()] == ["no zip"]
    assert min(cause["last_seen"] for cause in lot.lot.groups()) > "2000"
    assert counts(lot.shop.redrive("lot")(), "sent", "skipped") == (1, 300)
    assert lot.get("work")[0].routing_key == "work"


def test_the_plan_names_a_retry_counter_and_removing_it_leaves_no_letter(lot):
    for body, headers in (b"a", {"x-retry-count": 3, "tenant": "t"}), (b"b", {"x-retry-count": 3}), (b"c", None):
        lot.shop.publish(None, "orders", body)
        lot.move("orders", "errors", headers)
    option = "--remove", "header.x-retry-count"
    assert " ".join(option) in lot.plan("orders")["retry_counter"] and "retry_counter" not in lot.plan("orders", *option)
    job = json.loads(lot.cli("redrive", "orders", "--all", *option, "--yes", "--no-wait").stdout)["id"]
    received = [lot.take("orders") for _ in range(3)]
    assert [(body, properties.headers or {}) for _, properties, body in received] == [(b"a", {"tenant": "t"}), (b"b", {}), (b"c", {})]
    assert lot.cli("jobs", job, "--watch").returncode == 0 and lot.shop.api.letters() == []


def test_one_failure_in_two_error_queues_is_sent_once_on_request(lot):
    lot.lot.put(error_queue=True)
    for body in b"tick", b"tick", b"order":
        lot.shop.publish(None, "orders", body)
        method, _, _ = lot.get("orders")
        for queue in "errors", "lot":
            lot.channel.basic_publish("", queue, body, pika.BasicProperties())
        lot.channel.basic_ack(method.delivery_tag)
    assert lot.plan("orders")["same_failure"].startswith("3 of these") and "--once" in lot.plan("orders")["same_failure"]
    job = json.loads(lot.cli("redrive", "orders", "--all", "--once", "--yes", "--no-wait").stdout)["id"]
    assert sorted(lot.take("orders")[2] for _ in range(3)) == [b"order", b"tick", b"tick"]
    done = lot.cli("jobs", job, "--watch")
    assert done.returncode == 0 and counts(json.loads(done.stdout), "succeeded", "discarded") == (3, 3)
    assert lot.shop.api.letters() == []
