"""Release 0.5 cannot read the alerts `failing` and `waiting`. It refuses a policy that has one, and ignores their other state."""
import json

import pytest

from lib.client import Client, at
from lib.segments import segments
from lib.server import Server, StartFailed

from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["2b1f3a20"], indirect=True)
FLAGS = (*SMALL_SEGMENTS, "--outbound", "off")
URL = "https://alerts.invalid/"


@pytest.mark.parametrize("kind, has_checkpoint", [("failing", False), ("waiting", True)])
def test_a_policy_is_refused_and_left_unchanged(release, tmp_path, kind, has_checkpoint):
    with Server(tmp_path / "data", *FLAGS) as server:
        client = Client(server)
        client.queue("orders").put(alerts=[{"kind": kind, "url": URL}])
        if has_checkpoint:
            write_checkpoint(server, client)
    written = segments(server.data)
    with pytest.raises(StartFailed) as refusal:
        Released(release / "build/nixie", server.data, *FLAGS).start()
    assert refusal.value.code == 1 and "data directory" in refusal.value.stderr
    assert segments(server.data) == written


def test_the_incidents_of_a_default_are_ignored(release, tmp_path):
    alerts = [{"kind": kind, "format": "pagerduty", "url": URL, "routing_key": "0" * 32} for kind in ("failing", "waiting")]
    with Server(tmp_path / "data", *FLAGS, "--alerts-default", json.dumps(alerts)) as server:
        client = Client(server)
        queue = client.queue("orders")
        queue.batch([{"payload": "x"}] * 11, now=at(1))
        for m in queue.claim_many(10):
            queue.fail(m, error="boom")
        for _ in range(2):
            queue.info(now=at(1000))
        assert {m["headers"]["kind"] for m in client.queue("nixie.alerts").list()} == {"failing", "waiting"}
    with Released(release / "build/nixie", server.data, *FLAGS) as old:
        assert Client(old).raw("GET", "/queues/orders").json["counts"]["pending"] == 11
