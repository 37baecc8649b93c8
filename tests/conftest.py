"""What the API and crash tests share: servers, clients, and what a failure shows."""
import fcntl
import gc
import http.client
import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))

from lib import fast_headers  # noqa: E402
from lib import server as server_module  # noqa: E402
from lib.client import T0, Client  # noqa: E402
from lib.server import NIXIE, ROOT, Server  # noqa: E402

http.client.parse_headers = fast_headers.parse_headers
os.environ["HYPOTHESIS_STORAGE_DIRECTORY"] = str(ROOT / ".hypothesis")
os.environ["XDG_CONFIG_HOME"] = "/nonexistent"  # where a person's settings of the client would be
DEFAULT_SEED = 1
names = itertools.count(1)
failed = pytest.StashKey[bool]()

# A run in the background, or under nohup, ignores these, and what it starts would, too: tests send them.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)


def pytest_addoption(parser):
    parser.addoption("--part", default="1/1", metavar="K/N", help="run every Nth file, starting with the Kth")
    parser.addoption("--split-files", action="store_true", help="let --part count tests instead of files")
    parser.addoption("--library", choices=["python", "typescript", "go", "java", "all", "none"],
                     help="run only the tests whose mark `library` has this value; `none` selects those without the mark")
    parser.addoption("--seed", type=int, help="replace the fixed seed of the random tests")


def pytest_configure(config):
    if config.option.seed is not None:
        os.environ.update(dict.fromkeys(["CRASH_SEED", "CLUSTER_SEED", "FLEET_SEEDS", "SEED"], str(config.option.seed)))
    for name in ("CRASH_SEED", "CLUSTER_SEED"):
        os.environ.setdefault(name, str(DEFAULT_SEED))


def pytest_collection_finish(session):
    """Acts like --hypothesis-seed, which would import Hypothesis in every run. With a seed, it ignores the examples of earlier runs."""
    if (hypothesis := sys.modules.get("hypothesis.core")) and hypothesis.global_force_seed is None:
        hypothesis.global_force_seed = session.config.option.seed or DEFAULT_SEED


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """The modules and tests stay until the end, so the garbage collector need never scan them."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    """Every xdist worker imports every test file. With the lock, one compiles it and the others read the cached bytecode."""
    if not isinstance(collector, pytest.Module):
        yield
        return
    with open(collector.path) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def library_of(item):
    mark = item.get_closest_marker("library")
    return mark.args[0] if mark else "none"


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if config.option.library:
        items[:] = [item for item in items if library_of(item) == config.option.library]
    part, parts = map(int, config.getoption("part").split("/"))
    if config.option.split_files:
        items[:] = items[part - 1::parts]
    else:
        files = set(sorted({item.path for item in items})[part - 1::parts])
        items[:] = [item for item in items if item.path in files]


def pytest_sessionstart(session):
    if os.environ.get("PEER", "nixie") != "nixie":
        return  # the tests by foreign clients can run against another server
    if not session.config.option.collectonly and not os.access(NIXIE, os.X_OK):
        pytest.exit(f"{NIXIE} is not there: build it first, or set NIXIE", returncode=3)


def pytest_sessionfinish(session):
    """Whatever a failed test left running."""
    for s in list(server_module.alive):
        s.kill()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failure shows the end of the log of every server that was running."""
    report = (yield).get_result()
    if report.failed:
        item.stash[failed] = True
        for s in server_module.alive:
            state = "running" if s.is_running() else f"ended with {s.process.poll()}"
            report.sections.append((f"server {s.data} ({state})", s.stderr()[-4000:]))


@pytest.fixture
def tmp_path(tmp_path, request):
    """Gone with the test, unless it failed: the directories of thousands of servers would fill a disk."""
    yield tmp_path
    if failed not in request.node.stash:
        shutil.rmtree(tmp_path, ignore_errors=True)


@pytest.fixture
def mount_disk(tmp_path):
    """Makes a file system of so many MiB, for one test."""
    where = tmp_path / "disk"

    def mount(mib):
        if os.geteuid() != 0:
            pytest.skip("mounting needs root")
        where.mkdir()
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "tmpfs", str(where)], capture_output=True)
        if done.returncode != 0:
            pytest.skip(f"cannot mount here: {done.stderr.decode().strip()}")
        return where
    yield mount
    if where.is_mount():
        subprocess.run(["umount", "-l", str(where)], check=True)


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    """One server under the test clock for every test that does not stop it."""
    s = Server(tmp_path_factory.mktemp("shared") / "data").start()
    yield s
    s.stop()


@pytest.fixture(scope="session")
def live(tmp_path_factory):
    """One server on the real clock for every test that does not stop it."""
    s = Server(tmp_path_factory.mktemp("live") / "data", test_clock=False).start()
    yield s
    s.stop()


@pytest.fixture
def client(server):
    """At T0, on the shared server. Afterwards the equation must hold for every queue that was touched."""
    c = Client(server, now=T0)
    yield c
    assert server.is_running(), f"the server ended by itself\n{server.stderr()}"
    c.check_conservation()
    c.close()


@pytest.fixture
def live_client(live):
    c = Client(live)
    yield c
    assert live.is_running(), f"the server ended by itself\n{live.stderr()}"
    c.check_conservation()
    c.close()


@pytest.fixture
def queue(client):
    """A queue nobody else uses, on the shared server."""
    return client.queue(f"q{next(names)}")


@pytest.fixture
def live_queue(live_client):
    return live_client.queue(f"q{next(names)}")


@pytest.fixture
def start(tmp_path):
    """Starts servers of one test: start(*flags, data=..., test_clock=True). They are stopped after it, and must end well."""
    started = []

    def factory(*flags, data=None, **options):
        s = Server(data or tmp_path / f"data{len(started)}", *flags, **options)
        started.append(s)
        return s.start()

    yield factory
    for s in started:
        if s.process is not None and s.process.poll() is not None:
            code = s.process.returncode
            s.kill()
            raise AssertionError(f"the server ended by itself with {code}\n{s.stderr()}")
        s.stop()
