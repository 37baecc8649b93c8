"""Requests about consumer groups while Kafka fails (src/sources/README.md#group-offsets)."""
import pytest

from lib.kafka_source import eventually
from sources.outages.adapters import LIST_GROUPS, kafka_request

NOT_COORDINATOR = b"\0\x10"

pytestmark = pytest.mark.parametrize("connector", ["kafka"])


def wait_for_reason(nixie, job, text):
    eventually(lambda: str(nixie.call("GET", f"/redrives/{job['id']}")["waiting_for"]), lambda reason: text in reason)


def test_a_coordinator_moves(nixie, app, network):
    def refuse_offset_fetch(reply):
        return reply[:-3] + NOT_COORDINATOR + reply[-1:] if app.work.encode() + b"\2\0\0\0\0" in reply else reply
    nixie.collect(2)
    job = nixie.redrive(sample=1)
    wait_for_reason(nixie, job, "has not committed")
    network.edit_reply = refuse_offset_fetch
    wait_for_reason(nixie, job, "Not coordinator")
    network.edit_reply = bytes
    app.consume()
    wait_for_reason(nixie, job, "has taken")


def test_a_client_is_closed_while_it_waits_for_a_coordinator(nixie, app, network):
    nixie.collect(2)
    job = nixie.redrive(sample=1)
    wait_for_reason(nixie, job, "has not committed")
    network.fail("cut")
    wait_for_reason(nixie, job, "cannot read a group's offsets")
    network.restore()
    app.consume()
    wait_for_reason(nixie, job, "has taken")
    assert "abandoned" not in nixie.server.stderr()


def test_a_client_is_closed_while_it_lists_the_groups(nixie, app, network, kafka):
    """All groups are listed for a letter that names none."""
    kafka.produce(dlt := kafka.create_topic(), ["a", "b"])
    nixie.collect(2, dead=[dlt])
    job = nixie.redrive(sample=1, topic=kafka.create_topic())
    wait_for_reason(nixie, job, "no consumer group")
    network.fail("cut")
    wait_for_reason(nixie, job, "cannot list the consumer groups")
    network.restore()
    wait_for_reason(nixie, job, "no consumer group")


def test_an_interrupted_listing_does_not_prove_a_group_idle(nixie, app, network):
    network.fail_after(kafka_request(LIST_GROUPS), "cut")
    assert "cannot list the consumer groups" in nixie.refusal(live=[app.work], group=app.group)
