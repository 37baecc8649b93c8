"""The real scripts, in a small repository whose layers a, b and c are shell commands."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from lib.observe import eventually
from lib.server import ROOT

LAYERS = """
from .steps import Step, build_command, totals
def a(): ...
def b(): ...
def c(): ...
ALL = GATE = [a, b, c]
BY_NAME = {layer.__name__: layer for layer in ALL}
def builds_of(layer):
    return [build_command("sh", "-e", "../build.sh")]
def steps_of(layer):
    script = 'echo $0 >>../ran; . ../$0.sh; echo 1 passed, 0 failed'
    return [Step(layer.__name__, {"": totals("sh", "-ec", script, layer.__name__)}, builds_of(layer))]
"""
HANG = "echo $$ >../pid.tmp; mv ../pid.tmp ../pid; exec sleep 120"
SERVER = f"setsid sh -c 'trap \"\" INT TERM; {HANG}' & wait"


class Project:
    def __init__(self, folder):
        self.folder, self.root = folder, folder / "first"
        self.env = {**os.environ, "XDG_CACHE_HOME": str(folder / "cache")}
        shutil.copytree(ROOT / "scripts", self.root / "scripts")
        (self.root / "scripts/testing/layers.py").write_text(LAYERS)
        self.plant(a="", b="", c="", build="")
        self.shell("mkdir docs; touch main.c docs/one.md docs/two.md; echo __pycache__ >.gitignore; git init -q")
        self.commit()

    def shell(self, script):
        subprocess.run(["sh", "-ec", script], cwd=self.root, check=True)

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
        """Returns the exit status and the steps that ran."""
        process = self.start("release_check", *arguments)
        self.output = process.communicate(timeout=60)[0]
        return process.returncode, self.ran()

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
    assert project.check() == (1, "b")
    project.plant(b="")
    assert project.check() == (0, "b")
    assert project.states() == ["passed", "flaky", "passed"]
    assert pathlib.Path(re.search(r"/\S+", project.output)[0], "b.log").read_text() == "planted\n"


def test_after_a_fix_the_failure_runs_first_and_is_not_flaky(project):
    project.plant(c="test -s main.c")
    assert project.check() == (1, "abc")
    project.shell("echo fix >main.c")
    assert project.check() == (0, "cab")
    assert project.states() == ["passed"] * 3


def test_a_failed_build_is_red(project):
    project.plant(build="false")
    assert project.check() == (1, "")


def test_results_hold_after_a_commit_and_in_another_clone(project):
    project.shell("echo edit >main.c; touch new; chmod +x new; ln -s new link")
    assert project.check("a", "b") == (0, "ab")
    project.commit()
    project.shell("git clone -q . ../second")
    project.root = project.folder / "second"
    assert project.check() == (0, "c")


def test_a_change_reruns_the_steps_that_it_can_affect(project):
    project.plant(b="cat docs/one.md", c="ls docs")
    assert project.check() == (0, "abc")
    for change, rerun in [("echo edit >docs/one.md", "b"), ("echo edit >docs/two.md", ""), ("git checkout -q docs", ""),
                          ("touch docs/three.md", "bc"), ("rm docs/two.md", "abc"), ("chmod +x main.c", "abc"), ("touch new.c", "abc")]:
        project.shell(change)
        assert project.check() == (0, rerun), change


@pytest.mark.parametrize(("file", "ran"), [("main.c", "ab"), ("docs/one.md", "abc")])
def test_a_result_is_dropped_if_its_inputs_changed_meanwhile(project, file, ran):
    project.plant(b=f"echo edit >{file}")
    assert project.check() == (3, ran)
    project.shell("git checkout -q .")
    assert project.states()[:2] == ["passed", "pending"]


def test_the_time_limit_leaves_steps_pending(project):
    project.plant(a=HANG)
    assert project.check("--minutes", "0.01")[0] == 3
    assert project.states() == ["pending"] * 3


def test_the_environment_cannot_select_other_tests_or_allow_skips(project):
    project.env |= {"CI": "", "PEER": "rabbitmq", "CRASH_SEED": "5", "PYTEST_ADDOPTS": "-k one"}
    project.plant(a='test "$CI$PEER$CRASH_SEED$PYTEST_ADDOPTS" = 1')
    assert project.check() == (0, "abc")
