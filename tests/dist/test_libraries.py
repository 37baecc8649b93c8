"""Each library installs outside the checkout, from its release file and from a Git URL, and runs a job on the static server."""
import pathlib
import shutil
import sys
import zipfile

import pytest

from lib import guides, sdk
from lib.client import Client
from lib.libraries import GO_PATH, JAVA
from lib.machine import output
from lib.release_files import DIST, VERSION, ProgramServer
from lib.runbook import run_commands
from lib.server import ROOT
from lib.webhooks import eventually

PLUGINS = "org.apache.maven.plugins"


@pytest.fixture(scope="module")
def git_url(tmp_path_factory):
    folder = tmp_path_factory.mktemp("git") / "nixie"
    shutil.copytree(ROOT / "clients", folder / "clients", symlinks=True, ignore=shutil.ignore_patterns("node_modules"))
    for name in ".gitignore", "package.json":
        shutil.copy(ROOT / name, folder)
    run_commands("git init -b main; git add .; git -c user.name=Test -c user.email=test@example.com commit -m Test", cwd=folder)
    output("git", "clone", "--bare", folder, f"{folder}.git")
    return f"file://{folder}.git"


@pytest.fixture
def assert_runs_a_job(program, tmp_path):
    def run(*command):
        with ProgramServer([program], tmp_path / "data", test_clock=False) as server:
            queue = Client(server).queue("emails")
            queue.enqueue('{"to": "ada@example.com"}')
            with sdk.running(command, tmp_path, {"NIXIE_SERVER": f"http://127.0.0.1:{server.port}"}):
                eventually(lambda: queue.counts()["succeeded"] == 1)

    return run


@pytest.mark.parametrize("source", ["wheel", "sdist", "git", "git without links"])
def test_python(git_url, assert_runs_a_job, tmp_path, source):
    files = {"wheel": DIST / f"nixie_queue-{VERSION}-py3-none-any.whl", "sdist": DIST / f"nixie_queue-{VERSION}.tar.gz"}
    requirement = files.get(source, f"git+{git_url}#subdirectory=clients/nixie-queue")
    run_commands(f"{sys.executable} -m pip install --no-index --no-cache-dir --no-build-isolation --target {tmp_path} {requirement}",
                 {"GIT_CONFIG_COUNT": 1, "GIT_CONFIG_KEY_0": "core.symlinks", "GIT_CONFIG_VALUE_0": source == "git"})
    assert (tmp_path / "nixie/py.typed").exists()
    (tmp_path / "worker.py").write_text("import nixie\nnixie.Worker('emails', lambda message: print(message.json()['to'])).run()\n")
    assert_runs_a_job(sys.executable, "-ES", tmp_path / "worker.py")


@pytest.mark.parametrize("source", ["file", "git"])
def test_typescript(git_url, assert_runs_a_job, tmp_path, source):
    (tmp_path / "package.json").write_text("{}")
    package = DIST / f"nixie-{VERSION}-npm.tgz" if source == "file" else f"git+{git_url}"
    output("npm", "install", "--prefer-offline", "--no-audit", "--no-update-notifier", package, cwd=tmp_path)
    (tmp_path / "worker.mjs").write_text("import { work } from 'nixie';\n"
                                         "await work('emails', (message) => console.log(message.json().to));\n")
    assert_runs_a_job("node", tmp_path / "worker.mjs")


@pytest.mark.parametrize("source", ["file", "git"])
def test_go(git_url, private_network, assert_runs_a_job, tmp_path, source):
    app = tmp_path / "app"
    app.mkdir()
    (app / "worker.go").write_text(guides.files("go.md", "go")["worker.go"])
    _, from_folder, from_git = guides.samples("go.md#install", "sh")
    install = {"file": guides.replaced(from_folder, "CLONE/clients/go/pack modules", f"tar -xf {DIST}/nixie-{VERSION}-go.tar.gz"),
               "git": guides.replaced(from_git, "REPOSITORY", "git.test/nixie")}[source]
    # Go needs a host name, so Git rewrites the URL.
    env = {"PATH": GO_PATH, "GOMODCACHE": tmp_path / "cache", "GOFLAGS": "-modcacherw -buildvcs=false", "GIT_CONFIG_COUNT": 1,
           "GIT_CONFIG_KEY_0": f"url.{git_url.removesuffix('/nixie.git')}.insteadOf", "GIT_CONFIG_VALUE_0": "https://git.test"}
    run_commands(f"go mod init shop\n{install}go build -o worker", env, app, timeout=480)
    assert_runs_a_job(app / "worker")


@pytest.mark.parametrize("source", ["file", "git"])
def test_java(git_url, assert_runs_a_job, tmp_path, source):
    repository = tmp_path / "repository"  # shares all downloads with the user's, but not the library
    repository.mkdir()
    for group in pathlib.Path.home().glob(".m2/repository/*"):
        if group.name != "internal":
            (repository / group.name).symlink_to(group)
    (tmp_path / "Mailer.java").write_text(guides.files("java.md", "java")["Mailer.java"])
    (tmp_path / "pom.xml").write_text("<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>shop</artifactId>"
                                      f"<version>1</version><dependencies>{guides.samples('java.md', 'xml')[0]}</dependencies></project>")
    _, from_file, from_git = guides.samples("java.md#install", "sh")
    install = guides.replaced(from_file, "-Dfile=", f"-Dfile={DIST}/") if source == "file" else guides.replaced(from_git, "URL", git_url)
    run_commands(f"{install}mvn -q {PLUGINS}:maven-dependency-plugin:3.6.1:copy-dependencies",
                 {"MAVEN_OPTS": f"-Dmaven.repo.local={repository} -XX:TieredStopAtLevel=1"}, tmp_path, timeout=480)
    assert_runs_a_job(*JAVA, "-cp", tmp_path / "target/dependency/*", tmp_path / "Mailer.java")


def test_the_jars_that_maven_central_requires(tmp_path):
    project = shutil.copytree(ROOT / "clients/java", tmp_path / "java")
    run_commands("mvn -q -P central package", {"MAVEN_OPTS": "-XX:TieredStopAtLevel=1"}, project, timeout=480)
    assert "nixie/Worker.java" in zipfile.ZipFile(project / f"target/nixie-{VERSION}-sources.jar").namelist()
    assert "nixie/nixie/Worker.html" in zipfile.ZipFile(project / f"target/nixie-{VERSION}-javadoc.jar").namelist()
