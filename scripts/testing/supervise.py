"""Runs a command, and leaves none of its descendants behind, even if they have their own sessions or the caller gets SIGKILL.

usage: supervise.py CALLER_PID LIST COMMAND...

The command cannot read the files that LIST names, one in each line.
"""
import contextlib
import ctypes
import os
import pathlib
import signal
import stat
import subprocess
import sys
import tempfile

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLONE_NEWNS, MS_BIND, MS_REC, MS_SLAVE = 0x20000, 0x1000, 0x4000, 0x80000
CLEANUP_SECONDS = 15  # after SIGINT, pytest removes its mounts and network namespaces


def make_unreadable(libc: ctypes.CDLL, files: list[str]) -> None:
    """Covers each file with a socket, in a new mount namespace. Opening it fails with ENXIO, even for root."""
    def check(status: int, path: str) -> None:
        if status != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)

    check(libc.unshare(CLONE_NEWNS) or libc.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_SLAVE), None), "/")
    with tempfile.TemporaryDirectory(prefix="nixie-") as folder:
        cover = os.fsencode(f"{folder}/undeclared")
        os.mknod(cover, stat.S_IFSOCK)
        for file in files:
            if os.path.exists(file) and not os.path.islink(file):  # a link's target is listed by itself
                check(libc.mount(cover, os.fsencode(file), None, ctypes.c_ulong(MS_BIND), None), file)


def kill_children() -> None:
    for status in (pathlib.Path("/proc", name, "stat") for name in os.listdir("/proc") if name.isdigit()):
        with contextlib.suppress(OSError):
            if int(status.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                os.kill(int(status.parent.name), signal.SIGKILL)


def wait_for(command: int) -> int:
    while True:
        pid, status = os.wait()
        if pid == command:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


def main(caller: str, undeclared: str, *command: str) -> int:
    def interrupt(*_: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        signal.alarm(CLEANUP_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)

    signal.signal(signal.SIGALRM, lambda *_: kill_children())
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(PR_SET_CHILD_SUBREAPER, 1) or libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM) or os.getppid() != int(caller):
        return 1
    if files := pathlib.Path(undeclared).read_text().splitlines():
        make_unreadable(libc, files)
    try:
        process = subprocess.Popen(command, process_group=0)  # in this session, which has the step's priority
        signal.signal(signal.SIGTERM, interrupt)
        return wait_for(process.pid)
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        with contextlib.suppress(ChildProcessError):
            while True:  # the children of a killed process become children of this one
                kill_children()
                os.wait()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
