"""Health checks and metrics answer at the limits on connections and file descriptors; other requests are refused."""
import contextlib
import http.client
import resource
import select
import ssl

import pytest

from lib.collector import certificate
from lib.raw import Raw, request

PROBES = "/healthz", "/readyz", "/metrics"


def status_of(server, path, tls=None, method="GET"):
    with Raw(server, timeout=60, tls=tls) as raw:
        reply = raw.send(request(method, path, b"" if method == "POST" else None)).reply(head=method == "HEAD")
        assert raw.closed(), "a connection over the limit gets one reply"
        return reply.status


def occupy(stack, server, tls=None):
    """Opens connections until one is refused."""
    while True:
        raw = stack.enter_context(Raw(server, timeout=60, tls=tls))
        if raw.send(request("GET", "/queues")).reply().status == http.client.SERVICE_UNAVAILABLE:
            return


@pytest.fixture(params=["connections", "descriptors", "tls"])
def full(request, start, tmp_path):
    """A server at a limit, and the TLS context of its clients."""
    tls, flags = None, ["--idle-timeout", 600]
    if request.param == "tls":
        cert, key = certificate(tmp_path, "server")
        tls = ssl.create_default_context(cafile=cert)
        tls.check_hostname = False
        flags += ["--tls-cert", cert, "--tls-key", key]
    server = start(*flags, "--connections-max", 4096 if request.param == "descriptors" else 3)
    if request.param == "descriptors":
        resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (128, 128))
    with contextlib.ExitStack() as stack:
        occupy(stack, server, tls)
        yield server, tls


def test_only_health_checks_and_metrics_are_answered(full):
    server, tls = full
    assert [status_of(server, path, tls) for path in PROBES] == [200] * 3
    assert status_of(server, "/healthz", tls, "HEAD") == 200
    assert status_of(server, "/queues", tls) == status_of(server, "/queues/q/claim", tls, "POST") == 503


def test_silent_connections_cannot_use_up_the_reserve(full):
    server, tls = full
    with contextlib.ExitStack() as stack:
        silent = [stack.enter_context(server.connect()) for _ in range(300)]
        for s in silent[-8:]:
            s.sendall(b"G")
        assert [status_of(server, path, tls) for path in PROBES] == [200] * 3
        assert select.select(silent[:1], [], [], 60)[0], "they do not stay"


def test_metrics_still_need_their_token(start):
    server = start("--connections-max", 1, "--token", "secret-secret-secret")
    with Raw(server) as first:
        assert first.send(request("GET", "/healthz")).reply().status == 200
        assert (status_of(server, "/healthz"), status_of(server, "/metrics")) == (200, 401)
