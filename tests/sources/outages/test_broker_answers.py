"""The error of a send has the broker's text, and a job warns of duplicates only if the broker may have stored an attempt."""
import re

import pytest

from lib import pulsar_wire as wire
from lib.kafka_admin import Topic
from lib.kafka_source import eventually
from sources.outages.adapters import pulsar_command


def wait_for_error(nixie, text):
    eventually(lambda: str(nixie.status()["error"]), lambda error: text in error)


def warns_of_duplicates(nixie, job):
    nixie.wait(sent=2)
    return "resent" in [warning["code"] for warning in nixie.call("GET", f"/redrives/{job['id']}")["warnings"]]


@pytest.mark.parametrize("connector", ["kafka", "pulsar", "rabbitmq"])
def test_an_unreachable_broker_has_no_duplicates(nixie, app, network):
    nixie.collect(2)
    nixie.wait(lag=0)
    nixie.call("POST", "/sources/orders/pause")
    job = nixie.redrive()
    network.refuses_connections = True  # the reader keeps its own, so the error is the sender's
    nixie.call("POST", "/sources/orders/resume")
    nixie.wait(state="failing")
    network.refuses_connections = False
    assert not warns_of_duplicates(nixie, job)
    assert app.consume() == ["a", "b"]


@pytest.mark.parametrize("connector", ["kafka"])
@pytest.mark.parametrize(("code", "text", "is_uncertain"), [(19, "Not enough in-sync replicas", False), (20, "insufficient number", True)])
def test_kafka_lacks_replicas(nixie, app, network, code, text, is_uncertain):
    """An invalid value of acks makes the broker refuse the batch, and the reply gets another error code."""
    partition = app.work.encode() + b"\0\0\0\1\0\0\0\0\0"
    nixie.collect(2)
    network.edit_request = lambda data: data.replace(b"nixie\xff\xff\xff\xff", b"nixie\xff\xff\0\2") if b"nixie-redrive" in data else data
    network.edit_reply = lambda data: data.replace(partition + b"\x15", partition + bytes([code]))
    job = nixie.redrive()
    wait_for_error(nixie, text)
    network.edit_request = bytes
    assert warns_of_duplicates(nixie, job) == is_uncertain
    assert app.consume() == ["a", "b"]


@pytest.mark.parametrize("connector", ["kafka"])
@pytest.mark.parametrize("granted", ["Describe", "Create"])
def test_a_denied_original_is_not_gone(nixie, app, kafka, granted):
    Topic(kafka.cluster, app.work).grant(granted)
    kafka.create_topic()  # the ACL is now in force
    for letter in nixie.collect(2):
        assert "lacks the Read permission" in letter["source"]["note"]


@pytest.mark.parametrize("connector", ["pulsar"])
@pytest.mark.parametrize(("code", "is_uncertain"), [(14, False), (2, True)], ids=["throttled", "storage"])
def test_pulsar_rejects_a_message(nixie, app, network, code, is_uncertain):
    """A wrong checksum makes the broker reject the message, and the reply gets another error code."""
    nixie.collect(2)
    network.edit_request = lambda data: data.replace(b"nixie-redrive", b"NIXIE-REDRIVE")
    network.edit_reply = lambda data: (data.replace(b"\x18\x09\x22", bytes([0x18, code, 0x22]))
                                       if re.match(pulsar_command(wire.SEND_ERROR), data, re.DOTALL) else data)
    job = nixie.redrive()
    wait_for_error(nixie, "Checksum failed")
    network.edit_request = bytes
    assert warns_of_duplicates(nixie, job) == is_uncertain
    assert app.consume() == ["a", "b"]


@pytest.mark.parametrize("connector", ["pulsar"])
def test_a_throttled_admin_api_does_not_stop_a_sample(nixie, app, network):
    def reason():
        return str(nixie.call("GET", f"/redrives/{job['id']}")["waiting_for"])

    def throttle(data):
        return data.replace(b"HTTP/1.1 200", b"HTTP/1.1 429")
    nixie.collect(2)
    network.edit_reply = throttle
    job = nixie.redrive(sample=1)
    eventually(reason, lambda text: "limits of the topic cannot be read" in text and "429" in text)
    network.edit_reply = bytes
    eventually(reason, lambda text: "has not acknowledged" in text)
    network.edit_reply = throttle
    eventually(reason, lambda text: "cursors" in text and "429" in text)
    network.edit_reply = bytes
    app.consume()
    eventually(reason, lambda text: "has taken" in text)


@pytest.mark.parametrize("connector", ["rabbitmq"])
def test_a_full_queue_has_no_duplicates(nixie, app):
    del app.options["management-url"]  # so that Nixie does not know the limit
    full = app.declare(app.work + "-full", max_length=2, overflow="reject-publish")
    app.put(full, ["x", "y"])
    nixie.collect(2)
    job = nixie.redrive(topic=full)
    wait_for_error(nixie, "rejected the message")
    app.channel.queue_purge(full)
    assert not warns_of_duplicates(nixie, job)
    assert app.depth(full) == 2
