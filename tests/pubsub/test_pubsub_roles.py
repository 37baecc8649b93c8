"""Every Pub/Sub method is authorized by role, and on each topic and subscription that it uses."""
import re

import pika
import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant, revoke
from lib.client import Client as HttpClient
from lib.pubsub import Client, RpcError
from lib.server import ROOT, Server
from lib.webhooks import Endpoint

ACTIONS = {
    "inspect": "GetTopic ListTopics ListTopicSubscriptions GetSubscription ListSubscriptions GetSnapshot ListSnapshots ListTopicSnapshots",
    "declare": "CreateTopic",
    "produce": "Publish",
    "consume": "CreateSubscription CreateSnapshot Pull StreamingPull Acknowledge ModifyAckDeadline",
    "operate": "Seek",
    "admin": "UpdateTopic DeleteTopic UpdateSubscription DeleteSubscription DetachSubscription ModifyPushConfig UpdateSnapshot "
             "DeleteSnapshot",
}
ACTION_OF = {method: action for action, methods in ACTIONS.items() for method in methods.split()}
METHODS = sorted(name for table in (ROOT / "src/protocols/pubsub").glob("*_methods.c")
                 for name in re.findall(r'\{(?:PUBLISHER|SUBSCRIBER) "(\w+)"', table.read_text()))
PROJECT_LISTS = {"ListTopics": "topics", "ListSubscriptions": "subscriptions", "ListSnapshots": "snapshots"}


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("roles") / "data", "--token", SERVER_TOKEN, "--push-allow", "127.0.0.1",
                amqp="127.0.0.1:0") as server:
        yield server


@pytest.fixture
def admin(guarded):
    with Client(guarded, token=SERVER_TOKEN) as client:
        client.http = HttpClient(guarded, token=SERVER_TOKEN)
        yield client


def connect(admin, *roles, **fields):
    http = grant(admin.http, *roles, **fields)
    client = Client(admin.server, token=http.token)
    client.http = http
    return client


def prepare(admin, project):
    """Creates a topic, a subscription with one leased and one ready message, and a snapshot. Returns a valid request for each method."""
    topic, subscription, snapshot = (f"{project}/{kind}/old" for kind in ("topics", "subscriptions", "snapshots"))
    admin.call("CreateTopic", name=topic)
    admin.call("CreateSubscription", name=subscription, topic=topic)
    admin.call("Publish", topic=topic, messages=[{"data": b"x"}] * 2)
    receipt = {"subscription": subscription,
               "ack_ids": [admin.call("Pull", subscription=subscription, max_messages=1)["received_messages"][0]["ack_id"]]}
    admin.call("CreateSnapshot", name=snapshot, subscription=subscription)
    requests = {
        "CreateTopic": {"name": topic + "2"},
        "CreateSubscription": {"name": subscription + "2", "topic": topic},
        "CreateSnapshot": {"name": snapshot + "2", "subscription": subscription},
        "ListTopicSubscriptions": {"parent": topic},
        "ListTopicSnapshots": {"parent": topic},
        "DetachSubscription": {"name": subscription},
        "ModifyPushConfig": {"subscription": subscription},
        "Publish": {"topic": topic, "messages": [{"data": b"x"}]},
        "Pull": {"subscription": subscription, "max_messages": 1},
        "StreamingPull": {"subscription": subscription, "stream_ack_deadline_seconds": 10},
        "Acknowledge": receipt,
        "ModifyAckDeadline": receipt,
        "Seek": {"subscription": subscription, "snapshot": snapshot},
    }
    for kind, name in (("Topic", topic), ("Subscription", subscription), ("Snapshot", snapshot)):
        requests[f"Get{kind}"] = requests[f"Delete{kind}"] = {"name": name}
        requests[f"Update{kind}"] = {kind.lower(): {"name": name, "labels": {"a": "b"}}, "update_mask": ["labels"]}
        requests[f"List{kind}s"] = {"parent": project}
    return requests


def status(client, method, **request):
    call = client.stream(**request) if method == "StreamingPull" else client.start(method, **request)
    try:
        call.receive()
    except RpcError as e:
        return e.code
    call.cancel()
    return "OK"


def test_every_method_has_an_expectation():
    assert sorted(ACTION_OF) == METHODS


@pytest.mark.parametrize("method", METHODS)
def test_roles_and_queue_patterns(admin, project, method):
    request = prepare(admin, project)[method]
    with Client(admin.server) as anonymous:
        assert status(anonymous, method, **request) == "UNAUTHENTICATED"
    with connect(admin, "admin", queues=["//elsewhere/*"]) as stranger:
        if method in PROJECT_LISTS:
            assert stranger.call(method, **request)[PROJECT_LISTS[method]] == []
        else:
            assert status(stranger, method, **request) == "PERMISSION_DENIED"
    for role in [*ROLES, "report"]:
        is_allowed = role in ALLOWED[ACTION_OF[method]]
        own = f"{project}-{role}" if is_allowed else project
        with connect(admin, role, queues=[f"//{own.removeprefix('projects/')}/*"]) as user:
            given = prepare(admin, own)[method] if is_allowed else request
            assert status(user, method, **given) == ("OK" if is_allowed else "PERMISSION_DENIED"), role


def test_a_subscription_needs_access_to_each_resource_that_it_names(admin, project):
    mine, other = (admin.call("CreateTopic", name=f"{project}/topics/{name}")["name"] for name in ("mine", "other"))
    pattern = f"//{project.removeprefix('projects/')}/mine*"
    request = {"name": f"{project}/subscriptions/mine-1", "topic": mine}
    with connect(admin, "consume", queues=[pattern]) as user, Endpoint(status=200) as endpoint:
        for change in ({"name": f"{project}/subscriptions/other"}, {"topic": other}, {"topic": other + "-missing"},
                       {"dead_letter_policy": {"dead_letter_topic": other}}, {"push_config": {"push_endpoint": endpoint.url}}):
            assert status(user, "CreateSubscription", **request | change) == "PERMISSION_DENIED"
        user.call("CreateSubscription", **request, dead_letter_policy={"dead_letter_topic": mine})
        entries = admin.http.get("/audit?limit=2&order=newest").json["entries"]
        assert [(e["action"], e["actor"]) for e in entries] == [("subscribed", user.http.name), ("queue_created", user.http.name)]

        admin.call("CreateSubscription", name=f"{project}/subscriptions/other", topic=mine)
        assert user.call("ListTopicSubscriptions", parent=mine)["subscriptions"] == [request["name"]]
        admin.call("ModifyPushConfig", subscription=request["name"], push_config={"push_endpoint": endpoint.url + "?key=secret"})
        assert user.call("GetSubscription", name=request["name"])["push_config"]["push_endpoint"].endswith(f"{endpoint.port}/***")


def test_changing_a_topic_over_http_needs_the_admin_role(admin):
    producer = grant(admin.http, "produce")
    settings = {"protocols": {"pubsub": {"labels": {"a": "b"}}}}
    assert [producer.put("/topics/labeled", body).status for body in (settings, settings, {"protocols": {}})] == [201, 200, 403]


def test_revocation_ends_streams_and_waiting_pulls(admin, project):
    topic = admin.call("CreateTopic", name=f"{project}/topics/orders")["name"]
    name = admin.call("CreateSubscription", name=f"{project}/subscriptions/billing", topic=topic)["name"]
    with connect(admin, "consume") as user:
        calls = [user.stream(subscription=name, stream_ack_deadline_seconds=10), user.start("Pull", subscription=name, max_messages=1)]
        user.call("GetSubscription", name=name)
        revoke(admin.http, user.http)
        admin.call("Publish", topic=topic, messages=[{"data": b"x"}])
        for call in calls:
            with pytest.raises(RpcError) as e:
                while True:
                    assert call.receive()["received_messages"] == []
            assert e.value.code == "UNAUTHENTICATED"
    assert len(admin.call("Pull", subscription=name, max_messages=1)["received_messages"]) == 1


def test_a_consumer_deletes_only_the_subscriptions_that_it_created(admin, project):
    topic = admin.call("CreateTopic", name=f"{project}/topics/orders")["name"]
    plain, masked = (f"{project}/subscriptions/{name}" for name in ("plain", "masked"))
    with connect(admin, "consume") as creator, connect(admin, "consume") as other:
        for name in (plain, masked):
            creator.call("CreateSubscription", name=name, topic=topic)
        admin.call("UpdateSubscription", subscription={"name": plain, "labels": {"a": "b"}}, update_mask=["labels"])
        assert admin.http.patch(f"/queues/%2F%2F{project.removeprefix('projects/')}%2Fmasked", {"mask": ["payload.card"]}).status == 200
        assert [status(user, "DeleteSubscription", name=name) for user, name in ((other, plain), (creator, masked), (creator, plain))] == [
            "PERMISSION_DENIED", "PERMISSION_DENIED", "OK"]


def test_deleting_a_topic_needs_access_to_its_subscriptions(admin):
    topic = admin.call("CreateTopic", name="projects/default/topics/team-events", message_retention_duration=600)["name"]
    names = [admin.call("CreateSubscription", name=f"projects/default/subscriptions/{name}", topic=topic)["name"]
             for name in ("team-audit", "foreign")]
    with connect(admin, "admin", queues=["team-*"]) as user:
        assert status(user, "DeleteTopic", name=topic) == "PERMISSION_DENIED"
        assert user.http.delete("/topics/team-events?force=true").status == 403
        assert user.http.raw("DELETE", "/api/exchanges/%2F/team-events", None, {"Authorization": f"Bearer {user.token}"}).status == 403
        login = pika.PlainCredentials(user.http.name, user.token)
        with pika.BlockingConnection(pika.ConnectionParameters(admin.server.host, admin.server.amqp_port, credentials=login)) as amqp, \
                pytest.raises(pika.exceptions.ChannelClosedByBroker, match="ACCESS_REFUSED"):
            amqp.channel().exchange_delete("team-events")
        assert admin.call("ListTopicSubscriptions", parent=topic)["subscriptions"] == names
        admin.call("DeleteSubscription", name=names[1])
        assert user.http.delete("/topics/team-events?force=true").status == 204


def test_setting_an_iam_policy_needs_the_admin_role_and_grants_nothing(admin, project):
    topic = admin.call("CreateTopic", name=f"{project}/topics/orders")["name"]
    request = {"resource": topic, "policy": {"bindings": [{"role": "roles/pubsub.admin", "members": ["allUsers"]}]}}
    admin.call("SetIamPolicy", **request)
    with connect(admin, "consume") as user, connect(admin, "admin", queues=["elsewhere"]) as stranger:
        assert [status(c, "SetIamPolicy", **request) for c in (user, stranger)] == ["PERMISSION_DENIED"] * 2
        assert [status(c, "GetIamPolicy", resource=topic) for c in (user, stranger)] == ["OK", "PERMISSION_DENIED"]
        assert status(user, "Publish", topic=topic, messages=[{"data": b"x"}]) == "PERMISSION_DENIED"
