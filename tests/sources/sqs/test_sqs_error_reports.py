"""A worker on another SQS server reports its errors by MessageId."""
from lib.observe import eventually


def report(nixie, queue, message, error):
    return nixie.request("POST", f"/queues/{queue}/errors", {"message_id": message["MessageId"], "error": error}).status


def causes(nixie):
    return {g["title"]: (g["count"], g["total"]) for g in nixie.call("GET", "/groups?all=yes")["groups"]}


def test_errors_before_and_after_collection_and_after_a_redrive(nixie, broker):
    broker.put(broker.work, ["early", "late"])
    early, late = broker.fail(2)
    assert report(nixie, broker.work, early, "first attempt") == report(nixie, broker.work, early, "early") == 202
    assert report(nixie, "another-queue", late, "unrelated") == 202
    nixie.server.restart(kill=True)
    nixie.collect(2)
    assert report(nixie, broker.work, late, "late") in (202, 204)
    eventually(lambda: causes(nixie) == {"early": (1, 1), "late": (1, 1)})

    nixie.redrive()
    for message in broker.receive(broker.work, 2):
        assert report(nixie, broker.work, message, "again") == 202
        broker.client.change_message_visibility(QueueUrl=broker.urls[broker.work], ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
    eventually(lambda: not broker.poll(broker.work) and causes(nixie) == {"early": (0, 1), "late": (0, 1), "again": (2, 2)})
