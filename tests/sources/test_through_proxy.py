"""Sources through an HTTP proxy, and both HTTP clients through Tinyproxy."""
import ssl

import pytest

from lib.collector import Collector, certificate
from lib.http_proxy import UNRESOLVABLE, RecordingProxy, reserved_port, tinyproxy
from lib.sqs_broker import SqsBroker, SqsProxy
from lib.webhooks import Endpoint, eventually, reload

NAME = f"{UNRESOLVABLE}.example"


@pytest.fixture(params=["http", "https"])
def tls(request, tmp_path):
    cert, key = certificate(tmp_path, "target", f"IP:127.0.0.1,DNS:{NAME}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    return context if request.param == "https" else None


@pytest.fixture
def broker(live, tls, tmp_path):
    broker = SqsBroker(live, SqsBroker.connect(live))
    del broker.options["visibility-timeout"]
    if tls:
        broker.secrets["ca"], broker.options["tls-ca"] = (tmp_path / "target.crt").read_text(), "ca"
    with SqsProxy(live.port, tls) as front:
        broker.url = front.url
        yield broker


@pytest.fixture
def nixie(start, tmp_path, broker):
    """Has the method `use`, which reloads the server with another proxy."""
    config = tmp_path / "nixie.conf"
    config.write_text("")
    nixie = Collector(lambda *flags, **options: start(*flags, env={"no_proxy": "*"}, **options), tmp_path, broker,
                      "--config", config, "--push-allow", "127.0.0.1", "--push-ca-file", tmp_path / "target.crt")
    nixie.use = lambda url: reload(nixie.server, config, f"proxy = {url}")
    return nixie


def test_a_source_outlasts_a_refusing_proxy(nixie, broker, tls):
    broker.url = broker.url.replace("127.0.0.1", NAME)
    broker.put(broker.dlq, ["a"])
    with RecordingProxy() as proxy, reserved_port() as closed:
        nixie.use(f"127.0.0.1:{closed}")
        assert f"cannot connect through the proxy 127.0.0.1:{closed}" in nixie.refusal()
        nixie.use(f"http://nixie:pass%40word@{proxy.address}")
        proxy.answer = b""
        assert not tls or f"cannot connect through the proxy {proxy.address}" in nixie.refusal()
        proxy.refuse(407)
        assert f"the proxy {proxy.address} answered 407" in nixie.refusal()
        proxy.answer = None
        assert not tls or "proxy" not in nixie.refusal(url=broker.url.replace(NAME, f"other.{NAME}"))
        nixie.collect(1)
        assert proxy.heads[-1].startswith(f"CONNECT {NAME}:" if tls else f"POST http://{NAME}:")
        assert "Proxy-Authorization: Basic bml4aWU6cGFzc0B3b3Jk\r\n" in proxy.heads[-1]

        proxy.refuse(403)
        nixie.redrive(topic=broker.work)
        eventually(lambda: "answered 403" in str(nixie.status()))
        eventually(lambda: any("HTTP proxy" in f["fix"] for f in nixie.call("GET", "/doctor")["findings"] if f["code"] == "D60"))
        proxy.answer = None
        assert broker.take(broker.work, 1) == ["a"]
        assert "pass%40word" not in nixie.server.stderr()


def test_tinyproxy(nixie, broker, tls, tmp_path):
    def push():
        return nixie.call("POST", "/queues/hook/push/test", {})

    broker.put(broker.dlq, ["a"])
    with tinyproxy(tmp_path, "BasicAuth nixie secret") as address, Endpoint(200, tls) as endpoint:
        nixie.call("PUT", "/queues/hook", {"push": {"url": endpoint.url, "timeout_seconds": 60}})
        for credentials, hint in ("", "requires credentials"), ("nixie:wrong@", "did not accept the credentials"):
            nixie.use(credentials + address)
            assert hint in push()["error"] and hint in nixie.refusal()
        nixie.use(f"nixie:secret@{address}")
        assert [push()["status"], push()["status"]] == [200, 200]
        endpoint.status = 403
        assert push()["error_class"] == "Http403"
        assert "does not allow this destination" in nixie.refusal(url=broker.url.replace("127.0.0.1", NAME))
        assert nixie.collect(1)[0]["payload"] == "a"
