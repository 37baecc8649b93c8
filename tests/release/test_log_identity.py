"""Logs and backups of 5a42c74 have no identity, and its cluster nodes must accept everything that the identity adds to a log."""
import subprocess

import pytest

from lib.client import Client
from lib.server import environment
from lib.storage import SMALL, backup, compact_past, contents, fill, restore, server_env, small_server

from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["5a42c74"], indirect=True)


def released_server(release, data):
    return Released(release / "build/nixie", data, *SMALL, test_clock=False)


def released_run(release, *args, env=None):
    subprocess.run([release / "build/nixie", *args], env=environment(env), check=True, capture_output=True, timeout=60)


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_released_backup_accepts_only_its_own_log(release, tmp_path, is_compacted):
    folder = tmp_path / "backup"
    with released_server(release, tmp_path / "data") as old:
        fill(old, "orders", 10)
        released_run(release, "backup", tmp_path / "older", env=server_env(old))
        fill(old, "orders", 10)
        released_run(release, "backup", folder, env=server_env(old))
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


def test_a_released_server_is_backed_up(release, tmp_path):
    with released_server(release, tmp_path / "data") as old:
        fill(old, "orders", 10)
        backup(old, tmp_path / "backup")
        compact_past(old, 2)
        backup(old, tmp_path / "backup")
    assert "queue orders: 10 accepted" in restore(tmp_path / "backup")


def test_the_release_reads_identity_and_audit_records(release, tmp_path):
    with small_server(tmp_path / "data") as server:
        fill(server, "orders", 10)
        backup(server, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "restored")
    released_run(release, "restore", tmp_path / "backup")
    released_run(release, "log", "check", tmp_path / "restored")
    with released_server(release, tmp_path / "data") as old:
        compact_past(old, 2)
    with small_server(tmp_path / "data") as server:
        assert len(Client(server).get("/audit?action=backup").json["entries"]) == 1
        backup(server, tmp_path / "backup")
