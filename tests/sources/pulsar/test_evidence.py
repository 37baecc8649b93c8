"""The check before a redrive, and the evidence for its sample."""
import json

import pytest

from lib import pulsar_wire as wire
from lib.pulsar import token
from lib.pulsar_source import DLQ
from lib.pulsar_wire import Connection, entry
from lib.source_client import wait_for


def collect(source, count=2, dlq=DLQ, topic="orders", **members):
    source.namespace.publish(dlq, *(entry(b"%d" % n, {"REAL_TOPIC": source.namespace.full(topic)}) for n in range(count)))
    source.add(**members)
    return source.letters(count)


def warnings(source, **members):
    return [w["message"] for w in source.redrive(dry_run=True, **members)["warnings"] if w["code"] != "broker_note"]


def stop_reason(source):
    return json.dumps(source.wait_for_job(source.redrive(sample=1), lambda job: job["state"] == "stopped"))


@pytest.mark.parametrize("mode", [wire.SHARED, wire.KEY_SHARED])
def test_a_sample_is_taken_when_it_is_acknowledged(pulsar, namespace, source, mode):
    """The cursor of a Key_Shared subscription is read through the admin API."""
    namespace.admin("PUT", "orders/partitions", 2)
    with Connection(pulsar.port) as consumer:
        consumer.subscribe(namespace.full("orders-partition-1"), "ship", mode)
        namespace.admin("PUT", "orders-partition-0/subscription/ship")
        namespace.publish("orders-partition-1", entry(b"backlog"))
        collect(source, dlq="orders-partition-1-ship-DLQ", topic="orders-partition-1", observe_seconds=3600,
                options={"admin-url": namespace.admin_url} if mode == wire.KEY_SHARED else {})
        job = source.redrive(sample=1)
        backlog, sample = consumer.receive(2)
        consumer.acknowledge(backlog)
        source.wait_for_job(job, lambda job: "has not acknowledged" in str(job["waiting_for"]))
        consumer.acknowledge(sample)
        source.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))


def test_an_earlier_message_does_not_hold_a_sample_with_the_admin_api(pulsar, namespace, source):
    with Connection(pulsar.port) as consumer:
        consumer.subscribe(namespace.full("orders"), "ship", wire.SHARED)
        namespace.publish("orders", entry(b"unfinished"))
        collect(source, 3, observe_seconds=3600, options={"admin-url": namespace.admin_url})
        job = source.redrive(sample=2)
        _, first, second = consumer.receive(3)
        consumer.acknowledge(second)
        source.wait_for_job(job, lambda job: "has not acknowledged" in str(job["waiting_for"]))
        consumer.acknowledge(first)
        source.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))


def test_a_sample_is_observed_again_after_a_restart(pulsar, namespace, source):
    namespace.publish("orders")
    namespace.admin("PUT", "orders/subscription/ship")
    collect(source, observe_seconds=3600)
    job = source.redrive(sample=1)
    source.wait_for_job(job, lambda job: "has not acknowledged" in str(job["waiting_for"]))
    source.server.restart()
    source.wait_for_job(job, lambda job: "has not acknowledged" in str(job["waiting_for"]))
    with Connection(pulsar.port) as consumer:
        consumer.subscribe(namespace.full("orders"), "ship", wire.SHARED)
        consumer.acknowledge(consumer.receive(1)[0])
    source.wait_for_job(job, lambda job: "has taken" in str(job["waiting_for"]))


def test_the_job_stops_without_evidence_and_no_subscription_is_created(pulsar, namespace, source):
    namespace.publish("orders")
    collect(source, 6, observe_seconds=1)
    assert "has no subscription ship" in stop_reason(source)
    wait_for(lambda: namespace.admin("GET", "orders/subscriptions") == [])
    for mode, reason in (wire.KEY_SHARED, "needs the option admin-url"), (None, "has not acknowledged"):
        for job in source.call("GET", "/redrives")["redrives"]:
            source.request("PATCH", f"/redrives/{job['id']}", {"state": "cancelled"})
        with Connection(pulsar.port) as consumer:
            if mode:
                consumer.subscribe(namespace.full("orders"), "ship", mode)
            source.add(observe_seconds=3600)
            source.wait_for_job(source.redrive(sample=1), lambda job, reason=reason: reason in str(job["waiting_for"]))
        wait_for(lambda: not namespace.admin("GET", "orders/stats")["subscriptions"]["ship"]["consumers"])


def test_findings_name_the_subscriptions(pulsar, namespace, source):
    namespace.publish("orders")
    namespace.publish("other")
    collect(source, dead=[DLQ], options={"admin-url": namespace.admin_url})
    assert warnings(source) == [f"{namespace.full('orders')} has no subscription ship, so the consumer would not get the messages."]
    with Connection(pulsar.port) as consumer:
        consumer.subscribe(namespace.full("orders"), "ship", wire.SHARED)
        assert warnings(source) == []
    namespace.admin("PUT", "orders/subscription/audit")
    wait_for(lambda: "has no consumer" in str(warnings(source)))
    assert "again, including audit." in str(warnings(source))
    assert "other-ship-DLQ, which the source does not collect" in str(warnings(source, topic="other"))


def test_the_connection_test_names_a_missing_permission(namespace, source, secrets):
    (secrets / "token").write_text(token("nixie"))
    namespace.publish("orders")
    namespace.publish(DLQ)
    for granted, missing in ("consume", f"`produce` on {namespace.full('orders')}"), ("produce", f"`consume` on {namespace.full(DLQ)}"):
        namespace.set_policy("permissions/nixie", [granted])
        notes = str(source.add("?dry_run=true", dead=[DLQ], allow=["orders"], options={"token": "token"})["notes"])
        assert f"lacks the permission {missing}" in notes and f"`{granted}`" not in notes
    wait_for(lambda: namespace.admin("GET", f"{DLQ}/subscriptions") == [])


def test_a_cleared_backlog_is_no_evidence(namespace, source):
    namespace.publish("orders")
    namespace.admin("PUT", "orders/subscription/ship")
    collect(source, observe_seconds=3600, options={"admin-url": namespace.admin_url})
    job = source.redrive(sample=1)
    source.wait_for_job(job, lambda job: "has not acknowledged" in str(job["waiting_for"]))
    namespace.admin("POST", "orders/subscription/ship/skip_all")
    source.wait_for_job(job, lambda job: "is past the sample, but has no consumer" in str(job["waiting_for"]))
