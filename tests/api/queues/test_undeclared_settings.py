"""The member `undeclared` of `GET /queues/{queue}/effective`: the values that apply where a queue's policy has none."""
import pytest

from lib.client import Client

BUILT_IN = "default", None


def listed(client, queue, member="undeclared"):
    return {s["name"]: (s["value"], s["origin"], s["source"]) for s in client.get(f"/queues/{queue}/effective").json[member]}


@pytest.fixture
def serve(start):
    def serve(*flags, **policy):
        client = Client(start(*flags))
        client.queue("jobs").put(**policy)
        return client
    return serve


def test_it_has_the_built_in_values(serve):
    shown = listed(serve(), "jobs")
    assert not shown.keys() & {"max_attempt_seconds", "objectives.success_seconds"}, "these have no built-in value"
    assert shown.items() >= {
        "protect": (False, *BUILT_IN), "retry_rejected": (False, *BUILT_IN), "outage_share": (0.5, *BUILT_IN),
        "outage_seconds": (3600, *BUILT_IN), "keep_sent_seconds": (7 * 86400, *BUILT_IN),
        "objectives.finish_seconds": (3600, "server", "default.objectives.finish_seconds")}.items()


def test_it_has_a_default_without_effect_but_nothing_that_the_queue_declares(serve):
    client = serve("--default.outage_seconds=4h", "--default.objectives.finish_seconds=1h", protect=False, retry_rejected=False,
                   outage_share=0.2, keep_sent_seconds=60, objectives={"finish_seconds": "off"})
    shown = listed(client, "jobs")
    assert shown["outage_seconds"] == (4 * 3600, "server", "default.outage_seconds")
    assert not shown.keys() & {"protect", "retry_rejected", "outage_share", "keep_sent_seconds", "objectives.finish_seconds"}


def test_it_has_each_inherited_member_of_the_backoff(serve):
    shown = listed(serve("--default.backoff.jitter=full", "--default.backoff.cap_seconds=60", backoff={"cap_seconds": 30}), "jobs")
    assert {name: row for name, row in shown.items() if "backoff" in name} == {"backoff.jitter": ("full", "server", "default.backoff.jitter")}


def test_the_queue_of_alerts_inherits_protect_but_no_retries_or_time_limit(serve):
    client = serve("--default.protect=true", "--default.max_attempt_seconds=5", "--default.max_retries=9")
    client.queue("nixie.alerts").put()
    shown = listed(client, "nixie.alerts", "settings") | listed(client, "nixie.alerts")
    assert shown["protect"] == (True, "server", "default.protect")
    assert shown["max_retries"] == (3, *BUILT_IN) and "max_attempt_seconds" not in shown
