"""No pause of a schedule ends by accident where an earlier release is involved."""
import json

import pytest

from lib.client import Client
from lib.schedules import HOURLY
from lib.server import Server, run
from lib.storage import server_env

from .conftest import Released, releases_since


def command(server, *args, stdin=b""):
    done = run(*args, stdin=stdin, env=server_env(server))
    assert done.returncode == 0, done
    return done


def apply(server, *flags, **members):
    file = {"queues": {"jobs": {"schedules": [{**HOURLY, **members}]}}}
    return command(server, "apply", "-", "--yes", *flags, stdin=json.dumps(file).encode()).stderr


def is_paused(server):
    return json.loads(command(server, "schedules", "jobs", "hourly").stdout)["paused"]


@pytest.mark.parametrize("release", ["fc12afc5", "651b0673"], indirect=True)  # the releases that store no origin of a pause
def test_a_stored_pause_lasts_until_it_is_resumed(release, tmp_path):
    with Released(release / "build/nixie", tmp_path / "data", test_clock=False) as old:
        apply(old)
        command(old, "schedules", "jobs", "hourly", "--pause")
        assert "stays paused" in apply(old, "--keep-omitted") and is_paused(old)
    with Server(old.data, test_clock=False) as server:
        assert Client(server).patch("/queues/jobs", {"owner": "ann"}).json["policy"]["schedules"][0]["paused"]
        for flags in ("--keep-omitted",), ():
            assert "stays paused" in apply(server, *flags) and is_paused(server)
        command(server, "schedules", "jobs", "hourly", "--resume")
        apply(server, paused=True)
        apply(server, "--keep-omitted")
        assert not is_paused(server)


@pytest.mark.parametrize("release", releases_since("fc12afc5"), indirect=True)
def test_the_release_honors_a_pause_by_command(release, tmp_path):
    with Server(tmp_path / "data", test_clock=False) as server:
        apply(server)
        command(server, "schedules", "jobs", "hourly", "--pause")
    with Released(release / "build/nixie", server.data, test_clock=False) as old:
        assert is_paused(old)
        command(old, "schedules", "jobs", "hourly", "--resume")
    with Server(server.data, test_clock=False) as server:
        assert "stays paused" not in apply(server, payload="new") and not is_paused(server)
