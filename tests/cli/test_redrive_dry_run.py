"""A dry run prints the format that was asked for, and refuses what the real command would refuse."""
import json

import pytest
from deadtools import bury


@pytest.mark.parametrize("command", [["redrive"], ["discard", "--why", "obsolete"]])
def test_a_plan_is_a_table_on_request(cli, command):
    bury(cli, 3)
    plan = json.loads(cli.run(*command, cli.queue, "--all", "--dry-run").stdout)
    table = cli.table(*command, cli.queue, "--all", "--dry-run")
    assert table[0] == f"3 letters of {cli.queue}, all current dead letters" and "--fence" in str(table) and plan["selected"] == 3


def test_other_dry_runs_are_tables_on_request(cli):
    bury(cli, 1)
    [letter] = cli.ok("dead", cli.queue)
    assert [line.split() for line in cli.table("redrive", cli.queue, letter["id"], "--dry-run")][1][0] == str(letter["id"])
    assert cli.table("redrive", "--all-queues", f"queue:{cli.queue}", "--dry-run")[0] == f"1 letter of {cli.queue} matches"


def test_a_dry_run_fails_if_all_matches_would_be_skipped(cli):
    bury(cli, 2)
    cli.ok("queues", cli.queue, "--set", "redrive_limit=0")
    for selection in [cli.queue, "--all"], ["--all-queues", f"queue:{cli.queue}"]:
        dry, real = (cli.run("redrive", *selection, option) for option in ("--dry-run", "--yes"))
        assert dry.returncode == real.returncode == 5 and "all matches would be skipped" in dry.stderr
        assert json.loads(dry.stdout)["skipped"] == 2


def test_a_dry_run_fails_if_no_match_can_be_patched(cli):
    bury(cli, 2)
    for selection in [cli.queue, "--all"], ["--all-queues", f"queue:{cli.queue}"]:
        dry, real = (cli.run("redrive", *selection, "--set", "payload.a=1", option) for option in ("--dry-run", "--yes"))
        assert dry.returncode == real.returncode == 3 and "all matches would be skipped" in dry.stderr
