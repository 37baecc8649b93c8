"""The server forgets its workers when it restarts, and does not claim that there were none."""
from deadtools import bury


def test_statements_about_missing_workers_mention_the_restart(own_server):
    cli = own_server.cli
    bury(cli, 1)
    own_server.restart()
    assert "unless before a restart" in cli.run("workers", cli.queue).stderr
    [plan] = cli.ok("redrive", cli.queue, "--all", "--dry-run")
    [warning] = plan["warnings"]
    assert warning["code"] == "no_worker" and "unless before a restart" in warning["message"]
