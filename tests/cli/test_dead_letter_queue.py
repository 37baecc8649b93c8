"""nixie on a dead-letter queue: what lies there is found, explained and sent back."""
import pytest
from clitools import Cli, wait_until
from deadtools import bury


@pytest.fixture
def dead(cli):
    """The queue that the other one sends its dead letters to."""
    there = Cli(cli.url, cli.tmp, cli.env)
    there.policy()
    cli.policy(dead_target={"queue": there.queue})
    return there


def test_from_the_cause_to_the_way_back(cli, dead):
    late, refused = bury(cli, 2), bury(cli, 1, error="Refused")
    rows = dead.table("groups", dead.queue)
    assert [row.split()[0] for row in rows] == ["COUNT", "1", "2"] and "Timeout: no answer for <n>" in rows[2]
    assert [m["id"] for m in dead.ok("dead", dead.queue, "error:Timeout", "--oldest")] == late
    [plan] = dead.ok("redrive", dead.queue, "error:Timeout", "--dry-run")
    assert (plan["remaining"], plan["home"]) == (2, True)
    dead.ok("redrive", dead.queue, "error:Timeout", "--yes", "--no-wait")
    wait_until(lambda: [cli.api("GET", f"/messages/{id}").status_code for id in late] == [200, 200])
    [letter] = dead.ok("discard", dead.queue, refused[0], "--why", "obsolete")
    assert letter["status"] == "discarded" and dead.ok("dead", dead.queue) == []


def test_the_source_queue_shows_and_edits_a_moved_letter(cli, dead):
    [number] = bury(cli, 1)
    assert [(m["id"], m["queue"]) for m in cli.ok("dead", cli.queue)] == [(number, dead.queue)]
    assert f"{cli.queue} (in {dead.queue})" in cli.table("groups", cli.queue)[1]
    [copy] = cli.ok("edit", cli.queue, number, "--set", "header.fixed=1", "--yes")
    assert (copy["queue"], copy["parent_id"]) == (cli.queue, number)
