"""nixie dump --all and nixie apply reproduce a server's topics, subscriptions and pattern policies."""
import pika
import pytest
import yaml
from clitools import Cli

from lib.client import Client
from lib.server import has_amqp


@pytest.fixture
def source(start, tmp_path):
    server = start()
    client = Client(server)
    rules = [{"name": "large", "sql": "amount > 100"}]
    for path, body in [
            ("/vhosts/shop%2Feu", {"client_x_death": "read"}),
            ("/policies/limit", {"pattern": "^eu", "definition": {"max-length": 5}}),
            ("/topics/orders", {"idempotency_window_seconds": 60}),
            ("/topics/orders/subscriptions/eu", {"routing_keys": ["eu.#", "no"], "filter": "attributes:k"}),
            ("/topics/orders/subscriptions/large", {"rules": rules}),
            ("/topics/%2F%2Fshop%252Feu%2Fevents", {"type": "headers"}),
            ("/topics/%2F%2Fshop%252Feu%2Fevents/subscriptions/%2F%2Fshop%252Feu%2Fall", {"headers": {"n": 1.5, "s": "1"}}),
            ("/queues/failing", {"dead_letter_topic": "orders"})]:
        reply = client.put(path, body)
        assert reply.status == 201, reply
    return Cli(f"http://{server.host}:{server.port}", tmp_path)


@pytest.fixture
def target(start, tmp_path):
    server = start(data=tmp_path / "target")
    return Cli(f"http://{server.host}:{server.port}", tmp_path)


def test_dump_and_apply_reproduce_the_topology(source, target):
    dump = source.run("dump", "--all").stdout
    [*_, planned] = target.ok("apply", "-", "--dry-run", stdin=dump.encode())
    assert planned["topology"] == {"vhosts": 1, "policies": 1, "exchanges": 2, "bindings": 4}
    assert target.run("dump").stdout == "queues: {}\n"
    target.ok("apply", "-", "--yes", stdin=dump.encode())
    for option in "--all", "--rabbitmq":
        assert target.run("dump", option).stdout == source.run("dump", option).stdout
    assert target.ok("apply", "-", "--yes", stdin=dump.encode()) == []
    assert list(yaml.safe_load(source.run("dump").stdout)) == ["queues"]  # released versions refuse other keys


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
def test_temporary_and_deleted_queues_are_not_copied(start, target, tmp_path):
    """Their copies would be permanent, and would collect a topic's messages without a consumer."""
    server = start(amqp="127.0.0.1:0", test_clock=False)
    source = Cli(f"http://{server.host}:{server.port}", tmp_path)
    queues = {"transient": {}, "exclusive": {"durable": True, "exclusive": True}, "kept": {"durable": True},
              "auto": {"durable": True, "auto_delete": True}, "deleted": {"durable": True}}
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for name, flags in queues.items():
            channel.queue_declare(name, **flags)
            channel.queue_bind(name, "amq.topic", "#")
        channel.exchange_declare("auto", durable=True)
        channel.exchange_bind("auto", "amq.topic", "#")
        channel.basic_publish("", "deleted", b"dead letter")
        channel.basic_reject(channel.basic_get("deleted")[0].delivery_tag, requeue=False)
        channel.queue_delete("deleted")
        assert set(yaml.safe_load(source.run("dump").stdout)["queues"]) == set(queues)
        target.ok("apply", "-", "--yes", stdin=source.run("dump", "--all").stdout.encode())
    assert [q["queue"] for q in target.ok("queues")] == ["kept"]
    bindings = yaml.safe_load(target.run("dump", "--all").stdout)["topology"]["bindings"]
    assert {(b["destination_type"], b["destination"]) for b in bindings} == {("queue", "kept"), ("exchange", "auto")}


def test_a_new_vhost_has_its_predeclared_exchanges(target):
    bindings = [{"vhost": "new", "source": "amq.topic", "destination": "q", "destination_type": "queue"},
                {"vhost": "new", "source": "amq.direct", "destination": "amq.fanout", "destination_type": "exchange"}]
    file = yaml.safe_dump({"queues": {"//new/q": {}}, "topology": {"vhosts": [{"name": "new"}], "bindings": bindings}})
    target.ok("apply", "-", "--yes", stdin=file.encode())
    stored = yaml.safe_load(target.run("dump", "--all").stdout)["topology"]["bindings"]
    assert {(b["source"], b["destination"]) for b in stored} == {("amq.topic", "q"), ("amq.direct", "amq.fanout")}


@pytest.mark.parametrize("topology, error", [
    ({"vhosts": [{"name": "new"}],
      "bindings": [{"vhost": "new", "source": "amq.typo", "destination": "amq.fanout", "destination_type": "exchange"}]},
     "there is no exchange 'amq.typo'"),
    ({"exchanges": [{"name": "orders", "type": "fanout"}]}, "already exists with a different type"),
    ({"bindings": [{"source": "orders", "destination": "typo", "destination_type": "queue"}]}, "there is no such queue"),
    ({"topics": []}, "topology")])
def test_a_faulty_topology_applies_nothing(source, topology, error):
    before = source.run("dump", "--all").stdout
    file = yaml.safe_dump({"queues": {"new": {}}, "topology": topology})
    assert error in source.fails(1, "apply", "-", "--yes", stdin=file.encode())
    assert source.run("dump", "--all").stdout == before
