import contextlib
import functools
import itertools
import json
import os
import pathlib
import subprocess

import pytest

from lib import libraries, sdk
from lib.observe import eventually

PROGRAMS = pathlib.Path(__file__).resolve().parent / "programs"
COMMANDS = {
    "python": functools.partial(libraries.python, PROGRAMS / "program.py"),
    "typescript": functools.partial(libraries.typescript, PROGRAMS / "program.mjs"),
    "go": functools.partial(libraries.go, PROGRAMS / "go"),
    "java": functools.partial(libraries.java, PROGRAMS / "java/Program.java"),
}
PATIENCE = 120  # seconds; a busy machine must not look like a silent node


class Program(sdk.Worker):
    """A running program of README.md. `output` is its log."""

    def __init__(self, process, folder):
        super().__init__(process, folder / "log")
        self.folder, self.calls = folder, 0

    def lines(self):
        return [json.loads(line) for line in (self.folder / "lines").read_bytes().split(b"\n")[:-1]]

    def events(self, kind="start"):
        return [line for line in self.lines() if line.get("event") == kind]

    def wait_for(self, condition):
        """Fails if the program exits before the condition holds."""
        self.until(condition, lambda: str(self.lines())[-1000:], PATIENCE)

    def send(self, call, **members):
        self.calls += 1
        self.process.stdin.write(json.dumps({"call": call, **members}).encode() + b"\n")
        self.process.stdin.flush()

    def answer(self):
        def answers():
            return [line for line in self.lines() if "event" not in line]

        eventually(lambda: len(answers()) == self.calls or self.process.poll() is not None, PATIENCE)
        assert len(answers()) == self.calls, self.output.read_text()[-3000:]
        return answers()[-1]

    def call(self, call, **members):
        self.send(call, **members)
        answer = self.answer()
        assert "result" in answer, answer
        return answer["result"]

    def error(self, call, **members):
        self.send(call, **members)
        answer = self.answer()
        assert "error" in answer, (answer, members)
        return answer

    def open_gate(self, name="gate"):
        (self.folder / name).touch()

    def stop(self):
        self.process.terminate()
        assert self.answer() == {"result": None}
        self.process.wait(PATIENCE)


@pytest.fixture(params=COMMANDS)
def language(request):
    return request.param


@pytest.fixture
def launch(language, tmp_path):
    """launch(*wrapper, **variables) starts the language's program."""
    numbers = itertools.count()

    def start(*wrapper, **variables):
        folder = tmp_path / f"program{next(numbers)}"
        folder.mkdir()
        env = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", "PYTHONDONTWRITEBYTECODE": "1", **variables}
        with open(folder / "lines", "wb") as lines, open(folder / "log", "wb") as log:
            process = subprocess.Popen([*wrapper, *COMMANDS[language]()], cwd=folder, env=env, stdin=subprocess.PIPE, stdout=lines, stderr=log)
        stack.enter_context(process)
        stack.callback(process.kill)
        return Program(process, folder)

    with contextlib.ExitStack() as stack:
        yield start


@pytest.fixture
def connect(launch, server):
    """connect(address, **options) returns a program with a client, by default of the shared server."""
    def start(address=f"127.0.0.1:{server.port}", wrapper=(), env=None, **options):
        program = launch(*wrapper, **(env or {}))
        program.call("connect", **{"server": address, "timeout": PATIENCE, **options})
        return program
    return start


@pytest.fixture
def work(connect, queue):
    """work(program, **options) starts a worker, by default of `queue` on the shared server."""
    def start(program=None, **options):
        program = program or connect()
        program.send("work", **{"queue": queue.name, **options})
        return program
    return start
