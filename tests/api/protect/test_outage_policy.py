"""The policy members outage_share and outage_seconds."""
import pytest


def effective(queue):
    settings = queue.client.get(queue.path + "/effective").json["settings"]
    return {s["name"]: (s["value"], s["origin"]) for s in settings if s["name"].startswith("outage_")}


@pytest.mark.parametrize("member, value, code", [
    ("outage_share", 0, "out_of_range"), ("outage_share", 1.01, "out_of_range"), ("outage_share", "5%", "wrong_type"),
    ("outage_seconds", 0, "out_of_range"), ("outage_seconds", 7 * 86400 + 1, "out_of_range"), ("outage_seconds", 1.5, "wrong_type"),
])
def test_invalid_values_are_refused(client, queue, member, value, code):
    reply = client.put(queue.path, {"protect": True, member: value})
    assert reply.status == 422 and [(e["field"], e["code"]) for e in reply.json["errors"]] == [(member, code)]


def test_null_restores_the_default(client, queue):
    queue.put(protect=True, outage_share=1, outage_seconds=60)
    assert effective(queue) == {"outage_share": (1, "queue"), "outage_seconds": (60, "queue")}
    client.patch(queue.path, {"outage_share": None, "outage_seconds": None})
    assert effective(queue) == {"outage_share": (0.5, "default"), "outage_seconds": (3600, "default")}


def test_the_defaults_are_reported_where_they_apply(queue):
    queue.put(max_retries=5)
    assert effective(queue) == {}
    queue.put(breaker={"share": 0.25})
    assert effective(queue)["outage_share"] == (0.1, "default")
