"""Opens a release's data directory with and without its checkpoint."""
import contextlib
import shutil

import pytest

from lib.observe import eventually
from lib.server import Server, run

SMALL_SEGMENTS = ("--segment-bytes", "256K", "--payload-max", "20000")

either_start = pytest.mark.parametrize("uses_checkpoint", [True, False], ids=["checkpoint", "whole log"])


def write_checkpoint(server, client):
    """Makes the server write a checkpoint of all that it has stored. It writes one after each start if it has four segments."""
    for _ in range(80):
        assert client.post("/queues/ballast/messages", {"payload": "x" * 19000}).status == 201
    client.close()
    server.stop()
    (server.data / "checkpoint").unlink(missing_ok=True)
    server.start()
    eventually((server.data / "checkpoint").exists, 120)


def upgraded(old, folder, uses_checkpoint):
    """Yields the current program, running on a copy of a stopped server's data with the same settings."""
    data = shutil.copytree(old.data, folder / "data")
    return checked_server(data, uses_checkpoint, *old.flags, amqp=old.amqp, test_clock=old.test_clock)


@contextlib.contextmanager
def checked_server(data, uses_checkpoint, *flags, **options):
    """Checks the log, and yields the current program, started from the checkpoint or from the whole log."""
    if not uses_checkpoint:
        (data / "checkpoint").unlink(missing_ok=True)
    check = run("log", "check", data)
    assert check.returncode == 0 and ("checkpoint: agrees with the log" in check.stdout) == uses_checkpoint, check
    with Server(data, *flags, **options) as server:
        assert ("and a checkpoint" in server.stderr()) == uses_checkpoint, server.stderr()
        yield server
