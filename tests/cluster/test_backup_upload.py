"""The backups of nodes without an upload do not hide the failing upload of another node."""
from lib.alerting import bodies
from lib.cluster import ClusterClient, wait_until
from lib.observe import reload
from lib.server import run
from lib.webhooks import Endpoint


def test_a_failing_upload_pages_once_across_a_failover(new_cluster, tmp_path):
    def back_up(node, folder, command):
        return run("backup", tmp_path / folder, "--then", command, "--server", node.url).returncode

    def alerts():
        return [body for body in bodies(pager) if body.get("problem") == "backup_overdue"]

    def is_upload_overdue(node):
        assert back_up(node, "local", "true") == 0
        return any(f["code"] == "D153" and "/upload" in f["fact"] for f in ClusterClient(node).get("/doctor").json["findings"])

    config = tmp_path / "nixie.conf"
    config.touch()
    with Endpoint(200) as pager:
        cluster = new_cluster("--config", config, "--pager", f"json:{pager.url}")
        cluster.init()
        cluster.start()
        first = cluster.leader()
        successor, standby = (node for node in cluster.nodes if node is not first)
        assert back_up(standby, "upload", "exit 1") == 1
        config.write_text("backup-interval = 3s\n")  # only now, so that a slow start does not page
        for node in cluster.nodes:
            reload(node)
        wait_until(lambda: is_upload_overdue(standby) and alerts(), "the upload pages")
        wait_until(lambda: ClusterClient(first).queue("nixie.alerts").counts()["processing"] == 0, "the page is delivered")

        cluster.hand_over(successor)
        cluster.wait_for_answer(successor)
        assert is_upload_overdue(successor)
        wait_until(lambda: back_up(successor, "upload", "exit 0") == 0 and len(alerts()) > 1, "the page is resolved")
        page, recovery = alerts()[:2]
        assert "/upload" in page["summary"]
        assert (recovery["state"], recovery["incident"]["key"]) == ("healthy", page["incident"]["key"])
