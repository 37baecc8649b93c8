"""OAuth 2.0 tokens as the login to Pulsar."""
import time

from lib import pulsar_wire as wire
from lib.pulsar_source import DLQ
from lib.servicebus_broker import Relay
from lib.source_client import wait_for
from lib.token_servers import CLIENT_SECRET, OAuth2Server, assert_not_revealed, jwt


def test_the_challenge_after_expiry_is_answered_with_a_new_token(namespace, proxy, source, secrets):
    (secrets / "client").write_text(CLIENT_SECRET)
    namespace.set_policy("permissions/nixie", ["consume", "produce"])
    namespace.publish("orders")
    namespace.publish(DLQ)
    with OAuth2Server() as issuer, Relay(namespace.broker.admin_port) as admin:
        lasting = issuer.mint
        issuer.lifetime, issuer.mint = 2, lambda: jwt({"sub": "nixie", "exp": int(time.time()) + 4})
        options = {"auth": "oauth2", "admin-url": admin.url.replace("servicebus", "http"), **issuer.options()}
        assert b"only one of" in source.put(options={**options, "token": "client"}).body
        source.add("?probe=false", url=proxy.url, dead=[DLQ], options=options)
        wait_for(lambda: proxy.seen[wire.AUTH_RESPONSE])
        assert dict(wire.fields(proxy.seen[wire.AUTH_RESPONSE][0][2]))[2].decode() in issuer.issued[1:]

        issuer.mint = lasting
        issuer.await_renewal()
        namespace.publish(DLQ, wire.entry(b"a"))
        assert source.payloads(1) == [b"a"]
        source.redrive(topic="orders", dry_run=True)
        source.redrive(topic="orders")
        assert namespace.read("orders", 1)
        assert any(f"Authorization: Bearer {token}\r\n".encode() in stream for token in issuer.issued for stream in admin.streams)
        assert_not_revealed(source, CLIENT_SECRET, *issuer.issued)


def test_a_token_that_is_refused_on_an_open_connection_is_replaced(namespace, proxy, source, secrets):
    def refuse(*_):
        del proxy.rules[wire.RECEIPT]
        return wire.frame(wire.ERROR, {1: 2**64 - 1, 2: 3, 3: "Failed to authenticate"})

    (secrets / "client").write_text(CLIENT_SECRET)
    namespace.set_policy("permissions/nixie", ["consume", "produce"])
    namespace.publish("orders")
    namespace.publish(DLQ, wire.entry(b"a"))
    with OAuth2Server() as issuer:
        source.add("?probe=false", url=proxy.url, dead=[DLQ], options={"auth": "oauth2", **issuer.options()})
        assert source.payloads(1) == [b"a"]
        proxy.rules[wire.RECEIPT] = refuse
        source.redrive(topic="orders")
        wait_for(lambda: len(issuer.issued) > 1)
        wait_for(lambda: "refused the connection: Failed to authenticate" in source.server.stderr())
