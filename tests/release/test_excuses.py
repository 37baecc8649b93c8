"""Earlier releases read a log with excuses, show the same attempts, and keep the excuses when they rewrite a history."""
import pytest

from lib.client import Client
from lib.server import Server

from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released, releases_since

NEW_MEMBERS = {"counted", "excuse", "excuse_summary"}


@pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)
def test_a_release_hides_and_keeps_an_excuse(release, tmp_path):
    with Server(tmp_path / "data", *SMALL_SEGMENTS) as server:
        client = Client(server)
        queue = client.queue("orders")
        queue.put(rules=[{"error": "Busy", "action": "release", "delay_seconds": 0}], dead_target={"queue": "dlq"}, outage_seconds=60)
        message = queue.enqueue()
        queue.fail(queue.claim(), error_class="Busy")
        write_checkpoint(server, client)
        lines = queue.attempts(message)
    assert lines[1]["excuse"] == "rule"
    with Released(release / "build/nixie", server.data, *SMALL_SEGMENTS) as old:
        client = Client(old)
        path = f"/queues/orders/messages/{message['id']}"
        hidden = set() if release.name in releases_since("0160b8b8") else NEW_MEMBERS
        assert client.get(path + "/attempts").json["attempts"] == [{k: line[k] for k in line.keys() - hidden} for line in lines]
        queue = client.queue("orders")
        queue.fail(queue.claim(), permanent=True)
    with Server(server.data, *SMALL_SEGMENTS) as server:
        assert Client(server).queue("orders").attempts(message)[:2] == lines
