"""OAuth 2.0 tokens for the schema registry."""
import pytest

from lib.schema_registry import Registry
from lib.source_client import SourceClient, wait_for
from lib.token_servers import CLIENT_SECRET, OAuth2Server, assert_not_revealed

PREFIX = "schema-registry-oauth2-"


@pytest.fixture
def registry():
    with Registry() as server:
        server.authorization = "Bearer registry-token"
        yield server


@pytest.fixture
def issuer():
    with OAuth2Server() as server:
        server.mint = lambda: "registry-token"
        yield server


@pytest.fixture
def source(start, tmp_path, kafka, registry):
    (tmp_path / "client").write_text(CLIENT_SECRET)
    topic = kafka.create_topic()
    kafka.produce(topic, [registry.add("int") + b"\2"])
    return SourceClient(start("--secrets-dir", tmp_path, test_clock=False), url=kafka.url, dead=[topic])


def decoded(source):
    return source.letters(1)[0].get("decoded", {})


def test_the_registry_has_its_own_client(source, registry, issuer):
    options = {"schema-registry": registry.url, "schema-registry-cluster": "lsrc-1", "schema-registry-identity-pool": "pool-2",
               **issuer.options(PREFIX)}
    issuer.override = 503, {}
    assert b"503" in source.put(options=options).body
    source.add("?probe=false", options=options)
    wait_for(lambda: "cannot get a token" in str(decoded(source)))
    tokens = iter(["revoked-token"])
    issuer.mint, issuer.override = lambda: next(tokens, "registry-token"), None
    wait_for(lambda: decoded(source).get("value") == 1)
    assert (registry.last_headers["target-sr-cluster"], registry.last_headers["Confluent-Identity-Pool-Id"]) == ("lsrc-1", "pool-2")
    assert_not_revealed(source, CLIENT_SECRET, *issuer.issued)


def test_the_registry_gets_the_token_of_the_source_only_on_request(source, registry, issuer):
    source.add("?probe=false")
    source.letters(1)
    options = {"schema-registry": registry.url, "auth": "oauth2", **issuer.options()}
    source.add("?probe=false", options=options)
    wait_for(lambda: "401" in str(decoded(source)))
    assert "Authorization" not in registry.last_headers
    source.add("?probe=false", options={**options, "schema-registry-login": "source"})
    wait_for(lambda: decoded(source).get("value") == 1)

    shared = {**options, "schema-registry-login": "source"}
    for members, text in [({"options": {**shared, "schema-registry-auth": "client"}}, "only one of"),
                          ({"options": {**shared, **issuer.options(PREFIX)}}, "only one of"),
                          ({"options": {"schema-registry": registry.url, "schema-registry-login": "source"}}, "requires auth=oauth2"),
                          ({"options": {**shared, "schema-registry-cluster": "a b"}}, "without spaces"),
                          ({"options": shared, "url": source.definition["url"].replace("kafka", "kafka+ssl")}, "https registry")]:
        assert text in source.put("?probe=false", **members).body.decode()
