"""The requests that NServiceBus's RabbitMQ transport, versions 7 to 10, makes when it installs and starts an endpoint."""
import json
import re

import pika
import pytest

from lib import servicebus
from lib.access import SERVER_TOKEN
from lib.client import T0, Client, at
from lib.management import Management

PROBE = "nsb.v2.verify-stream-flag-enabled"
STREAM, QUORUM = {"x-queue-type": "stream"}, {"x-queue-type": "quorum"}
LEVELS = [f"nsb.v2.delay-level-{level:02}" for level in range(28)]
DELIVERY = "nsb.v2.delay-delivery"


@pytest.fixture
def node(start):
    return start(amqp="127.0.0.1:0")


@pytest.fixture
def connection(node):
    with pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port, heartbeat=0)) as opened:
        yield opened


def install(channel, endpoint):
    for level, name in reversed(list(enumerate(LEVELS))):
        channel.exchange_declare(name, "topic", durable=True)
        channel.queue_declare(name, durable=True, arguments={
            **QUORUM, "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", "x-message-ttl": 1000 << level,
            "x-dead-letter-exchange": LEVELS[level - 1] if level else DELIVERY})
        channel.queue_bind(name, name, "*." * (27 - level) + "1.#")
    channel.exchange_declare(DELIVERY, "topic", durable=True)
    for level, name in enumerate(LEVELS):
        channel.exchange_bind(LEVELS[level - 1] if level else DELIVERY, name, "*." * (27 - level) + "0.#")
    for address in endpoint, "error":
        channel.queue_declare(address, durable=True, arguments=QUORUM)
        channel.exchange_declare(address, "fanout", durable=True)
        channel.queue_bind(address, address, "")
    channel.exchange_bind(endpoint, DELIVERY, "#." + endpoint)


def refusal(connection, action):
    channel = connection.channel()
    with pytest.raises(pika.exceptions.ChannelClosedByBroker) as refused:
        action(channel)
        channel.basic_qos()
    return refused.value.reply_code


def test_the_checks_of_versions_7_to_9(node, connection):
    version = connection._impl.server_properties["version"]
    assert tuple(map(int, version.split("."))) >= (3, 10, 0)
    for _ in range(2):
        assert connection.channel().queue_declare(PROBE, durable=True, arguments=STREAM).method.queue == PROBE
    assert Management(node).names("queues") == []


def test_the_checks_of_version_10(start):
    server = start("--token", SERVER_TOKEN, "--amqp-user", "sales:pw", amqp="127.0.0.1:0")
    challenge = Management(server, None).call("GET", "overview")  # .NET sends credentials only after it
    assert challenge.status == 401 and challenge.headers["WWW-Authenticate"].startswith("Basic ")
    api = Management(server, "sales", "pw")
    overview = api("GET", "overview")
    assert overview["disable_stats"] is False and int(overview["rabbitmq_version"].split(".")[0]) >= 4
    assert {flag["name"]: flag["state"] for flag in api("GET", "feature-flags")}["stream_queue"] == "enabled"


@pytest.mark.parametrize("limit, shown", [(-1, "unlimited"), (100_000, 100_000)])  # by the first and the later releases of version 10
def test_a_policy_lifts_the_delivery_limit(node, connection, limit, shown):
    def details(queue="Shop.Sales"):
        found = api("GET", "queues/%2F/" + queue)
        return found["type"], found.get("delivery_limit"), found["policy"], found["effective_policy_definition"]

    api, channel, name = Management(node), connection.channel(), "nsb.Shop.Sales.delivery-limit"
    channel.queue_declare("Shop.Sales", durable=True, arguments=QUORUM)
    channel.queue_declare("Classic", durable=True)
    assert details() == ("quorum", 20, None, {})
    policy = {"pattern": f"^{re.escape('Shop.Sales')}$", "apply-to": "quorum_queues", "definition": {"delivery-limit": limit}, "priority": 0}
    chunked = iter([json.dumps(policy).encode()])
    headers = {**api.headers, "Content-Type": "application/json; charset=utf-8"}
    assert api.client.raw("PUT", "/api/policies/%2F/" + name, chunked, headers).status == 201
    assert details() == ("quorum", shown, name, {"delivery-limit": limit})
    assert details("Classic") == ("classic", None, None, {})
    channel.basic_publish("", "Shop.Sales", "x")
    for attempt in range(30):  # immediate retries
        method, properties, _ = channel.basic_get("Shop.Sales")
        assert (properties.headers or {}).get("x-delivery-count", 0) == attempt
        channel.basic_reject(method.delivery_tag, requeue=True)


@pytest.mark.parametrize("seconds", [0, 10, 2**28 - 1])
def test_a_delayed_message_arrives_on_time(node, connection, seconds):
    channel, http = connection.channel(), Client(node, now=T0)
    http.get("/queues")
    for _ in range(2):
        install(channel, "Shop.Sales")
    channel.confirm_delivery()
    bits = f"{seconds:028b}"
    channel.basic_publish(LEVELS[max(seconds.bit_length() - 1, 0)], ".".join(bits) + ".Shop.Sales", "later", mandatory=True)
    elapsed = 0
    for level in reversed(range(28)):
        if seconds >> level & 1:
            assert http.queue(LEVELS[level]).counts(now=at(elapsed + (1 << level) - 1))["pending"] == 1
            elapsed += 1 << level
            http.get("/queues", now=at(elapsed))
    assert http.letters(now=at(elapsed)) == []
    assert channel.basic_get("Shop.Sales")[2] == b"later"


def test_no_message_enters_or_leaves_the_probe(node, connection):
    def commit(channel):
        channel.tx_select()
        channel.basic_publish("", PROBE, "x")
        channel.tx_commit()

    channel, http, api = connection.channel(), Client(node), Management(node)
    channel.queue_declare(PROBE, durable=True, arguments=STREAM)
    channel.exchange_declare("detour", "direct", arguments={"alternate-exchange": ""})
    for action in [lambda c: c.basic_publish("", PROBE, "x"), lambda c: c.basic_publish("detour", PROBE, "x"), commit,
                   lambda c: c.basic_publish("", "other", "x", pika.BasicProperties(headers={"CC": [PROBE]})),
                   lambda c: c.queue_declare(PROBE, durable=True)]:
        assert refusal(connection, action) == 406
    for action in [lambda c: c.basic_consume(PROBE, print), lambda c: c.basic_get(PROBE), lambda c: c.queue_bind(PROBE, "amq.fanout")]:
        assert refusal(connection, action) == 404
    http.queue(PROBE).enqueue(expect=400)
    http.queue(PROBE).put(expect=400)
    assert http.put(f"/topics/detour/subscriptions/{PROBE}", {}).status == 400
    api.publish(PROBE, expect=400)
    with servicebus.Connection(node) as amqp, pytest.raises(servicebus.Refused):
        amqp.sender(PROBE).send(servicebus.message())
    assert api.names("queues") == []


def test_a_letter_for_the_probe_stays_in_its_queue(node, connection):
    channel = connection.channel()
    channel.queue_declare(PROBE, durable=True, arguments=STREAM)
    channel.queue_declare("orders", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": PROBE})
    channel.basic_publish("", "orders", "x")
    channel.basic_reject(channel.basic_get("orders")[0].delivery_tag, requeue=False)
    channel.close()
    assert [letter["payload"] for letter in Client(node).queue("orders").letters()] == ["x"]


def test_other_streams_are_refused(connection):
    assert refusal(connection, lambda c: c.queue_declare("events", durable=True, arguments=STREAM)) == 406
