"""A standby at its limit on connections or file descriptors still passes health checks on to the leader."""
import contextlib
import resource
import socket

import pytest

from lib.cluster import wait_until
from lib.standbys import certificate, join, request, status  # noqa: F401


@pytest.mark.parametrize("limit", ["connections", "descriptors"])
def test_probes_pass(join, tmp_path, limit):  # noqa: F811
    flags, tls = certificate(tmp_path)
    flags += ["--idle-timeout", 600, "--connections-max", 5 if limit == "connections" else 4096]
    leader, standby = join(*flags, tls=tls), join(*flags, tls=tls)
    if limit == "descriptors":
        resource.prlimit(standby.process.pid, resource.RLIMIT_NOFILE, (256, 256))
    with contextlib.ExitStack() as stack:
        for port in [standby.port] * 300 + [standby.status_port] * 300:
            stack.enter_context(socket.create_connection(("127.0.0.1", port), 30))
        wait_until(lambda: request(standby, "/queues")[0] == 503, "the standby refuses other requests")
        assert [request(standby, path)[0] for path in ("/healthz", "/readyz", "/metrics")] == [200] * 3
        assert status(standby, "/healthz")[0] == 200
        assert request(leader, "/queues")[0] == (503 if limit == "connections" else 200)
    wait_until(lambda: request(standby, "/queues")[0] == 200, "the standby admits clients again")
