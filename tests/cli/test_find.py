"""nixie find: one search over all queues and states."""
import json
import urllib.parse

import pytest
from clitools import Cli

from lib.access import SERVER_TOKEN
from lib.client import Client


@pytest.fixture
def shop(start, tmp_path):
    """Order 61000 in every state, in a queue named after the state, behind an unrelated message."""
    server = start("--token", SERVER_TOKEN, test_clock=False)
    api = Client(server, token=SERVER_TOKEN)
    api.put("/queues/dlq", {})
    api.put("/queues/moved", {"dead_target": {"queue": "dlq"}})
    for queue in ("pending", "processing", "succeeded", "dead", "discarded", "moved"):
        path = f"/queues/{queue}"
        ids = api.post(f"{path}/messages", [{"payload": "not JSON"}, {"payload": '{"order": 61000, "note": "say \\"hi\\""}'}]).json["ids"]
        if queue != "pending":
            api.post(f"{path}/claim", {"count": 2})
        if queue not in ("pending", "processing"):
            outcome = {"action": "succeed"} if queue == "succeeded" else {"action": "fail", "permanent": True, "error": "no answer"}
            api.post(f"{path}/settle", {"items": [{"id": id, **outcome} for id in ids]})
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path, {"NIXIE_TOKEN": SERVER_TOKEN})
    assert cli.run("discard", "discarded", "--all", "--yes", "--why", "test").returncode == 0
    cli.client = api
    return cli


def places(cli, *args, **options):
    """The queue and status columns."""
    return sorted(tuple(row.replace(" (in dlq)", "").split()[1:3]) for row in cli.table("find", *args, **options)[1:])


def test_every_state_is_found_once(shop):
    states = ("dead", "discarded", "pending", "processing", "succeeded")
    assert places(shop, "61000") == sorted([("moved", "dead"), *((state, state) for state in states)])
    assert places(shop, "61000", "--status", "succeeded") == [("succeeded", "succeeded")]
    assert places(shop, "payload.order:61000", "--queue", "moved") == [("moved", "dead")]
    assert places(shop, "NOT json", "(queue:pending", "OR", "queue:dead)") == [("dead", "dead"), ("pending", "pending")]
    assert len(places(shop, '"order": 61')) == 6
    done = shop.run("find", "61000", "--limit", "2")
    assert len(done.stdout.splitlines()) == 2 and "more matches" in done.stderr
    assert "more matches" not in shop.run("find", "61000", "--limit", "6").stderr


def test_a_token_finds_the_messages_of_its_queues(shop):
    token = shop.client.post("/tokens", {"name": "support", "roles": ["read"], "queues": ["succ*", "moved"]}).json["token"]
    assert places(shop, "61000", env={"NIXIE_TOKEN": token}) == [("moved", "dead"), ("succeeded", "succeeded")]


def test_an_empty_result_says_what_was_searched(shop):
    done = shop.run("find", "payload.order:61001")
    assert (done.returncode, done.stdout) == (0, "")
    for text in ("payload.order:61001", "and discarded messages in 7 queues", "for 6 messages", "retention", "disk is full"):
        assert text in done.stderr
    assert "only dead letters" in shop.run("find", "reason:expired").stderr
    assert "^" in shop.fails(2, "find", "age:soon")
    shop.fails(4, "find", "61000", "--queue", "missing")
    for command in ("ls", "dead"):
        assert "could not be evaluated for 1 message" in shop.run(command, "dead", "payload.order:61001").stderr


def test_pages_are_followed_and_empty_queues_are_skipped(fake):
    def reply(_method, path, _body):
        url = urllib.parse.urlsplit(path)
        after = dict(urllib.parse.parse_qsl(url.query)).get("after")
        if url.path == "/queues":
            return 200, {"queues": [{"queue": f"q{i}", "counts": {"succeeded": int(i == 500)}} for i in range(999)]}
        if url.path == "/dead":
            return 200, {"letters": []}
        return 200, {"messages": [], "next": 7} if after == "0" else {"messages": [{"id": 9}], "next": None}

    f = fake(reply)
    assert json.loads(f.cli.run("find", "61000").stdout) == {"id": 9}
    assert len(f.requests) == 4
