"""Warnings of messages that SQS may receive twice, reorder, delete or move."""
import pytest

from lib.collector import numbered
from lib.sqs_broker import ProxyHandler


@pytest.mark.parametrize("loses_reply", [False, True])
def test_a_job_reports_a_send_whose_connection_was_closed(nixie, broker, proxy, loses_reply):
    def close_once(body, forward):
        del proxy.hooks["SendMessageBatch"]
        forward(body)
        raise ConnectionAbortedError

    # The look-up of the queue leaves a connection for the send to reuse.
    proxy.RequestHandlerClass = type("KeepAlive", (ProxyHandler,), {"protocol_version": "HTTP/1.1"})
    broker.put(broker.dlq, numbered(2))
    nixie.collect(2, options={"visibility-timeout": "3600"})
    if loses_reply:
        proxy.hooks["SendMessageBatch"] = close_once
    job = nixie.redrive(topic=broker.work)
    nixie.wait(sent=2)
    warnings = [w["message"] for w in nixie.call("GET", f"/redrives/{job['id']}")["warnings"] if w["code"] == "resent"]
    assert len(warnings) == loses_reply and all("may have reached the broker twice" in warning for warning in warnings)
    assert (broker.depth(broker.work) > 2) == loses_reply


def test_a_live_queue_whose_dead_letters_are_not_collected(nixie, broker):
    assert f"leads to {broker.dlq}" in str(nixie.add(live=[broker.work])["notes"])
    assert "leads to" not in str(nixie.add(live=[broker.work], dead=[broker.dlq])["notes"])


def test_the_plan_of_a_return_states_retention_and_order(nixie, fifo):
    fifo.put(fifo.dlq, numbered(3), MessageGroupId="g")
    nixie.collect(1, dead=[fifo.dlq], max=1)
    warnings = str(nixie.call("POST", "/sources/orders/return", {"all": True, "dry_run": True})["warnings"])
    assert "deletes a returned message after 345600 seconds" in warnings and "follows the newer messages" in warnings
    assert "could not delete from it will be there twice" in warnings
