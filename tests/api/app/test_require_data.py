"""With `require-data`, a server does not start on a missing or empty data directory."""
import pathlib

import pytest

from lib.client import Client
from lib.server import Server, refused, run


@pytest.mark.parametrize("entries", [None, [], ["lost+found"], ["lock"]])
def test_an_empty_directory_is_refused(tmp_path: pathlib.Path, entries: list[str] | None) -> None:
    data = tmp_path / "data"
    if entries is not None:
        data.mkdir()
        for name in entries:
            (data / name).touch()
    before = sorted(tmp_path.glob("data/**/*")), data.exists()
    code, _, error = refused(data, "--require-data")
    check = run("serve", "--check", "--require-data", "--data", data)
    assert (code, check.returncode) == (1, 2)
    for text in error, check.stderr:
        assert f"data directory {data} " in text and "mount its volume" in text and "nixie restore" in text
    assert (sorted(tmp_path.glob("data/**/*")), data.exists()) == before


def test_a_cluster_node_is_told_how_to_join(tmp_path: pathlib.Path) -> None:
    flags = ["--check", "--require-data", "--data", tmp_path, "--cluster", "kafka://127.0.0.1:1/log", "--node", "a", "--token", "t"]
    assert "copy the cluster's log" in run("serve", *flags).stderr
    (tmp_path / "initialized").touch()
    assert run("serve", *flags).returncode == 0


@pytest.mark.parametrize("is_initialized", [False, True])
def test_initialized_used_and_restored_directories_start(tmp_path: pathlib.Path, is_initialized: bool) -> None:
    data, restored = tmp_path / "data", tmp_path / "restored"
    for directory in [data, restored] if is_initialized else [data]:
        directory.mkdir()
        (directory / "initialized").touch()
    with Server(data, "--require-data") as server:
        Client(server).queue("q").enqueue()
        assert run("backup", tmp_path / "backup", "--server", f"http://127.0.0.1:{server.port}").returncode == 0
    assert not (data / "initialized").exists()
    assert run("restore", tmp_path / "backup", restored).returncode == 0
    for directory in data, restored:
        with Server(directory, "--require-data") as server:
            assert Client(server).queue("q").claim()
            assert f"using the data directory {directory}\n" in server.stderr()


def test_a_marker_under_the_mount_point_permits_no_second_start(tmp_path: pathlib.Path) -> None:
    """The volume is mounted after `nixie init` has initialized the mount point, and is later missing. Renames stand in for mounts."""
    data, hidden = tmp_path / "data", tmp_path / "hidden"
    for directory in hidden, data:
        directory.mkdir()
        (directory / "initialized").touch()
    with Server(data, "--require-data"):
        pass
    data.rename(tmp_path / "volume")
    hidden.rename(data)
    check = ["serve", "--check", "--require-data", "--data", data]
    assert "holds no data" in run(*check).stderr
    (data / "initialized").touch()
    assert run(*check).returncode == 0
