"""Imports and other requests with large bodies neither block nor spin while their messages are loaded."""
import json
import pathlib
import re

import pytest

from lib.cold import COUNT, ColdServer, restart_cold
from lib.server import run
from lib.storage import backup, server_env


@pytest.mark.parametrize("is_dead", [True, False], ids=["same ids", "new ids"])
def test_a_repeated_import_does_not_block(start, tmp_path, is_dead):
    def import_file():
        return json.loads(run("import", tmp_path / "export", "--yes", "--json", env=server_env(cold.server)).stdout)

    cold = ColdServer(start, tmp_path)
    queue = cold.fill("q", fails=is_dead)
    backup(cold.server, tmp_path / "backup")
    assert run("export", "q", "--from", tmp_path / "backup", "--to", tmp_path / "export").returncode == 0
    queue.delete(discard=True)
    queue.put()
    assert import_file()["imported"] == COUNT

    restart_cold(cold)
    assert import_file()["known"] == COUNT
    cold.assert_read_in_background()


def background_wakeups(pid):
    return sum(int(count) for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if task.name != str(pid)
               for count in re.findall(r"ctxt_switches:\s+(\d+)", (task / "status").read_text()))


def test_a_waiting_request_does_not_spin(start, tmp_path):
    cold = ColdServer(start, tmp_path)
    queue = cold.fill("q")
    items = [{"id": m["id"], "action": "fail", "permanent": True, "detail": "y" * 5000} for m in queue.claim_many(COUNT, lease_seconds=3600)]
    cold.server.env["COLD_DISK_US"] = "60000"
    restart_cold(cold)
    before = background_wakeups(cold.server.process.pid)
    queue.settle(items)
    assert background_wakeups(cold.server.process.pid) - before < 20 * COUNT
    cold.assert_read_in_background()
