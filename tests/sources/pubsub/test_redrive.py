"""The check before a send, evidence for a sample, and the order of a key."""
import re
import time
import urllib.parse

import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.pubsub_broker import DEAD_LETTER, error, first, pulled

OWN_LETTERS = 'NOT attributes:nixie-subscription OR attributes.nixie-subscription = "{}"'


def collect_failures(nixie, broker, count=3, **members):
    broker.put(broker.work, numbered(count))
    broker.fail(count)
    return nixie.collect(count, **members)


def replace_work(broker, **members):
    broker.call("DELETE", f"subscriptions/{broker.work}")
    broker.subscribe(broker.work, broker.work, **{"deadLetterPolicy": broker.policy(broker.dlq), **members})


def outcome(nixie, job):
    def ended():
        state = nixie.call("GET", f"/redrives/{job['id']}")
        return state["state"] in ("stopped", "done") and state
    eventually(ended, 120)
    return ended()


@pytest.fixture
def monitoring(broker, proxy):
    """The age of the oldest unacknowledged message, by subscription."""
    ages = {broker.work: 0}
    broker.options["monitoring-endpoint"] = proxy.url
    proxy.hooks["timeSeries"] = lambda name, _: broker.oldest_age(name, ages[name]) if name in ages else (200, {})
    return ages


# -- the check ------------------------------------------------------------------------------------------------------------------


def test_the_plan_says_why_a_second_failure_would_not_come_back(nixie, broker):
    collect_failures(nixie, broker)
    assert nixie.warnings() == []
    broker.subscribe("choosy", broker.declare("other-dlq"), filter=f'attributes.{DEAD_LETTER}Subscription = "another"')
    nixie.add(dead=[broker.dlq, "choosy"])
    for members, text in [({"deadLetterPolicy": None}, "has no dead-letter policy"),
                          ({"deadLetterPolicy": broker.policy(broker.declare("unread-dlq"))}, "unread-dlq, where this source does not"),
                          ({"deadLetterPolicy": broker.policy("other-dlq")}, "other-dlq, where this source does not"),
                          ({"filter": "NOT attributes:nixie-redrive"}, "would drop letters, because of its filter")]:
        replace_work(broker, **members)
        warning, = nixie.warnings()
        assert text in warning


def test_the_plan_compares_the_retries_with_the_observation_period(nixie, broker):
    collect_failures(nixie, broker, observe_seconds=60)
    replace_work(broker, ackDeadlineSeconds=10)
    assert nixie.warnings() == []
    replace_work(broker, ackDeadlineSeconds=10, retryPolicy={"minimumBackoff": "1.5s", "maximumBackoff": "8s"})
    assert "can take 68 seconds" in nixie.warnings()[0]


def test_a_filter_keeps_a_redrive_to_the_subscription_where_it_failed(nixie, broker):
    replace_work(broker, filter=OWN_LETTERS.format(broker.work), ackDeadlineSeconds=600)
    other = broker.subscribe("other", broker.work, filter=OWN_LETTERS.format("other"))
    collect_failures(nixie, broker, 1)
    assert broker.take(other, 1) == numbered(1) and nixie.warnings() == []
    nixie.redrive()
    broker.fail(1)
    assert broker.depth(other) == 0

    nixie.wait(collected=2)
    nixie.redrive(topic=broker.declare("elsewhere", filter=OWN_LETTERS.format("elsewhere")))
    assert broker.take("elsewhere", 1) == numbered(1)


def test_the_plan_says_what_a_subscriber_will_see_differently_and_that_letters_can_expire(nixie, broker):
    collect_failures(nixie, broker, 6)
    note, = nixie.plan_findings()
    assert note["code"] == "broker_note" and "will see a new message id and publish time" in note["message"]
    replace_work(broker, messageRetentionDuration="600s")
    assert "deletes a message after 600 seconds" in str(nixie.plan_findings())


def test_a_return_to_a_deleted_subscription_is_reported_as_missing(nixie, broker):
    collect_failures(nixie, broker, 1)
    broker.call("DELETE", f"subscriptions/{broker.dlq}")
    plan = nixie.call("POST", "/sources/orders/return", {"all": True, "dry_run": True})
    assert any(finding.get("missing") for finding in plan["warnings"]), plan


def test_the_plan_checks_every_destination(nixie, broker):
    topics = [broker.declare(f"topic-{i}") for i in range(40)]
    for topic in topics:
        broker.put(broker.dlq, [topic], attributes={DEAD_LETTER + "Subscription": topic})
    nixie.collect(40)
    assert sorted(w.split()[2] for w in nixie.warnings() if "no dead-letter policy" in w) == sorted(topics)


def test_the_connection_test_names_missing_permissions(nixie, broker, proxy, monitoring):
    granted = {"pubsub.subscriptions.consume", "pubsub.topics.publish"}
    proxy.hooks["testIamPermissions"] = lambda body, _: (200, {"permissions": sorted(granted & set(body["permissions"]))})
    assert nixie.probe_warnings() == [] and "tested" not in nixie.notes()
    granted.clear()
    proxy.hooks["timeSeries"] = lambda *_: error(403, "PERMISSION_DENIED")
    warnings = "\n".join(nixie.probe_warnings(allow=["w*", "named"]))
    for text in ["collect from work-dlq without the permission pubsub.subscriptions.consume", "monitoring.viewer",
                 "redrive to work without the permission pubsub.topics.publish", "redrive to named without"]:
        assert text in warnings


# -- evidence -------------------------------------------------------------------------------------------------------------------


def test_without_monitoring_a_job_stops_after_its_sample(nixie, broker, proxy):
    collect_failures(nixie, broker, observe_seconds=1)
    job = outcome(nixie, nixie.redrive(sample=1))
    assert (job["state"], job["remaining"]) == ("stopped", 2) and "monitoring-endpoint is not set" in str(job)
    assert proxy.bodies("timeSeries") == []
    nixie.call("PATCH", f"/redrives/{job['id']}", {"state": "cancelled"})
    assert outcome(nixie, nixie.redrive(sample=1, without_evidence=True))["state"] == "done"


def test_a_copy_without_its_backlog_still_gives_evidence(nixie, broker, proxy, monitoring):
    own = re.search(r"nixie-copy-\S+", nixie.notes(copy=True))[0]
    proxy.hooks[own] = lambda body, forward: error(400, "FAILED_PRECONDITION") if "subscription" in (body or {}) else forward(body)
    nixie.add(copy=True, observe_seconds=1)
    eventually(lambda: "only new messages" in str(nixie.status()["warning"]))
    broker.put(broker.work, numbered(3))
    broker.fail(3)
    nixie.wait(collected=3)
    monitoring[broker.work] = 30
    assert outcome(nixie, nixie.redrive(sample=1))["state"] == "done"


def test_a_sample_passes_once_the_backlog_is_newer(nixie, broker, proxy, monitoring):
    collect_failures(nixie, broker, observe_seconds=1)
    del monitoring[broker.work]
    job = nixie.redrive(sample=1)
    eventually(lambda: "has no data" in str(nixie.call("GET", f"/redrives/{job['id']}")["waiting_for"]))
    assert broker.depth(broker.work) == 1
    monitoring[broker.work] = 30
    assert outcome(nixie, job)["state"] == "done"
    path, _, query = [r.path for r in proxy.requests if r.action == "timeSeries"][-1].partition("?")
    query = dict(urllib.parse.parse_qsl(query))
    assert path == f"/v3/projects/{broker.project}/timeSeries"
    start, end = (time.strptime(query[f"interval.{name}Time"], "%Y-%m-%dT%H:%M:%SZ") for name in ("start", "end"))
    assert start < end
    assert "subscription/oldest_unacked_message_age" in query["filter"]
    assert not [r for r in proxy.requests if r.path.endswith(f"/{broker.work}:pull")]


def test_a_job_without_a_sample_waits_for_the_metric_that_can_prove_it(nixie, broker, proxy, monitoring):
    collect_failures(nixie, broker, observe_seconds=1)
    del monitoring[broker.work]
    job = nixie.redrive()
    eventually(lambda: proxy.bodies("timeSeries"))
    nixie.wait_for_job(job, lambda job: "has no data" in str(job["waiting_for"]))
    monitoring[broker.work] = 0  # Nixie asks again after several observation periods
    assert outcome(nixie, job)["unverified"] == 0


@pytest.mark.parametrize("topic_retention", [None, "600s"])
def test_the_metric_proves_nothing_after_the_retention_period(nixie, broker, proxy, monitoring, topic_retention):
    def describe(body, forward):
        status, reply = forward(body)
        return status, reply | {"messageRetentionDuration": "0.1s", "topicMessageRetentionDuration": topic_retention}

    collect_failures(nixie, broker, observe_seconds=1)
    proxy.hooks[broker.work] = describe
    job = outcome(nixie, nixie.redrive(sample=1))
    assert (job["state"], job["sent"], job["unverified"]) == (("done", 3, 0) if topic_retention else ("stopped", 1, 1))
    assert topic_retention or job["missing_proof"].endswith("a proof needs a longer messageRetentionDuration")


@pytest.mark.parametrize("fault, reason", [("backlog", "has not acknowledged"), ("metric", "monitoring.viewer"),
                                           ("subscription", "pubsub.viewer"), ("filter", "because of its filter")])
def test_a_sample_does_not_pass_without_evidence(nixie, broker, proxy, monitoring, fault, reason):
    collect_failures(nixie, broker, observe_seconds=1)
    if fault == "backlog":
        monitoring[broker.work] = 600
    elif fault == "filter":
        replace_work(broker, filter="NOT attributes:nixie-redrive")
    else:
        proxy.hooks["timeSeries" if fault == "metric" else broker.work] = lambda *_: error(403, "PERMISSION_DENIED")
    path = f"/redrives/{nixie.redrive(sample=1)['id']}"
    state = "sampling" if fault == "backlog" else "stopped"
    eventually(lambda: reason in str(job := nixie.call("GET", path)) and (job["state"], job["remaining"]) == (state, 2), 120)


# -- order ----------------------------------------------------------------------------------------------------------------------


def test_a_key_is_sent_in_the_order_of_first_publication(nixie, broker, proxy):
    replace_work(broker, ackDeadlineSeconds=600)
    proxy.hooks["pull"] = first(pulled(*({"data": data, "orderingKey": "k", "attributes": {
        DEAD_LETTER + "Subscription": broker.work, DEAD_LETTER + "TopicPublishTime": f"2026-08-24T10:35:0{second}.812+00:00"}}
        for data, second in [("Yw==", 3), ("YQ==", 1), ("Yg==", 2)])))
    proxy.hooks["acknowledge"] = first((200, {}))
    letters = nixie.collect(3)
    times = {m["payload"]: m["source"]["timestamp_ms"] for m in letters}
    nixie.redrive(filter=f"id:{letters[1]['id']}", all=False)
    broker.fail(1)
    nixie.wait(collected=4)
    assert {m["payload"]: m["source"]["timestamp_ms"] for m in nixie.letters()} == times
    nixie.redrive()
    assert broker.take(broker.work, 3) == ["a", "b", "c"]


def test_a_batch_is_sent_in_the_order_of_its_deaths(nixie, broker, proxy):
    replace_work(broker, ackDeadlineSeconds=600)
    origin = {DEAD_LETTER + "Subscription": broker.work, DEAD_LETTER + "TopicPublishTime": "2024-08-24T10:35:00.812+00:00"}
    deaths = [("ZA==", "13:00:01"), ("Yw==", "13:00:00"), ("Yg==", "10:35:02.002"), ("YQ==", "10:35:02.001")]
    proxy.hooks["pull"] = first(pulled(*({"data": data, "orderingKey": "k", "attributes": origin, "publishTime": f"2024-08-24T{at}Z"}
                                         for data, at in deaths)))
    proxy.hooks["acknowledge"] = first((200, {}))
    nixie.collect(4)
    nixie.redrive()
    assert broker.take(broker.work, 4) == ["a", "b", "c", "d"]


# -- second deaths --------------------------------------------------------------------------------------------------------------


def test_an_event_with_the_same_data_and_other_attributes_is_no_second_death(nixie, broker):
    def put(**attributes):
        broker.put(broker.dlq, ["{}"], attributes={DEAD_LETTER + "Subscription": broker.work, **attributes})
    put(object="a", **{DEAD_LETTER + "DeliveryCount": "5"})
    letter, = nixie.collect(1)
    nixie.redrive()
    nixie.wait(sent=1)
    put(object="b")
    nixie.wait(collected=2)
    assert [m["id"] == letter["id"] for m in nixie.letters()] == [False]
    put(object="a", **{DEAD_LETTER + "DeliveryCount": "6"})
    nixie.wait(collected=3)
    assert [m["id"] == letter["id"] for m in nixie.letters()] == [True, False]


def test_letters_of_many_subscriptions_get_their_topics(nixie, broker):
    names = [broker.declare(f"work-{n}") for n in range(40)]
    for name in [*names, "deleted", *names]:
        broker.put(broker.dlq, [name], attributes={DEAD_LETTER + "Subscription": name})
    assert {m["payload"]: m["source"]["topic"] for m in nixie.collect(81)} == {"deleted": None, **{name: name for name in names}}
