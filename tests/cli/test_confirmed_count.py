"""The number in a confirmation prompt is the number of messages affected."""
import json

from deadtools import Terminal, bury, counts, jobs


def test_the_prompt_and_the_list_include_matches_beyond_the_first_pages(cli):
    bury(cli, 5300, payload=lambda i: json.dumps({"wanted": int(i < 3 or i >= 5290)}))
    assert len(cli.run("dead", cli.queue, "payload.wanted:1").stdout.splitlines()) == 13
    terminal = Terminal(cli, "discard", cli.queue, "payload.wanted:1", "--why", "test")
    terminal.until(r"Discard 13 letters of \S+\? \[y/N\] ")
    terminal.type("y\n")
    assert terminal.end()[0] == 0 and counts(cli)["dead"] == 5287


def test_nothing_is_purged_if_more_letters_match_after_the_prompt(cli):
    bury(cli, 2)
    cli.ok("redrive", cli.queue, "--all", "--sample", "1", "--yes", "--no-wait")  # sends one letter and holds the other
    cli.api("POST", "/claim", {"wait_seconds": 20, "lease_seconds": 600})
    bury(cli, 2)
    terminal = Terminal(cli, "purge", cli.queue, "--reason", "test")
    terminal.until("Type the queue's name")
    assert "2 dead letters" in terminal.text
    cli.ok("jobs", str(jobs(cli)[0]["id"]), "--cancel")
    terminal.type(f"{cli.queue}\n")
    code, text = terminal.end()
    assert code != 0 and "only 2 were confirmed" in text and counts(cli)["dead"] == 3
