"""Alerts arrive while the server refuses producers."""
import pytest

from lib.alerting import SMALL_DISK, Timeline, bodies, receiver
from lib.observe import eventually
from lib.webhooks import Endpoint


@pytest.mark.parametrize("flags, size, count", [(SMALL_DISK, 40000, 1), (("--memory-max", "4M"), 1, 1000)], ids=["disk", "memory"])
def test_the_first_alert_arrives_and_its_incident_is_stored(start, flags, size, count):
    with Endpoint(200) as endpoint:
        line = Timeline(start("--alerts-private", *flags))
        queue = line.client.queue("orders")
        queue.put(alerts=[receiver(endpoint, "pagerduty", kind="dead_letter", after_seconds=10)])
        letter = queue.dead()
        line.fill(size, count)
        line.wait(10)
        endpoint.take()
        line.restart()
        line.client.queue("orders").discard(letter)
        line.wait(1, 60)
        line.await_delivery()
        assert bodies(endpoint)[-1]["event_action"] == "resolve" and len({body["dedup_key"] for body in bodies(endpoint)}) == 1
        line.client.queue("nixie.alerts").enqueue(expect=507)


def test_undeliverable_alerts_leave_room_for_consumers(start):
    with Endpoint(200) as endpoint:
        line = Timeline(start("--alerts-private", "--outbound", "off", *SMALL_DISK))
        queue, backlog = line.client.queue("orders"), line.client.queue("backlog")
        queue.put(alerts=[receiver(endpoint, kind="dead_letter", after_seconds=10, repeat_seconds=60)] * 16)
        queue.dead()
        line.fill(10000, 4)
        line.wait(*[60] * 60)
        assert line.alerts() and "cannot raise an alert" in line.server.stderr()

        def consume():
            for m in line.client.post(backlog.path + "/claim", {"count": 20}).json.get("messages", []):
                backlog.succeed(m)
            return backlog.counts()["pending"] == 0
        eventually(consume)
        eventually(lambda: line.client.post(backlog.path + "/messages", {"payload": "x"}).status == 201)
