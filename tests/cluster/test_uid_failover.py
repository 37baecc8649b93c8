"""A new leader has the uids and the results."""
from lib.client import Client
from lib.observe import eventually


def test_uids_and_results_survive_a_failover(new_cluster):
    cluster = new_cluster()
    cluster.init()
    first = cluster.start().leader()
    queue = Client(first, timeout=90).queue("reports")
    queue.put()
    eventually(lambda: queue.client.get(queue.path + "/uids/done").status == 404)  # 409 until all nodes have announced their format
    queue.enqueue(uid="done")
    queue.succeed(queue.claim(), result="url")
    queue.dead(uid="dead")
    queue.enqueue(uid="waiting")

    first.kill()
    queue = Client(cluster.wait_for_leader(other_than=first), timeout=90).queue("reports")
    assert (queue.by_uid("done")["result"], queue.by_uid("dead")["outcome"]) == ("url", "dead")
    assert queue.cancel_uid("waiting")["status"] == "discarded" and queue.claim() is None
