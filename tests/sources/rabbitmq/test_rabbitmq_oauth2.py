"""OAuth 2.0 tokens as the login to RabbitMQ's own plugin."""
import pytest

from lib.observe import eventually
from lib.servicebus_broker import Relay
from lib.token_servers import CLIENT_SECRET, OAuth2Server, assert_not_revealed


def grant(issuer, *queues):
    issuer.claims = {"aud": "rabbitmq", "scope": ["rabbitmq.tag:management", "rabbitmq.write:*/amq.default",
                                                  *(f"rabbitmq.read:*/{queue}" for queue in queues)]}


@pytest.fixture
def issuer(broker, nixie):
    with OAuth2Server() as server:
        nixie.set_secret("client", CLIENT_SECRET)
        broker.url = broker.url.replace("nixie@", "")
        broker.options = {"auth": "oauth2", "management-url": broker.options["management-url"], **server.options()}
        grant(server, broker.dlq)
        yield server


def test_a_renewed_token_applies_to_the_open_connections(nixie, broker, issuer):
    issuer.lifetime = 2
    later = broker.declare(broker.work + "-later-dlq")
    broker.put(broker.work, ["a"], user_id="guest")
    broker.fail(1)
    broker.put(later, ["b"])
    with Relay(broker.server.amqp_port) as relay:
        broker.url = relay.url.replace("servicebus", "amqp")
        nixie.call("PUT", "/sources/orders?probe=false", nixie.definition(dead=[broker.work + "*-dlq"]))  # listed by the management API
        nixie.wait(collected=1)
        eventually(lambda: "ACCESS_REFUSED" in str(nixie.status()["warning"]))
        connections = len(relay.streams)
        grant(issuer, broker.dlq, later)
        nixie.wait(collected=2)
        assert len(relay.streams) == connections
        nixie.redrive(topic=broker.work)
        assert sorted(broker.take(broker.work, 2)) == ["a", "b"]
        assert_not_revealed(nixie, CLIENT_SECRET, *issuer.issued)


def test_after_expiry_an_outage_of_the_issuer_delays_redrives(nixie, broker, issuer):
    issuer.lifetime = 2
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    nixie.redrive(topic=broker.work)
    assert broker.take(broker.work, 1) == ["a"]
    nixie.wait(sent=1)
    issuer.override = 503, {}
    eventually(lambda: (state := nixie.status()["credentials"])["error"] and not state["valid"])
    broker.put(broker.dlq, ["b"])
    nixie.wait(collected=2)
    nixie.redrive(topic=broker.work)
    eventually(lambda: "503" in str(nixie.status()["error"]) or nixie.status()["sent"] == 2)
    assert nixie.status()["sent"] == 1
    issuer.override = None
    assert broker.take(broker.work, 1) == ["b"]
