"""Named tokens as AMQP passwords: every method that names a queue or exchange against every role."""
import re

import pika
import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant, revoke
from lib.client import Client
from lib.server import ROOT, Server

# The argument names both a queue and an exchange.
METHODS = {
    "queue.declare": ("declare", lambda c, x: c.queue_declare(x)),
    "queue.declare passive": ("inspect", lambda c, x: c.queue_declare(x, passive=True)),
    "queue.bind source": ("consume", lambda c, x: c.queue_bind("own", x)),
    "queue.bind destination": ("consume", lambda c, x: c.queue_bind(x, "own")),
    "queue.unbind": ("consume", lambda c, x: c.queue_unbind(x, "own")),
    "queue.purge": ("operate", lambda c, x: c.queue_purge(x)),
    "queue.delete": ("admin", lambda c, x: c.queue_delete(x)),
    "exchange.declare": ("declare", lambda c, x: c.exchange_declare(x)),
    "exchange.declare passive": ("inspect", lambda c, x: c.exchange_declare(x, passive=True)),
    "exchange.bind": ("consume", lambda c, x: c.exchange_bind("own", x)),
    "exchange.unbind": ("consume", lambda c, x: c.exchange_unbind("own", x)),
    "exchange.delete": ("admin", lambda c, x: c.exchange_delete(x)),
    "basic.publish exchange": ("produce", lambda c, x: c.basic_publish(x, "", b"")),
    "basic.publish queue": ("produce", lambda c, x: c.basic_publish("", x, b"")),
    "basic.publish BCC": ("produce", lambda c, x: c.basic_publish("", "own", b"", pika.BasicProperties(headers={"BCC": [x]}))),
    "basic.get": ("consume", lambda c, x: c.basic_get(x)),
    "basic.consume": ("consume", lambda c, x: c.basic_consume(x, lambda *_: None)),
}


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("tokens") / "data", "--token", SERVER_TOKEN, amqp="127.0.0.1:0") as server:
        yield Client(server, now="2030-01-01 00:00:00", token=SERVER_TOKEN)


def connect(client):
    credentials = pika.PlainCredentials(client.name, client.token)
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", client.server.amqp_port, credentials=credentials))


def is_allowed(client, method, name):
    with connect(client) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        try:
            method(channel, name)
        except pika.exceptions.ChannelClosedByBroker as e:
            assert e.reply_code == 403
            return False
    return True


@pytest.mark.parametrize("name", METHODS)
def test_a_method_admits_exactly_its_roles(admin, name):
    access, method = METHODS[name]
    with connect(grant(admin, "admin")) as connection:
        channel = connection.channel()
        for resource in ("own", name):
            channel.queue_declare(resource)
            channel.exchange_declare(resource)
    assert not is_allowed(grant(admin, "admin", queues=["own", "amq.*"]), method, name)
    assert {role for role in ROLES if is_allowed(grant(admin, role, queues=["own", name]), method, name)} == ALLOWED[access]


def test_a_refusal_names_the_missing_role(admin):
    with connect(grant(admin, "consume")) as connection:
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="it needs the role operate or admin"):
            connection.channel().queue_purge("own")


def test_every_method_that_the_server_accepts_is_classified():
    """A new method fails until it is in METHODS, or listed here because it acts only on its own connection and deliveries."""
    local = r"(connection|channel|confirm|tx|access)\..*|basic\.(ack|nack|reject|qos|cancel|cancel_ok|recover|recover_async)"
    source = (ROOT / "src/wire/amqp/method.c").read_text()
    table = re.findall(r"AMQP_([A-Z]+)_(\w+)_METHOD", re.search(r"\{AMQP_BASIC_PUBLISH_METHOD.*?\};", source, re.S)[0])
    accepted = {".".join(parts).lower() for parts in table}
    assert {name for name in accepted if not re.fullmatch(local, name)} == {name.split()[0] for name in METHODS}


def test_a_reporter_cannot_connect(admin):
    with pytest.raises(pika.exceptions.ProbableAccessDeniedError):
        connect(grant(admin, "report"))


def test_the_user_must_be_the_name_of_the_token(admin):
    client = grant(admin, "admin")
    client.name = "guest"
    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        connect(client)


@pytest.mark.parametrize("cause", ["revocation", "expiry"])
def test_a_consumer_is_disconnected_and_its_message_returns(admin, cause):
    client, queue = grant(admin, "consume", expires_seconds=5), admin.queue(cause)
    queue.enqueue()
    deliveries = connect(client).channel().consume(cause, inactivity_timeout=60)
    assert next(deliveries)[2] == b"x"
    if cause == "revocation":
        revoke(admin, client)
    else:
        admin.now = "2030-01-01 00:00:05"
        admin.get("/")
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="has expired or was revoked"):
        next(deliveries)
    assert queue.claim(wait_seconds=20)


def declare_with(arguments):
    return lambda channel, name: channel.queue_declare(name, durable=True, arguments=arguments)


def test_a_declaration_cannot_change_a_queue_of_another_protocol(admin):
    client, queue = grant(admin, "produce", "consume"), admin.queue("existing")
    queue.enqueue()
    before = queue.info()
    assert not is_allowed(client, declare_with({"x-max-length": 0}), "existing")
    assert is_allowed(client, declare_with({}), "existing")
    assert queue.info() == before


def test_the_dead_letter_route_is_authorized(admin):
    client = grant(admin, "consume", queues=["a*"])
    for route, expected in [({}, False), ({"x-dead-letter-routing-key": "other"}, False), ({"x-dead-letter-routing-key": "a-dlq"}, True)]:
        assert is_allowed(client, declare_with({"x-dead-letter-exchange": "", **route}), "a") == expected
