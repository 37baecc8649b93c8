"""nixie redrive exits with 0 only if every letter has proof."""
import pytest
from clitools import Cli
from deadtools import Worker, bury, jobs


class Forwarder(Worker):
    """Publishes each message to another queue, and then acknowledges it."""

    def __init__(self, cli, target):
        self.target = target
        super().__init__(cli)

    def outcome(self, message):
        self.target.put(message["payload"])
        return {"action": "succeed"}


@pytest.fixture
def target(cli):
    other = Cli(cli.url, cli.tmp)
    other.policy()
    bury(cli, 12, lambda n: f"order {n}")
    return other


def redrive(cli, target, *options):
    with Forwarder(cli, target):
        return cli.run("redrive", cli.queue, "--all", "--yes", "-o", "table", *options)


def test_letters_in_an_undeclared_queue_have_no_proof(cli, target):
    done = redrive(cli, target)
    assert done.returncode == 3
    assert f"No proof for 12 letters: their consumer published them to the queue {target.queue}; declare error_queue=true" in done.stdout


def test_a_sample_in_an_undeclared_queue_holds_the_job(cli, target):
    done = redrive(cli, target, "--sample", "3")
    job, = jobs(cli)
    assert (done.returncode, job["state"], job["unverified"], job["remaining"]) == (3, "stopped", 3, 9)
    assert target.queue in job["stop_reason"] and "role=work" in done.stdout and f"nixie jobs {job['id']} --resume" in done.stderr
    with Forwarder(cli, target):
        assert cli.table("jobs", str(job["id"]), "--resume", "--watch", code=3)[-1].startswith("No proof for 12 letters")


@pytest.mark.parametrize("policy, status, counts", [({"role": "work"}, 0, (12, 0)), ({"error_queue": True}, 3, (0, 12))], ids=str)
def test_a_declaration_decides_the_outcome(cli, target, policy, status, counts):
    target.policy(**policy)
    done = redrive(cli, target, "--stop-if", "never")
    job, = jobs(cli)
    assert (done.returncode, (job["succeeded"], job["died_again"])) == (status, counts) and "unverified" not in job


def test_without_evidence_asks_only_for_the_send(cli, target):
    done = redrive(cli, target, "--sample", "3", "--without-evidence")
    assert (done.returncode, jobs(cli)[0]["unverified"]) == (0, 12) and "No proof" not in done.stdout


@pytest.mark.parametrize("others", [0, 2])
def test_the_original_of_an_edited_letter_is_no_failure(cli, others):
    original, *_ = bury(cli, 1 + others, '{"n": 1}')
    cli.ok("edit", cli.queue, str(original), "--set", "payload.n=2", "--yes")
    with Worker(cli):
        done = cli.run("redrive", cli.queue, "--all", "--yes")
    assert done.returncode == 0 and "1 replaced by an edited copy" in done.stderr
