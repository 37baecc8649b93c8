"""Microsoft's SDKs at work, one program each (clients/README.md)."""
import collections
import contextlib
import functools
import pathlib
import ssl
import time

import pytest

from lib import restarts, sdk
from lib.client import FORM, Client, at
from lib.collector import certificate
from lib.servicebus import create_queue

pytestmark = pytest.mark.heavy

CLIENTS = pathlib.Path(__file__).resolve().parent / "clients"
BUILD = {"python-7.14": functools.partial(sdk.python, variant="-7.14"), "python-7.15": functools.partial(sdk.python, variant="-7.15"),
         "javascript": sdk.javascript, "go": sdk.go, "java": sdk.java}
USES_TLS = {"javascript", "go"}  # for the tour; with TLS, Python ignores the connection string's port
LOCK_SECONDS = 300

ORDERS = 12
FAIL_ONCE = {1, 5}
POISON = 7
DELIVERIES = 3
IN_FLIGHT = 12  # at the kill

# The steps that advance the clock come last: the JavaScript administration client's tokens last five minutes.
TOUR = """\
updated queue: 5
existing queue: 409
rules: large vip
rule: {rule}
session: ann x z
session state: paid
subscription all: 50 500
subscription large: 500 express
active messages: 1
queues: carts tour
queues after delete: tour
peek: a b c d later
peek after cancel: a b c d
received: a Zürich 1
renewed by: 60
deferred: a
dead letter: b Invalid no such city
expired lock: {lock_lost}
deleted: c d
missing entity: {not_found}
bad key: {unauthorized}
"""
TRANSACTIONS = """\
rolled back: order
committed: invoice receipt
"""
ERRORS = {  # lock_lost, not_found, unauthorized
    "python": ("MessageLockLostError", "ServiceBusAuthenticationError", "ServiceBusAuthenticationError"),
    "javascript": ("MessageLockLost", "MessagingEntityNotFound", "UnauthorizedAccess"),
    "go": ("locklost", "notfound", "unauthorized"),
    "java": ("MESSAGE_LOCK_LOST", "MESSAGING_ENTITY_NOT_FOUND", "UNAUTHORIZED"),
}


class Shop(sdk.Mock):
    """Also moves the server's test clock. It starts at the real time, because the SDKs compare expiries with their own clock."""

    def __init__(self, server, tls=None):
        super().__init__()
        self.server, self.tls, self.now = server, tls, time.strftime(FORM, time.gmtime())
        self.attempts = collections.defaultdict(list)  # by order

    def client(self):
        return Client(self.server, now=self.now, tls=self.tls, timeout=120)

    def wait(self, seconds):
        self.now = at(seconds, self.now)
        return self.client().get("/queues").status == 200

    def answer(self, path, query):
        if path == "/wait":
            return self.wait(int(query["seconds"]))
        order = int(query["order"])
        self.attempts[order].append(int(query["attempt"]))
        if order == IN_FLIGHT:
            self.restarted.wait()
        if order in FAIL_ONCE:
            return len(self.attempts[order]) > 1
        return order != POISON or self.restarted.is_set()


@pytest.fixture(scope="module")
def command(tmp_path_factory):
    return functools.cache(lambda name: BUILD[name](CLIENTS / name.split("-")[0], tmp_path_factory.mktemp(name)))


def connection_string(port, is_tls=False):
    emulator = "" if is_tls else ";UseDevelopmentEmulator=true"
    return f"Endpoint=sb://127.0.0.1:{port};SharedAccessKeyName=Root;SharedAccessKey=secret{emulator}"


def counts(client):
    found = client.get("/queues/orders").json["counts"]
    return {state: found[state] for state in ("pending", "processing", "succeeded", "dead") if found[state]}


@pytest.mark.parametrize("name", BUILD)
def test_worker(name, command, start, tmp_path):
    program = command(name)
    server = start("--servicebus-key", "Root:secret", amqp="127.0.0.1:0")
    server.amqp = f"127.0.0.1:{server.amqp_port}"  # a restart keeps the port
    with Shop(server) as shop:
        create_queue(shop.client(), "orders", max_deliveries=DELIVERIES, lease_seconds=LOCK_SECONDS)
        with sdk.running([*program, "work", connection_string(server.amqp_port), f"http://{shop.address}"], tmp_path, {}) as worker:
            def until(condition):
                client = shop.client()
                worker.until(lambda: condition(counts(client)), lambda: f"{counts(client)} after {dict(shop.attempts)}")

            until(lambda found: found == {"succeeded": ORDERS - 2, "processing": 1, "dead": 1} and IN_FLIGHT in shop.attempts)
            server.restart(kill=True)
            shop.wait(0)
            shop.restarted.set()
            assert "id" in shop.client().post("/redrives", {"queue": "orders", "all": True, "sample": 0}).json
            until(lambda _: shop.client().get(f"/messages/{POISON}").json["status"] == "succeeded")
            shop.wait(LOCK_SECONDS + 1)  # an SDK may give up on a settlement when its connection breaks
            until(lambda found: found == {"succeeded": ORDERS})
        assert shop.client().get("/queues/orders").json["conservation"]["holds"]

    assert shop.attempts.pop(POISON) == [*range(1, DELIVERIES + 1), 1]
    assert shop.attempts.pop(IN_FLIGHT) in ([1], [1, 2])
    assert shop.attempts == {order: [1, 2] if order in FAIL_ONCE else [1] for order in range(1, ORDERS) if order != POISON}


@pytest.mark.parametrize("name", BUILD)
def test_receiver_resumes_after_the_server_was_down(name, command, start, tmp_path):
    program = command(name)
    server = start("--servicebus-key", "Root:secret", amqp="127.0.0.1:0", test_clock=False)

    def send():
        with contextlib.closing(Client(server)) as client:
            client.queue("orders").enqueue("1")

    with contextlib.closing(Client(server)) as client:
        create_queue(client, "orders")
    send()
    with sdk.running([*program, "receive", connection_string(server.amqp_port), "no shop"], tmp_path, {}) as worker:
        restarts.assert_resumes(server, worker, send, lambda: restarts.count_succeeded(server, "orders"))


@pytest.mark.parametrize("name", BUILD)
def test_tour(name, command, start, tmp_path):
    program = command(name)
    flags, variables, tls = [], {}, None
    if name in USES_TLS:
        cert, key = certificate(tmp_path, "nixie")
        flags = ["--tls-cert", cert, "--tls-key", key, "--amqps", "127.0.0.1:0"]
        variables, tls = {"SSL_CERT_FILE": cert, "NODE_EXTRA_CA_CERTS": cert}, ssl.create_default_context(cafile=cert)
    server = start("--servicebus-key", "Root:secret", *flags, amqp="127.0.0.1:0")
    with Shop(server, tls) as shop:
        shop.wait(0)
        port = server.stdout.decode().partition(" amqps ")[2].split()[0].rpartition(":")[2] if tls else server.amqp_port
        arguments = ["tour", connection_string(port, bool(tls)), f"http://{shop.address}", connection_string(server.port, bool(tls))]
        with sdk.running([*program, *arguments], tmp_path, variables) as worker:
            worker.until(lambda: "\n> done\n" in worker.output.read_text(), lambda: "the tour did not finish")

    lock_lost, not_found, unauthorized = ERRORS[name.split("-")[0]]
    rule = "amount > 100" if name == "java" else "amount > @limit 100"  # Java sends every parameter as a string
    expected = TOUR.format(rule=rule, lock_lost=lock_lost, not_found=not_found, unauthorized=unauthorized)
    if name == "java":
        expected += TRANSACTIONS
    lines = [line[2:] for line in worker.output.read_text().splitlines() if line.startswith("> ")]
    assert lines == [*expected.splitlines(), "done"]
