"""A new leader keeps the snoozes and the open PagerDuty incidents."""
import json

from lib.client import Client
from lib.webhooks import Endpoint, eventually


def test_snoozes_and_incidents_survive_a_failover(new_cluster):
    cluster = new_cluster("--alerts-private")
    cluster.init()
    cluster.start()
    with Endpoint(status=202) as endpoint:
        first = cluster.leader()
        client = Client(first, timeout=90)
        policy = {"alerts": [{"kind": "dead_letter", "after_seconds": 0, "format": "pagerduty", "url": endpoint.url, "routing_key": "0" * 32}]}
        eventually(lambda: client.put("/queues/orders", policy).status == 201)  # once all nodes have reported their versions
        client.queue("orders").dead()
        key = json.loads(endpoint.take().body)["dedup_key"]
        until = client.post("/queues/orders/alerts/snooze", {"seconds": 3600}).json["alerts_snoozed_until"]

        successor = next(node for node in cluster.nodes if node is not first)
        cluster.hand_over(successor)
        client = Client(successor, timeout=90)
        assert client.queue("orders").info()["alerts_snoozed_until"] == until
        client.queue("orders").put(alerts=None)
        eventually(lambda: {"routing_key": "0" * 32, "event_action": "resolve", "dedup_key": key} in
                   [json.loads(request.body) for request in endpoint.received])
