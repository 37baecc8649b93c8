"""A data directory on which release 0.5 aborts at every start: a move task has selected a replayed letter that is still marked
as unroutable. generate_aborted_move.py wrote it."""
import itertools
import subprocess

import pytest

from lib.client import at
from lib.observe import eventually
from lib.server import run

from .aborted_move import ARCHIVE, PAYLOADS
from .checkpoints import SMALL_SEGMENTS, checked_server
from .storage import Plain


@pytest.mark.parametrize("start_from", ["log", "checkpoint", "salvage"])
def test_the_move_task_moves_every_message(start_from, tmp_path):
    subprocess.run(["tar", "-xf", ARCHIVE, "-C", tmp_path], check=True)
    data = tmp_path / "data"
    if start_from == "salvage":
        data = tmp_path / "salvaged"
        assert run("log", "salvage", tmp_path / "data", data).returncode == 0
    with checked_server(data, start_from == "checkpoint", *SMALL_SEGMENTS) as server:
        client = Plain(server)
        seconds = itertools.count(600)

        def job():
            client.now = at(next(seconds))
            return client.ask("GET", "/redrives")["redrives"][0]
        eventually(lambda: job()["remaining"] == 0)
        assert client.ask("GET", "/queues/dlq/messages")["messages"] == []
        moved = [client.claim("work") for _ in PAYLOADS]
        assert sorted(message["payload"] for message in moved) == PAYLOADS
        for message in moved:
            client.settle(message, "succeed")
        eventually(lambda: job()["state"] == "done")
        assert (job()["succeeded"], job()["skipped"]) == (len(PAYLOADS), 0)
