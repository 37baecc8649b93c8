"""Dramatiq counts its retries in the body, and its broker for SQS encodes that."""
import base64
import json

from lib.observe import eventually


def task(**options):
    message = {"queue_name": "work", "actor_name": "bill", "args": [7], "kwargs": {}, "options": options, "message_id": "7f",
               "message_timestamp": 1}
    return base64.b64encode(json.dumps(message).encode()).decode()


def test_a_redrive_resets_the_count_and_recognizes_the_next_death(nixie, broker):
    broker.put(broker.dlq, [task(retries=20, max_retries=20)])
    nixie.collect(1, observe_seconds=None, options={"default-topic": broker.work})
    assert "retries of unknown length" in str(nixie.redrive(dry_run=True)["warnings"])
    job = nixie.redrive()
    [sent] = broker.take(broker.work, 1)
    assert json.loads(base64.b64decode(sent))["options"] == {"max_retries": 20}
    broker.put(broker.dlq, [task(retries=20, max_retries=20, traceback="another")])  # its retries have dropped all headers
    eventually(lambda: nixie.call("GET", f"/redrives/{job['id']}")["died_again"] == 1)


def test_a_sample_keeps_its_count_and_the_later_letters_do_not(nixie, broker):
    broker.put(broker.dlq, [task(retries=20), task(retries=21)])
    nixie.collect(2, observe_seconds=1, options={"default-topic": broker.work})
    nixie.redrive(sample=1)
    options = [json.loads(base64.b64decode(broker.consume(broker.work, 1)[0]["Body"]))["options"] for _ in range(2)]
    assert options[0]["retries"] in (20, 21) and options[1] == {}
