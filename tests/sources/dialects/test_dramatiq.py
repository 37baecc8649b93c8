"""Dramatiq counts its retries in the body, and its broker for SQS encodes that."""
import base64
import json

import pytest

from lib.observe import eventually
from lib.server import run
from lib.storage import server_env


def task(**options):
    message = {"queue_name": "work", "actor_name": "bill", "args": [7], "kwargs": {}, "options": options, "message_id": "7f",
               "message_timestamp": 1}
    return base64.b64encode(json.dumps(message).encode()).decode()


def test_a_redrive_resets_the_count_and_recognizes_the_next_death(nixie, broker):
    broker.put(broker.dlq, [task(retries=20, max_retries=20)])
    nixie.collect(1, observe_seconds=None, options={"default-topic": broker.work})
    assert "With --observe, those after the sample get all their retries" in str(nixie.redrive(dry_run=True)["warnings"])
    job = nixie.redrive(observe_seconds=3600)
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


@pytest.mark.parametrize("members", [{"sample": 10}, {"sample": 10, "hold": True}])
def test_a_sample_of_all_letters_keeps_the_count_too(nixie, broker, members):
    broker.put(broker.dlq, [task(retries=20)])
    nixie.collect(1, observe_seconds=1, options={"default-topic": broker.work})
    nixie.redrive(**members)
    [sent] = broker.take(broker.work, 1)
    assert json.loads(base64.b64decode(sent))["options"] == {"retries": 20}


def test_the_command_says_that_a_failure_can_arrive_after_the_job(nixie, broker):
    broker.put(broker.dlq, [task(retries=20)])
    nixie.collect(1, observe_seconds=1, options={"default-topic": broker.work})
    assert "The others get all their retries again" in str(nixie.redrive(dry_run=True)["warnings"])
    job = nixie.redrive(without_evidence=True)
    eventually(lambda: nixie.call("GET", f"/redrives/{job['id']}")["state"] == "done")
    shown = run("jobs", str(job["id"]), "-o", "table", env=server_env(nixie.server))
    assert "1 sent and not returned, but unverified" in shown.stdout and "can still fail" in shown.stderr
