"""Shared access keys, named tokens and users as credentials, and TLS."""
import calendar
import signal
import ssl
import time

import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant, revoke
from lib.client import FORM, T0, Client, at
from lib.collector import certificate
from lib.server import Server
from lib.servicebus import NEVER, Connection, Refused, create_queue, message, sas

UNAUTHORIZED = "amqp:unauthorized-access"
T0_S = calendar.timegm(time.strptime(T0, FORM))


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("access") / "data", "--token", SERVER_TOKEN, "--amqp-user", "root:secret", "--amqp-user",
                    "shop:secret", "--amqp-permission", "shop / ^$ ^orders$ ^$", "--servicebus-key", "Root:a+b/c=:root",
                    "--servicebus-key", "Root:secondary:root", "--servicebus-key", "Send:key:shop", amqp="127.0.0.1:0").start()
    for name in ("orders", "orders-2"):
        create_queue(Client(server, now=T0, token=SERVER_TOKEN), name)
    yield server
    server.stop()


@pytest.fixture
def admin(guarded):
    client = Client(guarded, now=T0, token=SERVER_TOKEN)
    client.get("/queues")
    return client


@pytest.fixture
def amqp(guarded, admin):
    with Connection(guarded) as connection:
        yield connection


def may(attach, address):
    try:
        attach(address).close()
    except Refused as refused:
        assert refused.condition == UNAUTHORIZED
        return False
    return True


@pytest.mark.parametrize(("path", "token", "status"), [
    ("orders", sas("Root", "a+b/c=", "ORDERS"), 202), ("orders/$management", sas("Root", "secondary", "orders"), 202),
    ("", sas("Root", "a+b/c="), 202), ("orders", SERVER_TOKEN, 202), ("missing", sas("Root", "a+b/c="), 404),
    ("missing", sas("Root", "wrong"), 401), ("orders", sas("Other", "a+b/c="), 401),
    ("orders-2", sas("Root", "a+b/c=", "orders"), 401), ("orders", sas("Root", "a+b/c=", expiry=T0_S), 401),
    ("orders", sas("Root", "a+b/c=", expiry=0), 401), ("orders", sas("Root", "a+b/c=").replace(str(NEVER), str(NEVER + 1)), 401),
    ("orders", "eyJhbGciOiJSUzI1NiJ9.e30.c2ln", 401), ("orders", "", 401),
], ids=lambda value: str(value)[:20])
def test_put_token(amqp, path, token, status):
    assert amqp.put_token(path, token) == status
    assert may(amqp.sender, "orders") == (status != 401)


def test_a_token_covers_its_path_and_its_user_s_permissions(amqp):
    assert not may(amqp.sender, "orders") and not may(amqp.sender, "missing")
    assert [amqp.put_token(path, sas("Send", "key")) for path in ("missing", "orders-2", "orders")] == [401, 401, 202]
    assert [may(amqp.sender, "orders"), may(amqp.receiver, "orders"), may(amqp.sender, "orders-2")] == [True, False, False]
    assert amqp.put_token("orders/$DeadLetterQueue", sas("Root", "secondary", "orders/$DeadLetterQueue")) == 202
    assert [may(amqp.receiver, "orders/$DeadLetterQueue"), may(amqp.receiver, "orders")] == [True, False]


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("way", ["token", "signature", "password"])
def test_named_tokens(guarded, admin, role, way):
    client = grant(admin, role, queues=["orders"])
    token = client.token if way == "token" else f"SharedAccessSignature sr=localhost&sig={client.token}&se={NEVER}&skn=x"
    with Connection(guarded, *([client.name, client.token] if way == "password" else [])) as amqp:
        assert way == "password" or amqp.put_token("orders", token) == 202
        assert may(amqp.sender, "orders") == (role in ALLOWED["produce"])
        assert may(amqp.receiver, "orders") == may(amqp.receiver, "orders/$DeadLetterQueue") == (role in ALLOWED["consume"])
        assert not may(amqp.sender, "orders-2") and not may(amqp.receiver, "/queues/orders-2")


def test_plain(guarded):
    for user, password in [("Root", "secondary"), ("root", "secret")]:
        with Connection(guarded, user, password) as amqp:
            assert may(amqp.receiver, "orders")
    for user, password in [("Root", "secret"), ("guest", "guest")]:
        with pytest.raises(Refused, match=UNAUTHORIZED):
            Connection(guarded, user, password)


def test_links_end_with_their_token(amqp, admin):
    client = grant(admin, "consume")
    amqp.put_token("orders", sas("Send", "key", expiry=T0_S + 10))
    amqp.put_token("orders", client.token)
    sender, receiver = amqp.sender("orders"), amqp.receiver("orders")
    revoke(admin, client)
    assert receiver.wait_for_detach() == UNAUTHORIZED
    amqp.put_token("orders", sas("Send", "key", expiry=T0_S + 20))
    admin.get("/queues", now=at(15))
    sender.send(message())
    admin.get("/queues", now=at(20))
    assert sender.wait_for_detach() == "amqp:link:detach-forced"


def test_few_links_before_a_token(amqp):
    for _ in range(63):
        amqp.sender("$cbs")
    assert not may(amqp.sender, "$cbs")


@pytest.mark.parametrize(("flags", "is_open"), [([], True), (["--token", "t"], False), (["--amqp-user", "u:p"], False),
                                                (["--servicebus-key", "k:v"], False)])
def test_any_credential_setting_ends_anonymous_access(start, flags, is_open):
    server = start(*flags, amqp="127.0.0.1:0")
    create_queue(Client(server, now=T0, token="t"), "q")
    with Connection(server) as amqp:
        assert may(amqp.sender, "q") == is_open
        assert (amqp.put_token("q", sas("any", "thing")) == 202) == is_open


def test_tls_and_a_reloaded_key(start, tmp_path):
    cert, key = certificate(tmp_path, "server")
    config = tmp_path / "nixie.conf"
    config.write_text("servicebus-key = Root:old\n")
    server = start("--config", config, "--tls-cert", cert, "--tls-key", key, "--amqps", "127.0.0.1:0", amqp="127.0.0.1:0")
    tls = ssl.create_default_context(cafile=cert)
    create_queue(Client(server, now=T0, tls=tls), "q")
    port = int(next(line for line in server.stdout.decode().splitlines() if " amqps " in line).rpartition(":")[2])
    with Connection(server, port=port, tls=tls) as amqp:
        assert amqp.put_token("q", sas("Root", "old")) == 202
        amqp.sender("q").send(message(bytes(200000)))
        receiver = amqp.receiver("q")
        assert receiver.receive().body == bytes(200000)
        config.write_text("servicebus-key = Root:new\n")
        server.process.send_signal(signal.SIGHUP)
        assert receiver.wait_for_detach() == UNAUTHORIZED
        assert [amqp.put_token("q", sas("Root", secret)) for secret in ("old", "new")] == [401, 202]
