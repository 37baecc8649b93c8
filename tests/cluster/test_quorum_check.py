"""The management API's health check for rolling restarts."""
from lib.management import Management
from lib.webhooks import eventually


def test_the_leader_is_critical_without_a_standby(new_cluster):
    cluster = new_cluster()
    cluster.init()
    cluster.start()
    leader = cluster.leader()
    api, path = Management(leader), "health/checks/node-is-quorum-critical"
    eventually(lambda: len(api.client.get("/cluster").json["nodes"]) == len(cluster.nodes))
    eventually(lambda: api.call("GET", path).status == 200)
    for node in cluster.nodes:
        if node is not leader:
            node.kill()
    eventually(lambda: b"no standby" in Management(leader).call("GET", path).body)
