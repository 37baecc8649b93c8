"""The disk's synced write bandwidth, for several plain ways to write and sync large blocks."""
import collections
import errno
import itertools
import mmap
import os
import tempfile
import time
from typing import Any

from harness import MIB, Table, spread


def write_file(fd: int, block: mmap.mmap, blocks: int) -> float:
    """Returns bytes per second."""
    begin = time.monotonic()
    written = 0
    for _ in range(blocks):
        written += os.pwrite(fd, block, written)
        os.fdatasync(fd)
    return written / (time.monotonic() - begin)


def write_twice(directory: str, file_mib: int, block_mib: int, flags: int) -> dict[str, float]:
    """Returns the bandwidths of writing a newly allocated file and of overwriting it; none if the file system refuses `flags`."""
    with tempfile.NamedTemporaryFile(dir=directory) as file, mmap.mmap(-1, block_mib * MIB) as block:  # aligned for O_DIRECT
        block.write(os.urandom(len(block)))
        os.posix_fallocate(file.fileno(), 0, file_mib * MIB)
        os.fsync(file.fileno())
        try:
            fd = os.open(file.name, os.O_WRONLY | flags)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            return {}
        try:
            return {target: write_file(fd, block, file_mib // block_mib) for target in ("a new file", "a written file")}
        finally:
            os.close(fd)


def point_disk(settings: Any, table: Table) -> None:
    found = collections.defaultdict(list)
    for _, block_mib, flags in itertools.product(range(settings.pairs), (1, 16), (0, os.O_DIRECT)):
        for target, bandwidth in write_twice(settings.dir, 32 if settings.quick else 512, block_mib, flags).items():
            found[f"{'direct' if flags else 'buffered'} writes of {block_mib} MiB to {target}"].append(bandwidth)
    for method, bandwidths in found.items():
        table.add("", f"{method}, MB/s", "", spread([bandwidth / 1e6 for bandwidth in bandwidths], "{:,.0f}"))
