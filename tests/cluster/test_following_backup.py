"""A following backup continues through failovers."""
from lib.cluster import ClusterClient, wait_until
from lib.follower import Follower
from lib.observe import metric
from lib.storage import fill, restore


def test_a_follower_continues_with_the_next_leader(cluster, tmp_path):
    first = cluster.leader()
    urls = ",".join(node.url for node in sorted(cluster.nodes, key=lambda node: node is not first))
    with Follower(urls, tmp_path / "backup") as follower:
        fill(first, "q", 100)
        follower.catch_up(first)
        follower.wait(lambda: follower.manifest()["audit_entry"])
        first.kill()
        second = cluster.wait_for_leader(other_than=first)
        cluster.wait_for_answer(second)
        fill(second, "q", 100)
        follower.catch_up(second)
    assert "queue q: 200 accepted" in restore(follower.folder)

    cluster.start()
    cluster.hand_over(next(node for node in cluster.nodes if node not in (first, second)))
    cluster.wait_for_answer(cluster.leader())
    wait_until(lambda: metric(ClusterClient(cluster.leader()), "nixie_backup_lag_seconds") > 0, "a third leader expects the follower")
