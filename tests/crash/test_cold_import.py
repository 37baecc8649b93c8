"""An import compares its messages with the stored ones, without making the event loop wait for the disk."""
import json

import pytest

from crash.test_cold_reads import COUNT, ColdServer, restart_cold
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
