"""Release 0.10 shares the data of external endpoints and failing receivers, and refuses an alert that it cannot read."""
import pytest

from lib.alerting import receiver_reports
from lib.client import Client, at
from lib.observe import eventually
from lib.receivers import MINUTE, Site, receiver_lines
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


@pytest.mark.parametrize("is_upgrade", [True, False])
def test_a_reported_pager_stays_failing_in_the_other_release(release, tmp_path, is_upgrade):
    config, data = tmp_path / "nixie.conf", tmp_path / "data"
    servers = [Released(release / "build/nixie", data, "--config", config), Server(data, "--config", config)]
    first, second = servers if is_upgrade else reversed(servers)
    with Endpoint(503) as pager, Endpoint(200) as chat:
        config.write_text(receiver_lines(pager, chat))
        with first:
            site = Site(first, config, pager, chat)
            site.client.queue("orders").put(objectives={"finish_seconds": 10})
            site.client.queue("orders").enqueue("x")
            site.run(20, *[MINUTE] * 26)
            assert receiver_reports(chat) == ["failing"]
            assert site.client.post("/queues/nixie.alerts/pause", {}).status == 200  # no retry reminds the server of the failure
        with second:
            site.client = Client(second)
            site.run(1, MINUTE, MINUTE)
            assert site.client.post("/queues/nixie.alerts/resume", {}).status == 200
            site.run(1)
            assert receiver_reports(chat) == ["failing"]
            pager.status = 200
            site.run(15 * MINUTE, 1, MINUTE)
            assert receiver_reports(chat) == ["failing", "healthy"]
