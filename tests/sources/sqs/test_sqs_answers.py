"""The text, the Retry-After and the certainty of the errors of SQS."""
import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.sqs_broker import error, only_for


def failed_entry(code):
    return 200, {"Failed": [{"Id": "0", "Code": code, "SenderFault": False, "Message": "as the test asked"}]}


@pytest.mark.parametrize(("action", "reply", "is_uncertain"), [
    ("SendMessageBatch", error(400, "RequestThrottled"), False),
    ("SendMessageBatch", error(503, "RequestThrottled"), False),
    ("SendMessageBatch", error(403, "ExpiredToken"), False),
    ("SendMessageBatch", (429, {}), False),
    ("SendMessageBatch", failed_entry("KmsThrottled"), False),
    ("GetQueueUrl", error(500, "InternalError"), False),
    ("SendMessageBatch", error(500, "InternalError"), True),
    ("SendMessageBatch", failed_entry("InternalError"), True)])
def test_only_an_uncertain_send_may_be_a_duplicate(nixie, broker, proxy, action, reply, is_uncertain):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    proxy.hooks[action] = only_for(broker.work, reply)
    job = nixie.redrive(topic=broker.work)
    nixie.wait(state="failing")
    proxy.hooks.clear()
    nixie.wait(sent=1)
    assert nixie.reports_duplicates(job) == is_uncertain


def test_a_refusal_does_not_clear_an_earlier_doubt(nixie, broker, proxy):
    replies = [error(500, "InternalError"), error(400, "RequestThrottled")]
    proxy.hooks["SendMessageBatch"] = lambda body, forward: replies.pop(0) if replies else forward(body)
    proxy.retry_after = "1"
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    job = nixie.redrive(topic=broker.work)
    nixie.wait(sent=1)
    assert nixie.reports_duplicates(job)


@pytest.mark.parametrize("retry_after", ["3600", "Fri, 01 Jan 2100 00:00:00 GMT"])
def test_retry_after_holds_only_its_action(nixie, broker, proxy, retry_after):
    sends, proxy.retry_after = [], retry_after
    proxy.hooks["SendMessageBatch"] = lambda body, _: sends.append(body) or error(400, "RequestThrottled")
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    nixie.redrive(topic=broker.work)
    assert "as the test asked (retry after 3600 s)" in nixie.await_retries() and len(sends) == 1
    broker.put(broker.dlq, ["b"])
    nixie.wait(collected=2)


def test_a_new_definition_ends_the_wait_without_a_doubt(nixie, broker, proxy):
    proxy.retry_after = "3600"
    proxy.hooks["SendMessageBatch"] = lambda *_: error(400, "RequestThrottled")
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    job = nixie.redrive(topic=broker.work)
    nixie.wait(state="failing")
    proxy.hooks.clear()
    nixie.add(backlog=5)
    nixie.wait(sent=1)
    assert not nixie.reports_duplicates(job)


def test_a_failed_count_is_shown(nixie, proxy):
    proxy.hooks["GetQueueAttributes"] = lambda *_: error(500, "InternalError")
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
    eventually(lambda: "GetQueueAttributes: InternalError: as the test asked" in str(nixie.status()["warning"]))


def test_a_queue_that_is_not_found_may_be_denied(nixie, broker, proxy):
    proxy.hooks["GetQueueUrl"] = only_for(broker.work, error(400, "QueueDoesNotExist"))
    broker.put(broker.dlq, ["a"])
    notes = nixie.add(allow=[broker.work])["notes"]
    nixie.wait(collected=1)
    plan = nixie.redrive(topic=broker.work, dry_run=True)
    nixie.redrive(topic=broker.work)
    for text in notes, plan["warnings"], nixie.refused_letters()[0]["refusal"]:
        assert "may not access it (GetQueueUrl: QueueDoesNotExist: as the test asked)" in str(text)


@pytest.mark.parametrize("bodies", [numbered(3), ["same"] * 3])
def test_a_return_first_deletes_an_original_that_is_left(nixie, broker, proxy, bodies):
    proxy.hooks["DeleteMessageBatch"] = lambda *_: error(500, "InternalError")
    broker.put(broker.dlq, bodies)
    nixie.collect(3, options={"visibility-timeout": "3600"})
    eventually(lambda: "did not delete" in str(nixie.status()["warning"]))

    proxy.hooks["DeleteMessageBatch"] = lambda *_: error(403, "AccessDenied")
    nixie.call("POST", "/sources/orders/return", {"all": True})
    assert all("AccessDenied" in letter["refusal"] for letter in nixie.refused_letters(3))
    assert broker.depth(broker.dlq) == 3

    proxy.hooks.clear()
    nixie.call("POST", "/sources/orders/return", {"all": True})
    nixie.wait(sent=3)
    assert broker.depth(broker.dlq) == 3
