"""nixie redrive --all-queues: one confirmation, and one job per queue."""
import json

import pytest
from clitools import Cli
from deadtools import Mortuary, Terminal, Worker, bury, counts, get

from lib.client import Client


@pytest.fixture
def cli(own_server):
    return own_server.cli


def on(cli, queue):
    cli.queue = queue
    return cli


def redrive(*args):
    return ("redrive", "--all-queues", "error:Timeout", *args)


def selected(items):
    return [(item["queue"], item["selected"]) for item in items]


def test_one_confirmation_covers_exactly_what_was_shown(cli):
    bury(on(cli, "a"), 2)
    bury(on(cli, "b"), 3)
    bury(cli, 1, error="KeyError")
    bury(on(cli, "c"), 1, error="KeyError")
    for answer, code in ("n\n", 1), ("y\n", 0):
        assert get(cli, "/redrives")["redrives"] == []
        terminal = Terminal(cli, *redrive("--no-wait", "--rate", "500", "--sample", "1"))
        terminal.until(r"(?s)2 letters of a match.*3 letters of b match.*Redrive 5 letters of 2 queues.*\[y/N\] ")
        if code == 0:
            for queue in "abd":
                bury(on(cli, queue), 1)
        terminal.type(answer)
        assert terminal.end()[0] == code
    jobs = get(cli, "/redrives")["redrives"]
    assert selected(jobs) == [("b", 3), ("a", 2)]
    assert {(job["fence"], job["rate"], job["sample"]) for job in jobs} == {(jobs[0]["fence"], 500, 1)}


def test_the_fence_of_a_dry_run_applies_to_all_queues(cli):
    bury(on(cli, "a"), 1)
    bury(on(cli, "b"), 2)
    plans = json.loads(cli.run(*redrive("--dry-run", "-o", "json")).stdout)
    bury(on(cli, "c"), 1)
    jobs = cli.ok(*redrive("--fence", str(plans[0]["fence"]), "--yes", "--no-wait"))
    assert selected(plans) == selected(jobs) == [("a", 1), ("b", 2)]


def test_letters_in_a_shared_dead_letter_queue_count_once(cli):
    on(cli, "dlq").policy(allow_from=["a", "b"])
    bury(cli, 1)
    for queue in "ab":
        on(cli, queue).policy(dead_target={"queue": "dlq"})
        Mortuary(cli).api("POST", f"/queues/{queue}/messages", {"payload": "x"})
        Mortuary(cli).fail(permanent=True, error_class="Timeout", error="no answer")
    assert selected(cli.ok(*redrive("--dry-run"))) == [("a", 1), ("b", 1), ("dlq", 1)]
    assert cli.run("queues", "a", "--delete", "--discard", "--yes").returncode == 0
    assert selected(cli.ok(*redrive("--dry-run"))) == [("b", 1), ("dlq", 2)]


def test_an_unknown_version_makes_only_its_queue_probe(cli):
    bury(on(cli, "a"), 1)
    bury(on(cli, "b"), 1, version=None)
    assert [plan["probes"] for plan in cli.ok(*redrive("--when-deployed", "--dry-run"))] == [False, True]
    assert get(cli, "/redrives")["redrives"] == []
    [job] = cli.ok(*redrive("--when-deployed", "--yes", "--no-wait", "--", "-queue:b"))
    assert (job["queue"], job["state"]) == ("a", "waiting")


def test_the_exit_status_covers_all_jobs(cli):
    for queue in "ab":
        bury(on(cli, queue), 2)
    with Worker(cli, "a", fails=lambda message: True), Worker(cli, "b"):
        done = cli.run(*redrive("--yes", "--stop-if", "never"))
    jobs = [json.loads(line) for line in done.stdout.splitlines()]
    assert done.returncode == 3 and [(job["died_again"], job["succeeded"]) for job in jobs] == [(2, 0), (0, 2)]
    with Worker(cli, "a"):
        assert [job["succeeded"] for job in cli.ok("redrive", "--all-queues", "queue:*", "--yes")] == [2]
    assert counts(cli, "a")["dead"] == 0
    assert "no dead letter matches" in cli.fails(4, *redrive("--yes"))


def test_a_forbidden_queue_is_left_out_and_a_failed_start_spares_the_others(fake):
    def reply(method, path, body):
        if method == "GET":
            return 200, {"groups": [{"queue": queue} for queue in "abc"], "total": 3}
        if body["queue"] == "a":
            return 403, {"title": "forbidden"}
        if body.get("dry_run"):
            return 200, {"kind": "redrive", "selected": 1, "remaining": 1, "fence": 7}
        return (507, {"title": "disk full"}) if body["queue"] == "b" else (202, {"id": 1, "queue": "c", "selected": 1})

    done = fake(reply).cli.run(*redrive("--yes", "--no-wait"))
    assert done.returncode == 3 and json.loads(done.stdout)["queue"] == "c"
    assert "a is left out" in done.stderr and "b: disk full" in done.stderr


def test_a_token_reaches_only_its_queues(start, tmp_path):
    server = start("--token", "root-secret-0123456789", test_clock=False)
    root = Client(server, token="root-secret-0123456789")
    for name in "shop.a", "shop.b", "bank":
        root.post(f"/queues/{name}/messages", {"payload": "x"})
        message = root.post(f"/queues/{name}/claim", {}).json["message"]
        root.post(f"/queues/{name}/messages/{message['id']}/fail", {"lease": message["lease"], "permanent": True, "error_class": "Timeout"})
    token = root.post("/tokens", {"name": "shop", "roles": ["operate"], "queues": ["shop.*"]}).json["token"]
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path, {"NIXIE_TOKEN": token})
    assert selected(cli.ok(*redrive("--yes", "--no-wait"))) == [("shop.a", 1), ("shop.b", 1)]


@pytest.mark.parametrize("args", [["orders", "error:Timeout"], ["error:Timeout", "--all"], ["--all"], []])
def test_only_a_filter_is_accepted(fake, args):
    assert "takes only a filter" in fake(lambda *_: None).cli.fails(2, "redrive", "--all-queues", *args)
