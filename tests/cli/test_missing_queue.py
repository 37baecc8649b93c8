"""A command that needs a queue which does not exist yet names the command that creates it."""
import os
import pathlib
import subprocess

import pytest
from deadtools import bury

from lib.server import NIXIE, environment, run


def paste_and_repeat(cli, *args):
    """The pasted command gets the server only from its own options."""
    refusal = run("--server", cli.url, *args)
    assert refusal.returncode == 4
    command = refusal.stderr.splitlines()[-1].split("run: ")[1]
    path = f"{pathlib.Path(NIXIE).parent}:{os.environ['PATH']}"
    assert f"--server {cli.url}" in command
    subprocess.run(["bash", "-c", command], env=environment({"PATH": path}), cwd=cli.tmp, check=True, timeout=30)
    return cli.ok(*args)


@pytest.mark.parametrize("name", ["new", "Ann's $HOME; \"mail\" \\ *", "-new", "two\nlines"])
def test_set(own_server, name):
    [queue] = paste_and_repeat(own_server.cli, "queues", "--set", "max_retries=7", "--set", "ttl_seconds=null", "--", name)
    assert (queue["queue"], queue["policy"]["max_retries"]) == (name, 7)


def test_pause(own_server):
    [queue] = paste_and_repeat(own_server.cli, "pause", "new")
    assert queue["queue"] == "new"


def test_the_destination_of_a_redrive(own_server):
    cli = own_server.cli
    bury(cli, 1)
    paste_and_repeat(cli, "redrive", cli.queue, "--all", "--dry-run", "--to", "quarantine")
    assert "to create" not in cli.fails(4, "redrive", "nothing like it", "--all", "--dry-run", "--to", "quarantine")
