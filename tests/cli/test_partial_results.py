"""A command that has dropped or left out data exits with 3, and one that would discard it needs to be told so."""
import json

import pytest
from deadtools import bury

from lib.client import Client, at
from lib.server import run
from lib.storage import server_env


def test_a_publish_that_reaches_no_queue(cli):
    topic = cli.queue + ".topic"
    cli.ok("topic", "create", topic)
    cli.ok("subscribe", topic, cli.queue, "eu")
    assert cli.partly("publish", topic, "a", "-r", "us", "--quiet")[0]["copies"] == 0
    assert cli.partly("publish", topic, "--lines", "-r", "us", stdin=b"a\nb\n")[0]["unrouted"] == 2
    for _ in "first", "duplicate":
        cli.ok("publish", topic, "a", "-r", "eu", "--idempotency-key", "k")
    cli.ok("publish", topic, "--lines", "-r", "eu", stdin=b"b\n")
    assert cli.api("GET").json()["counts"]["pending"] == 2


def test_an_export_with_masked_values(cli):
    bury(cli, 1, '{"card": "4111"}')
    cli.policy(mask=["payload.card"])
    manifest, letter = cli.partly("export", cli.queue)
    assert manifest["count"] == 1 and letter["masked"]


def test_an_import_that_skips_a_letter(cli):
    first, _ = bury(cli, 2)
    cli.ok("export", cli.queue, "--to", cli.tmp / "letters")
    command = "import", cli.tmp / "letters", "--yes"
    assert cli.ok(*command)[0]["known"] == 2
    assert cli.partly(*command, "--queue", cli.queue + ".copy")[0]["imported"] == 0
    cli.ok("discard", cli.queue, first, "--why", "test")
    for flags in [], ["--dry-run"]:
        assert "1 skipped" in cli.fails(3, *command, *flags)


def test_a_letter_in_a_dead_letter_queue_is_not_skipped(cli):
    cli.ok("queues", cli.queue + ".dead", "--put", "-", stdin=b"{}")
    cli.policy(dead_target={"queue": cli.queue + ".dead"})
    id, = cli.put("a")
    cli.api("POST", "/claim")
    cli.api("POST", f"/messages/{id}/fail", {"permanent": True}).raise_for_status()
    cli.ok("export", cli.queue, "--to", cli.tmp / "letters")
    assert cli.ok("import", cli.tmp / "letters", "--yes")[0]["known"] == 1


def test_a_seek_discards_only_when_told_to(cli):
    id, = cli.put("reminder", delay_seconds=86400)
    assert cli.ok("seek", cli.queue, "now", "--yes")[0]["discarded"] == 0 and cli.status(id) == "pending"
    assert "--id" in cli.fails(2, "seek", cli.queue, "--id", id, "--discard", "--yes")
    assert cli.ok("seek", cli.queue, "now", "--discard", "--yes")[0]["discarded"] == 1


def test_a_seek_beyond_the_retention_is_partial(start):
    client = Client(start(), now=at(0))
    queue = client.queue("events")

    def status(seconds):
        return run("seek", "events", at(seconds), "--yes", env=server_env(client.server)).returncode

    queue.put()
    assert status(-86400) == 0  # nothing has been removed yet
    for seconds in 0, 7200:
        queue.enqueue(now=at(seconds))
        queue.succeed(queue.claim(now=at(seconds)), now=at(seconds))
    assert [status(0), status(7200)] == [3, 0]


@pytest.mark.parametrize("way", ["set", "put", "pattern", "imported pattern", "imported declaration"])
def test_a_script_needs_yes_for_a_policy_that_removes_messages(own_server, way):
    cli = own_server.cli
    cli.queue = "orders"
    cli.put("a", "b", "c")
    claimed = cli.api("POST", "/claim").json()["message"]
    cli.api("POST", f"/messages/{claimed['id']}/succeed", {"lease": claimed["lease"]}).raise_for_status()
    limit = {"max-length": 1}
    command, document = {
        "set": (["queues", "orders", "--set", "retention.succeeded_seconds=600"], None),
        "put": (["queues", "orders", "--put", "-"], {"retention": {"succeeded_seconds": 600}}),
        "pattern": (["policy", "put", "short", "^orders$", json.dumps(limit)], None),
        "imported pattern": (["import-rabbitmq", "-"], {"policies": [{"name": "short", "pattern": "^orders$", "definition": limit}]}),
        "imported declaration": (["import-rabbitmq", "-"], {"queues": [{"name": "orders", "arguments": {"x-max-length": 1}}]}),
    }[way]
    if "pattern" in way:
        cli.policy(protocols={"amqp": {"arguments": {}}})
    stdin, before = json.dumps(document).encode(), cli.ok("queues", "orders", "--effective")
    refusal = cli.fails(2, *command, stdin=stdin)
    assert "this change" in refusal and "--yes" in refusal
    assert cli.ok("queues", "orders", "--effective") == before and cli.api("GET").json()["counts"]["pending"] == 2
    cli.ok(*command, "--yes", stdin=stdin)
    assert cli.ok("queues", "orders", "--effective") != before
