"""A released test is rerun if its code has changed, but not if it has only moved."""
import pathlib
import tempfile

import pytest

from .changes import changed_tests
from .modules import Tree

HELPER = "LIMIT = 3\ndef helper(): return LIMIT\n"
FIXTURE = "@pytest.fixture\ndef queue(server): return helper()\n"
SERVER = "import pytest\n@pytest.fixture\ndef server(): return 1\n"
ALONE = "def test_alone(): assert 1\n"
OLD = f'''
"""What it is."""
import pytest
{HELPER}{FIXTURE}{ALONE}
def test_queue(queue): assert queue
@pytest.mark.parametrize("n", [1, 2])
def test_rows(n): assert n
'''
ALL = ["test_alone", "test_queue", "test_rows"]
FILE, MOVED = "api/test_a.py", "api/queues/test_b.py"


@pytest.fixture
def changed(tmp_path):
    def tree(files):
        folder = pathlib.Path(tempfile.mkdtemp(dir=tmp_path))
        for name, text in {"pytest.ini": "[pytest]\npythonpath = . api", "conftest.py": SERVER, **files}.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
        return Tree(folder)

    return lambda today, released=None: changed_tests(pathlib.Path(FILE), tree(today | (released or {FILE: OLD})), tree(today))


@pytest.mark.parametrize("file", [FILE, MOVED])
@pytest.mark.parametrize(("old", "new", "tests"), [
    ("What it is", "What it was", []),
    ("assert 1", "assert  1  # sure", []),
    ("def helper(): ", 'def helper(): "Reads a page."; ', []),
    ("import pytest", "import os, pytest", []),
    ("assert 1", "assert 2", ["test_alone"]),
    ("test_alone", "test_by_itself", ["test_alone"]),
    ("[1, 2]", "[1]", ["test_rows"]),
    ("LIMIT = 3", "LIMIT = 4", ["test_queue"]),
    (HELPER, "from elsewhere import helper\n", ["test_queue"]),
    ("import pytest", SERVER.replace("1", "2"), ["test_queue"]),
    ("LIMIT = 3", "LIMIT = 3\npytestmark = pytest.mark.skip", ALL),
    ("LIMIT = 3", "LIMIT = 3\npytest.importorskip('pika')", ALL),
    ("LIMIT = 3", "LIMIT = 3\n@pytest.fixture(autouse=True)\ndef setting(): ...", ALL),
    ("LIMIT = 3", "LIMIT = 3\nfor key in KEYS: TABLE[key] = 1", ALL),
    (OLD, "", ALL),
])
def test_edits(changed, file, old, new, tests):
    assert old in OLD and changed({file: OLD.replace(old, new)}) == tests


def test_a_split_file(changed):
    assert changed({FILE: OLD.replace(ALONE, ""), MOVED: ALONE}) == []


@pytest.mark.parametrize(("limit", "tests"), [("3", []), ("4", ["test_queue"])])
@pytest.mark.parametrize(("home", "imports"), [("lib/queues.py", "from lib.queues import queue\n"), ("api/queues/conftest.py", "")])
def test_moved_helpers(changed, home, imports, limit, tests):
    assert changed({MOVED: OLD.replace(HELPER + FIXTURE, imports), home: "import pytest\n" + HELPER.replace("3", limit) + FIXTURE}) == tests


@pytest.mark.parametrize(("limit", "tests"), [("3", []), ("4", ["test_it"])])
@pytest.mark.parametrize(("old", "new", "call"), [
    ("from test_c import helper", "from lib.c import helper", "helper"),
    ("from .test_c import helper", "from lib.c import helper", "helper"),
    ("from api import test_c as c", "from lib import c", "c.helper"),
])
def test_helpers_of_another_test_file(changed, old, new, call, limit, tests):
    test = f"\ndef test_it(): assert {call}()"
    assert changed({FILE: new + test, "lib/c.py": HELPER.replace("3", limit)}, {FILE: old + test, "api/test_c.py": HELPER}) == tests


def test_a_move_to_other_fixtures_is_a_change(changed):
    assert changed({MOVED: OLD, "api/queues/conftest.py": SERVER.replace("1", "2")}) == ["test_queue"]


def test_a_move_changes_a_test_that_reads_its_own_path(changed):
    source = OLD.replace("assert 1", "assert __file__")
    assert changed({MOVED: source}, {FILE: source}) == ["test_alone"]


def test_a_string_that_names_a_moved_constant_requests_no_fixture(changed):
    test = "def test_it(): assert helper() != 'LIMIT'"
    assert changed({FILE: "from lib.c import helper\n" + test, "lib/c.py": HELPER}, {FILE: HELPER + test}) == []


def test_a_form_that_several_releases_share_runs_with_the_newest(tmp_path):
    def tree(name, source):
        (tmp_path / name).mkdir()
        (tmp_path / name / "pytest.ini").write_text("[pytest]\npythonpath = .")
        (tmp_path / name / "test_a.py").write_text(source)
        return Tree(tmp_path / name)

    second = OLD.replace("[1, 2]", "[1]")
    trees = tree("first", OLD), tree("second", second), tree("today", second.replace("assert 1", "assert 2"))
    assert changed_tests(pathlib.Path("test_a.py"), *trees) == ["test_rows"]
    assert changed_tests(pathlib.Path("test_a.py"), *trees[1:]) == ["test_alone"]
