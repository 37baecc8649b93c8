"""Google's SDKs at work, one program each (clients/README.md): orders fail, one is poison, and the server is killed."""
import collections
import contextlib
import functools
import http.client
import json
import pathlib
import ssl
import subprocess
import urllib.parse

import pytest

from lib import restarts, sdk
from lib.collector import certificate
from lib.pubsub import METHODS, TYPES

pytestmark = pytest.mark.heavy

CLIENTS = pathlib.Path(__file__).resolve().parent / "clients"
BUILD = {"python": sdk.python, "javascript": sdk.javascript, "go": sdk.go, "java": sdk.java}
TOKEN = "the-server-token"
BILLING, SHIPPING = "//shop/billing", "//shop/shipping"

ORDERS = 12
FAIL_ONCE = {1, 5}
POISON = 7
ATTEMPTS = 5
IN_FLIGHT = 12  # at the kill; it is the last of its key, so it blocks no other order


class Shop(sdk.Mock):
    def __init__(self):
        super().__init__()
        self.calls = collections.defaultdict(list)  # by path: (order, the rest of the query)

    def orders(self, path):
        return [order for order, _ in self.calls[path]]

    def answer(self, path, query):
        if "order" not in query:
            return False
        order = int(query.pop("order"))
        self.calls[path].append((order, query))
        if order == IN_FLIGHT:
            self.restarted.wait()
        if order in FAIL_ONCE and path != "/confirmed":
            return self.orders(path).count(order) > 1
        return (path, order) != ("/bill", POISON) or self.restarted.is_set()


class Operator:
    """Nixie's own API, with a new connection for each request."""

    def __init__(self, port, cert):
        self.connect = functools.partial(http.client.HTTPConnection, "127.0.0.1", port, timeout=120)
        if cert:
            context = ssl.create_default_context(cafile=cert)
            self.connect = functools.partial(http.client.HTTPSConnection, "127.0.0.1", port, timeout=120, context=context)

    def call(self, method, path, body=None):
        with contextlib.closing(self.connect()) as connection:
            headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
            connection.request(method, path, body and json.dumps(body), headers)
            return json.load(connection.getresponse())

    def queue(self, name):
        return self.call("GET", "/queues/" + urllib.parse.quote(name, safe=""))

    def counts(self, name):
        counts = self.queue(name).get("counts", {})
        return {state: counts[state] for state in ("pending", "processing", "succeeded", "dead") if counts.get(state)}


@pytest.fixture(scope="module")
def command(tmp_path_factory):
    return functools.cache(lambda language: BUILD[language](CLIENTS / language, tmp_path_factory.mktemp(language)))


def run_orders(worker, shop, server, operator):
    def wait(billing, shipping, condition=lambda: True):
        def counts():
            return operator.counts(BILLING), operator.counts(SHIPPING)
        worker.until(lambda: counts() == (billing, shipping) and condition(), lambda: f"{counts()} after {dict(shop.calls)}")

    wait({"succeeded": ORDERS - 2, "processing": 1, "dead": 1}, {"succeeded": ORDERS - 1, "processing": 1},
         lambda: IN_FLIGHT in shop.orders("/bill") and IN_FLIGHT in shop.orders("/ship") and len(shop.calls["/confirmed"]) == ORDERS - 1)
    server.restart(kill=True)
    shop.restarted.set()
    assert "id" in operator.call("POST", "/redrives", {"queue": BILLING, "all": True, "sample": 0})
    wait({"succeeded": ORDERS}, {"succeeded": ORDERS}, lambda: len(shop.calls["/confirmed"]) == ORDERS)


# Java does not read PUBSUB_EMULATOR_HOST.
@pytest.mark.parametrize("language, mode", [(language, mode) for language in BUILD for mode in ("emulator", "tls")
                                            if (language, mode) != ("java", "emulator")])
def test_worker(language, mode, command, start, tmp_path):
    cert, key = certificate(tmp_path, "nixie") if mode == "tls" else (None, None)
    server = start("--tls-cert", cert, "--tls-key", key, env={"NIXIE_TOKEN": TOKEN}, test_clock=False) if cert else start(test_clock=False)
    server.http = f"127.0.0.1:{server.port}"  # a restart keeps the port
    operator = Operator(server.port, cert)
    variables = ({"TOKEN": TOKEN, "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": cert, "SSL_CERT_FILE": cert} if cert else
                 {"PUBSUB_EMULATOR_HOST": server.http})
    with Shop() as shop:
        no_metadata = {"METADATA_SERVER_DETECTION": "none", "NO_GCE_CHECK": "true", "GCE_METADATA_HOST": shop.address,
                       "GCE_METADATA_IP": shop.address}
        with sdk.running([*command(language), server.http, f"http://{shop.address}", ORDERS], tmp_path, variables | no_metadata) as worker:
            run_orders(worker, shop, server, operator)

    attempts = collections.defaultdict(list)
    for order, query in shop.calls["/bill"]:
        assert query["city"] == "Zürich"
        attempts[order].append(int(query["attempt"]))
    assert attempts.pop(POISON) == [*range(1, ATTEMPTS + 1), 1]
    assert attempts.pop(IN_FLIGHT) in ([1], [1, 2])  # an SDK may drop an acknowledgement while it reconnects
    assert attempts == {order: [1, 2] if order in FAIL_ONCE else [1] for order in range(1, ORDERS) if order != POISON}

    shipments = sorted([*range(1, ORDERS + 1), *FAIL_ONCE])
    for customer in range(3):
        assert ([order for order, query in shop.calls["/ship"] if query["key"] == f"customer-{customer}"] ==
                [order for order in shipments if order % 3 == customer])
    assert sorted(shop.orders("/confirmed")) == list(range(1, ORDERS + 1))
    assert all(operator.queue(name)["conservation"]["holds"] for name in (BILLING, SHIPPING))


@pytest.mark.parametrize("language", BUILD)
def test_worker_resumes_after_the_server_was_down(language, command, start, tmp_path):
    cert, key = certificate(tmp_path, "nixie")
    server = start("--tls-cert", cert, "--tls-key", key, env={"NIXIE_TOKEN": TOKEN}, test_clock=False)
    operator = Operator(server.port, cert)

    def publish():
        order = {"data": "MQ==", "attributes": {"city": "Bern"}, "orderingKey": "customer-1"}
        assert "messageIds" in operator.call("POST", "/v1/projects/shop/topics/orders:publish", {"messages": [order]})

    with restarts.Shop() as shop:
        variables = {"TOKEN": TOKEN, "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": cert, "SSL_CERT_FILE": cert, "METADATA_SERVER_DETECTION": "none",
                     "NO_GCE_CHECK": "true", "GCE_METADATA_HOST": shop.address, "GCE_METADATA_IP": shop.address}
        with sdk.running([*command(language), f"127.0.0.1:{server.port}", f"http://{shop.address}", 1], tmp_path, variables) as worker:
            restarts.assert_resumes(server, worker, publish,
                                    lambda: min(operator.counts(name).get("succeeded", 0) for name in (BILLING, SHIPPING)))


def test_our_messages_match_the_sdk():
    theirs = json.loads(subprocess.run(sdk.python(CLIENTS / "python", program="descriptors.py"), stdout=subprocess.PIPE, check=True).stdout)
    compared, lacking = set(), set()

    def compare(our_name, their_name):
        compared.add(our_name)
        fields = dict(theirs.get(their_name, {}))
        for field in TYPES[our_name]:
            name, kind, is_repeated = fields.pop(str(field.number))
            in_path = our_name in ("NameRequest", "ListRequest") and field.number == 1  # so REST never uses its name
            assert (field.name == name or in_path) and field.is_repeated == is_repeated, (our_name, field)
            if field.type in TYPES:
                assert kind in theirs, (our_name, field)
                compare(field.type, kind)
            else:
                assert field.type in {"string": ["bytes"], "enum": ["State", "SchemaView"]}.get(kind, [kind]), (our_name, field)
        if our_name != "Opaque":
            lacking.update(f"{their_name}.{name}" for name, _, _ in fields.values())

    for method, (request, response) in METHODS.items():
        compare(request, f"{method}Request" if f"{method}Request" in theirs else request)
        compare(response, response)
    assert TYPES.keys() - compared == {"ErrorInfo", "ErrorDetail", "Status"}
    assert lacking == set()
