"""Temporary queues fill neither the audit log nor the metrics."""
import pytest

from lib.client import Client


@pytest.mark.parametrize("declaration, has_message, is_audited", [
    ({"exclusive": True}, True, False), ({"auto_delete": True}, True, False), ({"arguments": {"x-expires": 600000}}, True, False),
    ({"auto_delete": True, "durable": True}, False, False), ({"auto_delete": True, "durable": True}, True, True), ({}, False, True)])
def test_which_deletions_are_audited(broker, channel, queue, declaration, has_message, is_audited):
    name = channel.queue_declare(f"{queue}-reply", **declaration).method.queue
    if has_message:
        channel.basic_publish("", name, "a")
    channel.queue_delete(name)
    assert [entry["action"] for entry in Client(broker).audit(queue=name)] == ["queue_deleted"] * is_audited


def test_a_deleted_queue_keeps_its_letter_and_only_the_series_about_it(broker, channel):
    name = channel.queue_declare("", auto_delete=True).method.queue
    channel.basic_publish("", name, "a")
    channel.basic_reject(next(channel.consume(name))[0].delivery_tag, requeue=False)
    channel.cancel()
    api = Client(broker)
    series = [line for line in api.get("/metrics").body.decode().splitlines() if name in line]
    assert f'nixie_dead_letters{{queue="{name}"}} 1' in series and len(series) == 9
    assert len(api.queue(name).letters()) == 1 and api.audit(queue=name) == []


def test_a_deleted_durable_queue_keeps_all_its_series(broker, channel, queue):
    name = channel.queue_declare(f"{queue}-durable", durable=True).method.queue
    channel.basic_publish("", name, "a")
    channel.basic_reject(next(channel.consume(name))[0].delivery_tag, requeue=False)
    channel.queue_delete(name)
    assert f'nixie_queue_messages{{queue="{name}",state="pending"}} 0' in Client(broker).get("/metrics").body.decode()
