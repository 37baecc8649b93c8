"""Only the leader pushes, and its successor continues with the calls that were in progress."""
import base64

from lib.client import Client
from lib.webhooks import Endpoint, eventually


def test_push_continues_after_a_hand_over_and_a_crash(new_cluster):
    cluster = new_cluster("--push-allow", "127.0.0.1")
    cluster.init()
    cluster.start()
    with Endpoint() as endpoint:
        first = cluster.leader()
        push = {"url": endpoint.url, "timeout_seconds": 600, "secrets": ["whsec_" + base64.b64encode(bytes(32)).decode()]}
        policy = {"push": push, "max_retries": 2, "max_deliveries": 3}  # an interrupted call is a delivery, but no attempt
        client = Client(first, timeout=90)
        eventually(lambda: client.put("/queues/orders", policy).status == 201)  # once all nodes have reported their versions
        client.queue("orders").batch([{"payload": str(i)} for i in range(20)])

        def window():
            return {endpoint.take().headers["webhook-id"] for _ in range(8)}

        ids = window()
        successor = next(node for node in cluster.nodes if node is not first)
        cluster.hand_over(successor)
        assert window() == ids and len(ids) == 8
        endpoint.status = 200
        successor.kill()
        eventually(lambda: len({r.body for r in endpoint.received[16:]}) == 20)
        cluster.wait_for_answer()
        orders = Client(cluster.leader(), timeout=90).queue("orders")
        eventually(lambda: orders.counts()["succeeded"] == 20)
        assert len(endpoint.received) == 36 and all(r.headers["webhook-signature"] for r in endpoint.received)
