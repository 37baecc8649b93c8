"""Runs the examples of the README, the tutorial, the concepts page and the worker guide against an empty server."""
import pathlib
import re
import subprocess
import sys

import pytest

from lib.server import NIXIE, ROOT, environment, run

# Output that differs between runs: timestamps, ages, durations and the default worker name (host:pid).
VOLATILE = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ|\S+ ago|\bnow\b|\b[\d.]+m?s\b|\S+:\d+(?= )")


def code_blocks(page):
    """Returns the language and text of each fenced block."""
    return re.findall(r"^```(\w*)\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def normalize(output):
    return "".join(" ".join(VOLATILE.sub("*", line).split()) + "\n" for line in output.splitlines())


@pytest.fixture
def server_env(start):
    return {"NIXIE_SERVER": f"http://127.0.0.1:{start(test_clock=False).port}"}


@pytest.mark.parametrize("page", ["README.md", "docs/guides/tutorial.md", "docs/guides/concepts.md"])
def test_commands_print_the_documented_output(page, server_env, tmp_path):
    """Each `sh` block must succeed, and its output must contain the `text` block that follows it."""
    build = tmp_path / "build"
    build.mkdir()
    (build / "nixie").symlink_to(pathlib.Path(NIXIE).resolve())
    env = environment({**server_env, "PATH": f"{build}:/usr/bin:/bin", "NIXIE_OUTPUT": "table", "COLUMNS": "250", "TZ": "UTC"})
    blocks = code_blocks(page)
    assert {language for language, _ in blocks} == {"sh", "text"}

    for language, text in blocks:
        if language == "sh":
            result = subprocess.run(["sh", "-ec", text], cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                    stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
            assert result.returncode == 0, text + result.stdout
        else:
            assert normalize(text) in normalize(result.stdout), result.stdout


def test_example_worker_reports_success_and_failure(server_env):
    source = dict(code_blocks("docs/workers/writing-a-worker.md"))["python"]
    run("enqueue", "emails", "--lines", stdin=b'{"to": "first"}\nnot JSON\n{"to": "last"}\n', env=server_env).check_returncode()

    with subprocess.Popen(["timeout", "60", sys.executable, "-c", source], env=environment({**server_env, "PYTHONPATH": str(ROOT / "clients/python")}),
                          stdout=subprocess.PIPE, text=True) as worker:
        # The request that claims the last message settles the one before it.
        lines = [worker.stdout.readline(), worker.stdout.readline()]
        worker.terminate()

    assert lines == ["sending to first\n", "sending to last\n"]
    assert '"status":"succeeded"' in run("show", 1, env=server_env).stdout
    assert '"id":2,' in run("dead", "emails", "reason:permanent error:JSONDecodeError version:1.0", env=server_env).stdout
