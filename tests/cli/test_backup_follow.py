"""nixie backup --follow keeps a backup current, and never replaces it with another log. tests/incidents kills it at random."""
import contextlib
import fcntl
import json
import os
import shutil
import signal

import pytest

from lib.client import T0, Client, at
from lib.follower import Follower
from lib.network import Network
from lib.observe import eventually, findings, metric
from lib.preload import preload
from lib.server import Server, run
from lib.storage import SMALL, backup, compact_past, contents, fill, flip, locate, restore, server_env

LAG = "nixie_backup_lag_seconds"


@pytest.fixture
def server(start, own_port):
    return start(*SMALL, test_clock=False, http=f"127.0.0.1:{own_port}")


@pytest.fixture
def timed(start, own_port):
    """A server under the test clock."""
    server = start(*SMALL, http=f"127.0.0.1:{own_port}")
    Client(server).queue("q").enqueue(now=T0)
    return server


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "backup"


def follow(server, folder, *flags, **options):
    return Follower(f"http://127.0.0.1:{server.port}", folder, *flags, **options)


def audited(server):
    return sum(entry["reason"] == "follow" for entry in Client(server).get("/audit?action=backup").json["entries"])


def generations(folder):
    return sorted(path.name for path in folder.glob("0*"))


def damage_silently(folder, text):
    """Like a failing disk, it leaves the modification time alone."""
    file, offset = locate(folder, text)
    times = file.stat()
    flip(file, offset)
    os.utime(file, ns=(times.st_atime_ns, times.st_mtime_ns))


def bytes_read(program):
    with open(f"/proc/{program.process.pid}/io") as file:
        return int(file.readline().split()[1])


# -- following ------------------------------------------------------------------------------------------------------------


def test_it_continues_through_restarts_and_compaction(server, folder):
    fill(server, "q", 300)
    with follow(server, folder) as follower:
        follower.catch_up(server)
        server.restart(kill=True)
        fill(server, "q", 100)
        follower.catch_up(server)
        assert "queue q: 400 accepted" in restore(folder)
        compact_past(server, 4)
        follower.wait(lambda: not (folder / f"segment-{1:016}").exists())
        assert "queue q: 400 accepted" in restore(folder)
        follower.kill()
        compact_past(server, follower.manifest()["last_segment"])
        server.restart()  # it forgets the segments that it kept
        fill(server, "q", 1)
        follower.start().catch_up(server)
    assert "queue q: 401 accepted" in restore(folder)
    backup(server, folder)  # it is an ordinary backup


def test_the_start_after_a_restore_does_not_read_the_log_again(server, folder, tmp_path):
    for _ in range(25):
        Client(server).queue("q").batch([{"payload": "x" * 60000}] * 4)
    backup(server, folder)
    restore(folder, tmp_path / "restored")
    check = run("log", "check", tmp_path / "restored")
    assert check.returncode == 0 and "checkpoint" in check.stdout, check
    with Server(tmp_path / "restored", *SMALL, test_clock=False) as restored:
        assert bytes_read(restored) < 2_000_000 < metric(Client(restored), "nixie_log_bytes") / 3
        assert Client(restored).queue("q").claim()["payload"] == "x" * 60000


def test_a_restart_reads_only_the_last_segment(server, folder):
    for _ in range(25):
        Client(server).queue("q").batch([{"payload": "x" * 60000}] * 4)
    backup(server, folder)
    fill(server, "new", 10)
    with follow(server, folder) as follower:
        follower.catch_up(server)
        assert bytes_read(follower) < 2_000_000 < metric(Client(server), "nixie_log_bytes") / 3
    assert "110 messages" in restore(folder)


@pytest.mark.parametrize("fault", ["cut", "stall"])
def test_a_download_that_breaks_off_is_resumed(server, folder, fault):
    with contextlib.closing(Network()) as network, \
            Follower(f"http://127.0.0.1:{network.route(server.port)}", folder, "--timeout", 1) as follower:
        follower.wait(lambda: "following" in follower.stderr())
        network.fail_after(b"q-00300-", fault)
        fill(server, "q", 600)
        follower.wait(lambda: network.has_failed.is_set() and network.is_abandoned())
        restore(folder)
        network.restore()
        follower.catch_up(server)
    assert "600 messages" in restore(folder)


def test_a_frozen_follower_costs_the_server_bounded_space(server, folder):
    def held():
        return sum(os.path.realpath(fd).endswith("(deleted)") for fd in os.scandir(f"/proc/{server.process.pid}/fd"))

    with follow(server, folder) as follower:
        follower.wait(lambda: audited(server))
        follower.process.send_signal(signal.SIGSTOP)
        compact_past(server, 20)
        eventually(lambda: 0 < held() <= 5)
        fill(server, "q", 1)
        follower.process.send_signal(signal.SIGCONT)
        follower.catch_up(server)
    assert "queue q: 1 accepted" in restore(folder)


def test_it_waits_for_another_backup_in_its_folder(server, folder):
    backup(server, folder)
    fill(server, "q", 10)
    writer = os.open(folder, os.O_RDONLY)
    fcntl.flock(writer, fcntl.LOCK_EX)
    with follow(server, folder) as follower:
        follower.wait(lambda: "another backup" in follower.stderr())
        os.close(writer)
        follower.catch_up(server)
    assert "10 messages" in restore(folder)


def test_a_reader_postpones_the_deletion_of_segments(server, folder):
    fill(server, "q", 10)
    with follow(server, folder) as follower:
        follower.catch_up(server)
        reader = os.open(folder, os.O_RDONLY)
        fcntl.lockf(reader, fcntl.LOCK_SH)
        compact_past(server, 3)
        follower.wait(lambda: follower.manifest()["first_segment"] > 1)
        fill(server, "q", 1)
        follower.catch_up(server)
        assert (folder / f"segment-{1:016}").exists()
        os.close(reader)
        follower.wait(lambda: not (folder / f"segment-{1:016}").exists())


@pytest.mark.parametrize("arguments", [("-",), ("folder", "--list")])
def test_it_needs_a_folder_to_write(server, arguments):
    assert run("backup", *arguments, "--follow", env=server_env(server)).returncode == 2


# -- generations ----------------------------------------------------------------------------------------------------------


def test_keep_adds_a_generation_every_hour_and_none_for_a_restart(timed, folder):
    q = Client(timed).queue("q")
    with follow(timed, folder, "--keep", 2) as follower:
        follower.wait(lambda: audited(timed))
        first, = generations(folder)
        follower.kill()
        q.enqueue(now=at(60))
        follower.start().wait(lambda: audited(timed) == 2)
        assert generations(folder) == [first]
        for hour in 1, 2:
            q.enqueue(now=at(hour * 3600))
            follower.wait(lambda hour=hour: [name[:6] for name in generations(folder)] == [f"{hour:06}", f"{hour + 1:06}"])
        q.enqueue(now=at(7300))
        follower.catch_up(timed)
    for path, count in zip([*generations(folder), "."], (3, 4, 5), strict=True):
        assert f"{count} messages" in restore(folder / path)


def test_the_intact_copy_of_a_damaged_message_outlives_compaction(server, folder):
    q = Client(server).queue("q")
    with follow(server, folder) as follower:
        follower.wait(lambda: audited(server))
        message = q.enqueue("PRECIOUS" * 20)
        follower.catch_up(server)
        flip(*locate(server.data, "PRECIOUS"))
        compact_past(server, 2)
        follower.wait(lambda: q.read(message)["status"] == "dead" and follower.manifest()["first_segment"] > 1)
        assert "1 of 1 messages repaired" in run("repair", folder, env=server_env(server)).stderr


def test_a_generation_that_is_kept_for_repair_has_the_time_of_its_contents(timed, folder):
    q = Client(timed).queue("q")
    with follow(timed, folder) as follower:
        follower.wait(lambda: audited(timed))
        message = q.enqueue("PRECIOUS" * 20, now=at(100))
        enqueued_at_ms = Client(timed).get("/backup").json["at_ms"]
        follower.catch_up(timed)
        flip(*locate(timed.data, "PRECIOUS"))
        compact_past(timed, 2)
        follower.wait(lambda: q.read(message)["status"] == "dead" and follower.manifest()["first_segment"] > 1)
    [kept] = generations(folder)
    assert json.loads((folder / kept / "backup.json").read_text())["at_ms"] >= enqueued_at_ms


def test_the_intact_copy_is_kept_before_the_server_sets_the_message_aside(server, folder):
    """The server waits for the consumer. Without one, a round can still come between the compaction and that step."""
    q = Client(server).queue("q")
    with follow(server, folder) as follower:
        follower.wait(lambda: audited(server))
        message = q.enqueue("PRECIOUS" * 20)
        delivery = q.claim()
        follower.catch_up(server)
        flip(*locate(server.data, "PRECIOUS"))
        compact_past(server, 2)
        follower.wait(lambda: follower.manifest()["first_segment"] > 1)
        assert q.read(message)["status"] == "processing"
        q.release(delivery)
        follower.wait(lambda: q.read(message)["status"] == "dead")
        assert "1 of 1 messages repaired" in run("repair", folder, env=server_env(server)).stderr


# -- other logs -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_compacted", [False, True])
@pytest.mark.parametrize("other", ["empty", "restored", "restored from the latest", "rolled back", "rolled back briefly"])
def test_another_log_at_the_address_stops_it(server, folder, tmp_path, other, has_compacted):
    data = tmp_path / "other"
    fill(server, "q", 10)
    if other == "restored":
        backup(server, tmp_path / "older")
        restore(tmp_path / "older", data)
    elif other == "rolled back":
        server.stop()
        shutil.copytree(server.data, data)
        server.start()
    with follow(server, folder) as follower:
        follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
        if other == "rolled back briefly":  # to a state that has the follower's audit entry
            server.stop()
            shutil.copytree(server.data, data)
            server.start()
        fill(server, "q", 10)
        follower.catch_up(server)
        outages = follower.stderr().count("cannot reach")
        server.kill()
        follower.wait(lambda: follower.stderr().count("cannot reach") > outages)
        before = contents(folder)
        if other == "restored from the latest":
            restore(folder, data)
        with Server(data, *SMALL, test_clock=False) as prepared:
            fill(prepared, "q", 0 if other == "empty" else 50)
            if has_compacted:
                compact_past(prepared, 2)
        with Server(data, *SMALL, test_clock=False, http=server.http):
            assert follower.process.wait(60) == 5 and "another log" in follower.stderr()
            assert follower.start().process.wait(60) == 5
    assert contents(folder) == before and "queue q: 20 accepted" in restore(folder)


@pytest.mark.parametrize("kill", [False, True])
def test_restarts_before_and_after_the_backup_are_no_rollback(server, folder, kill):
    with follow(server, folder) as follower:
        follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
        server.restart(kill=kill)
        fill(server, "q", 10)
        follower.catch_up(server)
        follower.kill()
        server.restart(kill=kill)
        compact_past(server, 2)
        server.restart(kill=kill)
        follower.start().catch_up(server)
    assert "queue q: 10 accepted" in restore(folder) and generations(folder) == []


def test_a_failed_audit_request_is_repeated_soon(timed, folder):
    with contextlib.closing(Network()) as network:
        network.edit_request = lambda data: data.replace(b'"backup_id"', b'"backup_xx"')
        with Follower(f"http://127.0.0.1:{network.route(timed.port)}", folder) as follower:
            follower.wait(lambda: "did not record it" in follower.stderr())
            network.edit_request = bytes
            Client(timed).queue("q").enqueue(now=at(30))
            follower.wait(lambda: audited(timed))


def test_a_refused_token_stops_it(start, folder):
    with follow(start("--token", "s" * 24), folder) as follower:
        assert follower.process.wait(60) == 6


# -- its own disk ---------------------------------------------------------------------------------------------------------


def test_a_full_disk_leaves_the_backup_and_ends_by_itself(server, mount_disk, tmp_path):
    disk = mount_disk(2)
    (disk / "ballast").write_bytes(bytes(1_600_000))
    fill(server, "early", 100)
    with follow(server, disk / "backup", log=tmp_path / "follower.log") as follower:
        follower.catch_up(server)
        fill(server, "late", 600)
        follower.wait(lambda: "No space left" in follower.stderr())
        assert "queue early: 100 accepted" in restore(follower.folder)
        (disk / "ballast").unlink()
        follower.catch_up(server)
    assert "700 messages" in restore(follower.folder)


def test_a_failed_sync_commits_nothing(server, folder):
    fill(server, "q", 10)
    backup(server, folder)
    before = (folder / "backup.json").read_text()
    fill(server, "q", 10)
    with follow(server, folder, env={**preload("fail_fdatasync"), "FAIL_FDATASYNC": "0"}) as follower:
        follower.wait(lambda: "Input/output error" in follower.stderr())
    assert (folder / "backup.json").read_text() == before and "10 messages" in restore(folder)


def test_the_remains_of_a_power_loss_are_ignored(server, folder):
    fill(server, "q", 10)
    backup(server, folder)
    for name in f"segment-{1:016}", f"segment-{2:016}", "backup.json.part":
        with open(folder / name, "ab") as file:
            file.write(b"torn" * 1000)
    assert "10 messages" in restore(folder)
    fill(server, "q", 300)
    with follow(server, folder) as follower:
        follower.catch_up(server)
    assert "310 messages" in restore(folder)


def test_a_removed_segment_is_copied_again(server, folder):
    fill(server, "q", 600)
    first = folder / f"segment-{1:016}"
    with follow(server, folder) as follower:
        follower.catch_up(server)
        first.unlink()
        follower.wait(first.exists)
        assert "600 messages" in restore(folder)


@pytest.mark.parametrize("server_is_damaged", [False, True])
def test_a_start_repairs_the_last_segment_if_it_can(server, folder, server_is_damaged):
    fill(server, "q", 10)
    backup(server, folder)
    flip(*locate(folder, "q-00003-"))
    if server_is_damaged:
        flip(*locate(server.data, "q-00003-"))
    with follow(server, folder) as follower:
        follower.wait(lambda: "following" in follower.stderr())
        fill(server, "new", 1)
        follower.catch_up(server)
    assert ("damaged data" in follower.stderr()) == server_is_damaged
    assert "11 messages" in restore(folder, expect=int(server_is_damaged))


def test_silent_damage_is_repaired_before_anything_is_deleted(timed, folder):
    fill(timed, "q", 600)
    with follow(timed, folder, "--keep", 1) as follower:
        follower.wait(lambda: audited(timed))
        follower.kill()
        damage_silently(folder, "q-00000-")
        restore(folder, expect=1)
        Client(timed).queue("q").enqueue(now=at(3600))
        follower.start().wait(lambda: [name[:6] for name in generations(folder)] == ["000002"])
    assert "602 messages" in restore(folder / generations(folder)[0])


# -- the lag --------------------------------------------------------------------------------------------------------------


def test_the_lag_of_a_dead_follower_is_shown_also_after_a_restart(timed, folder):
    client = Client(timed)
    assert metric(client, LAG) == 0
    with follow(timed, folder) as follower:
        follower.wait(lambda: audited(timed))
        client.queue("q").enqueue(now=at(100))
        follower.wait(lambda: 0 < metric(client, LAG) < 1)
        assert "D151" not in findings(client) and audited(timed) == 1
    client.queue("q").enqueue(now=at(200))
    assert metric(client, LAG) == 100 and findings(client)["D151"] == "warn"
    assert run("doctor", env=server_env(timed)).returncode == 0
    backup(timed, folder)
    client = Client(timed.restart(kill=True))
    client.queue("q").enqueue(now=at(300))
    assert metric(client, LAG) == 300
    client.get("/queues", now=at(27 * 3600))
    assert metric(client, LAG) == 27 * 3600 and findings(client)["D151"] == "warn"


def test_a_restored_server_misses_its_follower(server, folder, tmp_path):
    with follow(server, folder) as follower:
        follower.wait(lambda: audited(server))
        follower.catch_up(server)
    restore(folder, tmp_path / "restored")
    with Server(tmp_path / "restored", *SMALL, test_clock=False) as restored:
        assert audited(restored) == 1 and metric(Client(restored), LAG) > 0


def test_ordinary_backups_have_no_lag_and_no_audited_starts(timed, folder):
    backup(timed, folder)
    client = Client(timed.restart())
    client.queue("q").enqueue(now=at(600))
    assert metric(client, LAG) == 0 and len(client.get("/audit?action=backup").json["entries"]) == 1


def test_the_doctor_advises_a_first_backup(server, folder):
    client = Client(server)
    client.queue("q").put(owner="ann", breaker={}, alerts=[{"kind": "unhealthy", "url": "https://alerts.example/"}])
    assert findings(client) == {}
    client.queue("q").enqueue()
    done = run("doctor", "--strict", env=server_env(server))
    assert done.returncode == 0 and json.loads(done.stdout)["code"] == "D150"
    backup(server, folder)
    assert findings(client) == {}


# -- ordinary runs --------------------------------------------------------------------------------------------------------


def test_an_ordinary_run_repairs_silent_damage_in_a_large_recent_backup(start, folder):
    server = start("--segment-bytes", "8M")
    client = Client(server)
    client.queue("q").enqueue("PRECIOUS", now=T0)
    body = json.dumps({"payload": "x" * 1_000_000}).encode()
    for _ in range(68):
        assert client.raw("POST", "/queues/large/messages", body).status == 201
    backup(server, folder)
    damage_silently(folder, "PRECIOUS")
    backup(server, folder)
    assert "69 messages" in restore(folder)
