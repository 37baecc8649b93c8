"""The disk alerts count only data that compaction cannot free."""
import pytest

from lib.client import Client
from lib.observe import metric

SMALL_DISK = ("--payload-max", "512K", "--segment-bytes", "1M", "--data-max-bytes", "16M")


@pytest.mark.parametrize(("percent", "keep_seconds", "megabytes"), [(10, 0, 5), (10, 3600, 5), (100, 3600, 8)])
def test_garbage_and_evictable_messages_do_not_count(start, percent, keep_seconds, megabytes):
    client = Client(start(*SMALL_DISK, "--succeeded-max-percent", str(percent)))
    queue = client.queue("q")
    queue.put(retention={"succeeded_seconds": keep_seconds})
    for _ in range(80):
        queue.enqueue("x" * 100_000)
    for message in queue.claim_many(30):
        queue.succeed(message)
    assert metric(client, "nixie_log_bytes") > 8e6
    assert metric(client, "nixie_log_retained_bytes") == pytest.approx(megabytes * 1e6, rel=0.1)


@pytest.mark.parametrize("payload_bytes", [50_000, 360_000])
def test_a_full_disk_counts_with_its_padding(start, payload_bytes):
    client = Client(start(*SMALL_DISK))
    while client.post("/queues/q/messages", {"payload": "x" * payload_bytes}).status != 507:
        pass
    assert metric(client, "nixie_log_retained_bytes") > 0.95 * metric(client, "nixie_log_capacity_bytes")
