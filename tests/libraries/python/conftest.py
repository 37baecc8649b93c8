import contextlib
import importlib
import itertools
import os
import sys

import pytest
from lib import django_project, python_library


@pytest.fixture(scope="session")
def site(tmp_path_factory):
    return python_library.install(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def nixie(site, monkeypatch):
    """The installed library, in this process."""
    for name in [name for name in os.environ if name.startswith("NIXIE_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(sys, "path", [str(site), *sys.path])
    module = importlib.import_module("nixie")
    assert module.__file__.startswith(str(site))
    return module


@pytest.fixture
def project(tmp_path, site, start):
    """A Django project with a server of its own."""
    return django_project.Project(tmp_path, site, start(test_clock=False))


@pytest.fixture
def program(site, tmp_path):
    """Starts a program with the installed library: program(source, server, *packages, **variables)."""
    numbers = itertools.count()
    with contextlib.ExitStack() as stack:
        yield lambda source, server, *packages, **variables: stack.enter_context(
            python_library.running(source, tmp_path / f"app{next(numbers)}", [site, *packages], server, **variables))
