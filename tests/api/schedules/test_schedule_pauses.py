"""A pause by command is state. A pause that the policy declares lasts as long as its line."""
import json

import pytest

from lib.client import Client
from lib.on_call import FLAGS, HOUR
from lib.schedules import HOURLY, Scheduled
from lib.server import run
from lib.storage import SMALL, backup, compact_past, restore, server_env

LINES = {"omit": {}, "true": {"paused": True}, "false": {"paused": False}, "null": {"paused": None}}


def apply(site, line, *flags):
    """Returns the changed members, and whether the command reported a remaining pause."""
    file = {"queues": {"jobs": {"schedules": [{**LINES[line], **HOURLY}]}}}
    done = run("apply", "-", "--yes", *flags, stdin=json.dumps(file).encode(), env=server_env(site.server))
    assert done.returncode == 0, done
    return [m["member"] for item in done.stdout.splitlines() for m in json.loads(item)["members"]], "stays paused" in done.stderr


# The steps, the policy's `paused` after them, and whether the schedule is then paused.
@pytest.mark.parametrize("flags", [(), ("--keep-omitted",)])
@pytest.mark.parametrize("steps, line, is_paused", [
    ("omit pause omit", "omit", True), ("omit pause omit resume", "omit", False), ("null pause null", "null", True),
    ("true omit", "omit", False), ("true false", "false", False), ("true resume", "omit", False), ("true resume true", "true", True),
    ("true pause omit", "omit", True), ("omit pause true omit", "omit", True), ("true pause resume", "omit", False),
    ("omit pause false", "false", False), ("true pause false", "false", False),
    ("false pause false", "false", True), ("false pause omit", "omit", True), ("false pause resume", "false", False),
])
def test_both_kinds_of_pause(start, steps, line, is_paused, flags):
    site = Scheduled(start, alerts=[])
    for step in steps.split():
        apply(site, step, *flags) if step in LINES else site.act(step)
    assert site.queue.info()["policy"]["schedules"] == [{**LINES[line], **HOURLY}]
    is_by_command = is_paused and line != "true"
    assert apply(site, line, "--dry-run", *flags) == ([], is_by_command)
    assert (site.view()["paused"], site.view()["paused_by_command"]) == (is_paused, is_by_command)
    site.wait(HOUR)
    assert len(site.due_times()) == (0 if is_paused else 1)


def test_a_pause_by_command_is_no_part_of_the_policy(start):
    site = Scheduled(start, schedules=[HOURLY, {**HOURLY, "name": "other"}])
    env, etag = server_env(site.server), site.queue.info()["etag"]
    dump = run("dump", "jobs", env=env).stdout
    site.act("pause")
    assert (site.queue.info()["etag"], run("dump", "jobs", env=env).stdout) == (etag, dump)
    site.change(owner="ann", schedules=[{**HOURLY, "name": "other"}, {**HOURLY, "cron": "@daily"}])
    assert [site.view(0)["paused"], site.view(1)["paused"]] == [False, True]
    assert run("apply", "-", "--yes", stdin=dump.encode(), env=env).returncode == 0
    assert [site.view(0)["paused"], site.view(1)["paused"]] == [True, False]
    site.change(schedules=None)
    site.change(schedules=[HOURLY])
    assert not site.view()["paused"]


def test_the_origins_of_pauses_are_durable(start, tmp_path):
    declared = {**HOURLY, "name": "declared"}
    site = Scheduled(start, *FLAGS, *SMALL, schedules=[HOURLY, {**declared, "paused": True}])
    site.act("pause")
    assert run("snooze", "jobs", "1h", env=server_env(site.server)).returncode == 0  # rewrites the queue's other state
    compact_past(site.server, 2)
    backup(site.server, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "restored")
    site.server.stop()
    assert run("log", "salvage", site.server.data, tmp_path / "salvaged").returncode == 0
    for data in site.server.data, tmp_path / "restored", tmp_path / "salvaged":
        site.client = Client(start("--alerts-private", *FLAGS, *SMALL, data=data), site.client.now)
        assert site.change(owner="ann")["policy"]["schedules"] == [HOURLY, {**declared, "paused": True}]
        site.change(schedules=[HOURLY, declared])
        assert [site.view(0)["paused"], site.view(1)["paused"]] == [True, False]
