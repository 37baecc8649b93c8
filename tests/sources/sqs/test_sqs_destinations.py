"""Sending to SQS: the check of destinations, refusals, evidence for a sample, and the way back."""
import datetime
import itertools
import json
import threading

import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.sqs_broker import error, only_for


def warnings(nixie, topic):
    return [finding for finding in nixie.plan_findings(topic=topic) if finding["code"] != "broker_note"]


def with_policy(broker, name, dlq, receives=3, **attributes):
    policy = {"deadLetterTargetArn": broker.attributes(dlq)["QueueArn"], "maxReceiveCount": receives}
    return broker.declare(broker.work + name, RedrivePolicy=json.dumps(policy), **attributes)


def finished(nixie, job):
    eventually(lambda: nixie.call("GET", f"/redrives/{job['id']}")["state"] in ("stopped", "done"), 120)
    return nixie.call("GET", f"/redrives/{job['id']}")


def test_the_plan_names_what_would_go_wrong(nixie, broker, proxy):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    assert warnings(nixie, broker.work) == []
    plain = broker.declare(broker.work + "-plain")
    for queue, text in {
        "missing": "does not exist",
        "arn:aws:sqs:us-east-1:1:missing": "not its URL or ARN",
        plain: "has no redrive policy",
        with_policy(broker, "-other", plain): "does not collect",
        with_policy(broker, "-short", broker.dlq, MessageRetentionPeriod="60"): "deletes a message after 60 seconds",
        with_policy(broker, "-slow", broker.dlq, 10): "6000 seconds",
    }.items():
        warning, = warnings(nixie, queue)
        assert text in str(warning) and queue in str(warning)
    for action in "GetQueueAttributes", "GetQueueUrl":
        proxy.hooks[action] = only_for(broker.work, error(403, "AccessDenied"))
        warning, = warnings(nixie, broker.work)
        assert f"{action}: AccessDenied" in warning["message"] and warning.get("missing", False) == (action == "GetQueueUrl")


def test_the_plan_says_what_a_consumer_will_see_differently(nixie, broker, fifo):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    note, = nixie.plan_findings(topic=broker.work)
    assert note["code"] == "broker_note" and f"{broker.work} will see a new MessageId and SentTimestamp" in note["message"]
    assert "a new MessageId, MessageDeduplicationId, SequenceNumber and" in str(nixie.plan_findings(topic=fifo.work))


def test_an_application_that_dead_letters_by_itself_needs_no_policy(nixie, broker):
    broker.put(broker.dlq, ["a"], MessageAttributes={"x-error": {"DataType": "String", "StringValue": "no stock"}})
    nixie.collect(1)
    assert warnings(nixie, broker.declare(broker.work + "-plain")) == []


def test_permanent_errors_are_refusals(nixie, broker, proxy):
    broker.put(broker.dlq, ["a"])
    letter, = nixie.collect(1)
    entry = 200, {"Failed": [{"Id": "0", "Code": "KMS.DisabledException", "SenderFault": False}]}
    faults = [("SendMessageBatch", error(400, code)) for code in ("KmsDisabled", "KmsNotFound", "KmsOptInRequired", "UnsupportedOperation")]
    for i, (action, reply) in enumerate([*faults, ("SendMessageBatch", entry), ("GetQueueUrl", error(403, "AccessDenied"))]):
        queue = broker.declare(f"{broker.work}-{i}")
        proxy.hooks = {action: only_for(queue, reply)}
        assert finished(nixie, nixie.redrive(topic=queue))["skipped_by"]["refused"] == 1, reply
    assert [(m["id"], m.get("redrive_count", 0)) for m in nixie.letters()] == [(letter["id"], 0)]


def test_a_failed_request_repeats_only_its_own_entries(nixie, broker, proxy):
    faults = [error(400, "KmsThrottled"), error(403, "RequestThrottled"), error(403, "ExpiredToken"), (502, {})]
    proxy.hooks["SendMessageBatch"] = lambda body, forward: faults.pop() if faults else forward(body)
    broker.put(broker.dlq, numbered(200))
    nixie.collect(200)
    nixie.redrive(topic=broker.work)
    nixie.wait(sent=200)
    assert not faults and broker.depth(broker.work) == 200 and sorted(broker.take(broker.work, 200)) == numbered(200)


def test_a_request_that_hangs_does_not_hold_back_its_round(nixie, broker, proxy):
    requests, end = itertools.count(), threading.Event()

    def send(body, forward):
        number = next(requests)
        if number == 0 or number >= 5:  # the one that hangs, and its repeat
            end.wait()
        return forward(body) if number > 0 else (500, {})

    proxy.hooks["SendMessageBatch"] = send
    broker.put(broker.dlq, numbered(50))
    nixie.collect(50)
    nixie.call("POST", "/sources/orders/pause")  # until all letters can go in one round
    nixie.redrive(topic=broker.work)
    nixie.wait(unsent=50)
    nixie.call("POST", "/sources/orders/resume")
    try:
        nixie.wait(sent=40, error="SendMessageBatch: SQS did not reply in time")
    finally:
        end.set()
    nixie.wait(sent=50)
    assert sorted(broker.take(broker.work, 50)) == numbered(50)


@pytest.mark.parametrize("situation, reason", [("lagging", "no consumer"), ("in flight", "does not show which messages remain"),
                                               ("denied", "permission sqs:GetQueueAttributes"), ("delayed", "has not drained")])
def test_a_sample_without_proof(nixie, broker, proxy, situation, reason):
    queue = with_policy(broker, "-app", broker.dlq)
    broker.put(broker.dlq, numbered(5))
    nixie.collect(5, observe_seconds=1)
    readings = itertools.count()

    def describe(body, forward):
        status, reply = forward(body)
        if body["QueueUrl"] != broker.urls[queue] or reply["Attributes"]["ApproximateNumberOfMessages"] == "0":
            return status, reply
        if situation == "denied":
            return error(403, "AccessDenied")
        if situation == "in flight":
            reply["Attributes"] |= {"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesNotVisible": "2"}
        elif situation == "delayed":  # nothing waits, so a quick consumer may well be running
            reply["Attributes"] |= {"ApproximateNumberOfMessages": "0", "ApproximateNumberOfMessagesDelayed": "2"}
        elif next(readings) < 3:
            reply["Attributes"]["ApproximateNumberOfMessages"] = "0"
        return status, reply

    proxy.hooks["GetQueueAttributes"] = describe
    path = f"/redrives/{nixie.redrive(topic=queue, sample=2)['id']}"
    expected = ("stopped" if situation in ("denied", "in flight") else "sampling", 2)
    eventually(lambda: reason in str(job := nixie.call("GET", path)) and (job["state"], job["sent"]) == expected, 120)


def test_the_observation_period_follows_the_redrive_policy(nixie, broker):
    broker.put(broker.dlq, ["a"])
    letter, = nixie.collect(1, observe_seconds=None)
    nixie.redrive(topic=with_policy(broker, "-app", broker.dlq, DelaySeconds="70"))
    nixie.wait(sent=1)
    sent = nixie.call("GET", f"/queues/orders/messages/{letter['id']}")
    period = datetime.datetime.fromisoformat(sent["lease_expires_at"]) - datetime.datetime.fromisoformat(sent["updated_at"])
    assert period.total_seconds() == 30 + 70 + 3 * 600


@pytest.mark.parametrize("kind", ["broker", "fifo"])
def test_returned_letters_are_unchanged(request, nixie, kind):
    queues = request.getfixturevalue(kind)
    attributes = {name: {"DataType": "String", "StringValue": "1"} for name in ("x-error", "ErrorCode", "nixie-redrive", "own")}
    queues.put(queues.dlq, numbered(3), MessageAttributes=attributes, MessageGroupId="g")
    nixie.collect(3, dead=[queues.dlq], options={"visibility-timeout": "3600"})
    nixie.call("POST", "/sources/orders/return", {"all": True})
    messages = queues.consume(queues.dlq, 3)
    assert sorted((m["Body"], m["Attributes"]["MessageGroupId"]) for m in messages) == [(body, "g") for body in numbered(3)]
    assert all(m["MessageAttributes"] == attributes for m in messages)


def test_a_returned_letter_that_is_collected_again_keeps_its_queue(nixie, broker):
    broker.put(broker.work, ["a"])
    broker.fail(1)
    first, = nixie.collect(1)
    finished(nixie, nixie.call("POST", "/sources/orders/return", {"all": True}))
    nixie.call("POST", "/sources/orders/resume", {})
    eventually(nixie.letters)
    second, = nixie.letters()
    assert second["id"] != first["id"] and second["source"] == first["source"] and second["source"]["topic"] == broker.work


def test_a_limit_leaves_the_other_messages_untouched(nixie, broker):
    other = broker.declare(broker.dlq + "2")
    for queue in broker.dlq, other:
        broker.put(queue, numbered(40))
    nixie.collect(23, dead=[broker.dlq, other], max=23, options={"visibility-timeout": "3600"})
    eventually(lambda: broker.depth(broker.dlq) + broker.depth(other) == 57)
    assert broker.was_never_delivered(broker.dlq) and broker.was_never_delivered(other)


def test_copy_and_since_are_refused_with_the_reason(nixie):
    assert "no peek" in nixie.refusal(copy=True)
    assert "by time" in nixie.refusal(since_ms=1700000000000)
