"""Starts cluster nodes, and queries their status ports."""
import contextlib
import http.client
import json
import ssl
import subprocess

import pytest

from lib.cluster import LOST, Cluster, wait_until
from lib.kafka import free_ports


@pytest.fixture
def join(broker, tmp_path):
    """join(*flags) starts another node and waits until it is ready. The first one is the leader."""
    cluster = Cluster(tmp_path, broker, tmp_path.name, nodes=0)
    cluster.init("--segment-bytes", "4M")

    def start(*flags, env=None, tls=None):
        port, = free_ports(1)
        node = cluster.new_node("abc"[len(cluster.nodes)], "--status-http", f"127.0.0.1:{port}", *flags)
        node.status_port, node.tls = port, tls
        cluster.nodes.append(node.start(env=env))
        wait_for_role(node, "leader" if len(cluster.nodes) == 1 else "standby")
        return node

    yield start
    cluster.stop()


def request(node, path, body=None, port=None, token=None, source="127.0.0.1", headers=None):
    """Returns the status (0 without a reply) and the body."""
    options = {"host": "127.0.0.1", "port": port or node.port, "timeout": 30, "source_address": (source, 0)}
    connection = http.client.HTTPSConnection(context=node.tls, **options) if node.tls else http.client.HTTPConnection(**options)
    with contextlib.closing(connection), contextlib.suppress(*LOST):
        connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body),
                           {"Authorization": f"Bearer {token}"} if token else headers or {})
        reply = connection.getresponse()
        text = reply.read().decode()
        return reply.status, json.loads(text) if text.startswith("{") else text
    return 0, {}


def status(node, path, **options):
    return request(node, path, port=node.status_port, **options)


def wait_for_role(node, role):
    wait_until(lambda: status(node, "/readyz")[1].get("role") == role, f"{node.name} is ready as {role}")


def certificate(directory, name="server"):
    """Returns the server's flags and a context for its clients."""
    cert, key = directory / f"{name}.crt", directory / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key], check=True, capture_output=True)
    return ["--tls-cert", cert, "--tls-key", key], ssl.create_default_context(cafile=cert)
