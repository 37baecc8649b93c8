"""Releases 0.8 and 0.9 store no origin of a schedule's pause, and no such pause ends by accident."""
import json

import pytest

from lib.schedules import HOURLY
from lib.server import run
from lib.storage import server_env


def command(server, *args, stdin=b""):
    done = run(*args, stdin=stdin, env=server_env(server))
    assert done.returncode == 0, done
    return done


def apply(server, *flags, **members):
    file = {"queues": {"jobs": {"schedules": [{**HOURLY, **members}]}}}
    return command(server, "apply", "-", "--yes", *flags, stdin=json.dumps(file).encode()).stderr


def is_paused(server):
    return json.loads(command(server, "schedules", "jobs", "hourly").stdout)["paused"]


@pytest.mark.parametrize("version", ["0.8", "0.9"])
def test_a_stored_pause_lasts_until_it_is_resumed(stored, version):
    client, _ = stored(f"paused_schedule-{version}")
    server = client.server
    assert client.patch("/queues/jobs", {"owner": "ann"}).json["policy"]["schedules"][0]["paused"]
    for flags in ("--keep-omitted",), ():
        assert "stays paused" in apply(server, *flags) and is_paused(server)
    command(server, "schedules", "jobs", "hourly", "--resume")
    apply(server, paused=True)
    apply(server, "--keep-omitted")
    assert not is_paused(server)
