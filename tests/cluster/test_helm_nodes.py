"""The three-node form of the Helm chart (docs/operations/kubernetes.md)."""
import contextlib

from lib.client import Client
from lib.cluster import LONG_ELECTION_TIMEOUT, LOST, ClusterClient
from lib.helm import TOKEN, Pod, guide_values, render
from lib.observe import eventually
from lib.server import run


def test_three_pods_form_a_cluster_and_survive_a_restart_of_the_leader(kafka, tmp_path):
    objects = render(guide_values("Three nodes"), {"cluster": {"url": f"kafka://{kafka.bootstrap}/helm"},
                                                   "settings": {"segment-bytes": "4M", "payload-max": "1M"}})
    existing = {"nixie-kafka": {"kafka.properties": "security.protocol=PLAINTEXT\n"}}
    server = "StatefulSet", "nixie"
    pods = [Pod(objects, server, tmp_path, f"nixie-{i}", existing) for i in range(objects[server]["spec"]["replicas"])]

    def wait_until_ready(pod):
        def is_ready():
            if not pod.is_running():  # the kubelet restarts a container that exits
                pod.kill()
                pod.spawn()
            return pod.passes_all()

        eventually(is_ready)
        pod.host, pod.port = "127.0.0.1", pod.ports["http"]

    def read(pod, path):
        """Waits for a leader: a standby can still be ready when its leader has gone."""
        def is_answered():
            with contextlib.suppress(*LOST):
                replies.append(Client(pod, token=TOKEN).get(path))
            return replies and replies[-1].status != 503

        replies = []
        eventually(is_answered)
        return replies[-1].json

    with contextlib.ExitStack() as stack:
        for pod in pods:
            stack.callback(pod.kill)
            pod.env.update(LONG_ELECTION_TIMEOUT)
            pod.spawn()
        assert not pods[0].passes("readiness")
        done = run(*Pod(objects, ("Job", "nixie-init"), tmp_path, "init", existing).command()[1:], timeout=120)
        assert done.returncode == 0, done
        for pod in pods:
            wait_until_ready(pod)
        eventually(lambda: sorted(node["name"] for node in read(pods[0], "/cluster")["nodes"]) == ["nixie-0", "nixie-1", "nixie-2"])
        ClusterClient(pods[0], token=TOKEN).queue("orders").enqueue("kept")

        next(pod for pod in pods if " leads, epoch " in pod.stderr()).stop()
        for pod in pods:
            wait_until_ready(pod)
            assert read(pod, "/queues/orders")["counts"]["pending"] == 1
