"""Keeps the leader of a test cluster in place on a loaded machine.

A standby claims the leader role after 2 to 3 s without a heartbeat, so any stall of the leader or of a broker can cause a failover that
the test did not ask for. A preloaded library drops a standby's first six claims while the leader's process is alive, or that of the
successor that the leader has named. This acts as an election timeout of about 17 s, but a leader that is killed, stopped or released is
replaced without delay. To the nodes, a dropped claim is a lost record.
"""
import atexit
import contextlib
import functools
import os
import pathlib
import shutil
import subprocess
import tempfile


@functools.cache
def library():
    folder = tempfile.mkdtemp(prefix="nixie-pin-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    path = f"{folder}/leader_pin.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path, pathlib.Path(__file__).with_suffix(".c"), "-ldl"], check=True)
    return path


class LeaderPin:
    """All instances with the same directory belong to one cluster."""

    def __init__(self, directory):
        self.folder = directory / "leader-pin"
        self.folder.mkdir(parents=True, exist_ok=True)

    def add_to(self, env):
        """Returns the environment of a node, which may already preload another library."""
        return {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0", **env,
                "LD_PRELOAD": f"{library()} {env.get('LD_PRELOAD', '')}".strip(), "LEADER_PIN": str(self.folder)}

    def release(self, name):
        """Lets the others replace a node whose process stays alive."""
        for link in self.folder.glob("epoch-*"):
            if os.readlink(link) == f"node-{name}":
                link.unlink()

    @contextlib.contextmanager
    def disabled(self):
        (self.folder / "disabled").touch()
        try:
            yield
        finally:
            (self.folder / "disabled").unlink()
