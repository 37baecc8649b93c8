"""nixie cancel and nixie hurry."""
import json

from deadtools import Terminal, counts, jobs


def test_by_ids(cli):
    [a, b, c] = cli.put("a", "b", "c", delay_seconds=3600)
    done = cli.ok("cancel", cli.queue, a, b, "--reason", "order cancelled")
    assert [(m["id"], m["status"], m["discarded"]["reason"]) for m in done] == [(a, "discarded", "obsolete"), (b, "discarded", "obsolete")]
    assert cli.ok("hurry", cli.queue, c)[0]["status"] == "pending"
    assert cli.ok("claim", cli.queue)[0]["id"] == c
    assert "only a waiting message can be cancelled" in cli.fails(5, "cancel", cli.queue, c)
    assert cli.ok("undiscard", cli.queue, a)[0]["status"] == "dead"


def test_by_a_filter(cli):
    cli.put('{"order": 1}', '{"order": 2}', '{"order": 1}')
    plan = json.loads(cli.run("cancel", cli.queue, "payload.order:1", "--dry-run").stdout)
    assert (plan["kind"], plan["selected"]) == ("cancel", 2)
    terminal = Terminal(cli, "cancel", cli.queue, "payload.order:1", "--why", "duplicate")
    terminal.until(r"2 messages of \S+ match\n")
    terminal.until(r"any message that arrives later is excluded\n")
    terminal.until(r"Cancel 2 messages of \S+\? \[y/N\] ")
    cli.put('{"order": 1}')
    terminal.type("y\n")
    code, text = terminal.end()
    assert code == 0 and "2 discarded" in text and counts(cli)["pending"] == 2
    [job] = jobs(cli, "discards")
    assert (job["kind"], job["why"]) == ("cancel", "duplicate")
    assert "no pending message matches" in cli.fails(4, "cancel", cli.queue, "payload.order:9", "--yes")


def test_what_is_not_said(cli):
    cli.put("a")
    assert "which messages?" in cli.fails(2, "cancel", cli.queue)
    assert "--why because: must be" in cli.fails(2, "cancel", cli.queue, "--all", "--why", "because")
