"""Between the question and the answer time goes on: what was shown is what the answer is for."""
import json

import pytest

from deadtools import Terminal, bury, counts


@pytest.mark.parametrize("act", ["redrive", "discard", "purge"])
def test_letters_that_die_before_the_answer_stay(cli, act):
    bury(cli, 3)
    args = {"redrive": ["--all"], "discard": ["--all", "--why", "test"], "purge": ["--reason", "test"]}[act]
    terminal = Terminal(cli, act, cli.queue, *args, *(["--no-wait"] if act == "redrive" else []))
    terminal.until(r"3 (dead )?letters of")
    terminal.until(r"(\[y/N\]|to confirm:) $")
    bury(cli, 2)
    terminal.type("y\n" if act != "purge" else f"{cli.queue}\n")
    assert terminal.end()[0] == 0
    assert counts(cli)["dead"] == 2


def test_a_queue_that_got_more_before_the_answer_stays(cli):
    cli.put("a", "b")
    terminal = Terminal(cli, "queues", cli.queue, "--delete", "--discard")
    terminal.until(r"2 pending.*\n.*to confirm: $")
    cli.put("c")
    terminal.type(f"{cli.queue}\n")
    code, text = terminal.end()
    assert code == 5 and "messages have arrived" in text and counts(cli)["pending"] == 3


def test_a_script_confirms_what_it_has_seen(cli):
    bury(cli, 2)
    plan = json.loads(cli.run("redrive", cli.queue, "age:<1h", "--dry-run").stdout)
    bury(cli, 1)
    [job] = cli.ok("discard", cli.queue, "--filter", "age:<1h", "--why", "test", "--yes", "-q", "--fence", plan["fence"],
                   "--ages-from-ms", plan["ages_from_ms"])
    assert (job["discarded"], job["ages_from_ms"]) == (2, plan["ages_from_ms"]) and counts(cli)["dead"] == 1
    done = cli.run("purge", cli.queue, "--reason", "test", "--confirm", cli.queue, "--fence", plan["fence"])
    assert done.returncode == 4 and counts(cli)["dead"] == 1
