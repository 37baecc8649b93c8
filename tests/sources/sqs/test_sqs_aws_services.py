"""Letters of other AWS services, and the requests that AWS bills."""
import pytest

from lib.observe import eventually


@pytest.mark.parametrize("group", [None, "shop"])
def test_the_plan_names_the_group_of_an_eventbridge_letter(nixie, broker, fifo, group):
    attributes = {"ERROR_CODE": "NO_PERMISSIONS", "RULE_ARN": "arn:aws:events:eu-west-1:111122223333:rule/orders",
                  "TARGET_ARN": f"arn:aws:sqs:eu-west-1:111122223333:{fifo.work}"}
    broker.put(broker.dlq, ["a"], MessageAttributes={k: {"DataType": "String", "StringValue": v} for k, v in attributes.items()})
    nixie.collect(1, options={"default-message-group": group} if group else {})
    plan = str(nixie.redrive(dry_run=True))
    nixie.redrive()
    sent = fifo.receive(fifo.work, 1)[0]["Attributes"]["MessageGroupId"]
    assert sent == (group or "nixie-redrive") and f"get the group {sent}," in plan and "of its group" not in plan


def test_a_letter_with_a_group_needs_no_default(nixie, fifo):
    assert "visible ASCII" in nixie.refusal(options={"default-message-group": "a b"})
    fifo.put(fifo.dlq, ["a"], MessageGroupId="own")
    nixie.collect(1, dead=[fifo.dlq], options={"default-message-group": "shop"})
    assert "get the group" not in str(nixie.redrive(topic=fifo.work, dry_run=True))
    nixie.redrive(topic=fifo.work)
    assert fifo.receive(fifo.work, 1)[0]["Attributes"]["MessageGroupId"] == "own"


def test_a_queue_that_lambda_may_fill_is_reported_before_collecting(nixie, broker):
    failures = broker.declare(broker.work + "-function")
    notes = str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=[broker.dlq, failures]))["notes"])
    assert f"No redrive policy leads to {failures}" in notes and broker.dlq not in notes


@pytest.mark.parametrize(("count", "seconds"), [(8, 10), (9, 8), (16, 5)])
def test_idle_queues_that_take_turns_use_long_polls(nixie, broker, proxy, count, seconds):
    waits = []
    proxy.hooks["ReceiveMessage"] = lambda body, forward: waits.append(body["WaitTimeSeconds"]) or forward(body)
    nixie.add(dead=[broker.declare(f"{broker.work}-{i}") for i in range(count)])
    eventually(lambda: waits.count(seconds) >= 8 or len(waits) > 2 * count)
    assert len(waits) - waits.count(seconds) <= count
