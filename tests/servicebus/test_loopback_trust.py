"""Trust by address. Only the two AMQP protocols and the Service Bus administration API depend on a client's address."""
import contextlib
import http.client

import pika
import pytest

from lib.access import GUEST, SERVER_TOKEN, grant
from lib.client import Client
from lib.server import refused
from lib.servicebus import Connection, Refused, create_queue
from lib.servicebus_broker import Relay
from lib.webhooks import reload

SIDECAR = "127.0.0.6"
TOKEN = "--token", SERVER_TOKEN


def connect(port, user="guest", password="guest"):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, credentials=pika.PlainCredentials(user, password)))


def admitting(server, user="guest", password="guest", source="127.0.0.1"):
    """The protocols that accept the login from that address."""
    protocols = []
    with Relay(server.amqp_port, source) as relay:
        port = relay.server_address[1]
        with contextlib.suppress(pika.exceptions.ProbableAuthenticationError), connect(port, user, password):
            protocols.append("0-9-1")
        with contextlib.suppress(Refused), Connection(server, user, password, port=port):
            protocols.append("1.0")
    return protocols


def status(server, path, method="GET", headers=None, source="127.0.0.1"):
    with contextlib.closing(http.client.HTTPConnection(server.host, server.port, timeout=60, source_address=(source, 0))) as connection:
        connection.request(method, path, "{}" if method == "POST" else None, headers or {})
        return connection.getresponse().status


def test_a_sidecar_is_not_local(start):
    server = start(amqp="127.0.0.1:0")
    assert admitting(server) == ["0-9-1", "1.0"]
    assert admitting(server, source=SIDECAR) == []
    assert status(server, "/$Resources/queues?api-version=2021-05", source=SIDECAR) == 401


@pytest.mark.parametrize("flags", [(), ("--trust-loopback", "off")])
def test_with_a_token_every_protocol_needs_a_credential(start, flags):
    server = start(*TOKEN, *flags, "--insecure", "--servicebus-key", "Root:key", amqp="127.0.0.1:0")
    admin = Client(server, token=SERVER_TOKEN)
    create_queue(admin, "orders")
    assert admitting(server) == []
    with Connection(server) as anonymous, pytest.raises(Refused):
        anonymous.receiver("orders")
    for path in "/queues", "/metrics", "/api/overview", "/v1/projects/p/topics", "/$Resources/queues?api-version=2021-05":
        assert status(server, path) == status(server, path, headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="}) == 401, path
    assert status(server, "/v1/traces", "POST", {"Content-Type": "application/json"}) == 401
    assert status(server, "/", "POST", {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS.ListQueues"}) == 403

    worker = grant(admin, "consume")
    assert admitting(server, worker.name, worker.token, SIDECAR) == ["0-9-1", "1.0"]
    assert admitting(server, "Root", "key", SIDECAR) == ["1.0"]  # the key belongs to guest


def test_the_setting_requires_a_token(tmp_path):
    code, _, error = refused(tmp_path / "data", "--trust-loopback", "off", "--insecure")
    assert code == 2 and "requires --token-file" in error


def test_trust_cannot_be_turned_on(tmp_path):
    code, _, error = refused(tmp_path / "data", *TOKEN, "--trust-loopback", "on")
    assert code == 2 and "a token closes every protocol" in error and "amqp-user" in error


def test_a_reload_that_adds_a_token_ends_the_access_of_guest(start, tmp_path):
    config = tmp_path / "nixie.conf"
    config.touch()
    server = start("--config", config, amqp="127.0.0.1:0")
    create_queue(Client(server), "orders")
    connection = connect(server.amqp_port)
    with Connection(server, "guest", "guest") as amqp1:
        amqp1.receiver("orders").close()
        reload(server, config, f"token = {SERVER_TOKEN}")
        with pytest.raises(pika.exceptions.ConnectionClosedByBroker):
            connection.channel()
        with pytest.raises(Refused):
            amqp1.receiver("orders")
    assert admitting(server) == []


def test_a_declared_guest_is_admitted_beside_a_token(start):
    assert admitting(start(*TOKEN, *GUEST, amqp="127.0.0.1:0")) == ["0-9-1", "1.0"]
