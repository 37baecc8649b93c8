"""Opens a release's data directory from its checkpoint, from its whole log, or after a compaction."""
import contextlib

from lib.client import Client
from lib.observe import eventually
from lib.server import Server, run
from lib.storage import compact_past

SMALL_SEGMENTS = ("--segment-bytes", "256K", "--payload-max", "20000")


def write_checkpoint(server, client):
    """Makes the server write a checkpoint of all that it has stored. It writes one after each start if it has four segments."""
    for _ in range(80):
        assert client.post("/queues/ballast/messages", {"payload": "x" * 19000}).status == 201
    client.close()
    server.stop()
    (server.data / "checkpoint").unlink(missing_ok=True)
    server.start()
    eventually((server.data / "checkpoint").exists, 120)


def compact_all(server, now):
    """Makes a server with a `payload-max` of 64K rewrite every segment that it has."""
    with contextlib.closing(Client(server, now=now)) as client:
        compact_past(server, client.get("/backup").json["last_segment"])
        assert client.delete("/queues/churn").status in (200, 204)


def compact(data, now, *flags):
    """Leaves a data directory with no segment of the release."""
    released = set(data.glob("segment-*"))
    with Server(data, "--segment-bytes", "256K", "--payload-max", "64K", "--outbound", "off", *flags) as server:
        compact_all(server, now)
        eventually(lambda: released.isdisjoint(data.glob("segment-*")))
        server.kill()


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
