"""The check before a redrive, the evidence for its sample, and the identity of a second death."""
import time

import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.servicebus import message
from lib.servicebus_broker import DEAD


def stop_reason(nixie, **members):
    return str(nixie.wait_for_job(nixie.redrive(sample=1, **members), lambda job: job["state"] == "stopped"))


def test_a_sample_waits_behind_a_backlog_until_it_is_completed(nixie, broker):
    broker.declare(broker.work, lease_seconds=600)
    broker.put(broker.dlq, ["a", "b"])
    broker.put(broker.work, numbered(600))
    nixie.collect(2)
    job = nixie.redrive(sample=1)
    nixie.wait_for_job(job, lambda job: "still holds" in str(job["waiting_for"]))
    broker.take(broker.work, 600)
    with broker.connect() as amqp:
        locked = amqp.receiver(broker.work).receive()
        broker.put(broker.work, ["newer"])
        assert locked.body == b"a" and "still holds" in nixie.wait_for_job(job, bool)["waiting_for"]
        locked.complete()
    nixie.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))


def test_a_partitioned_entity_is_counted(nixie, broker):
    broker.declare(broker.work, {"partitioning": True})
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, options=broker.with_settings)
    job = nixie.redrive(sample=1)
    assert "still holds" not in nixie.wait_for_job(job, lambda job: broker.work in str(job["waiting_for"]))["waiting_for"]
    broker.take(broker.work, 1)
    nixie.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))


def test_counts_that_may_predate_the_send_prove_nothing(nixie, broker):
    broker.declare(broker.work, {"partitioning": True})
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, observe_seconds=3600, options=broker.with_settings)
    earliest_proof = time.monotonic() + 10
    job = nixie.redrive()
    broker.take(broker.work, 1)
    nixie.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))
    assert time.monotonic() >= earliest_proof


def test_a_job_without_a_sample_waits_for_the_counts_that_can_prove_it(nixie, broker):
    broker.declare(broker.work, {"partitioning": True})
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, observe_seconds=4, options=broker.with_settings)
    job = nixie.redrive()
    broker.take(broker.work, 1)
    assert nixie.wait_for_job(job, lambda job: job["state"] == "done")["unverified"] == 0


def test_a_sample_without_a_consumer_waits(nixie, broker):
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, observe_seconds=1)
    nixie.wait_for_job(nixie.redrive(sample=1), lambda job: "may have no consumer" in str(job["waiting_for"]))
    assert broker.depth(broker.work) == 1


def test_an_expired_sample_is_no_evidence(nixie, broker):
    broker.declare(broker.work, lease_seconds=600)
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, options=broker.with_settings)
    broker.declare(broker.work, ttl_seconds=1)
    nixie.wait_for_job(nixie.redrive(sample=1), lambda job: "time to live has passed" in str(job["waiting_for"]))


@pytest.mark.parametrize("is_collected", [True, False])
def test_dead_lettering_on_expiry_helps_only_if_it_leads_to_the_source(nixie, broker, is_collected):
    errors = broker.declare(broker.work + "-error")
    broker.put(errors, ["a"], headers={"NServiceBus.FailedQ": broker.work})
    broker.declare(broker.work, {"dead_letter_expired": True}, ttl_seconds=2)
    dead = [errors, broker.work] if is_collected else [errors]
    nixie.collect(1, dead=dead, observe_seconds=1, options={"error-queues": "*-error", **broker.with_settings})
    job = nixie.redrive()
    done = nixie.wait_for_job(job, lambda job: job["state"] in ("done", "stopped"))
    assert (done["died_again"], done["unverified"]) == ((1, 0) if is_collected else (0, 1))
    assert is_collected or "dead-lettering on expiry, to a queue that this source collects" in done["missing_proof"]


def test_a_dropped_duplicate_is_no_evidence(nixie, broker):
    queue = broker.declare(broker.work + "-unique", {"duplicate_detection": True}, lease_seconds=60, idempotency_window_seconds=3600)
    broker.dead_letter(queue, message(b"a", id="a"), message(b"b", id="b"))
    nixie.collect(2, dead=[queue], observe_seconds=1, options={"message-id": "keep", **broker.with_settings})
    assert f"{queue} detects duplicates, so it accepts and silently drops" in nixie.warnings()
    assert "as duplicates; a proof needs the source's option message-id=new" in stop_reason(nixie)


def test_a_destination_whose_dead_letters_are_not_collected_gets_a_warning(nixie, broker):
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, observe_seconds=1)
    other = broker.declare(broker.work + "-other")
    assert f"does not collect the dead letters of {other}" in str(nixie.warnings(topic=other))


def test_the_settings_give_the_period_and_a_healthy_plan_has_no_warning(nixie, broker):
    topic = broker.work + "-events"
    billing = broker.subscribe(topic, "billing", lease_seconds=30, max_deliveries=4)
    broker.put(billing + DEAD, ["a"])
    assert "settings of entities are unknown" in nixie.notes(dead=[billing])
    nixie.collect(1, dead=[billing], options={"message-id": "keep", **broker.with_settings})
    assert nixie.warnings() == ""
    nixie.add(dead=[billing], observe_seconds=60, options=broker.with_settings)
    assert f"shorter than the 120 seconds for which {billing}" in nixie.warnings()
    broker.subscribe(topic, "audit")
    assert "which has 2 subscriptions" in nixie.warnings()


@pytest.mark.parametrize("choice, text", [("new", "a new MessageId, sequence number"), ("keep", "a new sequence number")])
def test_the_plan_says_what_a_consumer_will_see_differently(nixie, broker, choice, text):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, options={"message-id": choice, **broker.with_settings})
    note, = nixie.plan_findings()
    assert note["code"] == "broker_note" and f"{broker.work} will see {text}" in note["message"]


def test_findings_about_queues(nixie, broker):
    names = {kind: broker.declare(f"{broker.work}-{kind}") for kind in ("gone", "closed", "deaf", "sessions", "forwards", "diverts")}
    for name in names.values():
        broker.put(name + DEAD, ["a"])
    nixie.collect(len(names), dead=list(names.values()), options=broker.with_settings)
    broker.delete(names["gone"])
    broker.declare(names["closed"], {"status": "SendDisabled"})
    broker.declare(names["deaf"], {"status": "ReceiveDisabled"})
    broker.declare(names["sessions"], {"requires_session": True}, order="batch")
    broker.declare(names["forwards"], forward_to=broker.work)
    broker.declare(names["diverts"], dead_target={"queue": broker.work})
    warnings = nixie.warnings()
    for text in ("{gone}: the entity does not exist", "{closed}: com.microsoft:entity-disabled", "{deaf} is disabled for receiving",
                 "{sessions} requires sessions", f"does not collect the dead letters of {broker.work},",
                 "{diverts} forwards its dead letters to " + broker.work):
        assert text.format(**names) in warnings
    refusing = str([finding for finding in nixie.plan_findings() if finding.get("missing")])
    assert {kind for kind, name in names.items() if name in refusing} == {"gone", "closed", "sessions"}
    nixie.add(dead=list(names.values()))
    assert f"{names['forwards']} forwards its messages, so" in nixie.warnings()


def test_a_check_covers_any_number_of_destinations(nixie, broker):
    with broker.queue(broker.work) as queue:
        queue.batch([{"payload": "a", "headers": {"NServiceBus.FailedQ": f"missing-{n}"}} for n in range(70)])
    nixie.collect(70, dead=[broker.work], options={"error-queues": "*"})
    assert nixie.warnings().count("does not exist") == 70


@pytest.mark.parametrize("rule", [lambda region: {"sql": f"region = '{region}'"}, lambda region: {"correlation": {"properties": {"region": region}}}],
                         ids=["sql", "correlation"])
def test_a_letter_that_matches_no_rule_stops_the_job(nixie, broker, rule):
    topic = broker.work + "-events"
    billing = broker.subscribe(topic, "billing", {"name": "eu", **rule("EU")})
    broker.put(billing + DEAD, ["a", "b"], headers={"region": "EU"})
    nixie.collect(2, dead=[billing], observe_seconds=1)
    assert "No rule" not in nixie.warnings()
    broker.subscribe(topic, "billing", {"name": "us", **rule("US")})
    assert f"No rule of {billing} matches" in stop_reason(nixie)


def test_two_subscriptions_copies_of_a_message_are_two_letters(nixie, broker):
    topic = broker.work + "-events"
    billing, audit = (broker.subscribe(topic, name, lease_seconds=60) for name in ("billing", "audit"))
    with broker.connect() as amqp:
        amqp.sender(topic).send(message(b"a", id="order-1"))
    broker.fail(1, billing)
    broker.fail(1, audit)
    letters = {m["source"]["consumer"]: m for m in nixie.collect(2, dead=[billing, audit])}
    nixie.call("POST", f"/queues/orders/messages/{letters['billing']['id']}/replay", {})
    broker.fail(1, audit)
    nixie.wait(collected=3)
    assert [m["source"]["consumer"] for m in nixie.letters()] == ["audit", "audit"]
    broker.fail(1, billing)
    nixie.wait(collected=4)
    assert [(m["id"], m["redrive_count"]) for m in nixie.letters() if m["source"]["consumer"] == "billing"] == [(letters["billing"]["id"], 1)]


def test_a_session_is_redriven_in_its_original_order(nixie, broker):
    broker.declare(broker.work, lease_seconds=60)
    nixie.add()
    with broker.connect() as amqp:
        amqp.sender(broker.work).send(*(message(body, group_id="cart") for body in "abc"))
        receiver = amqp.receiver(broker.work)
        for count, locked in enumerate(reversed([receiver.receive() for _ in "abc"]), 1):
            locked.dead_letter("Invalid")
            nixie.wait(collected=count)
    nixie.redrive()
    eventually(lambda: broker.depth(broker.work) == 3)
    assert broker.take(broker.work, 3) == list("abc")


def test_a_masstransit_letter_keeps_its_subscription(nixie, broker):
    with broker.queue(broker.work) as queue:
        queue.batch([{"payload": "a", "headers": {"MT-Fault-InputAddress": "sb://host/events/Subscriptions/billing"}}])
    letter, = nixie.collect(1, dead=[broker.work], options={"error-queues": "*"})
    assert (letter["source"]["topic"], letter["source"]["consumer"]) == ("events", "billing")


def test_a_letter_that_keeps_failing_holds_up_no_other(nixie, broker):
    broker.declare(broker.work, lease_seconds=600, max_deliveries=10)
    broker.put(broker.dlq, numbered(4))
    nixie.collect(4, observe_seconds=None)
    job = nixie.redrive()
    with broker.connect() as amqp:
        receiver = amqp.receiver(broker.work)
        failing, *others = (receiver.receive() for _ in range(4))
        for other in others:
            other.complete()
        failing.abandon()
        done = nixie.wait_for_job(job, lambda job: job["not_returned"] == 3)
    assert (done["open"], done["unverified"]) == (1, 0)
