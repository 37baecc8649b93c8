"""A backup saves the state from just before a purge, a deletion or a seek."""
import json
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from lib import runbook
from lib.client import T0, Client, at
from lib.follower import Follower
from lib.preload import preload
from lib.server import run
from lib.storage import SMALL, backup, compact_past, fill, restore, server_env

HOUR = 3600
DAY = 24 * HOUR


@pytest.fixture
def server(start, own_port):
    server = start(*SMALL, http=f"127.0.0.1:{own_port}")
    Client(server).queue("other").enqueue(now=T0)
    return server


@pytest.fixture
def follower(server, tmp_path):
    with Follower(f"http://127.0.0.1:{server.port}", tmp_path / "backup", "--keep", 2) as follower:
        follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
        yield follower


def generations(folder: Path) -> list[dict[str, Any]]:
    done = run("backup", folder, "--list")
    assert done.returncode == 0, done
    return [item for line in done.stdout.splitlines() if (item := json.loads(line))["path"] != str(folder)]


def undo_points(follower: Follower) -> list[dict[str, Any]]:
    return [item for item in generations(follower.folder) if "before" in item]


def exported(point: dict[str, Any], queue: str = "orders") -> int:
    done = run("export", queue, "--from", point["path"])
    assert done.returncode == 0, done
    return sum(f'"{queue}-' in line for line in done.stdout.splitlines())


def delete(client: Client, queue: str = "orders") -> None:
    client.queue(queue).delete(discard=True)


def purge(client: Client, queue: str = "orders") -> None:
    assert client.raw("DELETE", f"/api/queues/%2F/{queue}/contents").status == 204


def seek(client: Client) -> None:
    assert client.post("/queues/orders/seek", {"time": at(HOUR)}).status == 200


def purge_letters(client: Client) -> None:
    orders = client.queue("orders")
    while claimed := orders.claim_many(100):
        orders.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True} for m in claimed])
    done = run("purge", "orders", "--confirm", "orders", "--reason", "a mistake", env=server_env(client.server))
    assert done.returncode == 0, done


@pytest.mark.parametrize(("mistake", "name"), [(delete, "deletion"), (purge, "purge"), (seek, "seek"), (purge_letters, "purge")])
def test_the_last_message_before_a_mistake_outlives_compaction(server, follower, mistake: Callable[[Client], None], name):
    follower.process.send_signal(signal.SIGSTOP)  # the messages and the mistake arrive in one round
    fill(server, "orders", 300)
    mistake(Client(server))
    follower.process.send_signal(signal.SIGCONT)
    follower.catch_up(server)
    last = follower.manifest()["last_segment"]
    while follower.manifest()["first_segment"] <= last:
        compact_past(server, Client(server).get("/backup").json["first_segment"])
        follower.catch_up(server)
    [point] = undo_points(follower)
    assert point["before"] == f"{name} of orders" and exported(point) == 300
    restore(point["path"])


@pytest.mark.parametrize("mistake", [delete, purge, seek])
def test_the_runbook_brings_the_messages_back(server, follower, tmp_path, mistake: Callable[[Client], None]):
    client = Client(server)
    orders = client.queue("orders")
    policy = orders.put(max_retries=7)["policy"]
    fill(server, "orders", 120)
    payloads = [message["payload"] for message in orders.all()]
    mistake(client)
    orders.enqueue("later")
    compact_past(server, 2)
    follower.catch_up(server)

    def follow_page(block: int, **replace: object) -> str:
        return runbook.run("Recover from a wrong purge", block=block, replace=replace, env=server_env(server), cwd=tmp_path,
                           page="docs/operations/backup.md")

    listing = map(json.loads, follow_page(0, **{"/var/backups/nixie": follower.folder}).splitlines())
    path = next(item["path"] for item in listing if item.get("before", "").endswith("of orders"))
    for block in 1, 2:
        follow_page(block, BACKUP=path, QUEUE="orders")
    assert [message["payload"] for message in orders.claim_many(200)] == ["later", *payloads]
    assert client.get("/queues/orders").json["policy"] == policy
    client.check_conservation()


def test_a_purge_in_several_steps_has_one_point(server, follower):
    fill(server, "orders", 2500)
    follower.catch_up(server)
    purge(Client(server))
    follower.catch_up(server)
    assert [exported(point) for point in undo_points(follower)] == [2500]


def test_a_second_purge_has_its_own_point(server, follower):
    client = Client(server)
    fill(server, "orders", 30)
    client.queue("orders").fail(client.queue("orders").claim(), permanent=True)
    run("purge", "orders", "--confirm", "orders", "--reason", "intended", env=server_env(server)).check_returncode()
    purge_letters(client)
    follower.catch_up(server)
    assert [exported(point) for point in undo_points(follower)] == [30, 29]


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_follower_that_fell_behind_compaction_uses_the_segments_that_the_server_kept(server, follower, is_killed):
    follower.kill() if is_killed else follower.process.send_signal(signal.SIGSTOP)
    fill(server, "orders", 300)
    delete(Client(server))
    compact_past(server, 20)
    follower.start() if is_killed else follower.process.send_signal(signal.SIGCONT)
    follower.catch_up(server)
    assert [exported(point) for point in undo_points(follower)] == [300]


def test_a_follower_that_missed_the_mistake_keeps_its_last_state(server, follower):
    fill(server, "orders", 300)
    follower.catch_up(server)
    follower.kill()
    delete(Client(server))
    compact_past(server, 4)
    server.restart()  # it forgets the segments that it kept
    Client(server).get("/queues", now=at(1))
    follower.start().catch_up(server)
    [point] = undo_points(follower)
    assert point["before"] == "gap with the deletion of orders" and exported(point) == 300


def test_an_old_mistake_is_not_saved_again(server, follower):
    fill(server, "orders", 10)
    delete(Client(server))
    follower.catch_up(server)
    points = undo_points(follower)
    for restarts_server in False, True:
        follower.kill()
        fill(server, "orders", 1)
        compact_past(server, follower.manifest()["last_segment"])  # copies the audit entry
        if restarts_server:
            server.restart()
        follower.start().catch_up(server)
    assert undo_points(follower) == points


def test_a_mistake_in_the_first_frame_of_a_segment(server, follower):
    client = Client(server)
    follower.process.send_signal(signal.SIGSTOP)
    fill(server, "orders", 200)
    while (room := 256 * 1024 - client.get("/backup").json["last_segment_bytes"]) > 600:
        client.queue("other").enqueue("x" * max(min(room - 700, 50_000), 1))
    delete(client)
    follower.process.send_signal(signal.SIGCONT)
    follower.catch_up(server)
    [point] = undo_points(follower)
    assert json.loads(Path(point["path"], "backup.json").read_text())["last_segment"] == follower.manifest()["last_segment"] - 1
    assert exported(point) == 200 and "queue orders: 200 accepted" in restore(point["path"])


@pytest.mark.parametrize("in_one_round", [False, True])
def test_a_series_displaces_neither_its_first_nor_the_hourly_generations(server, follower, in_one_round):
    client = Client(server)
    client.get("/queues", now=at(HOUR))
    follower.wait(lambda: len(generations(follower.folder)) == 2)
    hourly = generations(follower.folder)
    fill(server, "earlier", 1)
    purge(client, "earlier")
    client.get("/queues", now=at(HOUR + 60))
    if in_one_round:
        follower.process.send_signal(signal.SIGSTOP)
    for i in range(30):
        fill(server, f"orders{i}", 50 if i == 0 else 1)
        delete(client, f"orders{i}")
        client.get("/queues", now=at(HOUR + 61 + i))
        if not in_one_round and i % 5 == 0:
            follower.catch_up(server)
    follower.process.send_signal(signal.SIGCONT)
    follower.catch_up(server)
    points = undo_points(follower)
    assert generations(follower.folder) == hourly + points and len(points) == 16
    assert exported(points[1], "orders0") == 50 and exported(points[-1], "orders29") == 1


def test_a_point_stays_for_as_many_hours_as_keep_says(server, follower):
    client = Client(server)
    client.get("/queues", now=at(HOUR - 60))
    fill(server, "orders", 10)
    delete(client)
    follower.catch_up(server)
    for hour, expected in (1, [False, True, False]), (2, [True, False, False]), (3, [False, False]):
        client.get("/queues", now=at(hour * HOUR))
        follower.wait(lambda expected=expected: ["before" in item for item in generations(follower.folder)] == expected)


def test_the_deletion_of_an_empty_queue_saves_nothing(server, follower):
    client = Client(server)
    client.queue("temporary").put()
    client.queue("temporary").delete()
    follower.catch_up(server)
    assert undo_points(follower) == []


def test_a_follower_without_options_keeps_a_point_for_a_day(server, tmp_path):
    client = Client(server)
    with Follower(f"http://127.0.0.1:{server.port}", tmp_path / "backup") as follower:
        follower.catch_up(server)
        fill(server, "orders", 300)
        delete(client)
        compact_past(server, 4)
        follower.catch_up(server)
        for seconds, expected in (DAY - HOUR, [300]), (DAY, []):
            entry = follower.manifest()["audit_entry"]
            client.get("/queues", now=at(seconds))
            follower.wait(lambda entry=entry: follower.manifest()["audit_entry"] > entry)
            assert [exported(point) for point in generations(follower.folder)] == expected


# -- single runs ----------------------------------------------------------------------------------------------------------


def run_at(server, folder: Path, seconds: int, *options) -> list[dict[str, Any]]:
    """Makes a backup at that server time, and returns the folder's undo points."""
    Client(server).get("/queues", now=at(seconds))
    done = run("backup", folder, *options, env=server_env(server))
    assert done.returncode == 0, done
    return [item for item in generations(folder) if "before" in item]


@pytest.mark.parametrize("options", [("--then", "true"), ("--keep", 2)], ids=["hourly job", "keep"])
@pytest.mark.parametrize(("mistake", "name"), [(delete, "deletion"), (purge, "purge"), (seek, "seek"), (purge_letters, "purge")])
def test_a_single_run_keeps_the_last_message_before_a_mistake_for_a_day(server, tmp_path, mistake, name, options):
    folder = tmp_path / "backup"
    fill(server, "orders", 10)
    backup(server, folder)
    fill(server, "orders", 20)
    mistake(Client(server))
    [point] = run_at(server, folder, HOUR, *options)
    assert point["before"] == f"{name} of orders"
    compact_past(server, 2)
    for seconds in 2 * HOUR, 3 * HOUR, DAY:
        assert run_at(server, folder, seconds, *options) == [point]
    assert exported(point) == 30 and "ok" in restore(point["path"]).splitlines()
    assert run_at(server, folder, DAY + HOUR, *options) == []


def test_each_mistake_between_two_runs_has_its_point(server, tmp_path):
    backup(server, tmp_path / "backup")
    for count in 10, 20:
        fill(server, "orders", count)
        purge(Client(server))
    assert [exported(point) for point in run_at(server, tmp_path / "backup", HOUR)] == [10, 20]


def test_a_late_run_after_compaction_keeps_the_previous_backup_for_a_day(server, tmp_path):
    folder = tmp_path / "backup"
    fill(server, "orders", 300)
    backup(server, folder)
    delete(Client(server))
    compact_past(server, 4)
    [point] = run_at(server, folder, 7 * DAY)
    assert run_at(server, folder, 8 * DAY - 1) == [point] and (point["before"], exported(point)) == ("gap with the deletion of orders", 300)
    assert run_at(server, folder, 8 * DAY) == []


def test_a_single_run_with_keep_1_saves_no_point(server, tmp_path):
    backup(server, tmp_path / "backup")
    delete(Client(server), "other")
    assert run_at(server, tmp_path / "backup", HOUR, "--keep", 1) == []


def test_a_point_needs_no_hard_links(server, tmp_path):
    fill(server, "orders", 300)
    backup(server, tmp_path / "backup")
    delete(Client(server))
    run("backup", tmp_path / "backup", env={**server_env(server), **preload("no_hard_links")}).check_returncode()
    [point] = generations(tmp_path / "backup")
    assert exported(point) == 300 and {path.stat().st_nlink for path in Path(point["path"]).iterdir()} == {1}
