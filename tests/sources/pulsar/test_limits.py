"""Compaction, message TTLs and backlog quotas limit a redrive and its proof."""
import time

import pytest

from lib import pulsar_wire as wire
from lib import server
from lib.pulsar import token
from lib.pulsar_source import DLQ
from lib.pulsar_wire import Connection, entry
from lib.source_client import wait_for

QUOTA = {"limitSize": 100000, "policy": "consumer_backlog_eviction"}


def collect(source, count, size=10, options=None, **members):
    origin = {"REAL_TOPIC": source.namespace.full("orders")}
    source.namespace.publish(DLQ, *(entry(b'{"n": "%0*d"}' % (size, n), origin, key="k") for n in range(count)))
    source.add(dead=[DLQ], options={"admin-url": source.namespace.admin_url, **(options or {})}, **members)
    source.letters(count)


def await_reason(source, job, text):
    return source.wait_for_job(job, lambda job: text in str(job["waiting_for"]))


def published(namespace):
    return namespace.admin("GET", "orders/stats")["msgInCounter"]


@pytest.fixture
def consumer(pulsar, namespace):
    with Connection(pulsar.port) as connection:
        connection.subscribe(namespace.full("orders"), "ship", wire.SHARED)
        yield connection


@pytest.mark.parametrize("verb, args", [
    ("redrive", ["--all", "--yes", "--without-evidence"]),
    ("redrive", ["--all", "--yes", "--no-wait", "--without-evidence"]),
    ("redrive", ["1"]),
    ("edit", ["1", "--set", "payload.n=2", "--yes"])], ids=["job", "no-wait", "id", "edit"])
def test_a_message_for_a_compacted_topic_needs_force(namespace, source, consumer, verb, args):
    namespace.publish("orders", entry(b"newer", key="k"))
    namespace.admin("PUT", "orders/compaction")
    wait_for(lambda: "__compaction" in namespace.admin("GET", "orders/subscriptions"))
    collect(source, 1, observe_seconds=1)
    command = ["--server", f"http://127.0.0.1:{source.server.port}", verb, "orders", *args]
    refused = server.run(*command, timeout=120)
    assert refused.returncode == 3 and "--force" in refused.stdout + refused.stderr, refused
    wait_for(lambda: all(job["state"] == "done" for job in source.call("GET", "/redrives")["redrives"]))
    assert published(namespace) == 1 and source.count("dead") > 0
    forced = server.run(*command, "--force", timeout=120)
    assert forced.returncode == 0, forced
    wait_for(lambda: published(namespace) == 2)


@pytest.mark.parametrize("partitions, policy, value", [
    (0, "messageTTL", 600),
    (1, "messageTTL", 600),
    (0, "backlogQuota?backlogQuotaType=message_age", {"limitTime": 600, "policy": "consumer_backlog_eviction"})])
def test_letters_that_can_expire_follow_the_consumer(pulsar, namespace, source, partitions, policy, value):
    namespace.set_policy(policy, value)
    if partitions:
        namespace.admin("PUT", "orders/partitions", partitions)
    else:
        namespace.publish("orders")
    namespace.admin("PUT", "orders/subscription/ship")
    namespace.admin("PUT", "orders/subscription/abandoned")
    collect(source, 12, observe_seconds=2)
    assert "after 600 seconds" in str(source.redrive(dry_run=True)["warnings"])
    job = source.redrive()
    await_reason(source, job, "has no consumer, so the letters could expire")
    assert source.status()["sent"] == 0
    with Connection(pulsar.port) as consumer:
        consumer.subscribe(namespace.full("orders-partition-0" if partitions else "orders"), "ship", wire.SHARED)
        first = consumer.receive(5)
        await_reason(source, job, "only as its consumers take them")
        assert source.status()["sent"] == 5
        for message in first:
            consumer.acknowledge(message)
        for _ in range(7):
            consumer.acknowledge(*consumer.receive(1))
        assert source.wait_for_job(job, lambda job: job["state"] == "done")["unverified"] == 0


def test_letters_leave_room_in_the_quota_of_the_slowest_subscription(namespace, source, consumer):
    namespace.set_policy("backlogQuota", QUOTA)
    namespace.admin("PUT", "orders/subscription/audit")
    namespace.publish("orders", *[entry(b"x" * 11000)] * 6)  # the broker estimates a backlog from the average size
    for message in consumer.receive(6):
        consumer.acknowledge(message)
    collect(source, 8, 11000, observe_seconds=3600)
    assert "backlog quota of 100000 bytes" in str(source.redrive(dry_run=True)["warnings"])
    job = source.redrive()
    await_reason(source, job, "kept for live messages")
    assert published(namespace) == 6
    namespace.admin("DELETE", "orders/subscription/audit")
    first = consumer.receive(4)
    await_reason(source, job, "kept for live messages")
    assert published(namespace) == 10
    for message in first:
        consumer.acknowledge(message)
    wait_for(lambda: published(namespace) == 14)


def test_a_cursor_is_no_proof_after_the_ttl(namespace, source, consumer):
    namespace.set_policy("messageTTL", 2)
    collect(source, 1, observe_seconds=3600)
    job = source.redrive()
    await_reason(source, job, "has not acknowledged")
    time.sleep(2)
    namespace.admin("POST", "orders/subscription/ship/skip_all")
    await_reason(source, job, "the topic's message TTL")


def test_a_cursor_is_no_proof_near_the_quota(namespace, source, consumer):
    namespace.set_policy("backlogQuota", QUOTA)
    collect(source, 1, observe_seconds=3600)
    job = source.redrive()
    await_reason(source, job, "has not acknowledged")
    namespace.publish("orders", *[entry(b"x" * 10000)] * 9)
    namespace.admin("POST", "orders/subscription/ship/skip/1")  # as an eviction does
    await_reason(source, job, "may have evicted")


def test_a_ttl_that_the_role_may_not_read_does_not_block_a_send(namespace, source, secrets, consumer):
    (secrets / "token").write_text(token("nixie"))
    namespace.set_policy("permissions/nixie", ["consume", "produce"])
    namespace.set_policy("messageTTL", 600)
    collect(source, 12, options={"token": "token"})
    notes = str(source.redrive(dry_run=True)["warnings"])
    assert f"The message TTL of {namespace.full('orders')} is unknown" in notes and "will see new message ids" in notes
    source.redrive()
    assert len(consumer.receive(12)) == 12
