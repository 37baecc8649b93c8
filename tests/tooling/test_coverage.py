"""The steps of the release check run every test once, and depend on the files that they use."""
import collections
import concurrent.futures
import fnmatch
import os
import pathlib
import subprocess
import tempfile

import pytest
from testing import inputs, layers, runner, steps

from lib.server import ROOT

STEPS = [step for layer in layers.ALL for step in layers.steps_of(layer)]
WHOLE_TREE = ["docs", "lint sources", "tooling"]
PACKAGING = ["package *", "dist *", "other_systems"]


def commands_of(selected):
    return [command for layer in selected for step in layer() for command in step.commands.values()]


def collect(step, undeclared=()):
    """Runs as in the check. pytest fails if a command selects no test."""
    command = steps.build_command("env", "PYTHONHASHSEED=0", *step.commands[""].arguments, "--collect-only")
    with tempfile.TemporaryDirectory() as folder, open(__file__) as lock:
        result = runner.Runner(lock.fileno()).run(steps.single("tests", command), pathlib.Path(folder), undeclared)
        output = pathlib.Path(folder, "tests.log").read_text()
    assert not result.failed, (step.name, output[-3000:])
    return output.partition("\n\n")[0].splitlines()


@pytest.fixture(scope="module")
def project():
    return inputs.Project(inputs.file_versions())


def test_each_python_test_is_in_one_step_that_can_import_it(project):
    selected = [step for step in STEPS if step.tests]
    by_program = collections.defaultdict(collections.Counter)
    folders = sorted({file.split("/")[1] for file in layers.paths("tests/**/test_*.py")})
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for step, tests in zip(selected, pool.map(collect, selected, map(project.undeclared, selected)), strict=True):
            by_program[step.commands[""].nixie].update(tests)
        existing = set().union(*pool.map(collect, (steps.pytest(f"tests/{folder}")[0] for folder in folders)))
    assert existing and existing ^ set(by_program["build/nixie"]) == set()
    assert [test for counts in by_program.values() for test, count in counts.items() if count > 1] == []


@pytest.mark.parametrize(("file", "patterns"), [
    ("src/app/main.c", ["*"]),
    ("src/health/README.md", ["site", *PACKAGING]),
    ("tests/incidents/scenarios.py", ["drills *", "site"]),
    ("tests/fleet/test_sample.py", ["fleet *"]),
    ("tests/sources/outages/test_outages.py", ["sources outages"]),
    ("docs/operations/security.md", ["api", "asan api *", "desk *", "site", *PACKAGING]),
    ("scripts/testing/layers.py", ["site", "lint *", *PACKAGING]),
])
def test_a_file_is_an_input_of_its_own_steps(project, file, patterns):
    expected = {step.name for step in STEPS if any(fnmatch.fnmatch(step.name, pattern) for pattern in [*patterns, *WHOLE_TREE])}
    assert {step.name for step in STEPS if file in project.inputs(step)} == expected


@pytest.mark.parametrize(("name", "file"), [
    ("api", "tests/release/checkpoints.py"), ("desk 1/2", "docs/operations/security.md"), ("release upgrade", "scripts/released"),
    ("api", "docs/protocols/http-api/queues.md"),
], ids=["import", "string", "joined strings", "folder"])
def test_a_test_declares_a_file_by_naming_it(project, name, file):
    [step] = [step for step in STEPS if step.name == name]
    assert file in project.inputs(step) and not step.inputs


def test_a_shared_fixture_is_an_input_of_every_python_step(project):
    assert all("tests/lib/server.py" in project.inputs(step) for step in STEPS if step.tests)


def test_a_test_program_is_compiled_from_the_inputs_of_its_steps(project):
    """A build may read any file, so the check cannot find these omissions."""
    def sources(program):
        targets = subprocess.check_output(["ninja", "-t", "inputs", program], cwd=ROOT / "build", text=True).split()
        objects = [target for target in targets if target.endswith(".o")]
        headers = subprocess.check_output(["ninja", "-t", "deps", *objects], cwd=ROOT / "build", text=True).split()
        return {os.path.normpath(f"build/{file}") for file in targets + headers} & project.versions.keys()

    for layer, program in (layers.unit, "tests/unit/unit"), (layers.seeds, "tests/sim/sim"), (layers.contract, "nixie"):
        [step] = layer()
        assert (files := sources(program)) and files - project.inputs(step) == set()


def test_each_unit_suite_is_in_one_step():
    suites = [command.arguments[-1] for command in commands_of([layers.unit, layers.slow_unit])]
    assert sorted(f"test_{name}.c" for name in suites) == sorted(path.name for path in ROOT.glob("tests/unit/**/test_*.c"))


def test_the_named_files_exist():
    named = {argument for command in commands_of(layers.BY_NAME.values()) for argument in command.arguments
             if argument.startswith(("tests/", "scripts/"))}
    slow = {option.replace("--deselect=", "tests/").partition("::")[0] for option in layers.without_slow()}
    assert [path for path in named | slow if not (ROOT / path).exists()] == []


def test_the_simulators_have_fixed_seeds():
    commands = commands_of(layers.ALL)
    assert commands == commands_of(layers.ALL)
    assert {bool({"--seed", "--fixed"} & set(command.arguments)) for command in commands if "/sim/" in command.arguments[0]} == {True}
