"""URLs, TLS, tokens, lookups and proxies."""
import socket

from lib import pulsar_wire as wire
from lib.pulsar import make_certificate, token
from lib.pulsar_proxy import HIDDEN_BROKER
from lib.pulsar_source import DLQ
from lib.pulsar_wire import entry
from lib.source_client import wait_for


def refusal(source, query="", **members):
    reply = source.put(query, **members)
    assert reply.status >= 400, reply
    return reply.body.decode()


def test_invalid_definitions(namespace, source):
    for members, error in [({"url": namespace.url + "/topic"}, "URL"), ({"dead": ["public/*/a"]}, "only in TOPIC"),
                           ({"dead": ["non-persistent://public/default/a"]}, "only in TOPIC"),
                           ({"options": {"chunk-timeout": "0"}}, "chunk-timeout"), ({"options": {"tls-ca": "ca"}}, "TLS")]:
        assert error in refusal(source, "?probe=false", **members)


def test_tls_verifies_the_certificate_and_the_host_name(pulsar, namespace, source, secrets):
    (secrets / "ca").write_text(pulsar.certificate.read_text())
    other, _ = make_certificate(secrets)
    url = f"pulsar+ssl://127.0.0.1:{pulsar.tls_port}/{namespace.name}"
    assert "certificate" in refusal(source, url=url)
    assert "certificate" in refusal(source, url=url, options={"tls-ca": other.name})
    assert "name" in refusal(source, url=url.replace("127.0.0.1", "localhost"), options={"tls-ca": "ca"})
    value = bytes(range(256)) * 2000
    namespace.publish("orders")
    namespace.publish(DLQ, entry(value, {"REAL_TOPIC": namespace.full("orders")}))
    source.add(url=url, options={"tls-ca": "ca"})
    source.letters(1)
    source.redrive()
    assert namespace.read("orders", 1)[0]["value"] == value


def test_the_token_is_read_again_and_never_revealed(namespace, source, secrets):
    tokens = [token("nixie", key=bytes(32)), token("stranger"), token("nixie")]
    namespace.set_policy("permissions/nixie", ["consume"])
    namespace.publish(DLQ, entry(b"a"))
    shown = ""
    for text, error in zip(tokens[:2], ("refused the connection", "not authorized"), strict=True):
        (secrets / "token").write_text(text)
        shown += refusal(source, options={"token": "token"})
        assert error in shown
    source.add("?probe=false", options={"token": "token"})
    wait_for(lambda: "not authorized" in str(source.status()))
    (secrets / "token").write_text(tokens[2] + "\n")
    source.letters(1)
    shown += str(source.call("GET", "/sources/orders")) + source.server.stderr()
    source.server.stop()
    stored = b"".join(path.read_bytes() for path in source.server.data.rglob("*") if path.is_file())
    assert not any(text in shown or text.encode() in stored for text in tokens)


def test_pings_and_authentication_challenges_are_answered(namespace, proxy, source, secrets):
    (secrets / "token").write_text(token("anonymous"))
    extra = wire.frame(wire.PING, {}) + wire.frame(wire.AUTH_CHALLENGE, {1: "broker"})
    proxy.rules[wire.CONNECTED] = lambda body, _: wire.frame(wire.CONNECTED, body) + extra
    namespace.publish(DLQ, entry(b"a"))
    source.add(url=proxy.url, options={"token": "token"})
    source.letters(1)
    assert proxy.seen[wire.PONG] and proxy.seen[wire.AUTH_RESPONSE][0][2] == wire.encode({1: "token", 2: token("anonymous")})


def test_a_second_host_a_redirect_and_a_proxy(namespace, proxy, source):
    proxy.rules[wire.LOOKUP_REPLY] = lambda body, _: proxy.through_proxy({**body, 3: proxy.seen[wire.LOOKUP][-1][3], 5: True}, b"")
    namespace.publish(DLQ, entry(b"a"))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        source.add(url=proxy.url.replace("//", f"//127.0.0.1:{closed.getsockname()[1]},"))
        source.letters(1)
        source.server.stop()
    assert [lookup[3] for lookup in proxy.seen[wire.LOOKUP][:2]] == [False, True]
    assert proxy.seen[wire.CONNECT][-1][6] == HIDDEN_BROKER.encode()


def test_protocol_errors_are_reported(namespace, proxy, source):
    for reply, error in [(b"HTTP/1.1 400 Bad Request\r\n\r\n", "binary protocol"), (wire.sized(wire.sized(b"\xff")), "malformed"),
                         (wire.frame(wire.SUCCESS, {1: 1}), "unexpected")]:
        proxy.rules[wire.CONNECTED] = lambda *_, reply=reply: reply
        assert error in refusal(source, url=proxy.url)
    del proxy.rules[wire.CONNECTED]
    proxy.rules[wire.LOOKUP_REPLY] = lambda body, _: proxy.through_proxy({**body, 3: 0}, b"")
    namespace.publish(DLQ)
    source.add(url=proxy.url)
    wait_for(lambda: "too many redirects" in str(source.status()["error"]))
