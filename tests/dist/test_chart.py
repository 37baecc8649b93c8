"""A Kubernetes API server admits the chart's pods under the policy `restricted`. Without a kubelet, they stay pending."""
import contextlib
import json
import subprocess

import pytest
import requests

from lib.collector import certificate
from lib.helm import REQUIRED, guide_values, helm
from lib.observe import eventually
from lib.release_files import DIST, TOOLS, VERSION

URL, TOKEN = "https://127.0.0.1:6443", "administrator"


class Kubernetes:
    def __init__(self, folder):
        self.cert, self.key = certificate(folder, "api")
        self.config = folder / "kubeconfig"
        self.config.touch(0o600)
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": URL, "certificate-authority": str(self.cert)}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))

    def call(self, method, path, body=None):
        reply = requests.request(method, URL + path, json=body, headers={"Authorization": f"Bearer {TOKEN}"}, verify=str(self.cert),
                                 timeout=60)
        reply.raise_for_status()
        return reply

    def is_ready(self):
        try:
            return self.call("GET", "/readyz").ok
        except requests.RequestException:
            return False

    def items(self, namespace, kind):
        return self.call("GET", f"/api/v1/namespaces/{namespace}/{kind}").json()["items"]

    def install(self, namespace, *values):
        """Returns Helm's warnings."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        done = helm("install", "nixie", DIST / f"nixie-{VERSION}-chart.tgz", "--kubeconfig", self.config, "--namespace", namespace,
                    values=[REQUIRED, *values])
        assert done.returncode == 0, done.stderr
        return done.stderr


@pytest.fixture
def kubernetes(private_network, tmp_path):
    api = Kubernetes(tmp_path)
    (tmp_path / "tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    with contextlib.ExitStack() as stack:
        def start(name, *args):
            with open(tmp_path / f"{name}.log", "w") as log:
                process = subprocess.Popen([TOOLS / "kubernetes-server-1.34/bin" / name, *args], cwd=tmp_path, stdout=log, stderr=log)
            stack.callback(stack.enter_context(process).kill)

        start("etcd")
        start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
              "--endpoint-reconciler-type=none", "--token-auth-file=tokens", "--service-cluster-ip-range=10.0.0.0/24",
              f"--tls-cert-file={api.cert}", f"--tls-private-key-file={api.key}", f"--service-account-issuer={URL}",
              f"--service-account-key-file={api.cert}", f"--service-account-signing-key-file={api.key}")
        eventually(api.is_ready, 180)
        start("kube-controller-manager", f"--kubeconfig={api.config}", "--controllers=statefulset,job,serviceaccount",
              "--leader-elect=false", "--secure-port=0")
        yield api


def test_the_restricted_policy_admits_the_pods(kubernetes):
    def owners(namespace):
        return sorted(pod["metadata"]["ownerReferences"][0]["kind"] for pod in kubernetes.items(namespace, "pods"))

    assert kubernetes.install("single") == ""
    assert kubernetes.install("cluster", guide_values("Three nodes"), {"secrets": {"tls": {"existing": "nixie-tls"}}}) == ""
    eventually(lambda: owners("single") == ["StatefulSet"] and owners("cluster") == ["Job", *["StatefulSet"] * 3], 120)

    # The policy is in force.
    kubernetes.install("root", {"podSecurityContext": {"runAsUser": 0}})
    eventually(lambda: any("violates PodSecurity" in event["message"] for event in kubernetes.items("root", "events")), 120)
    assert owners("root") == []
