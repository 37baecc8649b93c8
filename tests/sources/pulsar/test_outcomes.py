"""Proofs for single letters, letters without a subscription, and attaching after a trial."""
import pytest

from lib import pulsar_wire as wire
from lib.pulsar_source import DLQ
from lib.pulsar_wire import Connection, entry


def collect(source, count, dlq=DLQ, properties=None, **members):
    properties = {"REAL_TOPIC": source.namespace.full("orders"), **(properties or {})}
    source.namespace.publish(dlq, *(entry(b"%d" % n, properties) for n in range(count)))
    source.add(dead=[dlq], **members)
    source.letters(count)


@pytest.fixture
def consumer(pulsar, namespace):
    with Connection(pulsar.port) as connection:
        connection.subscribe(namespace.full("orders"), "ship", wire.SHARED)
        yield connection


@pytest.mark.parametrize("has_admin", [True, False])
def test_one_unacknowledged_letter_holds_up_no_other(namespace, source, consumer, has_admin):
    collect(source, 40, options={"admin-url": namespace.admin_url} if has_admin else {})
    job = source.redrive(sample=10, stop_if="20%")
    failing, = consumer.receive(1)
    for _ in range(39):
        consumer.acknowledge(*consumer.receive(1))
    source.wait_for_job(job, lambda job: job["open"] == (1 if has_admin else 40))
    consumer.acknowledge(failing)
    assert source.wait_for_job(job, lambda job: job["state"] == "done")["unverified"] == 0


def test_a_job_without_a_sample_waits_for_acknowledgements(source, consumer):
    collect(source, 2)
    job = source.redrive()
    messages = consumer.receive(2)
    source.wait_for_job(job, lambda job: "has not acknowledged the letters" in str(job["waiting_for"]))
    for message in messages:
        consumer.acknowledge(message)
    assert source.wait_for_job(job, lambda job: job["state"] == "done")["unverified"] == 0


def test_an_earlier_message_that_holds_the_cursor_leaves_a_sample_without_proof(namespace, source, consumer):
    namespace.publish("orders", entry(b"in long retries"))
    consumer.receive(1)
    collect(source, 2, observe_seconds=2)
    job = source.redrive(sample=1)
    consumer.acknowledge(*consumer.receive(1))
    held = source.wait_for_job(job, lambda job: job["state"] == "stopped")
    assert held["remaining"] == 1 and "a proof needs the option admin-url" in held["stop_reason"]
    source.call("PATCH", f"/redrives/{job['id']}", {"state": "running"})
    consumer.acknowledge(*consumer.receive(1))
    done = source.wait_for_job(job, lambda job: job["state"] == "done")
    assert done["unverified"] == 2 and "suspected_failure" not in done


def test_the_subscription_is_found_if_the_letters_do_not_name_it(namespace, source, consumer):
    namespace.admin("PUT", "orders/subscription/abandoned")
    namespace.publish("orders", entry(b"original"))
    original, = consumer.receive(1)
    consumer.acknowledge(original)
    collect(source, 1, "orders-failed", {"ORIGIN_MESSAGE_ID": f"{original['id'][1]}:{original['id'][2]}:-1"},
            options={"admin-url": namespace.admin_url})
    job = source.redrive(sample=1)
    source.wait_for_job(job, lambda job: "the subscription ship of" in str(job["waiting_for"]))
    consumer.acknowledge(*consumer.receive(1))
    assert source.wait_for_job(job, lambda job: job["state"] == "done")["unverified"] == 0


def test_attaching_another_subscription_after_a_trial_doubles_nothing(namespace, source):
    namespace.publish(DLQ)
    namespace.admin("PUT", f"{DLQ}/subscription/ops")
    namespace.publish(DLQ, entry(b"a"), wire.batch([b"b", b"b", b"c"]))
    source.add(copy=True, max=2)
    source.letters(2)
    source.add(group="ops")
    source.wait_acknowledged(subscription="ops")
    assert source.payloads(4) == [b"a", b"b", b"b", b"c"]


def test_the_connection_test_proposes_options_and_takes_nothing(namespace, source):
    namespace.publish(DLQ, entry(b"a", {"REAL_TOPIC": namespace.full("orders"), "failureReason": "boom"}))
    assert str(source.add("?dry_run=true")["notes"]).count("--option header-error=failureReason") == 1
    source.add()
    assert source.payloads(1) == [b"a"]
