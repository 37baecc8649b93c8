"""Programs written against a release keep working.

Each released test that differs from today's runs in its released form, with the rewordings of reworded.tsv and the patches of
exemptions.txt. Tests that do not differ run anyway, wherever they are today. A form that several releases share runs with the newest.
"""
import ast
import itertools

import pytest

from lib.server import NIXIE, ROOT

from .conftest import releases_since
from .library_suites import FOLDERS
from .modules import definitions
from .released_tests import assert_pass, make_tree, next_release, patches_of, released_source, select_changed

SUITES = ["api", "cli", "amqp", "sqs", "crash", "pubsub", "servicebus", "matrix", "conformance", "openapi", "libraries"]
SOURCE_SUITES = sorted({str(path.parent.relative_to(ROOT / "tests")) for path in ROOT.glob("tests/sources/**/test_*.py")})
NOT_RERUN = {
    "cluster": "the released tests depend on the timing of elections; test_cluster_data.py covers upgrades",
    "demo": "a demo ships with its server; only the example workers are rerun",
    "desk": "the web console ships with its server",
    "dist": "it tests the release files of today's tree",
    "docs": "the manual ships with its server",
    "fleet": "it measures today's `protect` with today's simulated workers; the rules in api/protect are rerun",
    "incidents": "the drills ship with their server; test_crash_drill.py runs one with the released libraries",
    "package": "it tests the build of today's tree",
    "release": "this folder",
    "tooling": "it tests the scripts of today's tree",
}
CLIENT = ["test_golden_path.py", "test_redrive.py", "test_work.py"]  # an operator's commands in an incident, and the worker
# These use today's libraries. test_library_upgrades.py runs the FOLDERS of tests/libraries.
WITH_LIBRARIES = {"python": ["tests/cli/test_try*.py", "tests/amqp/test_error_class_advice.py"],
                  "all": ["tests/libraries/test_*.py", "tests/libraries/shop/test_*.py"]}
SOURCE_MARKS = {"sources/sqs": [pytest.mark.library("python")]}
COLLECTOR = "tests/lib/collector.py"


def broker_tests(collector_source):
    """The class of tests that several source suites inherit."""
    return ast.get_source_segment(collector_source, definitions(collector_source)["QueueBrokerTests"][0])


def with_released_tests(release, folder):
    """Has every released test file at its released path, because they import each other."""
    make_tree(release, folder)
    for path in release.glob("tests/**/test_*.py"):
        file = str(path.relative_to(release))
        if (folder / file).exists():
            (folder / file).write_text(released_source(release, file))
    return folder


def with_released_broker_tests(release, folder):
    with_released_tests(release, folder)
    collector = (folder / COLLECTOR).read_text()
    (folder / COLLECTOR).write_text(collector.replace(broker_tests(collector), broker_tests(released_source(release, COLLECTOR))))
    return folder


def files_of(release, patterns):
    return {path for pattern in patterns for path in release.glob(pattern)}


def find_reruns(release, folder, make, paths):
    """Returns the release's tree, and those tests of the paths that neither today's tree nor the next release has."""
    tree, later = make(release, folder / "tree"), [ROOT]
    if successor := next_release(release):
        later.append(make(successor, folder / "next"))
    return tree, select_changed([path.relative_to(release) for path in paths], tree, *later)


@pytest.fixture
def tree(release, tmp_path):
    return with_released_tests(release, tmp_path)


def test_no_suite_is_forgotten(release):
    folders = {path.parent.relative_to(release / "tests") for path in release.glob("tests/**/test_*.py")}
    assert {str(folder) for folder in folders if folder.parts[0] not in [*SUITES, *NOT_RERUN]} <= set(SOURCE_SUITES)


def test_every_exemption_applies(release):
    for file in {patch.file for patch in patches_of(release)}:
        ast.parse(released_source(release, file))


def test_released_tests_pass(release, tmp_path):
    others = [*(f"{folder}/test_*.py" for folder in FOLDERS), *itertools.chain(*WITH_LIBRARIES.values())]
    paths = files_of(release, [f"tests/{suite}/**/test_*.py" for suite in SUITES]) - files_of(release, others)
    tree, tests = find_reruns(release, tmp_path, with_released_tests, paths)
    assert_pass(tree, tests, workers=4)


@pytest.mark.parametrize("library", [pytest.param(library, marks=pytest.mark.library(library)) for library in WITH_LIBRARIES])
@pytest.mark.parametrize("release", releases_since("2b1f3a20"), indirect=True)
def test_released_tests_that_use_a_library_pass(release, tmp_path, library):
    tree, tests = find_reruns(release, tmp_path, with_released_tests, files_of(release, WITH_LIBRARIES[library]))
    assert_pass(tree, tests, workers=2)


@pytest.mark.parametrize("suite", [pytest.param(suite, marks=SOURCE_MARKS.get(suite, [])) for suite in SOURCE_SUITES])
@pytest.mark.parametrize("release", releases_since("d9e4408e"), indirect=True)
def test_released_source_tests_pass(release, tmp_path, suite):
    tree, tests = find_reruns(release, tmp_path, with_released_broker_tests, release.glob(f"tests/{suite}/test_*.py"))
    assert_pass(tree, tests, workers=0)  # each worker would start its own broker


def test_the_released_client_works_with_this_server(release, tree):
    program = tree / "nixie"
    program.write_text(f'#!/bin/sh\ncase $1 in serve | log) exec "{NIXIE}" "$@" ;; esac\nexec "{release}/build/nixie" "$@"\n')
    program.chmod(0o755)
    files = [f"tests/cli/{name}" for name in CLIENT]
    for file in files:
        (tree / file).write_text(released_source(release, file, ["server"]))
    assert_pass(tree, files, workers=4, nixie=program)


def test_the_released_example_workers_work_with_this_server(release, tree):
    assert_pass(tree, ["tests/demo/test_examples.py"], workers=0)
