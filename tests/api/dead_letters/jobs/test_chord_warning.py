"""A redrive's plan says when a Celery chord may stay unfinished."""
import base64
import json

import pytest

CALLBACK = {"task": "invoice"}
HEADERS = {"task": "price", "id": "1", "group": "g"}


def task(**links):
    return {"payload": json.dumps([[], {}, {"chord": None, "chain": None} | links]), "headers": HEADERS}


def over_sqs(message):
    wrapper = {"body": base64.b64encode(message["payload"].encode()).decode(), "headers": HEADERS, "content-type": "application/json",
               "content-encoding": "utf-8", "properties": {"body_encoding": "base64"}}
    return {"payload": base64.b64encode(json.dumps(wrapper).encode()).decode()}


@pytest.mark.parametrize("message, warns", [
    (task(), False), (task(chord=CALLBACK), True), (task(chain=[{"options": {}}, {"options": {"chord": CALLBACK}}]), True),
    (over_sqs(task(chord=CALLBACK)), True), ({"payload": "pickled", "headers": HEADERS}, True), ({"payload": "text"}, False)])
def test_a_member_is_found_among_other_tasks_of_its_cause(queue, message, warns):
    queue.dead(**task())
    queue.dead(**message)
    plan = queue.client.post("/redrives", {"queue": queue.name, "all": True, "dry_run": True}).json
    assert ("chord" in [warning["code"] for warning in plan["warnings"]]) == warns
