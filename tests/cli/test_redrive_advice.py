"""The advice after a redrive has stopped."""
from deadtools import Worker, bury


def test_a_job_that_awaits_another_version_does_not_advise_resuming(cli):
    bury(cli, 15)
    with Worker(cli, fails=lambda message: True):
        stopped = cli.run("redrive", cli.queue, "--all", "--yes", "--when-deployed", "--quiet-seconds", 1, "-o", "table")
    assert stopped.returncode == 3 and "redrive without --when-deployed" in stopped.stderr
    with Worker(cli):
        assert cli.ok("redrive", cli.queue, "--all", "--yes")[-1]["succeeded"] == 15
