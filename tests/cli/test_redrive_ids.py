"""nixie redrive with ids instead of a filter."""
import pytest
from deadtools import bury, counts, jobs


def test_ids_are_resent_without_a_job(cli):
    ids = bury(cli, 4)
    cli.ok("redrive", cli.queue, ids[0], ids[1])
    cli.ok("redrive", cli.queue, "-", "--yes", stdin=f"{ids[2]}\n".encode())
    assert [cli.status(i) for i in ids] == ["pending", "pending", "pending", "dead"]
    assert jobs(cli) == []


def test_unknown_id_is_reported(cli):
    [letter] = bury(cli, 1)
    done = cli.run("redrive", cli.queue, 2**40, letter)
    assert done.returncode == 3 and str(2**40) in done.stderr
    assert cli.status(letter) == "pending"


def test_dry_run_sends_nothing(cli):
    [letter] = bury(cli, 1)
    cli.ok("redrive", cli.queue, letter, "--dry-run")
    assert cli.status(letter) == "dead"


def test_letter_returns_from_a_dead_letter_queue(cli):
    dlq = f"{cli.queue}.dead"
    cli.ok("queues", dlq, "--put", "-", stdin=b"{}")
    cli.policy(dead_target={"queue": dlq})
    first, second = bury(cli, 2)
    assert counts(cli)["pending"] == 0
    cli.ok("redrive", cli.queue, first)
    cli.ok("redrive", dlq, second)
    assert counts(cli)["pending"] == 2


@pytest.mark.parametrize("option", ["--to=other", "--rate=5", "--sample=1", "--when-deployed", "--set=payload.a=1", "--fence=1"])
def test_job_option_is_refused_instead_of_ignored(cli, option):
    assert "write ids as id:42" in cli.fails(2, "redrive", cli.queue, 1, option)
