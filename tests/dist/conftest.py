"""These tests need root, `make dist` and `scripts/setup release`."""
import ctypes

import pytest

from lib.machine import output
from lib.release_files import ARCHITECTURES, Chroot, unpack

CLONE_NEWNET = 0x40000000


@pytest.fixture(scope="session")
def archives(tmp_path_factory):
    """The unpacked archive of each architecture."""
    return {arch: unpack(f"linux-{arch}.tar.gz", tmp_path_factory.mktemp(arch)) for arch in ARCHITECTURES}


@pytest.fixture(scope="session")
def program(tmp_path_factory):
    return unpack("linux-x86_64.tar.gz", tmp_path_factory.mktemp("program")) / "bin/nixie"


@pytest.fixture
def private_network():
    """Moves the test, with the threads and processes that it starts, into a network that has only loopback."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as original:
        assert libc.unshare(CLONE_NEWNET) == 0, "a network namespace needs root"
        try:
            output("ip", "link", "set", "lo", "up")
            yield
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0


@pytest.fixture
def chroot(program, private_network, tmp_path):
    return Chroot(tmp_path / "root", program)
