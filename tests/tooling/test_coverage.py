"""The steps of the release check run every test once."""
import collections
import concurrent.futures
import os
import subprocess

from testing import layers, steps

from lib.server import ROOT


def commands_of(selected):
    return [command for layer in selected for step in layer() for command in step.commands.values()]


def collect(command):
    """pytest fails if a command selects no test."""
    done = subprocess.run([*command.arguments, "--collect-only"], cwd=ROOT, env={**os.environ, "PYTHONHASHSEED": "0"},
                          capture_output=True, text=True)
    assert done.returncode == 0, (command.arguments, done.stdout[-3000:], done.stderr)
    return done.stdout.partition("\n\n")[0].splitlines()


def test_each_python_test_is_in_one_step():
    commands = [command for command in commands_of(layers.ALL) if command.count is steps.count_pytest]
    by_program = collections.defaultdict(collections.Counter)
    folders = sorted({file.split("/")[1] for file in layers.paths("tests/**/test_*.py")})
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for command, tests in zip(commands, pool.map(collect, commands), strict=True):
            by_program[command.nixie].update(tests)
        existing = set().union(*pool.map(collect, (steps.pytest(f"tests/{folder}")[0].commands[""] for folder in folders)))
    assert existing and existing ^ set(by_program["build/nixie"]) == set()
    assert [test for counts in by_program.values() for test, count in counts.items() if count > 1] == []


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
