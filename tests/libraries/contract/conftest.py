import contextlib
import itertools

import pytest

from lib import django_project, libraries
from lib.contract import COMMANDS, PATIENCE, PROGRAMS, running


def django_command():
    return ["env", f"PYTHONPATH={libraries.CLIENTS / 'nixie-queue'}:{django_project.packages()}", django_project.interpreter(),
            PROGRAMS / "django_program.py"]


def applies_to_django(item):
    """`nixie_worker` is only a worker, and has no middleware."""
    runs_worker = "work" in item.fixturenames or item.originalname == "test_several_workers_stop_together"
    return runs_worker and "middleware" not in item.originalname


def pytest_collection_modifyitems(items):
    def is_django(item):
        return item.path.parent == PROGRAMS.parent and hasattr(item, "callspec") and item.callspec.params.get("language") == "django"

    items[:] = [item for item in items if not is_django(item) or applies_to_django(item)]


@pytest.fixture(params=[*COMMANDS, "django"])
def language(request):
    return request.param


@pytest.fixture
def launch(language, tmp_path):
    """launch(*wrapper, **variables) starts the language's program."""
    numbers = itertools.count()

    def start(*wrapper, **variables):
        return stack.enter_context(running([*wrapper, *(COMMANDS | {"django": django_command})[language]()], tmp_path / f"program{next(numbers)}", **variables))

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
