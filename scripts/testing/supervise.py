"""Runs a command, and leaves none of its descendants behind, even if they have their own sessions or the caller gets SIGKILL.

usage: supervise.py CALLER_PID COMMAND...
"""
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import sys

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLEANUP_SECONDS = 15  # after SIGINT, pytest removes its mounts and network namespaces


def kill_children() -> None:
    for stat in (pathlib.Path("/proc", name, "stat") for name in os.listdir("/proc") if name.isdigit()):
        with contextlib.suppress(OSError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                os.kill(int(stat.parent.name), signal.SIGKILL)


def wait_for(command: int) -> int:
    while True:
        pid, status = os.wait()
        if pid == command:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


def main(caller: str, *command: str) -> int:
    def interrupt(*_: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        signal.alarm(CLEANUP_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)

    signal.signal(signal.SIGALRM, lambda *_: kill_children())
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    libc = ctypes.CDLL(None)
    if libc.prctl(PR_SET_CHILD_SUBREAPER, 1) or libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM) or os.getppid() != int(caller):
        return 1
    try:
        process = subprocess.Popen(command, start_new_session=True)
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
