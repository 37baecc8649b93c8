"""Runs the examples of docs/guides/results.md against the page's own worker."""
import contextlib
import subprocess
import sys

import pytest

from lib import runbook
from lib.server import ROOT, environment
from lib.walkthrough import code_blocks

BLOCKS = code_blocks("docs/guides/results.md")
WORKER, PRODUCER = (text for language, text in BLOCKS if language == "python")
REPORT = "/reports/2026-05.pdf"


@pytest.fixture
def env(start):
    return {"NIXIE_SERVER": f"http://127.0.0.1:{start(test_clock=False).port}", "PYTHONPATH": str(ROOT / "clients/nixie-queue")}


@contextlib.contextmanager
def running_worker(env):
    with subprocess.Popen([sys.executable, "-B", "-c", WORKER], env=environment(env)) as worker:
        try:
            yield
        finally:
            worker.kill()


def test_the_commands(env):
    enqueue, outcome, cancel = dict(BLOCKS)["sh"].splitlines()
    assert "discarded" in runbook.run_commands(f"{enqueue}\n{cancel}", env)
    with running_worker(env):
        assert REPORT in runbook.run_commands(f"{enqueue}\n{outcome}", env)


def test_the_library(env):
    with running_worker(env):
        done = subprocess.run([sys.executable, "-B", "-c", PRODUCER], env=environment(env), capture_output=True, text=True, timeout=60)
    assert (done.stdout, done.stderr) == (REPORT + "\n", "")
