"""Claim ids need no upgrade order: earlier releases read a log that has them, and serve the workers that send them."""
import contextlib
import subprocess

import pytest

from lib.blocked_workers import Fleet
from lib.client import Client
from lib.observe import eventually
from lib.reply_relay import ReplyRelay
from lib.server import Server, environment
from lib.storage import SMALL, compact_past

from .conftest import Released, releases_since

pytestmark = pytest.mark.parametrize("release", releases_since("21e1b961"), indirect=True)


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_release_verifies_and_serves_a_log_with_claim_ids(release, tmp_path, is_compacted):
    program = release / "build/nixie"
    with Server(tmp_path / "data", *SMALL, test_clock=False) as server, contextlib.closing(Client(server)) as client:
        queue = client.queue("orders")
        queue.put(max_attempt_seconds=3600)
        queue.batch([{"payload": "x"}] * 3)
        queue.release(queue.claim())
        for header in "Nixie-Claim", "Nixie-Reclaim":
            held = client.post(f"{queue.path}/claim", {"count": 3}, headers={header: "a"}).json["messages"]
        if is_compacted:
            compact_past(server, 1)
        done = subprocess.run([program, "backup", tmp_path / "backup", "--server", f"127.0.0.1:{server.port}"], env=environment(),
                              capture_output=True, text=True)
        assert done.returncode == 0 and "warning" not in done.stderr, done
    with Released(program, server.data, *SMALL, test_clock=False) as old, contextlib.closing(Client(old)) as client:
        untagged = [message | {"lease": message["lease"].partition(".")[0]} for message in held]  # the release knows no tag of a log
        assert [client.queue("orders").succeed(message)["deliveries"] for message in untagged] == [2, 1, 1]


@pytest.mark.library("all")
def test_the_current_workers_work_with_a_released_server(release, tmp_path):
    """Each loses one reply. Before 0.8, its message then waits for its lease."""
    waiting = 0 if release.name in releases_since("fc12afc5") else 1
    with Released(release / "build/nixie", tmp_path / "data", test_clock=False) as server, ReplyRelay(server.port) as relay, \
            contextlib.closing(Client(server)) as client, Fleet(client, tmp_path) as fleet:
        fleet.start(relay.url)
        for queue in map(client.queue, fleet.workers):
            relay.lose_claim()
            queue.batch([{"payload": "job"}] * 5)
            eventually(lambda queue=queue: queue.counts()["succeeded"] == 5 - waiting, 120)
            assert queue.counts()["processing"] == waiting
