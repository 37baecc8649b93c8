"""A local redrive restores a framework's message exactly, or leaves the letter dead (docs/sources/frameworks.md)."""
import json

import pytest

from lib import easynetq
from lib.client import Client
from lib.observe import eventually


@pytest.fixture
def api(broker):
    return Client(broker)


@pytest.fixture
def fail(api, channel, queue):
    """Publishes EasyNetQ's error message, and returns the letter."""
    api.queue(f"{queue}-errors").put(error_queue=True)

    def publish(**members):
        channel.basic_publish("", f"{queue}-errors", easynetq.error_message(queue, **members))
        letter, = api.queue(queue).letters()
        return letter
    return publish


def redrive(api, **fields):
    path = f"/redrives/{api.post('/redrives', {'all': True, **fields}).json['id']}"
    eventually(lambda: not (job := api.get(path).json)["selecting"] and job["remaining"] == 0)
    return api.get(path).json


def test_easynetq_gets_typed_headers_and_its_second_failure_counts(api, channel, queue, fail):
    fail()
    redrive(api, queue=queue)
    _, properties, body = channel.basic_get(queue)
    easynetq.check_restored(properties, body)
    assert fail(headers={"nixie-redrive": properties.headers["nixie-redrive"]})["death"]["redrive_count"] == 1


@pytest.mark.parametrize("members, reason", [({"body": "x" * 70000 + "\ufffd"}, "not UTF-8"),
                                             ({"headers": {"a": easynetq.typed(99, 1)}}, "value of a header")], ids=["body", "header"])
def test_a_letter_that_cannot_be_restored_stays_dead(api, channel, queue, fail, members, reason):
    path = f"/queues/{queue}/messages/{fail(**members)['id']}"
    assert reason in str(api.post("/redrives", {"queue": queue, "all": True, "dry_run": True}).json["warnings"])
    for fields in {"queue": queue}, {"queue": f"{queue}-errors", "to": queue}:
        assert redrive(api, **fields)["skipped_by"] == {"unsendable": 1}
    assert reason in api.post(f"{path}/replay", {}).json["detail"]
    assert reason in api.post(f"{path}/edit", {"payload": easynetq.error_message(queue, **members) + " "}).json["detail"]
    assert channel.basic_get(queue)[0] is None
    api.post(f"{path}/edit", {"payload": easynetq.error_message(queue)})
    easynetq.check_restored(*channel.basic_get(queue)[1:])


def test_rebus_loses_its_time_to_be_received(api, channel, queue):
    channel.basic_publish("", queue, json.dumps({"headers": {"rbs2-msg-id": "1", "rbs2-time-to-be-received": "00:01:00"}, "body": "e30="}))
    channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)
    channel.queue_declare(queue, passive=True)
    redrive(api, queue=queue)
    assert json.loads(channel.basic_get(queue)[2]) == {"headers": {"rbs2-msg-id": "1"}, "body": "e30="}
