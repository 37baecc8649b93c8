"""When the disk fails every read, the server stops instead of giving its data up as damaged."""
import contextlib
import http.client

import pytest

from lib.bad_disk import BadDisk
from lib.client import Client
from lib.server import Server
from lib.storage import fill

FLAGS = ("--segment-bytes", "256K", "--payload-max", "100K")


@pytest.mark.parametrize("count", [50, 600], ids=["one segment", "several segments"])
def test_a_disk_that_fails_every_read_costs_no_message(tmp_path, count):
    disk = BadDisk(tmp_path)
    with Server(tmp_path / "data", *FLAGS, "--scrub-rate", "0", env=disk.env) as server:
        fill(server, "q", count)
        server.restart()
        disk.lose("")
        with contextlib.suppress(OSError, http.client.HTTPException):
            Client(server).raw("POST", "/queues/q/claim", b"{}")
        assert server.wait() == 70 and "reads fail throughout the log" in server.stderr()
        disk.rule.unlink()
        server.start()
        assert [m["payload"][:7] for m in Client(server).queue("q").claim_many(count)] == [f"q-{i:05}" for i in range(count)]
