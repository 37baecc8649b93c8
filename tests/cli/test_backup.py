"""nixie backup and nixie restore: a copy of a running server, made again and again, cut off, and put elsewhere."""
import io
import json
import os
import subprocess
import tarfile
import threading

import pytest

from clitools import Cli, wait_until
from lib.server import NIXIE, Server, environment, run
from lib.storage import assert_is_refused_and_holds_no_data

MIB = 1024 * 1024


@pytest.fixture
def small(tmp_path):
    """A server with small segments, and .cli for it."""
    server = Server(tmp_path / "data", "--segment-bytes", "1M", "--payload-max", "100000", test_clock=False).start()
    server.cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    yield server
    server.stop()


def files(folder):
    return {f.name: f.read_bytes() for f in folder.iterdir()}


def backup(server, to, **options):
    done = server.cli.run("backup", to, **options)
    assert done.returncode == 0, done
    return json.loads((to / "backup.json").read_text())


def restored(folder, to):
    """What stands in a backup, asked from a server that runs on it."""
    done = run("restore", folder, to)
    assert done.returncode == 0 and "ok\n" in done.stdout, done
    server = Server(to, "--payload-max", "100000", test_clock=False).start()
    server.cli = Cli(f"http://{server.host}:{server.port}", to.parent)
    return server


def fill(server, count, size=20000):
    return server.cli.put(*[f"{i} ".ljust(size, "x") for i in range(count)])


# -- backup -------------------------------------------------------------------------------------------------------------


def test_a_backup_and_the_way_back(small, tmp_path):
    server = small
    ids = fill(server, 100)
    about = backup(server, tmp_path / "backup")
    assert about["last_segment"] > 1 and about["segment_bytes"] == MIB
    later = fill(server, 1)[0]
    done = run("restore", tmp_path / "backup", tmp_path / "elsewhere")
    assert done.returncode == 0, done
    assert f"queue {server.cli.queue}: 100 accepted" in done.stdout
    assert f"before {about['at']}Z" in done.stdout
    with Server(tmp_path / "elsewhere", "--payload-max", "100000", test_clock=False) as other:
        cli = Cli(f"http://{other.host}:{other.port}", tmp_path)
        cli.queue = server.cli.queue
        assert all(cli.status(i) == "pending" for i in ids)
        assert cli.api("GET", f"/messages/{later}").status_code == 404
        assert cli.put("goes on")[0] > ids[-1]


def test_only_what_is_new_is_copied(small, tmp_path):
    server, folder = small, tmp_path / "backup"
    fill(server, 120)
    backup(server, folder)
    first = files(folder)
    kept = {f.name: f.stat().st_ino for f in folder.iterdir()}
    fill(server, 10)
    about = backup(server, folder)
    second = files(folder)
    newest = f"segment-{about['last_segment']:016}"
    assert len(second[newest]) == about["last_segment_bytes"]
    for name, content in first.items():
        if name.startswith("segment"):
            assert second[name].startswith(content)
            if len(content) == MIB:
                assert (folder / name).stat().st_ino == kept[name], "a full segment is not written again"
    assert not [n for n in second if n.endswith(".part")]
    backup(server, folder)
    assert {n: c for n, c in files(folder).items() if n != "backup.json"} == {n: c for n, c in second.items() if n != "backup.json"}


def test_segments_that_were_cleaned_go(small, tmp_path):
    server, folder = small, tmp_path / "backup"
    server.cli.policy(retention={"succeeded_max": 0})
    fill(server, 100)
    first = backup(server, folder)

    def work():
        for _ in range(60):
            m = server.cli.api("POST", "/claim").json()["message"]
            server.cli.api("POST", f"/messages/{m['id']}/succeed", {"lease": m["lease"]})
        fill(server, 60)
        return backup(server, folder)["first_segment"] > first["last_segment"]

    wait_until(work, timeout=60)
    about = json.loads((folder / "backup.json").read_text())
    names = sorted(n for n in files(folder) if n.startswith("segment"))
    assert names == [f"segment-{i:016}" for i in range(about["first_segment"], about["last_segment"] + 1)]
    other = restored(folder, tmp_path / "elsewhere")
    other.cli.queue = server.cli.queue
    assert other.cli.api("GET").json()["counts"]["pending"] == server.cli.api("GET").json()["counts"]["pending"]
    other.stop()


def test_as_a_tar_archive(small, tmp_path):
    server = small
    fill(server, 60)
    done = subprocess.run([NIXIE, "backup", "-"], env=environment(server.cli.env), capture_output=True, timeout=30)
    assert done.returncode == 0, done.stderr
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as tar:
        assert tar.getnames()[-1] == "backup.json"
    (tmp_path / "copy").mkdir()
    subprocess.run(["tar", "-x", "-C", tmp_path / "copy"], input=done.stdout, check=True)
    other = restored(tmp_path / "copy", tmp_path / "elsewhere")
    other.cli.queue = server.cli.queue
    assert other.cli.api("GET").json()["counts"]["pending"] == 60
    other.stop()


def test_with_a_token_only(tmp_path):
    with Server(tmp_path / "data", "--token", "s3cret", test_clock=False) as server:
        cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
        cli.fails(6, "backup", tmp_path / "backup")
        assert cli.run("backup", tmp_path / "backup", env={"NIXIE_TOKEN": "s3cret"}).returncode == 0


# -- what goes wrong ------------------------------------------------------------------------------------------------------


def test_cut_off_and_gone_on(small, tmp_path):
    """The command is killed half-way, again and again: the last finished backup stays good, and the next goes on."""
    server, folder = small, tmp_path / "backup"
    fill(server, 10)
    before = backup(server, folder)
    fill(server, 400)
    for kept in (2, 4, 6):
        process = subprocess.Popen([NIXIE, "backup", folder], env=environment(server.cli.env), stderr=subprocess.DEVNULL)
        wait_until(lambda: process.poll() is not None or len(list(folder.glob("segment-*"))) > kept)
        process.kill()
        process.wait()
    check = run("restore", folder)
    assert check.returncode == 0, check
    there = json.loads((folder / "backup.json").read_text())
    assert there == before or there["last_segment"] > 6, "what was finished counts"
    inodes = {f.name: f.stat().st_ino for f in folder.glob("segment-*") if f.stat().st_size == MIB and ".part" not in f.name}
    backup(server, folder)
    assert inodes and all((folder / n).stat().st_ino == i for n, i in inodes.items()), "nothing is copied twice"
    other = restored(folder, tmp_path / "elsewhere")
    other.cli.queue = server.cli.queue
    assert other.cli.api("GET").json()["counts"]["pending"] == 410
    other.stop()


@pytest.fixture
def small_disk(mount_disk):
    return mount_disk(4)


def test_a_full_target(small, small_disk, tmp_path):
    server, folder = small, small_disk / "backup"
    fill(server, 60)
    before = backup(server, folder)
    fill(server, 200)
    said = server.cli.fails(1, "backup", folder)
    assert "No space left" in said and "again to resume" in said
    assert json.loads((folder / "backup.json").read_text()) == before
    assert run("restore", folder).returncode == 0, "what was finished can be restored"
    subprocess.run(["mount", "-o", "remount,size=40m", str(small_disk)], check=True)
    assert backup(server, folder)["last_segment"] > before["last_segment"]
    # Nor does a restore leave half of it where there is no room.
    subprocess.run(["mount", "-o", "remount,size=8m", str(small_disk)], check=True)
    done = run("restore", folder, small_disk / "data")
    assert done.returncode == 1 and "No space left" in done.stderr, done
    assert_is_refused_and_holds_no_data(small_disk / "data")


def test_folders_that_are_no_place_for_it(small, tmp_path):
    server, folder = small, tmp_path / "backup"
    fill(server, 60)
    assert "other files" in server.cli.fails(5, "backup", server.data)
    backup(server, folder)
    (tmp_path / "file").write_text("x")
    server.cli.fails(1, "backup", tmp_path / "file")
    server.cli.fails(1, "backup", tmp_path / "no" / "folder")
    with Server(tmp_path / "second", "--segment-bytes", "1M", "--payload-max", "100000", test_clock=False) as second:
        second.cli = Cli(f"http://{second.host}:{second.port}", tmp_path)
        before = files(folder)
        fill(second, 20)
        assert "another log" in second.cli.fails(5, "backup", folder)
        fill(second, 60)
        assert "another log" in second.cli.fails(5, "backup", folder)
        assert files(folder) == before


def test_a_server_that_was_set_back(small, tmp_path):
    """Restored from an older backup, it writes another history: the newer backup is not mixed with that."""
    server, folder = small, tmp_path / "backup"
    fill(server, 20)
    backup(server, tmp_path / "old")
    fill(server, 20)
    backup(server, folder)
    other = restored(tmp_path / "old", tmp_path / "elsewhere")
    fill(other, 30)
    assert "another log" in other.cli.fails(5, "backup", folder)
    backup(other, tmp_path / "old")  # that one goes on
    other.stop()


def test_no_server(tmp_path):
    said = run("backup", tmp_path / "backup", env={"NIXIE_SERVER": "http://127.0.0.1:1"})
    assert said.returncode == 7 and "cannot reach" in said.stderr


# -- restore ------------------------------------------------------------------------------------------------------------


def test_never_over_what_is_there(small, tmp_path):
    folder = tmp_path / "backup"
    fill(small, 3)
    backup(small, folder)
    before = {n: c for n, c in files(small.data).items() if n != "lock"}
    done = run("restore", folder, small.data)
    assert done.returncode == 1 and "not empty" in done.stderr
    assert {n: c for n, c in files(small.data).items() if n != "lock"}.keys() == before.keys()
    (tmp_path / "empty").mkdir()
    assert run("restore", folder, tmp_path / "empty").returncode == 0


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_what_root_restores_belongs_to_the_owner_of_the_directory(small, tmp_path):
    backup(small, tmp_path / "backup")
    (tmp_path / "elsewhere").mkdir()
    os.chown(tmp_path / "elsewhere", 65534, 65534)
    assert run("restore", tmp_path / "backup", tmp_path / "elsewhere").returncode == 0
    assert {(f.stat().st_uid, f.stat().st_gid) for f in (tmp_path / "elsewhere").iterdir()} == {(65534, 65534)}


def test_damage_is_found_before_anything_is_written(small, tmp_path):
    folder = tmp_path / "backup"
    fill(small, 60)
    backup(small, folder)
    file = folder / "segment-0000000000000001"
    content = bytearray(file.read_bytes())
    content[content.index(b"NXFD", len(content) // 4)] ^= 1
    file.write_bytes(content)
    done = run("restore", folder, tmp_path / "elsewhere")
    assert done.returncode == 1 and file.name in done.stdout and "NOT ok" in done.stdout, done
    assert_is_refused_and_holds_no_data(tmp_path / "elsewhere")


@pytest.mark.parametrize("what", ["first", "last", "cut", "json", "nothing"])
def test_what_is_missing_is_noticed(small, tmp_path, what):
    folder = tmp_path / "backup"
    fill(small, 120)
    backup(small, folder)
    segments = sorted(folder.glob("segment-*"))
    if what == "first":
        segments[0].unlink()
    elif what == "last":
        segments[-1].unlink()
    elif what == "cut":
        os.truncate(segments[-1], segments[-1].stat().st_size - 100)
    elif what == "json":
        (folder / "backup.json").unlink()
    else:
        folder = tmp_path / "nowhere"
    done = run("restore", folder, tmp_path / "elsewhere")
    assert done.returncode == 1, done


def test_a_backup_is_no_data_directory(small, tmp_path):
    """Nobody serves from it by mistake, and so changes it."""
    fill(small, 3)
    backup(small, tmp_path / "backup")
    before = files(tmp_path / "backup")
    done = run("serve", "--data", tmp_path / "backup", "--http", "127.0.0.1:0", "--amqp", "off")
    assert done.returncode == 1 and "cut short" in done.stderr
    assert {n: c for n, c in files(tmp_path / "backup").items() if n != "lock"} == before


def test_several_at_once(small, tmp_path):
    """Readers of the log hold nobody up, nor each other."""
    fill(small, 300)
    results = []
    threads = [threading.Thread(target=lambda i=i: results.append(small.cli.run("backup", tmp_path / f"b{i}").returncode)) for i in range(4)]
    for t in threads:
        t.start()
    small.cli.put("meanwhile")
    for t in threads:
        t.join()
    assert results == [0] * 4
    assert all(run("restore", tmp_path / f"b{i}").returncode == 0 for i in range(4))
