"""A new leader keeps the verdict and the cause of a queue with an open alert."""
import json

from lib.client import Client
from lib.source_client import wait_for
from lib.traffic import pager
from lib.server import WITHOUT_OBJECTIVES
from lib.webhooks import Endpoint


def test_the_verdict_survives_a_failover(new_cluster):
    cluster = new_cluster("--alerts-private", *WITHOUT_OBJECTIVES)  # an incident would open at the next full minute
    cluster.init()
    cluster.start()
    with Endpoint(status=202) as endpoint:
        first = cluster.leader()
        client = Client(first, timeout=90)
        wait_for(lambda: client.put("/queues/orders", {"alerts": [pager(endpoint, "unhealthy")]}).status == 201)
        for _ in range(12):
            client.queue("orders").dead()
        wait_for(lambda: client.get("/queues/orders") and endpoint.received)
        wait_for(lambda: client.queue("nixie.alerts").info()["counts"]["succeeded"] == 1)
        before = client.queue("orders").info()["health"]
        assert before["state"] == "failing" and before["cause"]

        first.kill()
        client = Client(cluster.wait_for_leader(other_than=first), timeout=90)
        assert client.queue("orders").info()["health"] == before
        assert b'nixie_queue_failing_causes{queue="orders"} 1' in client.raw("GET", "/metrics").body
        assert [json.loads(request.body)["event_action"] for request in endpoint.received] == ["trigger"]


def test_the_excess_and_the_due_time_survive_a_failover(new_cluster):
    cluster = new_cluster()
    cluster.init()
    cluster.start()
    first = cluster.leader()
    queue = Client(first, timeout=90).queue("payments")
    wait_for(lambda: queue.client.put("/queues/payments", {"objectives": {"finish_seconds": 2, "dead_share": 0}}).status == 201)
    for _ in range(3):
        queue.dead()
    queue.enqueue()
    wait_for(lambda: "finish_seconds" in queue.info()["objectives"]["missed"])
    queue.claim()

    first.kill()
    queue = Client(cluster.wait_for_leader(other_than=first), timeout=90).queue("payments")
    assert "finish_seconds" in queue.info()["objectives"]["missed"]
    wait_for(lambda: queue.info()["objectives"]["excess"] == 3)


def test_a_new_leader_reports_the_recovery_of_an_incident(new_cluster):
    cluster = new_cluster("--alerts-private")
    cluster.init()
    cluster.start()
    with Endpoint(status=202) as endpoint:
        first = cluster.leader()
        queue = Client(first, timeout=90).queue("orders")
        policy = {"objectives": {"finish_seconds": 2}, "alerts": [pager(endpoint, "objective")]}
        wait_for(lambda: queue.client.put("/queues/orders", policy).status == 201)
        queue.enqueue()
        wait_for(lambda: endpoint.received and queue.client.queue("nixie.alerts").info()["counts"]["succeeded"] == 1)
        [incident] = queue.info()["health"]["incidents"]

        first.kill()
        queue = Client(cluster.wait_for_leader(other_than=first), timeout=90).queue("orders")
        assert [other["id"] for other in queue.info()["health"]["incidents"]] == [incident["id"]]
        queue.succeed(queue.claim())
        wait_for(lambda: len(endpoint.received) == 2)
        trigger, recovery = (json.loads(request.body) for request in endpoint.received)
        assert (recovery["event_action"], recovery["dedup_key"]) == ("resolve", trigger["dedup_key"])


def test_a_new_leader_repeats_no_page_about_unattended_letters_and_loses_none(new_cluster):
    cluster = new_cluster("--alerts-private")
    cluster.init()
    cluster.start()
    with Endpoint(status=202) as endpoint:
        first = cluster.leader()
        client = Client(first, timeout=90)
        policy = {"objectives": {"triage_seconds": 2}, "alerts": [pager(endpoint, "objective")]}
        for name in "paged", "acknowledged", "due":
            wait_for(lambda name=name: client.put(f"/queues/{name}", policy).status == 201)
        for name in "paged", "acknowledged":
            client.queue(name).dead()
        wait_for(lambda: len(endpoint.received) == 2 and client.queue("nixie.alerts").info()["counts"]["succeeded"] == 2)
        cause = client.change_group(client.queue("acknowledged").groups()[0]["key"], state="acknowledged", for_seconds=3600)
        client.queue("due").dead()

        first.kill()
        client = Client(cluster.wait_for_leader(other_than=first), timeout=90)
        wait_for(lambda: len(endpoint.received) == 3)
        assert client.group(cause["key"])["acknowledged_until"] == cause["acknowledged_until"]
        client.change_group(cause["key"], state="resolved")
        wait_for(lambda: len(endpoint.received) == 4)
        events = [json.loads(request.body) for request in endpoint.received]
        assert [event["event_action"] for event in events] == ["trigger"] * 3 + ["resolve"] and " due: " in events[2]["payload"]["summary"]
