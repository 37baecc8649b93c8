"""Permissions apply to the queue that a method resolves to, for as long as it uses that queue."""
import signal

import pika
import pytest

from lib.client import Client

FOREIGN = "//team/payroll"


@pytest.fixture
def config(tmp_path):
    path = tmp_path / "nixie.conf"
    path.touch(0o600)
    path.write_text("amqp-user = shop:x\namqp-permission = shop / .* .* ^(?!payroll$)\n")
    return path


@pytest.fixture
def server(start, config):
    return start("--config", config, amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def shop(server):
    with pika.BlockingConnection(pika.URLParameters(f"amqp://shop:x@127.0.0.1:{server.amqp_port}")) as connection:
        yield connection


def test_aliases_are_resolved_before_the_check(shop):
    """An empty name means the last declared queue, and line breaks are stripped."""
    for alias in ("", "pay\nroll"):
        for method, arguments in (("basic_get", ()), ("queue_purge", ()), ("basic_consume", (print,))):
            channel = shop.channel()
            channel.queue_declare("payroll")
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="read access to queue 'payroll'"):
                getattr(channel, method)(alias, *arguments)


def test_no_name_reaches_another_vhost(server, shop):
    client = Client(server)
    client.put("/vhosts/team", {})
    client.queue(FOREIGN).enqueue("salary")
    channel = shop.channel()
    channel.queue_declare("orders", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": FOREIGN})
    channel.basic_publish("", FOREIGN, b"")
    channel.basic_publish("", "orders", b"", pika.BasicProperties(headers={"CC": [FOREIGN], "BCC": [FOREIGN]}))
    channel.basic_reject(channel.basic_get("orders")[0].delivery_tag, requeue=False)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker):
        channel.basic_get(FOREIGN)
    assert client.get("/queues/%2F%2Fteam%2Fpayroll").json["counts"]["pending"] == 1


def test_a_reload_closes_consumers_without_the_read_right(server, config, shop):
    kept, revoked = shop.channel(), shop.channel()
    for channel, queue in ((kept, "orders"), (revoked, "invoices")):
        channel.queue_declare(queue)
        channel.basic_consume(queue, print)
    config.write_text("amqp-user = shop:x\namqp-permission = shop / .* .* ^orders$\n")
    server.process.send_signal(signal.SIGHUP)
    shop.call_later(30, revoked.stop_consuming)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="read access to queue 'invoices'"):
        revoked.start_consuming()
    assert [kept.queue_declare(queue).method.consumer_count for queue in ("orders", "invoices")] == [1, 0]


def test_the_audit_log_names_the_user_of_a_purge(server, shop):
    channel = shop.channel()
    channel.queue_declare("orders")
    for _ in range(1001):  # two steps
        channel.basic_publish("", "orders", b"")
    channel.queue_purge("orders")
    entries = Client(server).get("/audit?action=discard").json["entries"]
    assert sorted((entry["actor"], entry["count"]) for entry in entries) == [("shop", 1), ("shop", 1000)]
