"""nixie restore --replace exchanges the data inside its directory, and never loses the old or the new data."""
import itertools
import os
import shutil
import subprocess

import pytest

from lib import runbook
from lib.client import Client
from lib.preload import preload
from lib.server import NIXIE, refused, run
from lib.storage import SMALL, backup, contents, fill, flip, locate, overwrite, restore, small_server

OLD, NEW = {"first": 300}, {"first": 300, "second": 300}


def counts(data):
    with small_server(data) as server:
        return {q["queue"]: q["counts"]["pending"] for q in Client(server).get("/queues").json["queues"]}


def files(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file() and path.name != "lock"}


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    root = tmp_path_factory.mktemp("replace")
    with small_server(root / "data") as server:
        fill(server, "first", 300)
        backup(server, root / "backup")
    shutil.copytree(root / "data", root / "copy")
    with small_server(root / "data") as server:
        fill(server, "second", 300)
    return root


@pytest.fixture
def root(template, tmp_path):
    """`data` has NEW, and both `backup` and `copy` have OLD."""
    return shutil.copytree(template, tmp_path / "root")


@pytest.mark.parametrize("source", ["backup", "copy"])
def test_only_the_data_is_replaced_and_it_can_be_put_back(root, source):
    data = root / "data"
    inside = (root / source).rename(data / source)
    (data / "lost+found").mkdir()
    (data / "nixie.conf").write_text("mine")
    data.chmod(0o2770)
    before, inode = contents(inside), data.stat().st_ino
    output = restore("--replace", inside, data)
    [kept] = data.glob("replaced-*")
    assert str(kept) in output and {p.name for p in data.iterdir() if p.is_dir()} == {source, "lost+found", kept.name}
    assert (contents(inside), (data / "nixie.conf").read_text(), data.stat().st_ino) == (before, "mine", inode)
    assert data.stat().st_mode & 0o7777 == 0o2770 and counts(data) == OLD
    restore(kept, data, "--replace")
    assert counts(data) == NEW and len(list(data.glob("replaced-*"))) == 2


def test_restoring_a_copy_again_and_again_reissues_no_id_or_lease(root):
    ids, leases = [], []
    for _ in range(3):
        with small_server(root / "data") as server:
            client = Client(server)
            ids.append(client.queue("new").enqueue()["id"])
            message = client.queue("first").claim()
            assert message["id"] == 1 and not client.get("/clock").json["restore_hold"]
            for lease in leases:
                assert client.post("/queues/first/messages/1/succeed", {"lease": lease}).status == 409
            leases.append(message["lease"])
            client.queue("first").succeed(message)
        restore("--replace", root / "copy", root / "data")
    assert ids[0] + 10**9 < ids[1] < ids[2]


def test_a_copy_with_a_torn_tail_is_restored(root):
    last = max((root / "copy").glob("segment-*"))
    overwrite(last, len(last.read_bytes().rstrip(b"\0")) // 8 * 8 + 64, b"a torn write")
    assert "torn tail" in restore("--replace", root / "copy", root / "data")
    assert counts(root / "data") == OLD


@pytest.mark.parametrize("source", ["backup", "copy"])
def test_a_restore_without_the_content_of_a_message_is_partial(root, source):
    overwrite(*locate(root / source, "first-00010-"), b"garbage")
    assert "records with damaged data: 1" in restore("--replace", root / source, root / "data", expect=3)
    with small_server(root / "data") as server:
        assert Client(server).queue("first").claim()["payload"].startswith("first-00000-")


def test_the_manual_completes_a_salvage_with_a_loss(root):
    overwrite(*locate(root / "data", "second-00010-"), b"garbage")
    on_a_volume(root, "64M", runbook.blocks("Salvage", "docs/operations/damaged-data.md")[0])
    assert counts(root / "result") == {"first": 300, "second": 299}


def damage(folder):
    flip(min(folder.glob("segment-*")), 0)


@pytest.mark.parametrize("source, spoil", [
    ("backup", damage), ("copy", damage), ("backup", shutil.rmtree), ("backup", lambda folder: (folder / "backup.json").unlink()),
    ("copy", lambda folder: max(folder.glob("segment-*")).unlink()), ("copy", lambda folder: [p.unlink() for p in folder.glob("[!l]*")]),
])
def test_an_unusable_source_changes_nothing(root, source, spoil):
    spoil(root / source)
    before = files(root / "data")
    restore("--replace", root / source, root / "data", expect=1)
    assert files(root / "data") == before and not any(path.is_dir() for path in (root / "data").iterdir())
    restore("--replace", root / source, root / "new", expect=1)
    assert "repeat that command" in refused(root / "new")[2]


def test_a_directory_in_use_and_mistaken_arguments_are_refused(root):
    def error(source, data, status=1):
        done = run("restore", "--replace", *([root / source] if source else []), root / data)
        assert done.returncode == status, done
        return done.stderr

    with small_server(root / "data"):
        assert "stop the server" in error("backup", "data") and "stop it first" in error("data", "copy")
    assert "is a backup" in error("data", "backup") and "overwritten" in error("data", "data") and "usage" in error(None, "data", 2)
    (root / "backup").rename(root / "data/incomplete")
    assert "overwritten" in error("data/incomplete", "data")
    assert (counts(root / "data"), counts(root / "copy")) == (NEW, OLD)
    restore(root / "data/incomplete")


def interrupted(source, data, step, by="exit"):
    return run("restore", "--replace", source, data, env={**preload("interrupt_step"), "INTERRUPT_STEP": str(step), "INTERRUPT_BY": by})


def check_queues(data):
    done = run("log", "check", data)
    return {line.split()[1].rstrip(":") for line in done.stdout.splitlines() if line.startswith("queue ")} if done.returncode == 0 else None


@pytest.mark.parametrize("source, by", [("backup", "exit"), ("copy", "exit"), ("backup", "error")])
def test_a_second_run_recovers_from_an_interruption_at_any_step(root, source, by):
    old_log = {name: text for name, text in files(root / "data").items() if name.startswith("segment-")}
    seen = set()
    for step in itertools.count(1):
        data = shutil.copytree(root / "data", root / "work")
        done = interrupted(root / source, data, step, by)
        queues = check_queues(data)
        assert queues in (set(OLD), set(NEW), None) and (done.returncode != 0 or queues == set(OLD)), (step, done)
        if queues is None:
            code, _, error = refused(data, *SMALL)
            assert code == 1 and "repeat that command" in error and (data / "lock").is_dir()
            assert run("log", "salvage", data, root / f"salvaged-{step}").returncode == 1
        seen.add(queues and len(queues))
        restore("--replace", root / source, data)
        kept = sorted(data.glob("replaced-*"))
        assert check_queues(data) == set(OLD) and old_log.items() <= files(kept[0]).items(), step
        assert len(kept) == (2 if queues == set(OLD) else 1) and not (data / "incomplete").exists()
        shutil.rmtree(data)
        if "test: interrupted" not in done.stderr:
            break
    assert seen == {len(NEW), None, len(OLD)}


@pytest.mark.parametrize("change", ["another source", "copy deleted"])
def test_an_interrupted_run_is_followed_by_a_different_one(root, change):
    for step in itertools.count(1):
        data = shutil.copytree(root / "data", root / f"work-{step}")
        assert interrupted(root / "backup", data, step).returncode != 0
        if list(data.glob("replacing/segment-*")):
            break
    if change == "copy deleted":
        shutil.rmtree(data / "incomplete")
        restore("--replace", root / "missing", data, expect=1)
        assert "repeat that command" in refused(data)[2]
    restore("--replace", root / ("data" if change == "another source" else "backup"), data)
    assert counts(data) == (NEW if change == "another source" else OLD) and counts(min(data.glob("replaced-*"))) == NEW


def in_mount_namespace(script):
    unshare = ["unshare", "--mount"] if os.geteuid() == 0 else ["unshare", "--mount", "--map-root-user"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("needs a mount namespace")
    prelude = f'nixie() {{ {NIXIE} "$@"; }}; sudo() {{ "$@"; }}; systemctl() {{ :; }}; apt() {{ :; }}\n'
    done = subprocess.run([*unshare, "sh", "-ec", prelude + script], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    return done.stdout + done.stderr


def on_a_volume(root, size, commands):
    """Runs the commands with the data on a mount point in a read-only parent, and copies the volume to `result`."""
    return in_mount_namespace(f"""
        cd {root}; mkdir lib; mount -t tmpfs tmpfs lib; mkdir lib/nixie; mount -o remount,ro lib
        mount -t tmpfs -o size={size} tmpfs lib/nixie; mkdir lib/nixie/lost+found; cp -a data/. lib/nixie
        {commands.replace("/var/", f"{root}/")}
        cp -a lib/nixie result""")


@pytest.mark.parametrize("page, heading, block, expected", [
    ("docs/operations/backup.md", "Start the server", 0, OLD), ("docs/operations/upgrading.md", "Roll back", 0, OLD),
    ("docs/operations/damaged-data.md", "Salvage", 0, NEW)], ids=["backup", "upgrading", "damaged-data"])
def test_the_manual_works_on_a_mount_point(root, page, heading, block, expected):
    (root / "backups").mkdir()
    (root / "copy").rename(root / "backups/nixie-before")
    on_a_volume(root, "64M", "backup=backup\n" + runbook.blocks(heading, page)[block])
    [kept] = (root / "result").glob("replaced-*")
    assert (counts(root / "result"), counts(kept)) == (expected, NEW)


@pytest.mark.parametrize("source", ["backup", "copy"])
def test_a_full_disk_leaves_the_old_data(root, source):
    fill_disk = "head -c 100K /dev/zero >lib/nixie/gap; cat /dev/zero >lib/nixie/filler 2>/dev/null || rm lib/nixie/gap"
    assert "No space left" in on_a_volume(root, "8M", f"{fill_disk}\nnixie restore --replace {source} lib/nixie && exit 1")
    assert counts(root / "result") == NEW and not (root / "result/incomplete").exists()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("source, directory_owner, lock_owner", [("backup", 1234, 0), ("backup", 99, 1234), ("copy", 0, 1234)])
def test_root_gives_the_files_to_the_user_of_the_server(root, source, directory_owner, lock_owner):
    data = root / "data"
    for path in data.iterdir():
        os.chown(path, 1234, 1234)
    os.chown(data, directory_owner, directory_owner)
    os.chown(data / "lock", lock_owner, lock_owner)
    restore("--replace", root / source, data)
    assert {(path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o77) for path in data.rglob("*")} == {(1234, 1234, 0)}
    assert data.stat().st_uid == directory_owner
