"""The real scripts, in a small repository whose layers a, b and c are shell commands that run one at a time."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
import yaml
from testing.inputs import VERSION_PATTERNS
from testing.results import RESULTS

from lib.observe import eventually
from lib.server import ROOT

LAYERS = """
from .steps import COMPILING, Step, build_command, totals
def a(): ...
def b(): ...
def c(): ...
ALL = GATE = [a, b, c]
BY_NAME = {layer.__name__: layer for layer in ALL}
def builds_of(layer):
    return [build_command("sh", "-e", "../build.sh")]
def steps_of(layer):
    script = 'echo $0 >>../ran; . ../$0.sh; echo 1 passed, 0 failed'
    uses = {"inputs": ["docs/one.md"]} if layer is a else {"tests": [f"tests/{layer.__name__}"]}
    return [Step(layer.__name__, {"": totals("sh", "-ec", script, layer.__name__)}, builds_of(layer), load=COMPILING, **uses)]
"""
FILES = f"""
mkdir -p src docs tests/lib tests/b tests/c
touch src/main.c docs/one.md docs/two.md tests/lib/fixture.py tests/c/test_c.py
echo 'PAGE = "two.md"' >tests/b/test_b.py
head -n 3 '{ROOT / RESULTS}' >{RESULTS}
cp '{ROOT}/.gitignore' .
cp '{ROOT}/tests/pytest.ini' tests
git init -q
"""
HANG = "echo $$ >../pid.tmp; mv ../pid.tmp ../pid; exec sleep 120"
SERVER = f"setsid sh -c 'trap \"\" INT TERM; {HANG}' & wait"


class Project:
    def __init__(self, folder):
        self.folder, self.root = folder, folder / "first"
        # Python reuses cached bytecode after an edit that keeps a file's size and falls within the same second.
        self.env = {**os.environ, "XDG_CACHE_HOME": str(folder / "cache"), "PYTHONDONTWRITEBYTECODE": "1"}
        shutil.copytree(ROOT / "scripts", self.root / "scripts")
        (self.root / "scripts/testing/layers.py").write_text(LAYERS)
        self.plant(a="", b="", c="", build="")
        self.shell(FILES)
        self.commit()

    def shell(self, script):
        return subprocess.check_output(["sh", "-ec", script], cwd=self.root, text=True)

    def commit(self):
        self.shell("git add .; git -c user.name=test -c user.email=test@example.com commit -qm change")

    def plant(self, **scripts):
        """Changes what steps do, but not their inputs."""
        for name, script in scripts.items():
            (self.folder / f"{name}.sh").write_text(script)

    def start(self, script, *arguments):
        (self.folder / "ran").write_text("")
        return subprocess.Popen([self.root / "scripts" / script, *arguments], env=self.env, stdout=subprocess.PIPE, text=True,
                                start_new_session=True)

    def ran(self):
        return (self.folder / "ran").read_text().replace("\n", "")

    def check(self, *arguments):
        """Returns the exit status and the sorted steps that ran."""
        process = self.start("release_check", *arguments)
        self.output = process.communicate(timeout=60)[0]
        return process.returncode, "".join(sorted(self.ran()))

    def states(self):
        assert self.check("--status")[1] == ""
        return re.findall(r"^[abc] +(\w+)", self.output, re.MULTILINE)

    def kill(self, number, *command):
        """Signals a run when it hangs. Returns the hanging process."""
        file = self.folder / "pid"
        file.unlink(missing_ok=True)
        with self.start(*command) as process:
            eventually(file.exists)
            os.killpg(process.pid, number)
            assert process.wait(60) == (-number if number == signal.SIGKILL else 128 + number)
        return int(file.read_text())


def has_ended(pid):
    with contextlib.suppress(OSError):
        return not pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
    return True


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGKILL])
def test_a_check_that_was_killed_twice_resumes_without_orphans(project, number):
    project.plant(b=f"trap 'sleep 0.5; exit 1' INT; {SERVER}")  # the next run starts during this cleanup
    server = project.kill(number, "release_check")
    assert project.ran() == "ab"
    project.plant(b=f"test ! -e /proc/{server}", c=SERVER)
    server = project.kill(number, "release_check")
    assert project.ran() == "bc"
    project.plant(c=f"test ! -e /proc/{server}")
    assert project.check() == (0, "c")
    assert project.states() == ["passed"] * 3


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGINT])
@pytest.mark.parametrize("hanging", ["build", "a"])
def test_a_signal_ends_the_commands_of_scripts_test(project, number, hanging):
    project.plant(**{hanging: HANG})
    assert has_ended(project.kill(number, "test", "a"))


def test_a_failure_is_red_and_a_later_pass_is_flaky(project):
    project.plant(b="echo planted; false")
    assert project.check() == (1, "abc")
    assert project.check("--status") == (1, "")
    assert project.states() == ["passed", "failed", "passed"]
    assert project.check() == (1, "b")
    project.plant(b="")
    assert project.check() == (0, "b")
    assert project.states() == ["passed", "flaky", "passed"]
    assert pathlib.Path(re.search(r"/\S+", project.output)[0], "b.log").read_text() == "planted\n"


def test_the_cost_of_an_edit_includes_failed_runs(project):
    with (project.root / RESULTS).open("a") as results:
        results.write("a\tabc\tpassed\t0\t700\t600\nb\tabc\tfailed\t1\t200\t120\n")
    assert project.check("--cost", "src/main.c") == (0, "")
    assert [" ".join(line.split()) for line in project.output.splitlines()] == [
        "a 10.0", "b 2.0 (failed)", "c 0.0 (never run)", "3 steps: at least 12 minutes of processor time"]
    project.check("c")
    project.check("--cost", "src/main.c")
    assert project.output.splitlines()[-1] == "3 steps: 12 minutes of processor time"
    assert project.check("--cost", RESULTS) == (2, "")


def test_the_version_number_is_no_input(project):
    for file in [*VERSION_PATTERNS, "debian/control"]:
        (project.root / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, project.root / file)
    (project.root / "scripts/testing/layers.py").write_text(LAYERS.replace('["docs/one.md"]', '["*"]'))
    project.commit()
    assert project.check() == (0, "abc")
    project.shell("scripts/version 12.34.5")
    assert set(project.shell("git diff --name-only").split()) == {*VERSION_PATTERNS, RESULTS}
    assert project.check() == (0, "")
    project.commit()
    assert project.check() == (0, "")
    for change, rerun in [("echo >>meson.build", "abc"), ("sed -i 's/Release 12.34.5./& More./' debian/changelog", "a")]:
        project.shell(change)
        assert project.check() == (0, rerun), change


def test_each_step_has_one_line(project):
    project.plant(a="python3 -c 'import time\nwhile time.process_time() < 1: pass'", b="false")
    project.check()
    project.check()
    header, a, b, c = (line.split("\t") for line in (project.root / RESULTS).read_text().splitlines()[2:])
    assert header == ["step", "inputs", "result", "failures", "seconds", "cpu_seconds"]
    assert [[row[0], *row[2:4]] for row in (a, b, c)] == [["a", "passed", "0"], ["b", "failed", "2"], ["c", "passed", "0"]]
    assert int(a[4]) >= 1 and int(a[5]) >= 1
    assert project.shell("git status --porcelain") == f" M {RESULTS}\n"


def test_after_a_fix_the_failure_runs_first_and_is_not_flaky(project):
    project.plant(c="test -s src/main.c")
    assert project.check() == (1, "abc")
    project.shell("echo fix >src/main.c")
    assert project.check() == (0, "abc") and project.ran()[0] == "c"
    assert project.states() == ["passed"] * 3


def test_a_failed_build_is_red(project):
    project.plant(build="false")
    assert project.check() == (1, "")


def test_a_clone_with_an_empty_cache_skips_the_committed_passes(project):
    project.shell("echo edit >src/main.c; touch src/new; chmod +x src/new; ln -s new src/link")
    assert project.check("a", "b") == (0, "ab")
    project.commit()
    project.shell("git clone -q --depth 1 file://$PWD ../second; rm -r ../cache")
    project.root = project.folder / "second"
    assert project.check("--status") == (3, "")
    assert project.check() == (0, "c")
    assert project.check("--status") == (0, "")


def test_a_change_reruns_the_steps_that_use_it(project):
    assert project.check() == (0, "abc")
    for change, rerun in [("echo edit >src/main.c", "abc"), ("chmod +x src/main.c", "abc"), ("touch src/new.c", "abc"),
                          ("touch meson.build", "abc"), ("echo >tests/lib/fixture.py", "bc"), ("echo >>tests/b/test_b.py", "b"),
                          ("touch tests/c/test_new.py", "c"), ("echo >docs/one.md", "a"), ("echo >docs/two.md", "b"),
                          ("rm docs/two.md", "b"), ("touch docs/three.md", ""), ("echo >>scripts/testing/layers.py", ""),
                          ("touch src/FORMAT.md", ""),
                          ("sed -i 's/echo 1 passed/echo 2 passed/' scripts/testing/layers.py", "abc")]:
        project.shell(change)
        assert project.check() == (0, rerun), change


def test_a_step_reads_its_inputs_and_shares_the_builds(project):
    project.plant(build="mkdir -p build; echo built >>build/program",
                  a="cat src/main.c docs/one.md build/program; touch build/download",
                  b="cat docs/two.md tests/lib/fixture.py build/download")
    assert project.check() == (0, "abc")
    assert (project.root / "build/program").read_text() == "built\n"


@pytest.mark.parametrize("command", ["cat docs/two.md", "cat docs/*.md", "cat tests/c/test_c.py", "cat new.txt",
                                     "python3 -c 'import pathlib; [page.read_text() for page in pathlib.Path().rglob(\"*.md\")]'"])
def test_a_step_that_reads_an_undeclared_file_fails(project, command):
    project.shell(f"touch new.txt; {command}")
    project.plant(a=command)
    assert project.check("a") == (1, "a")
    assert "No such device or address" in project.output


@pytest.mark.parametrize(("file", "ran", "states"), [("src/main.c", "ab", ["passed", "pending", "pending"]),
                                                     ("docs/two.md", "abc", ["passed", "pending", "passed"]),
                                                     ("src/new.c", "ab", ["passed", "pending", "pending"])])
def test_a_result_is_dropped_if_its_inputs_changed_meanwhile(project, file, ran, states):
    project.plant(b=f"echo edit >{file}")
    assert project.check() == (3, ran)
    project.shell("git checkout -q src docs; git clean -qf src")
    assert project.states() == states


def test_advancing_the_analyzed_commit_repeats_no_step(project):
    (project.root / "scripts/lint").write_text('#!/bin/sh -e\ntest "$1" = --quick; . ../lint.sh\n')
    project.commit()
    assert project.check() == (0, "abc")
    head = project.shell("git rev-parse HEAD").strip()
    for lint, change, status in [("false", ":", 1), ("", "touch new.c", 1), ("", "rm new.c", 0)]:
        project.plant(lint=lint)
        project.shell(change)
        assert project.check("--analyze") == (status, "")
        assert (f"analyzed_commit\t{head}\n" in (project.root / RESULTS).read_text()) == (status == 0)
    assert project.check() == (0, "")


def test_publishing_waits_for_a_complete_table():
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
    assert "results" in jobs["publish"]["needs"] and jobs["results"]["steps"][-1] == {"run": "scripts/release_check --status"}


def test_the_time_limit_leaves_steps_pending(project):
    project.plant(a=HANG)
    assert project.check("--minutes", "0.01")[0] == 3
    assert project.states() == ["pending"] * 3


def test_the_environment_cannot_select_other_tests_or_allow_skips(project):
    project.env |= {"CI": "", "PEER": "rabbitmq", "CRASH_SEED": "5", "PYTEST_ADDOPTS": "-k one"}
    project.plant(a='test "$CI$PEER$CRASH_SEED$PYTEST_ADDOPTS" = 1')
    assert project.check() == (0, "abc")
