"""A backup exits 0 only if it restores, and never replaces good data; a restored server reuses no identifier."""
import json
import shutil
import subprocess

import pytest

from lib.client import Client
from lib.server import NIXIE, Server, environment, run
from lib.sqs import connect
from lib.storage import (SMALL, assert_is_refused_and_holds_no_data, backup, compact_past, contents, fill, flip, locate, overwrite, restore,
                         server_env, small_server)


@pytest.fixture
def source(tmp_path):
    with small_server(tmp_path / "data") as server:
        yield server


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "backup"


def manifest(folder):
    return json.loads((folder / "backup.json").read_text())


def backup_time(server):
    lines = Client(server).get("/metrics").body.decode().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("nixie_backup_timestamp_seconds "))


def backup_to_stdout(server, stdout=subprocess.PIPE):
    return subprocess.run([NIXIE, "backup", "-"], env=environment(server_env(server)), stdout=stdout, stderr=subprocess.PIPE, timeout=60)


def assert_refused(server, folder):
    before = contents(folder)
    assert "another log" in backup(server, folder, expect=5)
    assert contents(folder) == before


# -- damage ---------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("message", ["late-00000-", "late-00300-", "late-00599-"])
def test_damage_on_the_server_fails_the_backup(source, folder, message):
    fill(source, "early", 300)
    backup(source, folder)
    fill(source, "late", 600)
    file, offset = locate(source.data, message)
    offset -= 1  # in the metadata; tests/crash/test_damage.py covers payloads
    flip(file, offset)
    assert file.name in backup(source, folder, expect=1)
    assert "300 messages in 1 queues" in restore(folder)
    stream = backup_to_stdout(source)
    assert stream.returncode == 1 and b"backup.json" not in stream.stdout
    assert len(Client(source).get("/audit?action=backup").json["entries"]) == 1
    flip(file, offset)
    backup(source, folder)
    assert "900 messages in 2 queues" in restore(folder)


@pytest.mark.parametrize("damage", ["first", "last", "zeroed end", "missing", "manifest"])
def test_a_damaged_folder_is_not_restored_and_the_next_backup_repairs_it(source, folder, damage):
    fill(source, "q", 600)
    backup(source, folder)
    file, offset = locate(folder, "q-00000-" if damage == "first" else "q-00599-")
    if damage == "zeroed end":
        start = manifest(folder)["anchor"] % manifest(folder)["segment_bytes"]
        overwrite(file, start, bytes(file.stat().st_size - start))
    elif damage == "missing":
        file.unlink()
    elif damage == "manifest":
        flip(folder / "backup.json", 0)
    else:
        flip(file, offset)
    restore(folder, expect=1)
    backup(source, folder)
    assert "600 messages" in restore(folder)


def test_a_good_copy_is_kept_when_the_original_goes_bad(source, folder):
    fill(source, "q", 600)
    backup(source, folder)
    flip(*locate(source.data, "q-00599-"))
    fill(source, "more", 1)
    backup(source, folder)
    assert "601 messages" in restore(folder)


def test_a_failed_write_to_stdout_is_an_error(source):
    with open("/dev/full", "wb") as full:
        assert backup_to_stdout(source, full).returncode == 1
    assert backup_time(source) == 0


# -- other logs -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_manifest", [True, False])
def test_another_server_is_refused_without_common_segments(source, folder, tmp_path, has_manifest):
    fill(source, "orders", 10)
    backup(source, folder)
    if not has_manifest:
        (folder / "backup.json").unlink()
    with small_server(tmp_path / "other") as other:
        compact_past(other, 2)
        assert_refused(other, folder)


@pytest.mark.parametrize("origin", ["restore", "copy"])
def test_a_diverged_log_is_refused(source, folder, tmp_path, origin):
    fill(source, "orders", 10)
    backup(source, tmp_path / "older")
    if origin == "restore":
        restore(tmp_path / "older", tmp_path / "fork")
    else:
        source.stop()
        shutil.copytree(source.data, tmp_path / "fork")
        source.start()
    fill(source, "orders", 10)
    backup(source, folder)
    with small_server(tmp_path / "fork") as fork:
        fill(fork, "orders", 20)
        assert_refused(fork, folder)
        compact_past(fork, 2)
        assert_refused(fork, folder)
        backup(fork, tmp_path / "older")
    compact_past(source, 2)
    backup(source, folder)
    compact_past(source, manifest(tmp_path / "older")["last_segment"])
    assert_refused(source, tmp_path / "older")


def test_leftovers_of_another_server_are_not_mixed_in(source, folder, tmp_path):
    fill(source, "aaaa", 50)
    backup(source, folder)
    with small_server(tmp_path / "other") as other:
        fill(other, "bbbb", 700)
    shutil.copy(other.data / f"segment-{2:016}", folder)
    fill(source, "aaaa", 650)
    backup(source, folder)
    assert "700 messages" in restore(folder)
    assert not any(b"bbbb" in data for data in contents(folder).values())


def test_useless_leftovers_make_room(source, mount_disk):
    folder = mount_disk(2) / "backup"
    backup(source, folder)
    for number in range(100, 107):
        (folder / f"segment-{number:016}").write_bytes(b"x" * 256 * 1024)
    fill(source, "q", 600)
    backup(source, folder)


def test_an_archive_survives_compaction_while_it_is_written(source, folder):
    fill(source, "q", 600)
    snapshot = Client(source).get("/backup").json
    with subprocess.Popen([NIXIE, "backup", "-", "--timeout", "120"], env=environment(server_env(source)), stdout=subprocess.PIPE) as process:
        start = process.stdout.read(1024)  # the command now blocks on the pipe, within the first segment
        compact_past(source, 3)
        archive = start + process.stdout.read()
    assert process.returncode == 0
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    assert (manifest(folder)["first_segment"], manifest(folder)["last_segment"]) == (1, snapshot["last_segment"])
    assert "600 messages in 1 queues" in restore(folder)
    assert Client(source).get("/backup/segments/3").status == 404, "the pin is removed"


def test_a_slow_backup_fails_when_the_server_needs_the_space(tmp_path):
    with Server(tmp_path / "data", *SMALL, "--data-max-bytes", "2560K", test_clock=False) as server:
        fill(server, "q", 900)
        with subprocess.Popen([NIXIE, "backup", "-", "--timeout", "120"], env=environment(server_env(server)), stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as process:
            start = process.stdout.read(1)
            compact_past(server, 4)  # no message is refused
            rest, error = process.stdout.read(), process.stderr.read()
        assert process.returncode == 1 and b"no room to keep it" in error and b"backup.json" not in start + rest
        assert "running backup" in server.stderr()


def test_a_failed_first_backup_is_resumed_after_compaction(source, folder):
    fill(source, "q", 300)
    file, offset = locate(source.data, "q-00299-")
    place = file, offset - 1  # in the metadata
    flip(*place)
    backup(source, folder, expect=1)
    restore(folder, expect=1)
    flip(*place)
    compact_past(source, 3)
    backup(source, folder)
    assert "queue q: 300 accepted" in restore(folder)


def test_a_first_backup_that_ran_out_of_space_does_not_block_later_ones(source, mount_disk):
    folder = mount_disk(2) / "backup"
    fill(source, "q", 3000)
    assert "No space left" in backup(source, folder, expect=1)
    Client(source).queue("q").delete(discard=True)
    compact_past(source, Client(source).get("/backup").json["last_segment"])
    backup(source, folder)
    restore(folder)


# -- failed and repeated restores -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("command", [("restore",), ("log", "salvage")])
def test_a_failed_recovery_keeps_servers_out_until_it_is_repeated(source, folder, tmp_path, command):
    fill(source, "q", 10)
    backup(source, folder)
    target = tmp_path / "new"
    assert run(*command, tmp_path / "misspelled", target).returncode == 1
    assert_is_refused_and_holds_no_data(target)
    (target / "incomplete").mkdir()  # as a killed run leaves it
    (target / "incomplete" / f"segment-{1:016}").write_bytes(b"partial")
    assert run(*command, folder, target).returncode == 0
    with small_server(target) as server:
        assert Client(server).queue("q").counts()["pending"] == 10
    assert "not empty" in run(*command, folder, target).stderr


def test_offline_commands_need_few_descriptors(source, folder, tmp_path):
    for _ in range(40):
        Client(source).queue("q").batch([{"payload": "x" * 60000}] * 4)
    backup(source, folder)
    source.stop()
    for command in (("restore", folder, tmp_path / "restored"), ("log", "check", source.data), ("export", "q", "--from", folder),
                    ("log", "salvage", source.data, tmp_path / "salvaged")):
        done = run(*command, prefix=("prlimit", "--nofile=32:32"))
        assert done.returncode == 0 and "160 messages" in done.stdout + done.stderr, (command, done.stderr)


# -- monitoring -----------------------------------------------------------------------------------------------------------


def test_the_backup_time_survives_compaction_restart_and_restore(source, folder, tmp_path):
    assert backup_time(source) == 0
    backup(source, folder)
    about = manifest(folder)
    compact_past(source, 1)
    source.restart(kill=True)
    assert backup_time(source) == about["at_ms"] // 1000
    assert b"\nnixie_backup_age_seconds " in Client(source).get("/metrics").body
    assert Client(source).get("/backup").json["log_id"] == about["log_id"] != "0" * 16
    [entry] = Client(source).get("/audit?action=backup").json["entries"]
    assert (entry["number"], int(entry["target"])) == (about["audit_entry"], int(about["backup_id"], 16))
    restore(folder, tmp_path / "new")
    with small_server(tmp_path / "new") as new:
        assert backup_time(new) == about["at_ms"] // 1000
        assert [e["action"] for e in Client(new).get("/audit").json["entries"]] == ["restore"]


def test_a_full_server_is_backed_up(folder, tmp_path):
    with Server(tmp_path / "data", *SMALL, "--data-max-bytes", "3M", test_clock=False) as server:
        client, accepted = Client(server), 0
        while client.post("/queues/q/messages", {"payload": "x" * 50000}).status == 201:
            accepted += 1
        backup(server, folder)
    assert f"queue q: {accepted} accepted" in restore(folder, tmp_path / "new")


# -- identifiers after a restore ------------------------------------------------------------------------------------------


def test_ids_and_job_numbers_are_not_reused(source, folder, tmp_path):
    def issue(server):
        client = Client(server)
        letter = client.queue("q").dead()
        job = client.post("/redrives", {"queue": "q", "all": True}).json
        return letter["id"], job["id"], job["fence"]

    backup(source, folder)
    issued = [issue(source)]
    for name in ("first", "second"):
        restore(folder, tmp_path / name)
        with small_server(tmp_path / name) as new:
            issued.append(issue(new))
    assert all(len(set(numbers)) == 3 for numbers in zip(*issued, strict=True)), issued


def test_lease_tokens_are_not_reused(source, folder, tmp_path):
    fill(source, "q", 2)
    before_backup = Client(source).queue("q").claim(lease_seconds=3600)
    backup(source, folder)
    stale = [Client(source).queue("q").claim()]
    for name in ("first", "second"):
        restore(folder, tmp_path / name)
        with small_server(tmp_path / name) as new:
            m = Client(new).queue("q").claim(lease_seconds=3600)
            compact_past(new, 1)
            new.restart()
            q = Client(new).queue("q")
            for old in stale:
                assert old["id"] == m["id"]
                q.succeed(m["id"], lease=old["lease"], expect=409)
            q.succeed(m["id"], lease=m["lease"])
            q.extend(before_backup["id"], lease=before_backup["lease"])
            q.succeed(before_backup["id"], lease=before_backup["lease"])
            stale.append(m)


def test_sqs_receipts_are_not_reused(source, folder, tmp_path):
    def receive(server):
        sqs = connect(server)
        url = sqs.get_queue_url(QueueName="q")["QueueUrl"]
        return sqs, url, sqs.receive_message(QueueUrl=url, VisibilityTimeout=3600)["Messages"][0]["ReceiptHandle"]

    fill(source, "q", 1)
    backup(source, folder)
    _, _, stale = receive(source)
    restore(folder, tmp_path / "new")
    with small_server(tmp_path / "new") as new:
        sqs, url, handle = receive(new)
        sqs.delete_message(QueueUrl=url, ReceiptHandle=stale)
        with pytest.raises(sqs.exceptions.ClientError):
            sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=stale, VisibilityTimeout=0)
        assert Client(new).queue("q").counts()["processing"] == 1
        sqs.delete_message(QueueUrl=url, ReceiptHandle=handle)
        assert Client(new).queue("q").counts()["processing"] == 0
