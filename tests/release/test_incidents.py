"""An excess that release 0.8 has stored becomes an incident, and that release refuses the alert that it does not know."""
import pytest

from lib.client import Client, at
from lib.server import Server, StartFailed

from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["fc12afc5"], indirect=True)


def state_at(server, seconds):
    queue = Client(server, now=at(seconds)).queue("payments")
    queue.info()
    return queue, queue.info()["health"]["state"]


def test_an_excess_lasts_until_its_letter_is_resolved_in_either_release(release, tmp_path):
    program, data = release / "build/nixie", tmp_path / "data"
    with Released(program, data) as server:
        queue = Client(server, now=at(0)).queue("payments")
        old = queue.dead()
        queue.client.now = at(10)
        queue.put(objectives={"dead_share": 0})
        new = queue.dead()
        assert state_at(server, 60)[1] == "failing"
    with Server(data) as server:
        queue, state = state_at(server, 120)
        queue.discard(old)
        assert state == "failing" and [incident["letters"] for incident in queue.info()["health"]["incidents"]] == [1]
    with Released(program, data) as server:
        assert state_at(server, 180)[1] == "failing"
    with Server(data) as server:
        state_at(server, 240)[0].discard(new)
        assert state_at(server, 240)[1] == "healthy"


@pytest.mark.parametrize("seconds, alerts", [(600, 1), (7200, 2)], ids=["continues", "returns"])
def test_an_error_that_the_release_has_reported_is_news_only_if_it_returns(release, tmp_path, seconds, alerts):
    data, flags = tmp_path / "data", ("--outbound", "off")
    with Released(release / "build/nixie", data, *flags) as server:
        queue = Client(server, now=at(0)).queue("payments")
        queue.put(objectives={"dead_share": 0}, alerts=[{"kind": "unhealthy", "url": "https://chat.example/"}])
        queue.dead()
        for time in 60, 120:
            state_at(server, time)
    with Server(data, *flags) as server:
        state_at(server, 180)
        state_at(server, seconds)[0].dead()
        for time in 60, 120:
            queue, _ = state_at(server, seconds + time)
        assert len(queue.client.queue("nixie.alerts").all()) == alerts


def test_the_release_refuses_the_alert(release, tmp_path):
    with Server(tmp_path / "data") as server:
        Client(server, now=at(0)).queue("payments").put(alerts=[{"kind": "objective", "url": "https://example.org/"}])
    with pytest.raises(StartFailed) as refusal:
        Released(release / "build/nixie", server.data).start()
    assert refusal.value.code > 0 and "Assertion" not in refusal.value.stderr
