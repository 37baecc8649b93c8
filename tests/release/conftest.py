"""The releases, their programs, which scripts/released builds from the project's history, and servers on their data."""
import contextlib
import pathlib
import re
import subprocess

import pytest

from lib.kafka_client import single_broker
from lib.server import ROOT, Server

from .archives import unpack
from .causes import await_regroup
from .checkpoints import compact
from .special_data import FLAGS
from .storage import Plain

FORMATS = re.findall(r"^\| \d+ \| `([0-9a-f]+)` \|.*\| (\S+) \|$", (ROOT / "src/log/FORMAT.md").read_text(), re.MULTILINE)
VERSIONS = dict(FORMATS)  # release numbers by commit
RELEASES = list(VERSIONS)
PREVIOUS = RELEASES[-1]  # the only release whose programs must keep working, and that tests build


def releases_since(commit):
    return RELEASES[RELEASES.index(commit):]


class Released(Server):
    """A server of an earlier release."""

    def __init__(self, program, data, *flags, **options):
        super().__init__(data, *flags, **options)
        self.program = str(program)

    def command(self):
        return [self.program, *super().command()[1:]]


def build(commit, *options):
    """Returns the tree of a release; its program is build/nixie."""
    done = subprocess.run([ROOT / "scripts/released", *options, commit], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return pathlib.Path(done.stdout.strip())


def sources(commit):
    """Returns the tree of a release, without building its program."""
    return build(commit, "--sources")


@pytest.fixture(scope="session")
def broker(tmp_path_factory):
    with single_broker(tmp_path_factory.mktemp("broker")) as kafka:
        yield kafka


@pytest.fixture(params=["as stored", "compacted"])
def stored(request, tmp_path):
    """stored(name) starts today's server on that archive of stored/special/, and returns a client and the answers."""
    with contextlib.ExitStack() as stack:
        def open_archive(name):
            answers = unpack(f"special/{name}", tmp_path)
            if request.param == "compacted":
                compact(tmp_path / "data", answers["now"])
            server = stack.enter_context(Server(tmp_path / "data", *FLAGS))
            client = stack.enter_context(contextlib.closing(Plain(server, now=answers["now"])))
            await_regroup(client)  # also sets the clock
            return client, answers
        yield open_archive
