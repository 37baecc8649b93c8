"""The calls of provisioning tools such as Terraform, and fields that must not be ignored."""
import pytest

from lib.pubsub import RpcError, encode, frame

BINDING = {"role": "roles/pubsub.viewer", "members": ["user:a@example.com", "group:b@example.com"],
           "condition": {"expression": "true", "title": "always"}}


@pytest.fixture
def server(start):
    """A server of its own, because the doctor reports on the topics of all projects together."""
    return start()


@pytest.fixture
def topic(pubsub, project):
    return pubsub.call("CreateTopic", name=f"{project}/topics/orders", labels={"team": "shop"})["name"]


@pytest.mark.parametrize("kind", ["Topic", "Subscription"])
def test_iam_policies_are_stored_and_reported(pubsub, client, project, topic, kind):
    name = topic if kind == "Topic" else pubsub.call("CreateSubscription", name=f"{project}/subscriptions/billing", topic=topic)["name"]
    doctor = "/doctor" if kind == "Topic" else f"/doctor?queue=//{project.removeprefix('projects/')}/billing"
    status, empty = pubsub.rest("GET", f"{name}:getIamPolicy?alt=json&options.requestedPolicyVersion=3")
    assert (status, list(empty)) == (200, ["etag"])
    request = {"policy": empty | {"version": 3, "bindings": [BINDING]}}
    stored = pubsub.rest("POST", f"{name}:setIamPolicy", request)[1]
    assert stored["etag"] != empty["etag"] and stored | empty == request["policy"]
    assert pubsub.rest("POST", f"{name}:setIamPolicy", request)[1]["error"]["status"] == "ABORTED"
    pubsub.call(f"Update{kind}", **{kind.lower(): {"name": name, "labels": {"a": "b"}}}, update_mask=["labels"])
    assert pubsub.rest("GET", f"{name}:getIamPolicy")[1] == stored and b"D95" in client.get(doctor).body
    policy = pubsub.call("GetIamPolicy", resource=name)
    assert policy["bindings"][0]["members"] == BINDING["members"]
    assert pubsub.call("SetIamPolicy", resource=name, policy={"etag": policy["etag"]})["etag"] == empty["etag"]
    assert pubsub.call(f"Get{kind}", name=name)["labels"] == {"a": "b"} and b"D95" not in client.get(doctor).body


def test_refused_iam_calls(pubsub, project, topic):
    for code, request in [("NOT_FOUND", {"resource": topic + "-missing", "policy": {}}),
                          ("INVALID_ARGUMENT", {"resource": "", "policy": {}}),
                          ("INVALID_ARGUMENT", {}),
                          ("INVALID_ARGUMENT", {"policy": {"bindings": [{"members": ["allUsers"]}]}}),
                          ("INVALID_ARGUMENT", {"policy": {"bindings": [{"role": "r" * 9000}]}}),
                          ("INVALID_ARGUMENT", {"policy": {}, "update_mask": ["colour"]}),
                          ("UNIMPLEMENTED", {"policy": {"audit_configs": [{}]}}),
                          ("UNIMPLEMENTED", {"resource": f"{project}/snapshots/old", "policy": {}})]:
        assert pubsub.error("SetIamPolicy", **{"resource": topic} | request).code == code, request


def test_there_are_no_schemas(pubsub, project):
    assert pubsub.rest("GET", f"{project}/schemas?view=FULL&pageSize=10") == (200, {})
    assert pubsub.call("ListSchemas", parent=project, view=1) == {}


def test_rest_returns_settings_as_they_were_given(pubsub, project, topic):
    name = f"{project}/subscriptions/billing"
    given = {"topic": topic, "expirationPolicy": {"ttl": "3000000.500s"}, "deadLetterPolicy": {"deadLetterTopic": topic}}
    pubsub.rest("PUT", name, given)
    assert pubsub.rest("GET", name)[1].items() >= given.items()
    assert pubsub.call("GetSubscription", name=name)["dead_letter_policy"]["max_delivery_attempts"] == 5
    given["deadLetterPolicy"]["maxDeliveryAttempts"] = 5
    given["expirationPolicy"]["ttl"] = "3000000s"
    assert pubsub.rest("PATCH", name, {"subscription": given, "updateMask": "deadLetterPolicy,expirationPolicy"})[1].items() >= given.items()


def test_a_subscription_can_be_created_detached(pubsub, project, topic):
    created = pubsub.call("CreateSubscription", name=f"{project}/subscriptions/billing", topic=topic, detached=True)
    assert created["detached"] and pubsub.call("ListTopicSubscriptions", parent=topic)["subscriptions"] == []


@pytest.mark.parametrize("kind", ["Topic", "Subscription"])
def test_an_unknown_field_of_a_resource_is_refused(pubsub, project, topic, kind):
    fields = {"name": f"{project}/{kind.lower()}s/new"} | ({"topic": topic} if kind == "Subscription" else {})
    call = pubsub.open(f"Create{kind}")
    call.write(frame(encode(kind, fields) + b"\xa0\x06\x01"), end=True)
    with pytest.raises(RpcError, match="UNIMPLEMENTED.* field 100 "):
        call.result()
