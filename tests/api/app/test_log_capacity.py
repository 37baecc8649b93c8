"""The reported capacity is where refusals begin, so an alert on its share comes first."""
import pytest
from lib.client import Client
from lib.observe import metric


@pytest.mark.parametrize(("limit", "payload_bytes"), [("4M", 50_000), ("8M", 400_000)])
def test_the_log_is_at_its_capacity_when_messages_are_refused(start, limit, payload_bytes):
    client = Client(start("--payload-max", "512K", "--segment-bytes", "1M", "--data-max-bytes", limit))
    shares = []
    while client.post("/queues/q/messages", {"payload": "x" * payload_bytes}).status != 507:
        shares.append(metric(client, "nixie_log_bytes") / metric(client, "nixie_log_capacity_bytes"))
    assert shares[0] < 0.2
    assert 0.95 < shares[-1] <= 1
