"""auth=azure against a local Entra ID and identity service. They issue access tokens of the Nixie that acts as the namespace."""
import contextlib
import functools
import itertools
import time

import pytest

from lib.access import SERVER_TOKEN
from lib.client import Client
from lib.credentials import environment
from lib.observe import eventually
from lib.server import Server
from lib.servicebus_broker import FLAGS, Relay, ServiceBusBroker, ServiceBusCollector
from lib.token_servers import CLIENT_SECRET, AzureServer, assert_not_revealed, rewrite

AMBIENT = ("--ambient-credentials", "azure", "--ambient-credentials-hosts", "127.0.0.1")
numbers = itertools.count()


@pytest.fixture(scope="module")
def namespace(tmp_path_factory):
    flags = "--token", SERVER_TOKEN, *FLAGS
    with Server(tmp_path_factory.mktemp("namespace") / "data", *flags, test_clock=False, amqp="127.0.0.1:0") as server:
        yield server


@pytest.fixture
def broker(namespace):
    return ServiceBusBroker(namespace, SERVER_TOKEN)


@pytest.fixture
def azure(namespace):
    def mint():
        with contextlib.closing(Client(namespace, timeout=120, token=SERVER_TOKEN)) as client:
            return client.post("/tokens", {"name": f"entra-{next(numbers)}", "roles": ["admin"]}).json["token"]
    with AzureServer() as server:
        server.mint = mint
        yield server


@pytest.fixture
def collector(start, tmp_path, broker, azure):
    def make(kind, flags=AMBIENT, **variables):
        broker.options = {"tls": "off", "auth": "azure"}
        env = environment(**{**azure.environment(kind, tmp_path), **variables})
        return ServiceBusCollector(functools.partial(start, env=env), tmp_path, broker, *flags)
    return make


@pytest.mark.parametrize("kind", ["secret", "workload", "vm", "app"])
def test_tokens_are_renewed_on_the_open_connection(collector, azure, broker, relay, kind):
    azure.lifetime = 2
    nixie = collector(kind)
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    eventually(lambda: any(sum(token.encode() in stream for token in azure.issued) > 1 for stream in relay.streams))

    azure.override = 503, {}
    eventually(lambda: "503" in str(nixie.status()["credentials"]["error"]))
    azure.assertion = "second.federated.token"
    rewrite(azure.token_file, f"\ufeff{azure.assertion}\r\n")
    count, azure.override = len(azure.issued), None
    eventually(lambda: any(token.encode() in stream for token in azure.issued[count:] for stream in relay.streams))
    broker.put(broker.dlq, ["b"])
    nixie.wait(collected=2)
    nixie.redrive()
    assert sorted(broker.take(broker.work, 2)) == ["a", "b"]
    assert_not_revealed(nixie, CLIENT_SECRET, azure.HEADER, "first.federated.token", azure.assertion, *azure.issued)


def test_a_cached_token_is_renewed_before_its_own_expiry(collector, azure):
    azure.answer = lambda _: {"access_token": azure.issue(), "expires_in": "86400", "expires_on": str(int(time.time()) + 4)}
    nixie = collector("vm")
    nixie.add()
    nixie.wait(state="running")
    azure.await_renewal()


def test_the_identity_service_is_not_asked_before_its_retry_after(collector, azure):
    azure.lifetime = 2
    nixie = collector("vm")
    nixie.add()
    nixie.wait(state="running")
    azure.headers["Retry-After"], azure.override = "3600", (429, {"error": "too_many"})
    eventually(lambda: nixie.status()["credentials"]["error"])
    count = len(azure.requests)
    assert "too_many" in nixie.await_retries() and len(azure.requests) == count


def test_a_chosen_identity_reads_the_settings(collector, azure, broker):
    azure.identity = "user-assigned"
    nixie = collector("vm")
    assert "Identity not found" in nixie.refusal()
    with Relay(broker.server.port) as admin:
        options = {"azure-client-id": "user-assigned", "admin-url": admin.url.replace("servicebus", "http")}
        assert "unknown" not in nixie.notes(options=options)
        assert admin.streams and all(f"Authorization: Bearer {azure.issued[-1]}\r\n".encode() in stream for stream in admin.streams)


def test_a_refused_token_is_replaced(collector, azure, broker):
    nixie, mint = collector("secret", AZURE_CLIENT_SECRET=CLIENT_SECRET + "\r\n"), azure.mint
    azure.mint = lambda: mint() if azure.issued else "revoked"
    broker.put(broker.dlq, ["a"])
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
    nixie.wait(collected=1)


def test_wrong_variables_name_the_cause(collector, azure, tmp_path):
    for kind, variables, text in [
            ("secret", {"AZURE_CLIENT_SECRET": "outdated"}, "AADSTS7000215"),
            ("secret", {"AZURE_TENANT_ID": ""}, "AZURE_CLIENT_SECRET is set, but AZURE_TENANT_ID is not"),
            ("secret", {"AZURE_TENANT_ID": "a/b"}, "AZURE_TENANT_ID must be"),
            ("workload", {"AZURE_FEDERATED_TOKEN_FILE": str(tmp_path / "absent")}, "AZURE_FEDERATED_TOKEN_FILE"),
            ("vm", {"AZURE_CLIENT_CERTIFICATE_PATH": "app.pem"}, "not supported"),
            ("app", {"IDENTITY_HEADER": ""}, "IDENTITY_HEADER is not")]:
        assert text in collector(kind, **variables).refusal()
    assert azure.issued == []


def test_the_identity_needs_the_permission_of_the_server(collector, azure, broker):
    assert "ambient-credentials" in collector("vm", flags=()).refusal()
    nixie = collector("vm")
    assert "ambient-credentials-hosts" in nixie.refusal(url=broker.url.replace("127.0.0.1", "127.1"))
    assert "ambient-credentials-hosts" in nixie.refusal(options={"admin-url": f"http://127.1:{broker.server.port}"})
    assert "only one of" in nixie.refusal(options={"connection-string": "bus"})
    assert azure.requests == []


def test_a_listed_port_applies_to_a_url_without_one(collector):
    nixie = collector("vm", flags=(*AMBIENT[:3], "127.0.0.1:5671"))
    path, url = "/sources/orders?probe=false&dry_run=true", "servicebus://127.0.0.1"
    assert b"not sent to 127.0.0.1:5672" in nixie.request("PUT", path, nixie.definition(url=url)).body
    nixie.call("PUT", path, nixie.definition({"tls": "on", "admin-url": "off"}, url=url))


def test_the_token_is_not_sent_over_http_to_another_namespace(collector):
    nixie = collector("vm", flags=(*AMBIENT[:3], "alias.servicebus.windows.net", "--outbound", "off"))
    for name, is_accepted in ("relay", False), ("SHOP", True), ("alias", True):
        options = {"tls": "on", "admin-url": f"https://{name}.servicebus.windows.net"}
        definition = nixie.definition(options, url="servicebus://shop.servicebus.windows.net")
        reply = nixie.request("PUT", "/sources/orders?probe=false&dry_run=true", definition)
        assert (reply.status < 300, b"the source's host" in reply.body) == (is_accepted, not is_accepted), reply


def test_the_token_is_not_sent_over_http_to_a_namespace_without_a_readable_entity(collector, broker):
    nixie = collector("vm")
    broker.put(broker.work, ["a"])
    broker.fail(1)
    nixie.collect(1)
    with Relay(broker.server.port) as admin:
        options = {"admin-url": admin.url.replace("servicebus", "http")}
        nixie.call("PUT", "/sources/orders?probe=false", nixie.definition(options, dead=["absent"]))
        nixie.redrive()
        nixie.wait(sent=1)
        assert not admin.streams
        nixie.notes(options=options, dead=["absent", broker.dlq])
        assert admin.streams
