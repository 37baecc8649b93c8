"""RabbitMQ's management API. tests/conformance/test_management_tools.py runs the real tools."""
import base64
import re

import pika
import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant
from lib.client import T0, Client, at
from lib.management import Management
from lib.server import ROOT
from lib.webhooks import eventually

ROUTES = re.findall(r'\{METHOD_(\w+), "([^"]+)"', (ROOT / "src/api/management/routes.c").read_text())
USERS = ["--amqp-user", "admin:pw", "--amqp-user", "shop:p:w", "--amqp-permission", r"shop / ^shop\. ^shop\. ^shop\."]


@pytest.fixture
def node(start):
    return start(amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def secured(start):
    return start("--token", SERVER_TOKEN, *USERS, amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def api(node):
    return Management(node)


def connect(server, user="guest", password="guest"):
    return pika.BlockingConnection(pika.ConnectionParameters(
        server.host, server.amqp_port, credentials=pika.PlainCredentials(user, password), client_properties={"connection_name": "app"}))


def test_kedas_requests(start):
    server = start()
    client, api = Client(server, now=T0), Management(server)
    for name, count in [("jobs-b", 100), ("jobs-a", 1), ("other", 2)]:
        client.queue(name).batch([{"payload": "x"}] * count)
    client.queue("jobs-b").claim_many(3, now=at(10))
    q = api("GET", "queues/%2F/jobs-b")
    assert (q["name"], q["messages"], q["messages_ready"], q["messages_unacknowledged"]) == ("jobs-b", 100, 97, 3)
    assert q["message_stats"]["publish_details"]["rate"] == 10
    search = "queues/%2F?page=1&use_regex=true&pagination=false&name=%5Ejobs-.%2A&page_size="
    page = api("GET", search + "100")
    assert (page["page_count"], [q["messages"] for q in page["items"]]) == (1, [1, 100])
    assert api("GET", search + "1")["page_count"] == 2
    client.get("/queues", now=at(200))
    assert api("GET", "queues/%2F/jobs-b")["message_stats"]["publish_details"]["rate"] == 0
    assert api("GET", "queues/%2F/missing", expect=404) == {"error": "Object Not Found", "reason": "Not Found"}


def test_lists_are_sorted_filtered_and_paged(api):
    names = [f"q{i:04}" for i in range(1500)]
    api("PUT", "vhosts/a%2Fb+c", expect=201)
    api("POST", "definitions/a%2Fb+c", {"queues": [{"name": name} for name in reversed(names)]})
    api("PUT", "queues/%2F/z", {})
    api.publish("z")
    assert api.names("queues/") == ["z", *names]
    assert api("GET", "queues?columns=name,vhost&name=Q1499") == [{"name": "q1499", "vhost": "a/b+c"}]
    assert api.names("queues?sort=message_stats.publish&sort_reverse=true")[:2] == ["z", "q1499"]
    assert [q["name"] for q in api("GET", "queues/a%2Fb+c?page=4&page_size=499")["items"]] == names[-3:]
    overview = api("GET", "overview")
    assert (overview["object_totals"]["queues"], overview["queue_totals"]["messages"]) == (1501, 1)


def test_nested_columns(api):
    api("PUT", "queues/%2F/q", {"arguments": {"x-max-length": 1, "x-message-ttl": 2}})
    columns = "name,message_stats.publish,message_stats.ack_details.rate,message_stats.missing,arguments.x-max-length,arguments"
    assert api("GET", f"queues/detailed?columns={columns}") == [
        {"name": "q", "message_stats": {"publish": 0, "ack_details": {"rate": 0}}, "arguments": {"x-max-length": 1, "x-message-ttl": 2}}]


def test_node_and_cluster_routes(api):
    overview = api("GET", "overview")
    assert api("GET", "cluster-name") == {"name": overview["cluster_name"]}
    assert api("GET", f"nodes/{overview['node']}").keys() == api("GET", "nodes")[0].keys()
    api("GET", "nodes/other", expect=404)
    assert api("GET", "health/checks/node-is-quorum-critical") == {"status": "ok"}


def test_declarations_and_bindings(api):
    for path, body in [("queues/%2F/q", {"arguments": {"x-message-ttl": 600000}}), ("exchanges/%2F/x", {"type": "topic"})]:
        api("PUT", path, body, 201)
        api("PUT", path, body, 204)
        assert "inequivalent arg 'durable'" in api("PUT", path, {**body, "durable": False}, 400)["reason"]
    for kind, destination in [("q", "q"), ("e", "amq.fanout")]:
        base = f"bindings/%2F/e/x/{kind}/"
        bodies = [{}, {"routing_key": "~"}, {"routing_key": "a/#"}, {"routing_key": "a/#", "arguments": {"n": 1}}]
        locations = [api.call("POST", base + destination, body).headers["location"] for body in bodies]
        assert len(api("GET", "exchanges/%2F/x/bindings/source")) == 4
        for location, body in zip(locations, bodies, strict=True):
            assert body.items() <= api("GET", base + location).items()
            api("DELETE", base + location)
            api("DELETE", base + location, expect=404)
    assert [(b["source"], b["routing_key"]) for b in api("GET", "queues/%2F/q/bindings")] == [("", "q")]
    assert api("GET", "exchanges/%2F/amq.default")["name"] == ""
    api.publish("q")
    api("DELETE", "queues/%2F/q?if-empty=true", expect=400)
    api("PUT", "vhosts/v", {"default_queue_type": "quorum"})
    api("PUT", "queues/v/q")
    assert api("GET", "queues/v/q")["type"] == "quorum"


def test_published_messages_are_durable_and_reach_amqp_consumers(api, node):
    api("PUT", "queues/%2F/q", {})
    api("PUT", "queues/%2F/copy", {})
    sent = {"content_type": "text/plain", "delivery_mode": 2, "priority": 3, "reply_to": "r", "expiration": "900000", "message_id": "m",
            "timestamp": 17, "user_id": "guest", "app_id": "a", "headers": {"n": 1, "nested": {"list": ["é"]}}}
    assert api.publish("q", "x" * 300000, **{**sent, "headers": {**sent["headers"], "BCC": ["copy"]}}) == {"routed": True}
    assert api.publish("nowhere", exchange="") == {"routed": False}
    [copy] = api.get("copy", truncate=2)
    assert (copy["properties"], copy["payload"], copy["payload_bytes"]) == (sent, "xx", 300000)
    node.restart(kill=True)
    with connect(node) as connection:
        _, properties, body = connection.channel().basic_get("q")
    assert len(body) == 300000 and {name: getattr(properties, name) for name in sent} == sent


def test_get_modes_and_purge(api, node):
    api("PUT", "queues/%2F/dlq", {})
    arguments = {"x-queue-type": "quorum", "x-delivery-limit": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dlq"}
    api("PUT", "queues/%2F/q", {"arguments": arguments})
    q = Client(node).queue("q")
    q.batch([{"payload": "later", "delay_seconds": 3600}, {"payload": "one"}, {"payload_base64": base64.b64encode(b"\xff").decode()}])
    for _ in range(3):
        assert [(m["payload"], m["payload_encoding"], m["message_count"]) for m in api.get("q")] == [
            ("one", "string", 1), ("/w==", "base64", 0)]
    assert api.get("q", "ack_requeue_false", count=1)[0]["redelivered"] is False
    assert len(api.get("q", "reject_requeue_false")) == 1
    [death] = api.get("dlq")[0]["properties"]["headers"]["x-death"]
    assert (death["queue"], death["reason"]) == ("q", "rejected")
    for _ in range(3):
        q.batch([{"payload": "x"}] * 1000)
    api("DELETE", "queues/%2F/q/contents")
    assert api("GET", "queues/%2F/q")["messages"] == 0
    assert "guest" in {entry["actor"] for entry in Client(node).audit()}


def test_get_finds_a_ready_message_behind_delayed_ones(api, node):
    q = Client(node).queue("q")
    q.batch([{"payload": "later", "delay_seconds": 3600}] * 1000)
    q.enqueue("ready")
    assert [m["payload"] for m in api.get("q")] == ["ready"]


def test_connections_and_consumers(api, node):
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("q", durable=True)
        channel.queue_declare("mine", exclusive=True)
        channel.basic_qos(prefetch_count=7)
        channel.basic_consume("q", print, consumer_tag="tag")
        [shown], [consumer] = api("GET", "connections"), api("GET", "consumers/%2F")
        assert (shown["user"], shown["peer_host"], shown["channels"], shown["user_provided_name"]) == ("guest", "127.0.0.1", 1, "app")
        assert (consumer["consumer_tag"], consumer["prefetch_count"], consumer["queue"]["name"]) == ("tag", 7, "q")
        assert api("GET", "connections/" + consumer["channel_details"]["connection_name"]) == shown
        assert api("GET", "queues/%2F/q")["consumers"] == 1
        assert [api("GET", f"queues/%2F/{name}")["consumer_details"] for name in ("q", "mine")] == [
            [{"ack_required": True, "prefetch_count": 7}], []]
        api.get("mine", expect=400)
        api("DELETE", "queues/%2F/q?if-unused=true", expect=400)
        api("DELETE", "queues/%2F/q")
        eventually(lambda: api("GET", "consumers") == [])


def test_health_checks(start):
    server = start("--memory-max", "4M", amqp="127.0.0.1:0", test_clock=False)
    api, client = Management(server), Client(server)
    for check in ["alarms", "virtual-hosts", f"port-listener/{server.amqp_port}", "protocol-listener/amqp",
                  "certificate-expiration/1/days"]:
        assert api("GET", "health/checks/" + check) == {"status": "ok"}
    api("GET", "aliveness-test/%2F")
    api("GET", "aliveness-test/missing", expect=404)
    batch = [{"payload": "x", "delay_seconds": 3600}] * 1000
    eventually(lambda: client.post("/queues/q/messages", batch).status == 507)
    for check in ["alarms", "local-alarms", "port-listener/1", "protocol-listener/mqtt"]:
        assert api("GET", "health/checks/" + check, expect=503)["status"] == "failed"
    assert api("GET", "nodes")[0]["mem_alarm"]


def test_invalid_requests_have_a_reason(api):
    publish = "exchanges/%2F/amq.direct/publish"
    for method, path, body in [
            ("GET", "queues/%zz", None), ("GET", "queues/%2F/%ff", None), ("GET", "queues/" + "%2F" * 255 + "/q", None),
            ("GET", "queues/%2F/%2F%2Fv%2Fq", None), ("GET", "queues?page=9", None), ("GET", "queues?use_regex=true&name=(", None),
            ("PUT", "queues/%2F/amq.q", {}), ("PUT", "queues/%2F/q", []), ("PUT", "queues/%2F/q", {"durable": "maybe"}),
            ("PUT", "queues/%2F/q", {"arguments": 7}), ("PUT", "exchanges/%2F/x", {}), ("DELETE", "exchanges/%2F/amq.default", None),
            ("PUT", "policies/%2F/p", {}), ("PUT", "users/u", {}), ("POST", publish, {}),
            ("POST", publish, {"payload": "", "properties": {"type": "t" * 256, "headers": {"CC": ["k"] * 300}}})]:
        assert api(method, path, body, 400)["reason"]
    api("POST", "overview", {}, 405)
    api("GET", "", expect=404)


# -- access ------------------------------------------------------------------------------------------------------------------


def documented_action(method, path):
    """The table in docs/protocols/amqp.md#management-api."""
    first, last = path.split("/")[0], path.split("/")[-1]
    if method == "GET" and first != "definitions":
        return "monitor" if first in ("nodes", "connections", "consumers", "vhosts", "policies") else "inspect"
    if first == "bindings":
        return "consume"
    if method == "PUT" and first in ("queues", "exchanges"):
        return "declare"
    return {"publish": "produce", "get": "read", "contents": "operate"}.get(last, "admin")


def test_every_route_enforces_roles_and_queue_patterns(secured):
    admin = Client(secured, token=SERVER_TOKEN)
    callers = {role: Management(secured, "any", grant(admin, role).token) for role in ROLES}
    outsiders = [Management(secured, "any", grant(admin, "admin", queues=["shop.*"]).token), Management(secured, "shop", "p:w")]
    assert len(ROUTES) > 50
    for method, route in ROUTES:
        path = route.format(vhost="%2F", queue="q", exchange="x", destination="d", name="1", unit="days")
        body = {"payload": "x"} if method in ("POST", "PUT") else None
        assert Management(secured, None).call(method, path, body).status == 401
        allowed = {role for role, api in callers.items() if api.call(method, path, body).status != 401}
        assert allowed == ALLOWED[documented_action(method, route)], (method, route)
        if method != "GET" or re.search("{queue}|{exchange}|definitions", route):
            assert [api.call(method, path, body).status for api in outsiders] == [401, 401], (method, route)


def test_a_user_sees_and_changes_only_what_its_permissions_allow(secured):
    admin, shop = Management(secured, "admin", "pw"), Management(secured, "shop", "p:w")
    for path in ["vhosts/v", "queues/v/shop.q", "queues/%2F/private"]:
        admin("PUT", path, {})
    shop("PUT", "queues/%2F/shop.q", {})
    shop("PUT", "exchanges/%2F/shop.x", {"type": "fanout"})
    admin("POST", "bindings/%2F/e/shop.x/q/private", {})
    with connect(secured, "admin", "pw") as connection:
        connection.channel().basic_consume("private", print)
        assert shop("GET", "connections") == shop("GET", "consumers") == []
    assert [shop.names(kind) for kind in ("queues", "exchanges", "vhosts")] == [["shop.q"], ["shop.x"], ["/"]]
    assert [b["destination"] for b in shop("GET", "bindings")] == ["shop.q"]
    assert shop("GET", "overview")["object_totals"]["queues"] == 1
    shop("GET", "queues/v", expect=401)
    shop("POST", "bindings/%2F/e/shop.x/q/private", {}, 401)
    shop("PUT", "queues/%2F/shop.r", {"arguments": {"x-dead-letter-exchange": ""}}, 401)
    shop("PUT", "exchanges/%2F/shop.y", {"type": "direct", "arguments": {"alternate-exchange": "amq.fanout"}}, 401)
    shop.publish("private", expect=401)
    shop.publish("", exchange="shop.x", user_id="admin", expect=401)
    producer = Management(secured, "any", grant(Client(secured, token=SERVER_TOKEN), "produce", queues=["shop.*"]).token)
    producer.publish("shop.q")
    producer.publish("shop.q", headers={"CC": ["private"]}, expect=401)


def test_looking_at_messages_applies_the_mask(secured):
    admin = Client(secured, token=SERVER_TOKEN)
    admin.queue("q").put(mask=["payload.card", "header.auth"])
    api, reader = Management(secured, "admin", "pw"), Management(secured, "any", grant(admin, "read").token)
    api.publish("q", '{"card": "hidden", "n": "shown"}', headers={"auth": "hidden"})
    for shown in (str(reader.get("q")), str(api.get("q"))):
        assert "shown" in shown and "hidden" not in shown
    reader.get("q", "ack_requeue_false", expect=401)
    assert "hidden" in api.get("q", "ack_requeue_false")[0]["payload"]


def test_authentication(start, node):
    server = start("--token", SERVER_TOKEN)
    anonymous, holder = Management(server, None), Management(server, "any", SERVER_TOKEN)
    assert Management(server).call("GET", "whoami").headers["www-authenticate"].startswith("Basic "), "guest does not bypass the token"
    assert anonymous.call("GET", "whoami", headers={"Nixie-Progress": "yes"}).headers["www-authenticate"] == "Bearer"
    for header, status in [("Bearer " + SERVER_TOKEN, 200), ("Basic !", 401), ("Basic eA==", 401), ("Basic Og==", 401)]:
        assert anonymous.call("GET", "whoami", headers={"Authorization": header}).status == status
    assert holder("GET", "whoami")["tags"] == ["administrator"]
    assert holder.call("PUT", "queues/%2F/q", {}, {"Sec-Fetch-Site": "cross-site"}).status == 403
    Management(node, None)("GET", "overview")
    Management(node, "guest", "wrong")("GET", "overview", expect=401)


def test_a_properties_key_need_not_be_escaped(api):
    api("PUT", "queues/%2F/q", {})
    base = "bindings/%2F/e/amq.topic/q/q"
    for key, escaped in [("order.*", "order.%2A"), ("#", "%23"), ("100%", "100%25")]:
        api("POST", base, {"routing_key": key})
        assert api("GET", f"{base}/{escaped}")["routing_key"] == key
        api("DELETE", f"{base}/{escaped}")
        assert api("GET", base) == []


def test_a_node_has_the_members_that_rabbitmqadmin_requires(api):
    [shown] = api("GET", "nodes")
    assert shown["being_drained"] is False and shown["os_pid"].isdigit()
    assert {"uptime", "run_queue", "processors", "fd_total", "proc_total", "disk_free_limit", "rates_mode", "enabled_plugins"} < set(shown)


def test_a_consumer_shows_its_priority_and_timeout(api, node):
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("a", durable=True)
        channel.queue_declare("b", durable=True, arguments={"x-consumer-timeout": 90000})
        channel.basic_consume("a", print)
        channel.basic_consume("b", print, arguments={"x-priority": -2})
        assert {c["queue"]["name"]: (c["arguments"], c["consumer_timeout"]) for c in api("GET", "consumers")} == {
            "a": ({}, 1800000), "b": ({"x-priority": -2}, 90000)}


def test_a_stream_reader_is_refused(node):
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("q", durable=True)
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="406.*x-stream-offset"):
            channel.basic_consume("q", print, arguments={"x-stream-offset": "first"})


def test_protect_does_not_retry_an_operators_rejection(api, node):
    q = Client(node).queue("q")
    q.put(protect=True)
    q.enqueue()
    assert len(api.get("q", "reject_requeue_false")) == 1 and q.counts()["dead"] == 1
