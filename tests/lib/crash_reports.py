"""Makes a server crash, and reads its report with the manual's command."""
import ctypes
import os
import pathlib
import re
import subprocess

from . import runbook
from .cluster import wait_until
from .preload import preload
from .server import ROOT, environment


def fault(file, function, kind):
    """The environment in which a function of libc commits a fault of fault.c, once the file exists."""
    return {**preload("fault"), "FAULT_FILE": str(file), "FAULT_IN": function, "FAULT": kind}


def thread_id(server, name):
    """Waits until the server has a thread of that name."""
    def find():
        return [int(comm.parent.name) for comm in pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/comm")
                if comm.read_text() == f"{name}\n"]

    return server.process.pid if name == "loop" else wait_until(find, f"the thread {name} runs")[0]


def signal_thread(server, name, number):
    assert ctypes.CDLL(None).tgkill(server.process.pid, thread_id(server, name), number) == 0


def crash(server, number, thread="loop"):
    """Returns the log of a server that has died of the signal."""
    signal_thread(server, thread, number)
    assert server.wait() == -number
    return server.stderr()


def symbolize(log, symbols, folder, script=ROOT / "dist/symbolize"):
    [command] = runbook.blocks("Crashes", "docs/operations/monitoring.md")
    (folder / "crash.log").write_text(log)
    command = command.replace("/usr/share/nixie/symbolize", str(script)).replace("SYMBOLS", str(symbols))
    return subprocess.run(["sh", "-c", command], cwd=folder, env=environment(), capture_output=True, text=True, timeout=300, check=False)


def functions(log, symbols, folder, **options):
    """The functions on the stack, innermost first, each with the name of its source file."""
    done = symbolize(log, symbols, folder, **options)
    assert (done.returncode, done.stderr) == (0, ""), log
    return [(name, os.path.basename(path)) for name, path in re.findall(r"(\S+) at ([^:\n]+):", done.stdout)]


def failed_assertion(program, folder, *flags, stderr=subprocess.PIPE):
    """Runs a server with too few descriptors for its event loop. Their number depends on the version of libuv."""
    for limit in range(16, 3, -1):
        done = subprocess.run(["prlimit", f"--nofile={limit}", program, "serve", "--data", "/dev/null/data", "--http", "127.0.0.1:0",
                               "--amqp", "off", *flags], cwd=folder, env=environment(), text=True, timeout=60, check=False, stderr=stderr)
        if done.returncode != 1:
            return done
    raise AssertionError("no assertion failed")
