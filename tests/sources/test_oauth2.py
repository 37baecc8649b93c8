"""The method oauth2. A second Nixie is the AMQP broker, and accepts one token as its password."""
import types

import pytest

from lib.collector import Collector, certificate
from lib.server import Server
from lib.token_servers import CLIENT_SECRET, OAuth2Server

TOKEN = "the-valid-token"


@pytest.fixture(scope="module")
def amqp(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("amqp") / "data", "--amqp-user", f"nixie:{TOKEN}", test_clock=False, amqp="127.0.0.1:0") as server:
        yield server


@pytest.fixture
def issuer():
    with OAuth2Server() as server:
        server.mint = lambda: TOKEN
        yield server


@pytest.fixture
def nixie(start, tmp_path, amqp):
    return Collector(start, tmp_path, types.SimpleNamespace(url=f"amqp://nixie@127.0.0.1:{amqp.amqp_port}", dlq="dlq",
                                                            options={"auth": "oauth2"}, secrets={"client": f"\ufeff{CLIENT_SECRET}\r\n"}))


def probe(nixie, options):
    nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(options))


def by_discovery(issuer):
    options = {**issuer.options(), "oauth2-issuer": issuer.issuer + "/"}
    del options["oauth2-token-url"]
    return options


def test_each_form_of_the_request(nixie, issuer):
    probe(nixie, issuer.options())
    probe(nixie, by_discovery(issuer))
    issuer.uses_basic = True
    assert "unknown client or wrong secret" in nixie.refusal(options=issuer.options())
    basic = {**issuer.options(), "oauth2-client-auth": "basic"}
    probe(nixie, basic)
    issuer.parameters = {"scope": "read:a write:b&c", "audience": "urn:shop/x?y"}
    assert "wrong grant, scope or audience" in nixie.refusal(options=basic)
    probe(nixie, {**basic, "oauth2-scope": "read:a write:b&c", "oauth2-audience": "urn:shop/x?y"})


def test_the_certificate_is_verified_and_discovery_keeps_tls(nixie, tmp_path):
    cert, key = certificate(tmp_path, "issuer")
    nixie.set_secret("ca", cert.read_text())
    with OAuth2Server((cert, key)) as issuer:
        issuer.mint = lambda: TOKEN
        assert "certificate" in nixie.refusal(options=issuer.options()) and issuer.requests == []
        options = {**by_discovery(issuer), "oauth2-ca": "ca"}
        probe(nixie, options)
        for endpoint, text in (f"http://127.1:{issuer.server_port}/token", "must use HTTPS"), ("file:///token", "http or https URL"):
            issuer.discovery["token_endpoint"] = endpoint
            assert text in nixie.refusal(options=options)
        issuer.discovery = {}
        assert "has no token_endpoint" in nixie.refusal(options=options)


def test_bad_replies_name_the_cause_and_reveal_nothing(nixie, issuer):
    issuer.headers = {"Location": issuer.url + "/elsewhere"}
    for reply, text in [((200, b"<html>"), "no valid access_token"), ((200, {"access_token": "two\r\nlines"}), "no valid access_token"),
                        ((200, {"error": "invalid_scope"}), "invalid_scope"), ((200, {"access_token": "x" * 30000}), "initial_frame_max"),
                        ((307, {}), "307"), ((503, b"busy"), "503"), ((200, {"access_token": "stranger"}), "ACCESS_REFUSED"),
                        ((401, {"error": "invalid_client", "error_description": f"{CLIENT_SECRET} is wrong"}), "invalid_client")]:
        issuer.override = reply
        refusal = nixie.refusal(options=issuer.options())
        assert text in refusal and "s3cret" not in refusal
    assert {request.route for request in issuer.requests} == {"/token"}


def test_invalid_options_are_refused_without_a_request(nixie, issuer, amqp):
    valid = issuer.options()
    for change, text in [({"oauth2-token-url": None}, "exactly one of"), ({"oauth2-issuer": issuer.issuer}, "exactly one of"),
                         ({"oauth2-client-id": None}, "are required"), ({"oauth2-client-secret": None}, "are required"),
                         ({"oauth2-client-secret": "absent"}, "cannot read the secret"),
                         ({"oauth2-client-secret": "../client"}, "secrets-dir"), ({"oauth2-client-auth": "jwt"}, "form or basic"),
                         ({"oauth2-token-url": issuer.address}, "http or https URL"),
                         ({"oauth2-token-url": f"http://a:b@{issuer.address}/token"}, "without credentials"),
                         ({"oauth2-token-url": None, "oauth2-issuer": issuer.url + "/token?"}, "must not have a query"),
                         ({"oauth2-ca": "client"}, "must use HTTPS"), ({"password": "client"}, "only one of")]:
        assert text in nixie.refusal(options={name: value for name, value in {**valid, **change}.items() if value})
    plain = {**valid, "oauth2-token-url": f"http://127.1:{issuer.server_port}/token"}
    assert "must use HTTPS" in nixie.refusal(url=f"amqps://127.0.0.1:{amqp.amqp_port}", options=plain)
    assert issuer.requests == []
