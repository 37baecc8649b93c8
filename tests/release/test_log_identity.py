"""The logs and backups of release 0.2 have no identity."""
import pytest

from lib.client import Client
from lib.storage import backup, compact_past, contents, fill, restore, small_server

from .archives import unpack


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_released_backup_accepts_only_its_own_log(tmp_path, is_compacted):
    unpack("special/log_without_identity", tmp_path)
    folder = tmp_path / "backup"
    restore(tmp_path / "older", tmp_path / "diverged")
    before = contents(folder)
    for name, status in (("other", 5), ("diverged", 5), ("data", 0)):
        assert contents(folder) == before
        with small_server(tmp_path / name) as server:
            assert int(Client(server).get("/backup").json["log_id"], 16) != 0
            fill(server, "orders", 30)
            if is_compacted:
                compact_past(server, 2)
            backup(server, folder, expect=status)
    assert "queue orders: 50 accepted" in restore(folder)
