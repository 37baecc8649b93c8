"""What the tests of the package share."""
import os
import shutil

import pytest

from lib import machine as machines
from lib.machine import output
from lib.server import ROOT


@pytest.fixture(scope="session")
def package():
    output(ROOT / "scripts/deb", timeout=1200)  # beside other builds
    return ROOT / "build-deb/nixie.deb"


@pytest.fixture
def machine(tmp_path):
    """Runs a shell script as root on a copy of this system: machine(script) returns what it prints."""
    with machines.entered(tmp_path) as run:
        yield run


@pytest.fixture
def booted(tmp_path):
    """The same with systemd running: booted(script, user="root")."""
    with machines.booted(tmp_path) as run:
        yield run


@pytest.fixture(scope="session")
def buildah(tmp_path_factory):
    """Runs buildah on private storage that holds the image "nixie" and a container "server" of it."""
    if os.geteuid() != 0:
        pytest.skip("debootstrap needs root")
    directory = tmp_path_factory.mktemp("container")

    def run(*args):
        return output("buildah", "--root", directory / "storage", "--runroot", directory / "run", "--storage-driver", "vfs", *args,
                      env={**os.environ, "BUILDAH_ISOLATION": "chroot", "BUILDAH_FORMAT": "docker"}, timeout=1800)

    run("from", "--name", "base", "scratch")
    output("debootstrap", "--variant=minbase", "trixie", run("mount", "base").split()[-1], timeout=900)
    run("commit", "--rm", "base", "debian:13-slim")
    run("build", "--pull-never", "--tag", "nixie", ROOT)
    run("from", "--pull-never", "--name", "server", "nixie")
    yield run
    shutil.rmtree(directory)
