"""Webhooks and alerts through an HTTP proxy. tests/unit/test_proxy.c covers the syntax of the settings."""
import base64
import re
import ssl

import pytest

from lib.client import T0, Client
from lib.collector import certificate
from lib.http_proxy import UNRESOLVABLE, RecordingProxy, reserved_port
from lib.server import ROOT, Server, refused, run
from lib.webhooks import Endpoint, eventually, reload

PASSWORD = "pass%40word-1"
BASIC = base64.b64encode(b"nixie:pass@word-1").decode()
NAME = f"{UNRESOLVABLE}.example"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("proxy")
    cert, key = certificate(folder, "endpoint", f"IP:127.0.0.1,DNS:{NAME}")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cert, key)
    with RecordingProxy() as proxy, Server(folder / "data", "--proxy", f"http://nixie:{PASSWORD}@{proxy.address}", "--push-allow",
                                           "127.0.0.1", "--push-ca-file", cert, env={"NO_PROXY": "*"}, test_clock=False) as server:
        yield server, proxy, tls


@pytest.fixture
def client(shared):
    return Client(shared[0], timeout=90)


@pytest.fixture
def proxy(shared):
    shared[1].heads, shared[1].answer = [], None
    return shared[1]


@pytest.fixture(params=["http", "https"])
def endpoint(request, shared):
    with Endpoint(200, shared[2] if request.param == "https" else None) as e:
        yield e


def push(client, url, **members):
    client.queue("probe").put(push={"url": url, "timeout_seconds": 60, **members})
    return client.post("/queues/probe/push/test", {}).json


def alert(client, url):
    client.queue("alerting").put()
    return client.post("/queues/alerting/alerts/test", {"alerts": [{"kind": "dead_letter", "url": url}]}).json


def test_calls_share_one_connection_through_the_proxy(client, proxy, endpoint):
    assert [push(client, endpoint.url + "?a=b")["status"] for _ in range(3)] == [200] * 3
    head, = proxy.heads
    is_tls = endpoint.url.startswith("https")
    assert head.startswith(f"CONNECT 127.0.0.1:{endpoint.port} HTTP/1.1" if is_tls else f"POST {endpoint.url}?a=b HTTP/1.1")
    assert f"\r\nHost: 127.0.0.1:{endpoint.port}\r\n" in head and f"\r\nProxy-Authorization: Basic {BASIC}\r\n" in head
    assert not is_tls or [(r.path, r.headers["Proxy-Authorization"]) for r in endpoint.received] == [("/hook?a=b", None)] * 3


def test_the_certificate_is_verified_inside_the_tunnel(client, proxy, shared):
    with Endpoint(200, shared[2]) as endpoint:
        assert push(client, f"https://{NAME}:{endpoint.port}")["status"] == 200
        assert push(client, f"https://other.{NAME}:{endpoint.port}")["error_class"] == "Tls"
    assert proxy.heads[0].startswith(f"CONNECT {NAME}:{endpoint.port} ") and len(endpoint.received) == 1


def test_address_rules_apply_before_the_proxy(client, proxy):
    proxy.refuse(502)
    assert alert(client, "https://localhost:1/")["error_class"] == "AddressRefused"
    assert push(client, f"https://localhost:{client.server.port}/")["error_class"] == "AddressRefused"
    for url in f"http://{NAME}/", f"https://{UNRESOLVABLE}/", f"https://{UNRESOLVABLE}.Internal./":
        assert push(client, url)["error_class"] == "Resolve"
    assert proxy.heads == []
    assert alert(client, f"https://{NAME}/")["error"].startswith(f"the proxy {proxy.address} answered 502")
    assert "must also refuse internal addresses" in client.server.stderr()


@pytest.mark.parametrize(("status", "headers"), [(403, ""), (407, "Via: 1.1 p\r\n"), (503, "X-Squid-Error: ERR_CONNECT_FAIL 111\r\n"),
                                                 (410, "Proxy-Status: p; error=http_request_denied\r\n")])
def test_an_answer_of_the_proxy_is_not_the_endpoints(client, proxy, endpoint, status, headers):
    proxy.refuse(status, headers, f"you sent {BASIC}")
    result = push(client, endpoint.url)
    assert result["error_class"] == "Proxy" and not result["status"] and "you sent" not in str(result)
    assert f"the proxy {proxy.address} answered {status}" in result["error"]


def test_an_answer_of_the_endpoint_is_not_the_proxys(client, proxy, endpoint):
    endpoint.status = 404
    assert push(client, endpoint.url)["error_class"] == "Http404"
    proxy.refuse(403, "Via: 1.1 p\r\n", f"you sent {BASIC}")
    result = push(client, f"http://127.0.0.1:{proxy.server_address[1]}/")
    assert result["error_class"] == "Http403" and "you sent" in str(result) and BASIC not in str(result)


@pytest.mark.parametrize("answer", [b"", b"SSH-2.0\r\n", b"HTTP/1.1 200 OK\r\n"])
def test_a_broken_proxy_is_named(client, proxy, answer):
    proxy.answer = answer
    assert push(client, f"https://{NAME}/")["error"].startswith(f"cannot connect through the proxy {proxy.address}")


def test_a_silent_proxy_is_named(start):
    with Endpoint() as silent:
        silent.shutdown()
        client = Client(start("--proxy", f"127.0.0.1:{silent.port}"))
        assert push(client, f"https://{NAME}/", timeout_seconds=10)["error_class"] == "Proxy"  # the name lookup must end in time


def test_a_denial_costs_no_attempt(client, proxy, endpoint):
    proxy.refuse(403)
    q = client.queue(f"orders-{endpoint.port}")
    q.put(push={"url": endpoint.url, "timeout_seconds": 60}, rules=[{"error": "Http403", "action": "dead"}])
    m = q.enqueue(max_retries=1)
    eventually(lambda: len(proxy.heads) >= 2)
    proxy.answer = None
    eventually(lambda: q.read(m)["status"] == "succeeded")
    assert client.server.stderr().count(f"queue {q.name} cannot push: the proxy") == 1


def test_the_doctor_names_a_denial_and_a_reload_ends_its_wait(start, tmp_path, proxy):
    config = tmp_path / "nixie.conf"
    config.write_text(f"proxy = {proxy.address}")
    client = Client(start("--config", config, "--push-allow", "127.0.0.1"), now=T0)
    proxy.refuse(407)
    with Endpoint(200) as endpoint:
        q = client.queue("orders")
        q.put(push={"url": endpoint.url, "timeout_seconds": 60})
        m = q.enqueue()
        eventually(lambda: "throttled" in q.info())
        finding, = (f for f in client.get("/doctor").json["findings"] if f["code"] == "D99")
        assert finding["severity"] == "warn" and "HTTP proxy" in finding["fact"]
        reload(client.server, config, "proxy = none")
        eventually(lambda: q.read(m)["status"] == "succeeded")


def test_reload_exceptions_and_the_environment(start, tmp_path, proxy):
    config = tmp_path / "nixie.conf"
    config.write_text("")
    variables = dict.fromkeys(["http_proxy", "HTTP_PROXY", "ALL_PROXY"], f"http://{proxy.address}")
    server = start("--config", config, "--push-allow", "127.0.0.1", "--alerts-private", env=variables)
    client = Client(server, timeout=90)
    with Endpoint(200) as endpoint, reserved_port() as closed:
        def results():
            return [call(client, endpoint.url)["error"] for call in (push, alert)]

        assert results() == [None, None] and proxy.heads == []
        reload(server, config, f"proxy = {proxy.address}\nno-proxy = 127.0.0.0/8")
        assert results() == [None, None] and proxy.heads == []
        reload(server, config, f"proxy = {proxy.address}")
        assert results() == [None, None] and len(proxy.heads) == 2
        reload(server, config, f"proxy = 127.0.0.1:{closed}")
        assert results() == [f"cannot connect through the proxy 127.0.0.1:{closed}: Connection refused"] * 2


def test_the_password_is_never_shown(client, tmp_path):
    section = (ROOT / "docs/operations/security.md").read_text().partition("\n## HTTP proxy\n")[2]
    (tmp_path / "conf").write_text(re.search(r"```ini\n(.*?)```", section, re.DOTALL)[1])
    check = run("serve", "--check", "--data", tmp_path / "data", "--config", tmp_path / "conf")
    assert check.returncode == 0 and "proxy = (hidden)" in check.stdout and "PASSWORD" not in check.stdout + check.stderr
    error = refused(tmp_path / "data", "--proxy", "http://nixie:word-1/x@127.0.0.1:1")[2]
    assert "percent-encoded" in error
    shown = error + client.server.stderr() + client.get("/config").body.decode()
    assert "word-1" not in shown and BASIC not in shown
