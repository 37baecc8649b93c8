"""Programs written against a release go on working.

What the project's tests asked of the release is still asked: each test that reads otherwise today is run as it was, with today's
helpers around it (a new member in a reply is no break). Tests that did not change run anyway, in their own folder. CORRECTED names those whose
expectation was a wrong result, each with the right one. Messages that were only reworded are updated in the old source from REWORDED.

And the released client works with today's server."""
import os
import re
import shutil
import subprocess
import sys

import pytest

from lib.server import NIXIE, ROOT

from .changes import changed_tests
from .conftest import releases_since

SUITES = ["tests/api", "tests/cli", "tests/amqp", "tests/sqs", "tests/crash", "tests/pubsub", "tests/servicebus", "tests/matrix"]
CORRECTED = ROOT / "tests/release/corrected.txt"
REWORDED = ROOT / "tests/release/reworded.tsv"
CLIENT = ["test_golden_path.py", "test_redrive.py", "test_work.py"]  # what a person does at night, and what runs all day


def corrected(commit):
    """Node ids (a test that takes parameters: all of them) in the section of that release, each with the reason."""
    section = CORRECTED.read_text().split(f"\n[{commit}]\n")[1].split("\n[")[0]
    lines = [line for line in section.splitlines() if line and not line.startswith("#")]
    return dict(re.fullmatch(r"(\S+)\s+(\S.*)", line).groups() for line in lines)


def reworded(path, programs):
    """Returns the source of a released test file, quoting the current messages of the given programs."""
    source = path.read_text()
    rows = [line.split("\t") for line in REWORDED.read_text().splitlines() if not line.startswith("#")]
    for program, old, new in sorted(rows, key=lambda row: -len(row[1])):
        if program in programs:
            source = source.replace(old, new)
    return source


@pytest.fixture(scope="module")
def changed(release):
    """Test files of the release that read otherwise today, or are gone."""
    names = subprocess.run(["git", "diff", "--name-only", "--diff-filter=MD", release.name, "--", *SUITES], cwd=ROOT, check=True,
                           stdout=subprocess.PIPE, text=True).stdout.split()
    return [name for name in names if os.path.basename(name).startswith("test_")]


@pytest.fixture
def tree(release, tmp_path):
    """Today's tree, whose test files are the project's own to replace, with the pages that the release's users have read."""
    for entry in ROOT.iterdir():
        if entry.name not in ("tests", "docs", ".git"):
            (tmp_path / entry.name).symlink_to(entry)
    (tmp_path / "docs").symlink_to(release / "docs")
    shutil.copytree(ROOT / "tests", tmp_path / "tests", ignore=shutil.ignore_patterns("fuzz", "sim", "unit", "node_modules", "__pycache__"))
    return tmp_path


def run(tree, files, nixie):
    """The tests that failed, and all that was said. Old tests can't be taught to wait longer on a busy machine: what fails among
    others is tried once more by itself."""
    failed, output = run_once(tree, files, nixie, "-n", "4")
    return run_once(tree, sorted(set(failed)), nixie) if failed else (failed, output)


def run_once(tree, files, nixie, *options):
    command = [sys.executable, "-m", "pytest", "-q", *options, "-p", "no:cacheprovider", "--tb=short", *files]
    done = subprocess.run(command, cwd=tree, env={**os.environ, "NIXIE": str(nixie), "PYTHONDONTWRITEBYTECODE": "1"},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert re.search(r"^\d+ (passed|failed).* in [\d.]+s", done.stdout, re.MULTILINE), done.stdout[-4000:]
    return re.findall(r"^(?:FAILED|ERROR) ([^\s\[]+)", done.stdout, re.MULTILINE), done.stdout


def test_what_was_asked_of_a_release_holds(release, changed, tree):
    reasons = {node for commit in releases_since(release.name) for node in corrected(commit)}
    for node in corrected(release.name):
        file, _, function = node.partition("::")
        assert re.search(rf"^def {function}\(", (release / file).read_text(), re.MULTILINE), f"{CORRECTED.name}: no such test: {node}"
    nodes = []
    for name in changed:
        today = tree / name
        source = reworded(release / name, {"client", "server"})
        # A moved page is no change. The source that runs keeps the old address, because it reads the released manual.
        with_moved_pages = reworded(release / name, {"client", "server", "manual"})
        tests = changed_tests(with_moved_pages, today.read_text() if today.exists() else "")
        nodes += [f"{name}::{test}" for test in tests if f"{name}::{test}" not in reasons]
        today.write_text(source)
    if not nodes:
        pytest.skip("no test has changed since")
    failed, output = run(tree, nodes, NIXIE)
    assert failed == [], output[-20000:]


def test_the_released_client_works_with_this_server(release, tree):
    program = tree / "nixie"
    program.write_text(f'#!/bin/sh\ncase $1 in serve | log) exec "{NIXIE}" "$@" ;; esac\nexec "{release}/build/nixie" "$@"\n')
    program.chmod(0o755)
    files = [f"tests/cli/{name}" for name in CLIENT]
    for name in files:
        (tree / name).write_text(reworded(release / name, {"server"}))
    failed, output = run(tree, files, program)
    assert failed == [], output[-20000:]
