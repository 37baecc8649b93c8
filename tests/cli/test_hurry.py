"""nixie hurry, and the commands that lead to it."""
from deadtools import Terminal

from lib.client import T0, Client, at
from lib.server import run
from lib.storage import server_env


def test_the_table_describes_a_pending_message(cli):
    [message] = cli.put("a", delay_seconds=3600)
    header = cli.run("hurry", cli.queue, message, "-o", "table").stdout.splitlines()[0]
    assert "RETRIES" in header and "DISCARDED" not in header


def test_a_cause_is_listed_shown_and_retried_before_its_first_death(cli):
    cli.policy(max_retries=25, backoff={"kind": "fixed", "base_seconds": 3600})
    ids = cli.put("a", "b", "c")
    cli.api("POST", "/claim", {"count": 3, "worker": "w", "worker_version": "2.0"})
    cli.api("POST", "/settle", {"items": [{"id": i, "action": "fail", "error_class": "KeyError", "error": "'zip'"} for i in ids]})
    assert cli.run("groups", cli.queue, "-o", "json").stdout == "[]\n"
    header, row = cli.run("groups", cli.queue, "--retrying", "-o", "table").stdout.splitlines()
    assert header.split()[:2] == ["RETRYING", "DEAD"] and row.split()[:2] == ["3", "0"] and "KeyError: 'zip'" in row
    key = next(word for word in row.split() if word.startswith("v3:"))
    page = cli.run("group", key[:-2], "-o", "table").stdout
    assert "3 messages, on version 2.0" in page and "Retrying message" in page
    assert cli.run("ls", cli.queue, f"group:{key}", "-o", "table").stdout.count("'zip'") == 3

    assert '"count":3' in cli.run("hurry", cli.queue, f"group:{key}", "--dry-run").stdout
    assert cli.run("hurry", cli.queue, f"group:{key}").returncode == 2, "it needs a confirmation"
    assert cli.run("hurry", cli.queue, "error:Other", "--yes").returncode == 4
    assert cli.api("GET").json()["counts"]["ready"] == 0
    done = cli.run("hurry", cli.queue, f"group:{key}", "--yes", "-o", "table")
    assert (done.stdout, cli.api("GET").json()["counts"]["ready"]) == (f"Delivering 3 messages of {cli.queue} now\n", 3)


def test_the_list_of_queues_points_to_the_causes_of_retrying_messages(cli):
    cli.policy(backoff={"kind": "fixed", "base_seconds": 3600})
    [message] = cli.put("a")
    cli.ok("claim", cli.queue)
    cli.ok("fail", cli.queue, str(message), "--error", "no connection")
    Terminal(cli, "queues").until("`nixie groups --retrying` shows their causes")


def test_the_list_of_causes_mentions_failing_retries_only_while_there_are_some(start):
    server = start()
    queue = Client(server, now=T0).queue("orders")
    queue.put(max_retries=2, backoff={"kind": "fixed", "base_seconds": 100, "jitter": "none"})
    queue.batch([{"payload": "x"}] * 20)
    mentions = []
    for seconds in 0, 100:
        for message in queue.claim_many(20, now=at(seconds)):
            queue.fail(message, now=at(seconds), error_class="KeyError")
        queue.info(now=at(max(seconds, 95)))
        mentions.append("keep failing" in run("groups", "orders", "-o", "table", env=server_env(server)).stderr)
    assert mentions == [True, False]
