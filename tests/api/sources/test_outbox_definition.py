"""The definition of an outbox source. tests/sources/postgres has the tests that need a database."""
import pytest

from lib.client import Client
from lib.http_proxy import reserved_port
from lib.observe import eventually

URL = "postgres://nixie@127.0.0.1:1/shop"
DEFINITION = {"url": URL, "outbox": "nixie_outbox", "allow": ["orders*"]}


@pytest.mark.parametrize("members, field, words", [
    ({"outbox": None}, "outbox", "is required"),
    ({"allow": []}, "allow", "is required"),
    ({"url": "kafka://127.0.0.1:1"}, "outbox", "requires a postgres:// URL"),
    *(({name: value}, name, "not supported for an outbox") for name, value in [
        ("dead", ["d"]), ("live", ["l"]), ("watch", ["w"]), ("group", "g"), ("dlt", "d"), ("backlog", 5), ("copy", True), ("max", 5),
        ("since_ms", 5), ("observe_seconds", 5)]),
    *(({"options": {name: "x"}}, f"options.{name}", "is not an option") for name in ("auth", "queues", "unwrap")),
    ({"url": "postgres://nixie:hunter2@127.0.0.1:1/shop"}, "url", "must not contain a password"),
    *(({"url": f"{URL}?{name}=hunter2"}, "source", f"must not have the parameter {name}")
      for name in ("password", "passfile", "sslkey", "sslrootcert", "service", "options")),
    ({"url": URL + "?sslmode=strict"}, "source", "sslmode must be"),
    ({"url": URL + "?colour=red"}, "source", "colour"),
    *(({"url": url}, "source", "USER@HOST") for url in ("postgres://127.0.0.1:1/shop", "postgres://nixie@/shop", "postgres://nixie@db")),
    ({"url": URL + "?sslmode=prefer", "options": {"tls-ca": "ca"}}, "source", "does not use TLS"),
    *(({"outbox": name}, "source", "TABLE or SCHEMA.TABLE") for name in ("a.b.c", ".b", "a.", "x" * 64))])
def test_a_wrong_definition_is_refused(client, members, field, words):
    reply = client.put("/sources/shop?probe=false&dry_run=true", {**DEFINITION, **members})
    assert reply.status == 422 and b"hunter2" not in reply.body, reply
    assert [words in error["message"] for error in reply.json["errors"] if error["field"] == field] == [True], reply


def test_an_unreachable_database_fails_the_test_and_the_source(start):
    client = Client(start(test_clock=False))
    with reserved_port() as port:
        definition = {**DEFINITION, "url": f"postgresql://nixie@127.0.0.1:{port}/shop"}
        reply = client.put("/sources/shop", definition)
        assert reply.status == 424 and "refused" in reply.json["detail"] and "\n" not in reply.json["detail"], reply
        source = client.put("/sources/shop?probe=false", definition).json
        assert definition.items() <= source.items() and source["kind"] == "postgres"
        eventually(lambda: client.get("/sources/shop").json["status"]["state"] == "failing")
        status = client.get("/sources/shop").json["status"]
        assert (status["lag"], status["oldest_seconds"]) == (None, None)
        assert client.delete("/sources/shop").status == 204
