"""Runs the examples of the README, the tutorial, the delivery reference and the worker guide against an empty server."""
import pathlib
import subprocess
import sys

import pytest

from lib import guides
from lib.machine import output
from lib.server import NIXIE, ROOT, environment, run
from lib.walkthrough import TERMINAL, follow


@pytest.fixture
def server_env(start):
    return {"NIXIE_SERVER": f"http://127.0.0.1:{start(test_clock=False).port}"}


@pytest.mark.parametrize("page", ["README.md", "docs/reference/delivery.md"])
def test_commands_print_the_documented_output(page, server_env, tmp_path):
    follow_with(page, server_env, tmp_path)


def test_the_tutorial_on_a_server_from_init(start, tmp_path):
    home = tmp_path / "nixie-tutorial"
    run("init", home).check_returncode()
    server = start("--config", home / "nixie.conf", data=home / "data", test_clock=False)
    client = {"NIXIE_SERVER": f"http://127.0.0.1:{server.port}", "NIXIE_TOKEN_FILE": str(home / "token")}
    follow_with("docs/guides/tutorial.md", client, tmp_path)


def follow_with(page, server_env, tmp_path):
    build = tmp_path / "build"
    build.mkdir()
    (build / "nixie").symlink_to(pathlib.Path(NIXIE).resolve())
    env = environment({**server_env, **TERMINAL, "PATH": f"{build}:/usr/bin:/bin"})

    follow(page, lambda commands: output("sh", "-ec", commands, cwd=tmp_path, env=env))


def test_example_worker_reports_success_and_failure(server_env):
    source = guides.samples("writing-a-worker.md", "python")[0]
    run("enqueue", "emails", "--lines", stdin=b'{"to": "first"}\nnot JSON\n{"to": "last"}\n', env=server_env).check_returncode()

    with subprocess.Popen(["timeout", "60", sys.executable, "-c", source], env=environment({**server_env, "PYTHONPATH": str(ROOT / "clients/nixie-queue")}),
                          stdout=subprocess.PIPE, text=True) as worker:
        # The request that claims the last message settles the one before it.
        lines = [worker.stdout.readline(), worker.stdout.readline()]
        worker.terminate()

    assert lines == ["sending to first\n", "sending to last\n"]
    assert '"status":"succeeded"' in run("show", 1, env=server_env).stdout
    assert '"id":2,' in run("dead", "emails", "reason:permanent error:JSONDecodeError version:1.0", env=server_env).stdout
