"""The inputs of a step: every file outside the manual, and the pages of the manual that were opened while it ran."""
import contextlib
import ctypes
import dataclasses
import hashlib
import json
import os
import struct
import subprocess
from collections.abc import Iterable, Iterator

from .steps import ROOT

IN_OPEN, IN_ONESHOT = 0x20, 0x80000000
UNREAD = "unread"


def digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:20]


def is_manual(path: str) -> bool:
    return path.startswith("docs/") or path in ("README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "bench/README.md")


def list_files(*options: str) -> list[str]:
    return subprocess.check_output(["git", "ls-files", "-z", *options], cwd=ROOT, text=True).split("\0")[:-1]


def file_versions() -> dict[str, str]:
    """The mode and Git object name of each file that is not ignored, whether or not it is committed.

    Unchanged files are not opened, so that `make release-status` does not count as a reader for the step that is running.
    """
    versions = {entry.partition("\t")[2]: " ".join(entry.split()[:2]) for entry in list_files("--stage")}
    for name in list_files("--modified", "--others", "--exclude-standard"):
        path = ROOT / name
        if path.is_symlink():
            mode, content = "120000", os.fsencode(os.readlink(path))
        elif path.is_file():
            mode, content = "100755" if path.stat().st_mode & 0o100 else "100644", path.read_bytes()
        else:
            versions.pop(name, None)
            continue
        versions[name] = mode + " " + hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()
    return versions


@dataclasses.dataclass(frozen=True)
class Inputs:
    code: str  # the hash of all files outside the manual
    manual: dict[str, str]  # the version of each page, and the hash of the names in each folder

    @staticmethod
    def read() -> "Inputs":
        files = file_versions()
        pages = {path: version for path, version in files.items() if is_manual(path)}
        folders = {path[:end + 1] for path in pages if path.startswith("docs/") for end, letter in enumerate(path) if letter == "/"}
        listings = {folder: digest(sorted(path for path in pages if path.startswith(folder))) for folder in folders}
        return Inputs(digest({path: version for path, version in files.items() if path not in pages}), pages | listings)

    def narrowed_to(self, opened: set[str]) -> dict[str, str]:
        return {path: version if path in opened else UNREAD for path, version in self.manual.items()}

    def has_manual(self, manual: dict[str, str]) -> bool:
        """An unread page must still exist, because a test for its existence opens nothing."""
        return all(path in self.manual and version in (UNREAD, self.manual[path]) for path, version in manual.items())


@contextlib.contextmanager
def watching(paths: Iterable[str]) -> Iterator[set[str]]:
    """Afterwards, the set has the paths that any process opened, and those that inotify could not watch.

    Opening a file also counts for its folder. Each watch reports only once, so that the queue of events cannot overflow.
    """
    libc = ctypes.CDLL(None)
    descriptor = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    watches = {path: libc.inotify_add_watch(descriptor, bytes(ROOT / path), ctypes.c_uint32(IN_OPEN | IN_ONESHOT)) for path in paths}
    opened = {path for path, watch in watches.items() if watch < 0}
    if descriptor < 0:
        yield opened
        return
    with open(descriptor, "rb", buffering=0) as queue:
        yield opened
        while events := queue.read(65536):
            while events:
                watch, _, _, name_bytes = struct.unpack_from("iIII", events)
                opened.update(path for path in watches if watches[path] == watch)
                events = events[16 + name_bytes:]
