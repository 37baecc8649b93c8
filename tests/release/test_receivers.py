"""Release 0.10 opens the data of an external endpoint, and refuses an alert that it cannot read."""
import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.server import Server, StartFailed
from lib.webhooks import Endpoint

from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["1c7c6cb1"], indirect=True)
FLAGS = "--push-allow", "127.0.0.1"


def test_the_release_pushes_to_an_external_endpoint(release, tmp_path):
    def deliver(server, seconds, count):
        queue = Client(server, now=at(seconds)).queue("acme")
        queue.enqueue()
        eventually(lambda: queue.counts()["succeeded"] == count)
        queue.client.get("/queues", now=at(seconds + 60))
    with Endpoint(200) as endpoint:
        with Server(tmp_path / "data", *FLAGS) as server:
            Client(server, now=at(0)).queue("acme").put(push={"url": endpoint.url, "external": True})
            deliver(server, 0, 1)
        assert any(b'"failing_since"' in path.read_bytes() for path in server.data.rglob("*") if path.is_file())
        with Released(release / "build/nixie", server.data, *FLAGS) as released:
            deliver(released, 120, 2)


def test_the_release_refuses_a_json_alert_that_shares_incidents(release, tmp_path):
    with Server(tmp_path / "data") as server:
        Client(server, now=at(0)).queue("orders").put(alerts=[{"kind": "objective", "url": "https://pager.invalid/", "share_incidents": True}])
    with pytest.raises(StartFailed) as refusal:
        Released(release / "build/nixie", server.data).start()
    assert refusal.value.code > 0 and "Assertion" not in refusal.value.stderr
