"""nixie backup --keep: older backups stay restorable, and share their segments."""
import json
import pathlib
import shutil

import pytest

from lib.client import Client
from lib.server import refused, run
from lib.storage import backup, compact_past, contents, fill, flip, locate, restore, server_env, small_server


@pytest.fixture
def server(tmp_path):
    with small_server(tmp_path / "data") as server:
        yield server


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "backup"


def keep(server, folder, count, expect=0):
    done = run("backup", folder, "--keep", str(count), env=server_env(server))
    assert done.returncode == expect, done
    return done.stderr


def listed(folder):
    done = run("backup", folder, "--list", "--output", "json")
    assert done.returncode == 0, done
    paths = []
    for item in json.loads(done.stdout):
        paths.append(pathlib.Path(item["path"]))
        assert item["at_ms"] == json.loads((paths[-1] / "backup.json").read_text())["at_ms"]
    return paths


def test_generations_outlive_compaction_and_rotate(server, folder, tmp_path):
    fill(server, "q", 600)
    backup(server, folder)
    assert listed(folder) == [folder]
    fill(server, "q", 100)
    keep(server, folder, 3)
    first, second = listed(folder)  # the backup without --keep became the first generation
    assert len({(path / f"segment-{1:016}").stat().st_ino for path in (first, second, folder)}) == 1

    Client(server).queue("q").delete(discard=True)
    compact_past(server, 4)
    keep(server, folder, 3)
    assert "queue q:" not in restore(folder)
    assert "700 messages" in restore(second, tmp_path / "restored")
    shutil.copytree(first, tmp_path / "alone")
    assert "600 messages" in restore(tmp_path / "alone")
    assert "recovered 600 messages" in run("log", "salvage", first, tmp_path / "salvaged").stdout

    keep(server, folder, 3)
    generations = listed(folder)
    assert len(generations) == 4 and generations[0] == second and not first.exists()
    assert json.loads((generations[1] / "backup.json").read_text())["before"] == "gap with the deletion of q"
    backup(server, folder)
    assert listed(folder)[:4] == generations, "a run without --keep deletes none"


def test_a_failed_run_deletes_no_generation(server, folder, tmp_path):
    fill(server, "q", 10)
    keep(server, folder, 2)
    keep(server, folder, 2)
    generations = listed(folder)
    fill(server, "late", 10)
    file, offset = locate(server.data, "late-00000-")
    flip(file, offset - 1)  # in the metadata
    keep(server, folder, 1, expect=1)
    assert listed(folder) == generations
    for file in [folder / "backup.json", *folder.glob("segment-*")]:
        file.unlink()
    with small_server(tmp_path / "other") as other:
        assert "another log" in keep(other, folder, 1, expect=5)
    assert all("10 messages" in restore(path) for path in generations)


def test_a_repair_reaches_the_generations_that_share_the_segment(server, folder):
    fill(server, "q", 600)
    keep(server, folder, 5)
    [first] = listed(folder)
    flip(*locate(folder, "q-00000-"))
    restore(first, expect=1)
    (folder / "generation.part").mkdir()  # as a killed run leaves it
    (folder / "generation.part" / "backup.json").write_text("")
    keep(server, folder, 5)
    assert "600 messages" in restore(first) and not (folder / "generation.part").exists()


@pytest.mark.parametrize("args", [("-", "--keep", "2"), ("-", "--list"), ("x", "--keep", "0"), ("x", "--keep", "1", "--list")])
def test_wrong_usage(args):
    assert run("backup", *args, "--server", "http://127.0.0.1:1").returncode == 2


def test_a_generation_is_not_a_destination(server, folder):
    keep(server, folder, 2)
    (generation,) = listed(folder)
    before = contents(generation)
    fill(server, "q", 1)
    assert "is a generation" in keep(server, f"{generation}/.", 2, expect=5)
    assert contents(generation) == before


def test_mistaking_the_folder_for_a_data_directory_is_harmless(server, folder):
    keep(server, folder, 2)
    for error in (refused(folder)[2], run("log", "check", folder).stderr):
        assert "it is a backup" in error and "salvage" not in error
    keep(server, folder, 2)
    (folder / "q.ndjson").touch()
    assert "q.ndjson" in keep(server, folder, 2, expect=5)
