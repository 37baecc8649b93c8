"""A new leader knows which messages have their own `max_retries`."""
from lib.client import Client
from lib.observe import eventually


def test_own_max_retries_survives_a_failover(new_cluster):
    cluster = new_cluster()
    cluster.init()
    first = cluster.start().leader()
    client = Client(first, timeout=90)
    eventually(lambda: client.queue("probe").enqueue(max_retries=3).get("has_own_max_retries"))  # once all nodes announced their format
    own, inherited = client.queue("payouts").enqueue(max_retries=3), client.queue("payouts").enqueue()

    first.kill()
    queue = Client(cluster.wait_for_leader(other_than=first), timeout=90).queue("payouts")
    assert queue.read(own)["has_own_max_retries"] and "has_own_max_retries" not in queue.read(inherited)
