"""A new leader has the reported errors, both attached and waiting."""
from lib.client import Client
from lib.observe import eventually, metric


def test_reported_errors_survive_a_failover(new_cluster):
    def report(queue, message_id, error):
        return queue.client.post(queue.path + "/errors", {"message_id": message_id, "error": error}).status

    def causes(queue):
        return {g["title"]: (g["count"], g["total"]) for g in queue.groups(all="yes")}

    cluster = new_cluster()
    cluster.init()
    first = cluster.start().leader()
    client = Client(first, timeout=90)
    eventually(lambda: client.post("/queues/remote/errors", {"message_id": "a", "error": "waits"}).status == 202)
    q = client.queue("orders")
    ids = [q.enqueue(max_retries=1)["id"] for _ in range(2)]
    for _ in ids:
        q.fail(q.claim())
    assert report(q, ids[0], "before") == 204

    first.kill()
    q = Client(cluster.wait_for_leader(other_than=first), timeout=90).queue("orders")
    assert report(q, ids[1], "after") in (202, 204)
    eventually(lambda: causes(q) == {"before": (1, 1), "after": (1, 1)})
    assert metric(q.client, "nixie_error_reports_waiting") == 1
