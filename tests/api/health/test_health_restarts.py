"""A queue with an open alert keeps its verdict and its causes through a restart, and through a mask on another queue."""
import pytest

from lib.observe import eventually
from lib.server import WITHOUT_OBJECTIVES
from lib.traffic import STEP, Traffic, crash, fail, one_in, pager, report_and_ack, succeed
from lib.webhooks import Endpoint
from matrix.cell import Node


@pytest.fixture
def traffic(start):
    with Endpoint(status=200) as endpoint:
        node = Node(start("--alerts-private", *WITHOUT_OBJECTIVES))
        node.call("PUT", "/queues/other", {})
        yield Traffic(node, max_retries=1, alerts=[pager(endpoint, "failing"), pager(endpoint, "unhealthy")])
        node.disconnect()


def configure(t, **policy):
    t.node.call("PATCH", "/queues/orders", policy)


def long_backoff(t):
    configure(t, max_retries=10, backoff={"kind": "list", "list_seconds": [STEP, 600], "jitter": "none"})
    t.run(70, fail)


def bug_beside_timeouts(t):
    def handle(_, m):
        if int(m["payload"]) % 5 == 0:
            return fail(t, m)
        return {"action": "fail", "error_class": "Timeout", "error": "slow"} if m["deliveries"] == 1 else succeed(t, m)

    configure(t, max_retries=100)
    t.run(90, handle, orders=30)


def bad_host(t):
    configure(t, max_retries=10)
    for _ in range(20):
        t.wait(STEP)
        for host, handler in ("good:1", succeed), ("bad:1", fail):
            t.send(10)
            t.work(handler, worker=host)


def crash_loop(t):
    configure(t, max_retries=100)
    t.run(200, lambda _, m: (crash if m["payload"] == "3" else succeed)(t, m))


def no_workers(t):
    t.send(5)
    t.wait(1000)


def hung_workers(t):
    configure(t, lease_seconds=600)
    t.send(5)
    held = t.post("claim", {})["message"]
    for _ in range(2):
        t.wait(500)
        t.post("settle", {"items": [{"id": held["id"], "action": "extend"}]})


def slow_workers(t):
    for _ in range(50):
        t.wait(30)
        t.send(10)
        t.work(succeed, count=1)


INCIDENTS = {
    "deaths": lambda t: t.run(90, one_in(5, fail)),
    "acknowledged failures": lambda t: t.run(90, one_in(5, report_and_ack)),
    "steady bug": lambda t: t.run(640, one_in(150, fail), orders=150, step=20),
    **{incident.__name__: incident for incident in (long_backoff, bug_beside_timeouts, bad_host, crash_loop, no_workers, hung_workers,
                                                    slow_workers)},
}


def verdict(t):
    return t.health(), t.failing_causes()


def begin(t, incident):
    """Returns the triggers, once they are delivered."""
    incident(t)
    t.wait(20)
    eventually(lambda: all(m["status"] == "succeeded" for m in t.raised()))
    assert set(t.actions()) == {"trigger"}
    return t.actions()


@pytest.mark.parametrize("event", ["kill", "mask"])
@pytest.mark.parametrize("incident", INCIDENTS)
def test_only_a_recovery_changes_the_verdict(traffic, incident, event):
    triggers = begin(traffic, INCIDENTS[incident])
    before = verdict(traffic)
    for n in range(2):
        if event == "kill":
            traffic.node.restart()
        else:
            traffic.node.call("PATCH", "/queues/other", {"mask": [f"payload.card{n}"]})
        assert verdict(traffic) == before
    for _ in range(2):
        assert traffic.wait(35)["state"] == before[0]["state"]
    assert traffic.actions() == triggers
    assert traffic.run(1200, succeed, orders=30, step=60)["state"] == "healthy"
    assert traffic.actions() == triggers + ["resolve"] * len(triggers)


@pytest.mark.parametrize("incident", [bad_host, crash_loop])
def test_the_time_without_a_server_is_no_recovery(traffic, incident):
    begin(traffic, incident)
    traffic.node.seconds += 600
    traffic.node.restart()
    assert traffic.health()["state"] == "degraded"


@pytest.mark.parametrize("queue", ["orders", "other"], ids=["its own mask", "that of its dead-letter queue"])
def test_a_restart_does_not_bring_back_a_masked_value(traffic, queue):
    def report_customer(t, m):
        t.report(m["id"], "no account for Ottoline")
        return succeed(t, m)

    configure(traffic, dead_target={"queue": "other"})
    begin(traffic, lambda t: t.run(90, one_in(5, report_customer), headers=lambda _: {"customer": "Ottoline"}))
    assert "Ottoline" in traffic.health()["reason"]
    traffic.node.call("PATCH", f"/queues/{queue}", {"mask": ["header.customer"]})
    assert "Ottoline" not in traffic.health()["reason"]
    traffic.node.restart()
    assert traffic.health()["state"] == "failing" and "Ottoline" not in traffic.health()["reason"]
