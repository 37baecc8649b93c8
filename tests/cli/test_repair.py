"""The background scrub, and the two repairs from a backup: `nixie repair` and `nixie log repair`."""
import base64
import os
import shutil
import struct
import subprocess

import pytest

from lib import runbook
from lib.client import Client
from lib.observe import eventually, metric, reload
from lib.server import NIXIE, Server, environment, refused, run
from lib.storage import SMALL, backup, compact_past, fill, flip, locate, overwrite, server_env

SCRUB = ("--scrub-interval", "1", "--scrub-rate", "1G")
COUNT = 600  # three segments
TEXT = "q-00100-"
PAYLOAD = TEXT + "x" * 1000


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path / "data", *SMALL, *SCRUB, test_clock=False) as s:
        fill(s, "q", COUNT)
        backup(s, tmp_path / "backup")
        yield s


def archive(server):
    return subprocess.run([NIXIE, "backup", "-"], env=environment(server_env(server)), capture_output=True, check=True).stdout


def damage_payload(server, text=TEXT):
    file, at = locate(server.data, text)
    flip(file, at + 20)


def wait_until_set_aside(server, count=1):
    eventually(lambda: metric(Client(server), "nixie_damaged_messages") == count)


def repair(server, source, expect=0, stdin=b""):
    done = run("repair", source, "--server", server_env(server)["NIXIE_SERVER"], stdin=stdin)
    assert done.returncode == expect, done
    return done.stderr


def repair_files(data, source, expect=0, stdin=b""):
    done = run("log", "repair", data, source, stdin=stdin)
    assert done.returncode == expect, done
    return done.stdout + done.stderr


def segments(data):
    return {f.name: f.read_bytes() for f in data.glob("segment-*")}


def assert_all_delivered(server):
    queue = Client(server).queue("q")
    eventually(lambda: queue.counts()["pending"] == COUNT)
    assert PAYLOAD in {m["payload"] for m in queue.claim_many(COUNT)}


# -- the scrub ------------------------------------------------------------------------------------------------------


def test_compaction_and_reuse_are_not_damage(server):
    client = Client(server)
    while metric(client, "nixie_scrub_passes_total") < 2:
        compact_past(server, client.get("/backup").json["last_segment"])
    assert "damaged" not in server.stderr() and metric(client, "nixie_log_repairs_total") == 0


def test_a_damaged_segment_header_is_gone_before_the_next_start(server):
    first = min(server.data.glob("segment-*"))
    flip(first, 20)
    eventually(lambda: not first.exists())
    server.restart(kill=True)
    assert_all_delivered(server)


def test_the_rate_is_bounded_and_can_be_reloaded(tmp_path):
    settings = tmp_path / "nixie.conf"
    settings.write_text("scrub-rate = 0\n")
    with Server(tmp_path / "data", *SMALL, "--scrub-interval", "1", "--config", settings, test_clock=False) as server:
        client = Client(server)
        fill(server, "q", COUNT)
        assert b"nixie_scrub_age_seconds" not in client.get("/metrics").body
        settings.write_text("scrub-rate = 64K\n")
        reload(server)
        eventually(lambda: metric(client, "nixie_scrub_read_bytes_total") > 0)
        read = metric(client, "nixie_scrub_read_bytes_total")
        assert read <= (metric(client, "nixie_scrub_age_seconds") + 3) * 65536
        settings.write_text("scrub-rate = 1G\n")
        reload(server)
        eventually(lambda: metric(client, "nixie_scrub_passes_total") > 0)
        assert metric(client, "nixie_scrub_read_bytes_total") > COUNT * 1000


@pytest.mark.parametrize("flags", [("--scrub-rate", "1K"), ("--scrub-interval", "0"), ("--scrub-interval", "999999")])
def test_invalid_settings(flags):
    done = run("serve", "--check", *flags)
    assert done.returncode == 2 and flags[0][2:] in done.stderr


def test_runbook_for_a_stale_scrub(server):
    assert "scrub-rate" in runbook.run("NixieScrubStale", env=server_env(server))


# -- nixie repair ---------------------------------------------------------------------------------------------------


def test_runbook_recovers_a_message_after_compaction(server, tmp_path):
    damage_payload(server)
    wait_until_set_aside(server)  # nothing but the scrub reads it
    compact_past(server, 3)
    output = runbook.run("Repair messages from a backup", env=server_env(server), page="docs/operations/damaged-data.md",
                         replace={"/backup/nixie": tmp_path / "backup", "QUEUE": "q"})
    assert "1 of 1 messages repaired" in output
    assert metric(Client(server), "nixie_log_restored_records_total") == 1
    assert [(entry["queue"], entry["target"]) for entry in Client(server).audit(action="repair")] == [("q", "101")]
    eventually(lambda: Client(server).queue("q").counts()["pending"] == COUNT)
    server.restart(kill=True)
    assert_all_delivered(server)


def test_an_archive_repairs_what_it_has(server):
    saved = archive(server)
    assert "no message lacks" in repair(server, "-", stdin=saved)
    fill(server, "later", COUNT)  # the server reads its newest writes from memory
    damage_payload(server)
    damage_payload(server, "later-00000-")
    wait_until_set_aside(server, 2)
    assert "not a complete" in repair(server, "-", expect=1, stdin=saved[:300000])
    output = repair(server, "-", expect=3, stdin=saved)
    assert "1 of 2 messages repaired" in output and f"message {COUNT + 1} was not repaired" in output


def test_older_generations_are_searched(server, tmp_path):
    def keep():
        assert run("backup", tmp_path / "kept", "--keep", "3", env=server_env(server)).returncode == 0

    keep()
    damage_payload(server)
    wait_until_set_aside(server)
    compact_past(server, 3)
    keep()
    backup(server, tmp_path / "new")
    repair(server, tmp_path / "new", expect=1)
    repair(server, tmp_path / "kept")


def test_a_shared_payload_is_repaired_for_every_queue(server, tmp_path):
    client, payload = Client(server), "shared-" + "y" * 8000
    assert run("topic", "create", "news", env=server_env(server)).returncode == 0
    for name in "ab":
        assert run("subscribe", "news", name, env=server_env(server)).returncode == 0
    assert run("publish", "news", payload, env=server_env(server)).returncode == 0
    fill(server, "later", COUNT)
    backup(server, tmp_path / "backup")
    damage_payload(server, "shared-y")
    wait_until_set_aside(server, 2)
    assert "2 of 2" in repair(server, tmp_path / "backup")
    assert [letter["payload"] for name in "ab" for letter in client.queue(name).letters()] == [payload] * 2
    assert len(client.audit(action="repair")) == 1


def test_a_message_that_has_moved_since_the_backup_keeps_its_mask(server, tmp_path):
    client = Client(server)
    private, other = client.queue("private"), client.queue("other")
    private.put(mask=["payload.card"])
    other.put()
    letter = private.dead('{"card": "4111-1111-1111-1111-1111"}')
    backup(server, tmp_path / "backup")
    assert run("redrive", "private", "--all", "--to", "other", "--yes", "--no-wait", env=server_env(server)).returncode == 0
    eventually(lambda: other.counts()["pending"] == 1)
    fill(server, "later", COUNT)
    for file in server.data.glob("segment-*"):
        if (at := file.read_bytes().rfind(b"4111-")) >= 0:
            flip(file, at)
    wait_until_set_aside(server)
    repair(server, tmp_path / "backup")
    assert other.read(letter["id"])["payload"] == '{"card":"[masked]"}'


@pytest.mark.parametrize("offset, size", [(20, 4), (64, 4096)], ids=["segment header", "first frames"])
def test_damage_elsewhere_in_the_backup_is_no_obstacle(server, tmp_path, offset, size):
    overwrite(locate(tmp_path / "backup", TEXT)[0], offset, b"?" * size)
    damage_payload(server)
    wait_until_set_aside(server)
    assert "1 of 1" in repair(server, tmp_path / "backup")


def test_a_backup_of_another_log_repairs_nothing(server, tmp_path):
    with Server(tmp_path / "other", *SMALL, test_clock=False) as other:
        fill(other, "q", COUNT)
        backup(other, tmp_path / "foreign")
    damage_payload(server)
    wait_until_set_aside(server)
    assert "not a backup of this server's log" in repair(server, tmp_path / "foreign", expect=5)
    server.stop()
    before = segments(server.data)
    assert "1 still damaged" in repair_files(server.data, tmp_path / "foreign", expect=1)
    assert segments(server.data) == before


def test_the_server_verifies_a_record_itself(server, tmp_path):
    client = Client(server)
    file, at = locate(tmp_path / "backup", TEXT)
    log, end = file.read_bytes(), at + len(PAYLOAD)
    start = next(i for i in range(at - at % 8, 0, -8) if i + 32 + sum(struct.unpack_from("<II", log, i)) == end)
    record = log[start:end + -end % 8]
    damage_payload(server)
    wait_until_set_aside(server)
    log_id = client.get("/repair").json["log_id"]

    def send(data, log_id=log_id):
        return client.post("/repair", {"log_id": log_id, "record": base64.b64encode(data).decode()})

    assert [send(bad).status for bad in (b"", record[:-8], record + bytes(8), record.replace(b"x", b"y"))] == [422] * 4
    assert send(record, "1" * 16).status == 409
    assert [send(record).json for _ in range(2)] == [{"repaired": True}, {"repaired": False}]


# -- nixie log repair -----------------------------------------------------------------------------------------------


def test_a_running_server_notices_that_its_files_are_repaired(server, tmp_path):
    damage_payload(server)
    wait_until_set_aside(server)
    assert "1 repaired, 0 still damaged" in repair_files(server.data, tmp_path / "backup")
    client = Client(server)
    eventually(lambda: metric(client, "nixie_log_repairs_total") == 1)
    assert "repaired: file segment-0000000000000001" in server.stderr() and metric(client, "nixie_damaged_records") == 0
    client.queue("q").replay(client.queue("q").letters()[0])
    assert_all_delivered(server)


def test_runbook_repairs_a_directory_that_does_not_start(server, tmp_path):
    server.stop()
    before = segments(server.data)
    first, second, _ = sorted(server.data.glob("segment-*"))
    overwrite(first, 0, bytes(8192))
    os.truncate(second, 100000)
    assert "log repair" in refused(server.data, *SMALL)[2]
    output = runbook.run("Repair a data directory from a backup", page="docs/operations/damaged-data.md",
                         replace={"sudo ": "", "/var/lib/nixie": server.data, "/backup/nixie": tmp_path / "backup"})
    assert "2 repaired, 0 still damaged" in output and segments(server.data) == before
    assert_all_delivered(server.start())


def test_a_lost_end_is_still_damage(server, tmp_path):
    fill(server, "later", 1)
    server.stop()
    file, at = locate(server.data, "later-00000-")
    overwrite(file, at, bytes(file.stat().st_size - at))
    assert "1 still damaged" in repair_files(server.data, tmp_path / "backup", expect=1)


def test_an_intact_frame_before_the_damage_is_not_reported_as_repaired(server, tmp_path):
    fill(server, "later", 1)
    server.stop()
    shutil.copy(max((tmp_path / "backup").glob("segment-*")), server.data)
    output = repair_files(server.data, tmp_path / "backup", expect=1)
    assert "0 repaired, 1 still damaged" in output and "repaired:" not in output


def test_a_backup_names_damage_when_the_active_segment_is_cut_short(tmp_path):
    with Server(tmp_path / "data", *SMALL, test_clock=False) as server:
        fill(server, "q", 100)
        backup(server, tmp_path / "backup")
        os.truncate(max(server.data.glob("segment-*")), 30000)
        fill(server, "later", 1)
        assert "that log is damaged" in backup(server, tmp_path / "backup", expect=5)


def test_files_are_repaired_from_an_archive(server, tmp_path):
    saved = archive(server)
    (tmp_path / "saved.tar").write_bytes(saved)
    fill(server, "later", 1)
    server.stop()
    before = segments(server.data)
    assert "0 repaired, 0 still damaged" in repair_files(server.data, "-", stdin=saved)
    for source in ("-", tmp_path / "saved.tar"):
        damage_payload(server)
        repair_files(server.data, source, stdin=saved)
        assert segments(server.data) == before
    damage_payload(server, "later-00000-")
    assert "still damaged: file segment-0000000000000003" in repair_files(server.data, "-", expect=1, stdin=saved)
    assert "not a complete" in repair_files(server.data, "-", expect=1, stdin=b"junk" * 1000)
    assert "no log in it" in repair_files(tmp_path, "-", expect=1)
