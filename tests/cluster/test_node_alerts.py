"""The leader reports the problems of other nodes to its pager."""
import json

from lib.alerting import bodies, server_pager
from lib.bad_disk import BadDisk
from lib.client import Client
from lib.observe import eventually
from lib.webhooks import Endpoint


def test_a_missing_node_pages_once_across_a_failover(new_cluster):
    with Endpoint(202) as endpoint:
        cluster = new_cluster(*server_pager(endpoint, "pagerduty"))
        cluster.init()
        cluster.start()
        first = cluster.leader()
        missing, successor = (node for node in cluster.nodes if node is not first)
        client = Client(first, timeout=90)
        eventually(lambda: client.get("/cluster").json["count"] == 3)
        missing.kill()
        eventually(lambda: endpoint.received, timeout=120)
        eventually(lambda: Client(first).queue("nixie.alerts").counts()["processing"] == 0)
        cluster.hand_over(successor)
        assert "D25" in {f["code"] for f in Client(successor, timeout=90).get("/doctor").json["findings"]}
        missing.start()
        eventually(lambda: len(bodies(endpoint)) > 1, timeout=180)
        trigger, resolution = bodies(endpoint)
        assert f"node {missing.name} is unreachable" in trigger["payload"]["summary"]
        assert (resolution["event_action"], resolution["dedup_key"]) == ("resolve", trigger["dedup_key"])


def test_the_leader_reports_damage_on_a_standby_and_its_different_receivers(new_cluster, tmp_path):
    with Endpoint(200) as endpoint:
        cluster = new_cluster("--scrub-interval", "1", *server_pager(endpoint))
        cluster.init()
        cluster.start()
        client, disk = Client(cluster.leader(), timeout=90), BadDisk(tmp_path)
        standby = next(node for node in cluster.nodes if node is not cluster.leader())
        standby.stop()
        standby.flags += ["--pager", ""]
        standby.start(env=disk.env)
        eventually(lambda: any(f["code"] == "D54" and f["fact"].endswith(": pager") for f in client.get("/doctor").json["findings"]))
        client.queue("orders").enqueue("NEEDLE")
        disk.lose("NEEDLE")
        alert = json.loads(endpoint.take().body)
        assert (alert["problem"], alert["code"]) == ("damage", "D115") and f"node {standby.name} " in alert["summary"]
