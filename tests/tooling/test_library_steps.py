"""An edit of a library repeats only the steps that use it."""
import fnmatch

import pytest
from testing import costs, inputs, layers

from lib import libraries

STEPS = [step for layer in layers.ALL for step in layers.steps_of(layer)]
# They check or pack the whole tree, or run the libraries side by side.
WITH_EVERY_LIBRARY = ["docs", "site", "lint sources", "tooling", "dist *", "libraries all", "release programs", "cluster all libraries"]
OTHER_USERS = {"python": ["cli python", "amqp python", "asan amqp python", "sources sqs", "demo"]}
FILES = {"python": "clients/nixie-queue/nixie/__init__.py", "typescript": "clients/typescript/src/index.ts", "go": "clients/go/go.mod",
         "java": "clients/java/pom.xml"}


@pytest.fixture(scope="module")
def files_by_step():
    project = inputs.Project(inputs.file_versions())
    return {step.name: project.inputs(step) for step in STEPS}


def names_matching(patterns):
    return [step.name for step in STEPS if any(fnmatch.fnmatch(step.name, pattern) for pattern in patterns)]


@pytest.mark.parametrize("library", layers.LIBRARIES)
def test_an_edit_repeats_only_the_steps_that_use_the_library(files_by_step, library, capsys):
    """Also prints their minutes, in lines that scripts/test shows. The results are no input of a step, so they must not decide this test."""
    own = [f"{layer} {library}*" for layer in ("libraries", "drills")]
    repeated = [step for step in STEPS if FILES[library] in files_by_step[step.name]]
    assert [step.name for step in repeated] == names_matching(own + OTHER_USERS.get(library, []) + WITH_EVERY_LIBRARY)
    with capsys.disabled():
        print("", *(f"| {library}: {line}" for line in costs.table(repeated).splitlines()), sep="\n")


@pytest.mark.parametrize("library", layers.LIBRARIES)
def test_a_step_has_all_files_of_a_library_or_none(files_by_step, library):
    code = {file for file in files_by_step["tooling"] if file.startswith(layers.LIBRARIES[library][0] + "/") and not file.endswith(".md")}
    assert code and [name for name, files in files_by_step.items() if code & files and code - files] == []


def test_the_shared_fixtures_have_no_shipped_files(files_by_step):
    """Except for those that the server embeds, and that a step without fixtures therefore has too."""
    shared = set.intersection(*(files_by_step[step.name] for step in STEPS if step.tests)) - files_by_step["unit"]
    assert "tests/conftest.py" in shared
    assert [file for file in shared if file.startswith(("clients/", "dist/", "examples/", "man/"))] == []


@pytest.mark.parametrize(("name", "file"), [
    ("api", "dist/grafana.json"), ("cli", "man/nixie.1"), ("demo", "examples/webhooks/worker"), ("unit", "dist/nixie.service.in"),
    ("libraries go", "examples/shop/go/go.mod"), ("sources kafka 1/3", "examples/demo-kafka/run"),
    ("cluster 1/3", "dist/alerts.yml"),
])
def test_a_step_keeps_the_shipped_files_that_it_reads(files_by_step, name, file):
    assert file in files_by_step[name]


def test_a_named_link_brings_its_target():
    project = inputs.Project(inputs.file_versions())
    assert project.link_targets(project.select(["dist/helm"])) == {"dist/alerts.yml"}


def test_an_earlier_build_does_not_hide_an_unreadable_source(tmp_path):
    (tmp_path / "unreadable.go").mkdir()
    with pytest.raises(OSError):
        libraries.newest(tmp_path / "unreadable.go")


def test_a_downloaded_package_adds_no_test_file_to_a_step(tmp_path, monkeypatch):
    shop = "tests/libraries/shop"
    for folder in ("", "build/certifi", "build-sentry-2", "node_modules/gyp"):
        (tmp_path / shop / folder).mkdir(parents=True)
        (tmp_path / shop / folder / "test_a.py").touch()
    monkeypatch.setattr(layers, "ROOT", tmp_path)
    assert {test for step in layers.libraries() for test in step.tests if test.startswith(shop)} == {f"{shop}/test_a.py"}
