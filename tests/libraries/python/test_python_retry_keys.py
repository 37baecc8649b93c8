"""The window of an automatic idempotency key follows from the client's settings."""
import json
import math

import pytest


@pytest.mark.parametrize(("nodes", "options", "seconds"), [
    (1, {}, 70), (3, {"retry_seconds": 600, "timeout": 20.1}, 691), (1, {"retry_seconds": math.inf}, 604800)])
def test_only_automatic_keys_name_a_window(nixie, proxy, queue, nodes, options, seconds):
    with nixie.Client([proxy.address] * nodes, **options) as producer:
        producer.enqueue_batch(queue.name, ["a", ("b", {"idempotency_key": "own"})])
    automatic, own = (item["idempotency_key"] for item in json.loads(proxy.requests[0][2]))
    assert automatic.startswith(f"nixie-retry:{seconds}:") and own == "own"
