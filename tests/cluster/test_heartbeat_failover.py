"""Only a leader whose writes Kafka confirms calls the heartbeat. The nodes have no test clock, so this takes several minutes."""
import time

from lib.cluster import Cluster
from lib.observe import eventually
from lib.webhooks import Endpoint

INTERVAL_SECONDS = 60


def test_it_stops_without_kafka_and_resumes(broker, tmp_path):
    with Endpoint(200) as monitor:
        cluster = Cluster(tmp_path, broker, tmp_path.name, nodes=0)
        cluster.nodes = [cluster.new_node(name, "--heartbeat", f"{monitor.url}/{name}") for name in "ab"]
        cluster.init()
        try:
            cluster.start()
            eventually(lambda: monitor.received, timeout=3 * INTERVAL_SECONDS)
            expected = [f"/hook/{cluster.leader().name}"]
            broker.stop()
            time.sleep(INTERVAL_SECONDS + 15)
            assert [request.path for request in monitor.received] == expected
            broker.start()
            cluster.wait_for_answer()
            eventually(lambda: len(monitor.received) > 1, timeout=3 * INTERVAL_SECONDS)
            assert monitor.received[1].path == f"/hook/{cluster.leader().name}"
        finally:
            cluster.stop()
