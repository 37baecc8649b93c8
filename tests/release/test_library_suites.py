"""A released test of a library runs with the newest release that has the same code, samples and programs."""
import pytest

from .conftest import sources
from .library_suites import distinct_tests, is_distinct

PYTHON, CONTRACT = "tests/libraries/python/test_a.py", "tests/libraries/contract/test_b.py"
GUIDE, PROGRAM, GO_PROGRAM = "docs/workers/python.md", "tests/libraries/contract/programs/a.py", "tests/libraries/contract/programs/go/a.go"
RELEASE = {
    "tests/pytest.ini": "[pytest]\npythonpath = .",
    "tests/lib/pages.py": 'PAGE = "python.md#install"',
    "tests/libraries/python/conftest.py": "import pytest\nfrom lib import pages\n@pytest.fixture\ndef sample(): return pages.PAGE",
    PYTHON: "def test_plain(): assert 1\ndef test_guide(sample): assert sample",
    CONTRACT: "def test_contract(): assert 1",
    GUIDE: "Some text.\n```python\nwork()\n```\n",
    PROGRAM: "connect()\nwork()\n",
    GO_PROGRAM: "work()\n",
}


def tree(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def names(tests):
    return [test.partition("::test_")[2] for test in tests]


@pytest.mark.parametrize(("file", "old", "new", "expected"), [
    (PYTHON, "assert 1", "assert 2", ["plain"]),
    (GUIDE, "Some text.", "Other text.\n```sh\nmore\n```", []),
    (GUIDE, "work()", "run()", ["guide"]),
    (PROGRAM, "work()", "more()\nwork()", []),
    (PROGRAM, "work()", "run()", ["contract"]),
    (GO_PROGRAM, "work()", "run()", []),
])
def test_a_test_runs_again_only_if_it_differs(tmp_path, file, old, new, expected):
    later = tree(tmp_path / "later", RELEASE | {file: RELEASE[file].replace(old, new)})
    assert old in RELEASE[file] and names(distinct_tests("python", tree(tmp_path / "release", RELEASE), later)) == expected


@pytest.mark.parametrize("count", [1, 2, 5])
def test_further_releases_add_no_runs_of_the_same_tests(tmp_path, count):
    releases = [tree(tmp_path / str(number), RELEASE) for number in range(count)]
    runs = [distinct_tests("python", *releases[number:number + 2]) for number in range(count)]
    assert [names(tests) for tests in runs] == [[]] * (count - 1) + [["plain", "guide", "contract"]]


def test_a_library_that_the_next_release_has_too_is_not_distinct():
    assert [is_distinct(sources("fc12afc5"), library) for library in ("go", "java")] == [False, True]
