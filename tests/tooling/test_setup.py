"""scripts/setup waits for the locks of apt. The real apt works in a private directory with a stand-in for dpkg, so nothing is installed."""
import contextlib
import fcntl
import hashlib
import os
import shutil
import subprocess

import pytest

from lib.server import ROOT

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt")

PACKAGES = ["mkdocs", "mkdocs-material", "python3-pymdownx"]  # those of `scripts/setup docs`
LOCKS = ["var/lib/apt/lists/lock", "var/cache/apt/archives/lock", "var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock"]
WAITING = "scripts/setup: another installation holds a lock of apt; waiting for up to"


class PrivateApt:
    def __init__(self, root):
        self.root = root
        for folder in ["bin", "repository", "etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/lib/dpkg",
                       "var/cache/apt/archives/partial", "var/log/apt"]:
            (root / folder).mkdir(parents=True)
        (root / "var/lib/dpkg/status").touch()
        (root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] copy:{root}/repository ./\n")
        (root / "apt.conf").write_text(f'Dir "{root}/";\nDir::State::status "{root}/var/lib/dpkg/status";\n'
                                       f'Dir::Bin::dpkg "{root}/bin/dpkg";\nAPT::Sandbox::User "root";\n')
        self.add_program("dpkg", f'echo "$@" >>{root}/dpkg-calls')
        self.add_program("id", "echo 0")  # sudo would drop APT_CONFIG
        self.offer(PACKAGES)

    def add_program(self, name, command):
        (self.root / "bin" / name).write_text(f"#!/bin/sh\n{command}\n")
        (self.root / "bin" / name).chmod(0o755)

    def offer(self, packages):
        content = b"package"
        for name in packages:
            (self.root / f"repository/{name}.deb").write_bytes(content)
        (self.root / "repository/Packages").write_text("".join(
            f"Package: {name}\nVersion: 1\nArchitecture: all\nFilename: ./{name}.deb\nSize: {len(content)}\n"
            f"SHA256: {hashlib.sha256(content).hexdigest()}\n\n" for name in packages))

    @contextlib.contextmanager
    def locked(self, lock):
        with (self.root / lock).open("w") as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            yield

    def start_setup(self, wait_seconds):
        env = {"PATH": f"{self.root}/bin:{os.environ['PATH']}", "APT_CONFIG": str(self.root / "apt.conf"),
               "DPKG_ADMINDIR": str(self.root / "var/lib/dpkg"), "APT_WAIT_SECONDS": str(wait_seconds),
               "HOME": str(self.root), "LC_ALL": "C.UTF-8", "LANGUAGE": "de"}  # apt would translate its messages
        return subprocess.Popen([ROOT / "scripts/setup", "docs"], env=env, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def unpacked(self):
        calls = self.root / "dpkg-calls"
        return [name for name in PACKAGES if calls.exists() and f"/{name}_1_all.deb" in calls.read_text()]


@pytest.fixture
def apt(tmp_path):
    return PrivateApt(tmp_path)


@pytest.mark.parametrize("lock", LOCKS)
def test_it_installs_once_the_lock_is_free(apt, lock):
    with apt.locked(lock):
        setup = apt.start_setup(wait_seconds=60)
        assert setup.stderr.readline() == f"{WAITING} 60 seconds\n"
        assert apt.unpacked() == []
    _, errors = setup.communicate(timeout=60)
    assert (setup.returncode, apt.unpacked()) == (0, PACKAGES), errors


def test_the_wait_is_bounded(apt):
    with apt.locked(LOCKS[0]):
        setup = apt.start_setup(wait_seconds=2)
        _, errors = setup.communicate(timeout=60)
    assert (setup.returncode, errors.count(WAITING), apt.unpacked()) == (1, 1, [])
    assert f"held by process {os.getpid()}" in errors and "apt is still locked" in errors


def test_another_error_ends_it_at_once(apt):
    apt.offer(PACKAGES[1:])
    setup = apt.start_setup(wait_seconds=600)
    _, errors = setup.communicate(timeout=60)
    assert setup.returncode == 1 and "mkdocs" in errors and WAITING not in errors
