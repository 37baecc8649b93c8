"""The calls that manage subscriptions, and how their settings appear in the other interfaces."""
import re

import pytest

from lib.client import T0, encode
from lib.client import Client as HttpClient
from lib.observe import eventually
from lib.pubsub import Client, RpcError
from lib.server import refused, run

DAY = 86400
CHANGEABLE = {"ack_deadline_seconds": 45, "retain_acked_messages": True, "message_retention_duration": 3600, "labels": {"team": "shop"},
              "expiration_policy": {"ttl": None}, "retry_policy": {"minimum_backoff": 0.5, "maximum_backoff": 5},
              "enable_exactly_once_delivery": True}
FIXED = {"enable_message_ordering": True, "filter": 'attributes.kind = "order"'}
DEFAULTS = {"ack_deadline_seconds": 10, "retain_acked_messages": False, "message_retention_duration": 7 * DAY, "labels": {},
            "expiration_policy": {"ttl": 31 * DAY}, "retry_policy": None, "enable_exactly_once_delivery": False,
            "dead_letter_policy": None}


class Shop:
    """A project with the topics `orders` and `failed`, and calls about its subscription `billing`."""

    def __init__(self, pubsub, project):
        self.pubsub, self.name = pubsub, f"{project}/subscriptions/billing"
        self.topic, self.dead = (pubsub.call("CreateTopic", name=f"{project}/topics/{name}")["name"] for name in ("orders", "failed"))
        self.vhost = project.removeprefix("projects/")
        self.queue = f"//{self.vhost}/billing"
        self.path = f"/queues/{encode(self.queue)}"
        self.dead_letter_policy = {"dead_letter_topic": self.dead, "max_delivery_attempts": 7}

    def create(self, **fields):
        return self.pubsub.call("CreateSubscription", **{"name": self.name, "topic": self.topic, **fields})

    def get(self):
        return self.pubsub.call("GetSubscription", name=self.name)

    def update(self, mask, **fields):
        return self.pubsub.call("UpdateSubscription", subscription={"name": self.name, **fields}, update_mask=list(mask))

    def publish(self, count=1):
        self.pubsub.call("Publish", topic=self.topic, messages=[{"data": b"x"}] * count)

    def pull(self):
        return self.pubsub.call("Pull", subscription=self.name, max_messages=10, return_immediately=True)["received_messages"]

    def nack(self):
        self.pubsub.call("ModifyAckDeadline", subscription=self.name, ack_ids=[m["ack_id"] for m in self.pull()])


@pytest.fixture
def shop(pubsub, project):
    return Shop(pubsub, project)


def code_of(call, *args, **fields):
    with pytest.raises(RpcError) as e:
        call(*args, **fields)
    return e.value.code


def test_defaults(shop):
    created = shop.create()
    assert created.items() >= {**DEFAULTS, "name": shop.name, "topic": shop.topic, "filter": "", "state": 1}.items()
    assert shop.get() == created and created["push_config"]["push_endpoint"] == ""
    assert code_of(shop.create) == "ALREADY_EXISTS"
    partial = shop.create(name=shop.name + "2", enable_exactly_once_delivery=True, retry_policy={},
                          dead_letter_policy={"dead_letter_topic": shop.dead})
    assert (partial["ack_deadline_seconds"], partial["dead_letter_policy"]["max_delivery_attempts"]) == (60, 5)
    assert partial["retry_policy"] == {"minimum_backoff": 10, "maximum_backoff": 600}


def test_an_update_changes_only_the_named_fields(shop, client):
    expected = shop.create(**FIXED)
    assert client.patch(shop.path, {"owner": "ops", "mask": ["payload.card"], "protocols": {"sqs": {"tags": {"a": "b"}}}}).status == 200
    before = client.get(shop.path).json
    fields = {**CHANGEABLE, "dead_letter_policy": shop.dead_letter_policy}
    for name, value in fields.items():
        expected[name] = value
        assert shop.update([name], **fields) == expected
    assert shop.update(fields).items() >= {**DEFAULTS, **FIXED}.items()
    after = client.get(shop.path).json
    assert (after["policy"], after["protocols"]) == (before["policy"], before["protocols"])
    for mask in ([], ["name"], ["topic"], ["filter"], ["enable_message_ordering"], ["detached"], ["unknown"]):
        assert code_of(shop.update, mask) == "INVALID_ARGUMENT"


@pytest.mark.parametrize("code, fields", [
    ("INVALID_ARGUMENT", {"ack_deadline_seconds": 601}),
    ("INVALID_ARGUMENT", {"ack_deadline_seconds": -1}),
    ("INVALID_ARGUMENT", {"message_retention_duration": 599}),
    ("INVALID_ARGUMENT", {"retry_policy": {"maximum_backoff": 601}}),
    ("INVALID_ARGUMENT", {"retry_policy": {"minimum_backoff": 5, "maximum_backoff": 4}}),
    ("INVALID_ARGUMENT", {"retry_policy": {"minimum_backoff": -1}}),
    ("INVALID_ARGUMENT", {"expiration_policy": {"ttl": -1}}),
    ("INVALID_ARGUMENT", {"filter": "attributes.a = 1"}),
    ("INVALID_ARGUMENT", {"filter": "attributes:" + "a" * 246}),
    ("INVALID_ARGUMENT", {"dead_letter_policy": {"max_delivery_attempts": 5}}),
    ("INVALID_ARGUMENT", {"dead_letter_policy": {"dead_letter_topic": "projects/p/topics/abc", "max_delivery_attempts": 101}}),
    ("NOT_FOUND", {"dead_letter_policy": {"dead_letter_topic": "projects/none/topics/abc"}}),
    ("UNIMPLEMENTED", {"bigquery_config": {}}),
    ("UNIMPLEMENTED", {"cloud_storage_config": {}}),
    ("UNIMPLEMENTED", {"bigtable_config": {}}),
    ("UNIMPLEMENTED", {"message_transforms": [{}]}),
])
def test_refused_fields(shop, code, fields):
    assert code_of(shop.create, **fields) == code
    created = shop.create()
    assert code_of(shop.update, ["labels", *fields], labels={"a": "b"}, **fields) == code
    assert shop.get() == created


def test_nothing_is_created_implicitly(shop, pubsub):
    assert code_of(shop.create, topic=shop.topic + "x") == "NOT_FOUND"
    assert code_of(shop.update, ["labels"]) == "NOT_FOUND"
    for method in ("GetSubscription", "DeleteSubscription", "DetachSubscription"):
        assert pubsub.error(method, name=shop.name).code == "NOT_FOUND"


def test_the_effective_policy_names_its_origins(shop, client):
    shop.create(**CHANGEABLE, **FIXED, dead_letter_policy=shop.dead_letter_policy)
    effective = client.get(f"{shop.path}/effective").json
    assert [effective[k] for k in ("pubsub_subscription", "topic", "filter")] == [shop.name, f"//{shop.vhost}/orders", FIXED["filter"]]
    assert effective["retry_waits_seconds"] == [1, 1, 2, 4, 5, 5]
    settings = {s["name"]: (s["value"], s["source"]) for s in effective["settings"] if s["origin"] == "pubsub"}
    assert settings.items() >= {"lease_seconds": (45, "ack_deadline_seconds"), "max_attempts": (7, "dead_letter_policy"),
                                "dead_letter_topic": (f"//{shop.vhost}/failed", "dead_letter_policy"),
                                "ttl_seconds": (3600, "message_retention_duration"), "order": ("batch", "enable_message_ordering")}.items()


def test_a_change_through_the_http_api_shows(shop, client):
    shop.create(**CHANGEABLE, **FIXED)
    patch = {"lease_seconds": 20, "max_retries": 4, "dead_letter_topic": f"//{shop.vhost}/failed", "ttl_seconds": 7200,
             "backoff": {"kind": "exponential", "base_seconds": 3, "cap_seconds": 90}, "protocols": {"pubsub": {"exactly_once": False}}}
    assert client.patch(shop.path, patch).status == 200
    binding = f"/topics/{encode(f'//{shop.vhost}/orders')}/subscriptions/{encode(shop.queue)}"
    assert client.put(binding, {"filter": "attributes:new"}).status == 200
    assert shop.get().items() >= {
        "ack_deadline_seconds": 20, "dead_letter_policy": {"dead_letter_topic": shop.dead, "max_delivery_attempts": 4},
        "message_retention_duration": 7200, "retry_policy": {"minimum_backoff": 6, "maximum_backoff": 90}, "filter": "attributes:new",
        "enable_exactly_once_delivery": False, "labels": {"team": "shop"}}.items()


def test_deleting_the_topic_keeps_the_backlog(shop, pubsub):
    shop.create(filter="NOT attributes:a")
    shop.publish()
    pubsub.call("DeleteTopic", name=shop.topic)
    pubsub.call("CreateTopic", name=shop.topic)
    shop.publish()
    assert (shop.get()["topic"], shop.get()["filter"], len(shop.pull())) == ("_deleted-topic_", "NOT attributes:a", 1)


def test_deleting_keeps_dead_letters_but_not_the_backlog(shop, pubsub, client, project):
    shop.create(dead_letter_policy={"dead_letter_topic": shop.dead, "max_delivery_attempts": 1}, labels={"a": "b"})
    assert client.patch(shop.path, {"mask": ["payload.card"]}).status == 200
    shop.publish()
    shop.nack()
    shop.publish()
    pubsub.call("DeleteSubscription", name=shop.name)
    assert code_of(shop.get) == "NOT_FOUND" and pubsub.call("ListSubscriptions", parent=project)["subscriptions"] == []
    assert code_of(shop.create, enable_message_ordering=True) == "FAILED_PRECONDITION"
    assert shop.create().items() >= DEFAULTS.items()
    assert shop.pull() == []
    queue = client.get(shop.path).json
    assert (queue["dead_letters"], queue["policy"]["mask"]) == (1, ["payload.card"])
    shop.publish()
    assert len(shop.pull()) == 1
    actions = [e["action"] for e in client.get(f"/audit?queue={encode(shop.queue)}").json["entries"]]
    assert sorted(actions) == ["queue_changed", "queue_created", "queue_created", "queue_deleted", "subscribed", "subscribed"]


def test_deleting_keeps_a_redriven_message_as_a_dead_letter(shop, pubsub, client):
    shop.create()
    queue = client.queue(shop.queue)
    letter = queue.dead()
    queue.replay(letter)
    pubsub.call("DeleteSubscription", name=shop.name)
    eventually(lambda: client.get(f"/messages/{letter['id']}").json.get("status") == "dead")


def test_recreating_waits_until_a_large_backlog_is_gone(shop, pubsub):
    shop.create(dead_letter_policy={"dead_letter_topic": shop.dead, "max_delivery_attempts": 1})
    shop.publish()
    shop.nack()
    for _ in range(12):
        shop.publish(1000)
    deletion = pubsub.start("DeleteSubscription", name=shop.name)
    shop.create()
    deletion.result()
    assert shop.pull() == []


def test_the_audit_log_counts_the_letters_that_a_deletion_keeps(shop, pubsub, client):
    review = shop.create(name=shop.name + "-dead", topic=shop.dead)["name"]
    shop.create(dead_letter_policy={"dead_letter_topic": shop.dead, "max_delivery_attempts": 1})
    shop.publish()
    shop.nack()
    pubsub.call("DeleteSubscription", name=shop.name)
    assert client.get(shop.path + "-dead").json["dead_letters"] == 1
    pubsub.call("DeleteSubscription", name=review)
    [entry] = client.get(f"/audit?queue={encode(shop.queue)}-dead&action=queue_deleted").json["entries"]
    assert entry["result"] == "0 unfinished messages discarded, 1 dead letters kept"


def test_the_queue_and_its_binding_are_one_transaction(start):
    server = start()

    def frames():
        return int(re.search(rb"^nixie_log_frames_total (\d+)", HttpClient(server).get("/metrics").body, re.MULTILINE)[1])

    with Client(server) as pubsub:
        shop = Shop(pubsub, "projects/shop")
        before = frames()
        shop.create(**CHANGEABLE, **FIXED, dead_letter_policy=shop.dead_letter_policy)
        assert frames() == before + 1


def test_detaching(shop, pubsub, client):
    shop.create()
    for _ in range(3):
        shop.publish(1000)
    stream = pubsub.stream(subscription=shop.name, stream_ack_deadline_seconds=10, max_outstanding_messages=1)
    stream.receive()
    for _ in range(2):
        pubsub.call("DetachSubscription", name=shop.name)
    shop.publish()
    assert code_of(lambda: list(iter(stream.receive, None))) == code_of(shop.pull) == "FAILED_PRECONDITION"
    counts = client.get(shop.path).json["counts"]
    assert shop.get()["detached"] and counts["pending"] == counts["processing"] == 0


def test_the_doctor_reports_no_ordinary_setting(shop, client):
    def codes():
        return sorted(f["code"] for f in client.get(f"/doctor?queue={encode(shop.queue)}").json["findings"])

    shop.create()
    assert client.patch(shop.path, {"owner": "ops"}).status == 200
    assert codes() == []
    shop.update(["dead_letter_policy", "retry_policy"], retry_policy={}, dead_letter_policy={**shop.dead_letter_policy,
                                                                                           "max_delivery_attempts": 10})
    assert codes() == ["D74"]
    shop.create(name=shop.name + "-dead", topic=shop.dead)
    assert codes() == []


def test_the_root_project_holds_the_queues_of_other_protocols(start, tmp_path):
    assert "must consist of" in refused(tmp_path / "unused", "--pubsub-project", "a/b")[2]
    server = start("--pubsub-project", "shop")
    client = HttpClient(server, now=T0)
    assert client.put("/topics/events", {}).status == 201
    assert client.put("/topics/events/subscriptions/emails", {"routing_keys": ["#", "a"]}).status == 201
    for name in ("emails", "no spaces allowed", "//other/queue"):
        client.queue(name).enqueue("hello")
    with Client(server) as pubsub:
        [emails] = pubsub.call("ListSubscriptions", parent="projects/shop")["subscriptions"]
        assert (emails["name"], emails["topic"]) == ("projects/shop/subscriptions/emails", "projects/shop/topics/events")
        assert pubsub.call("ListTopicSubscriptions", parent=emails["topic"])["subscriptions"] == [emails["name"]]
        [received] = pubsub.call("Pull", subscription=emails["name"], max_messages=1)["received_messages"]
        assert received["message"]["data"] == b"hello"


def test_settings_survive_a_kill_and_an_export(start, tmp_path):
    def cli(server, *args, stdin=b""):
        result = run(*args, "--server", f"http://127.0.0.1:{server.port}", stdin=stdin)
        assert result.returncode == 0, result.stderr
        return result.stdout.encode()

    def state(server):
        with Client(server) as pubsub:
            return pubsub.call("ListTopics", parent="projects/shop"), pubsub.call("ListSubscriptions", parent="projects/team")

    server = start()
    with Client(server) as pubsub:
        shop = Shop(pubsub, "projects/shop")
        settings = {"labels": {"a": "1"}, "message_retention_duration": DAY}
        pubsub.call("UpdateTopic", topic={"name": shop.topic, **settings}, update_mask=list(settings))
        shop.create(name="projects/team/subscriptions/all", **CHANGEABLE, **FIXED, dead_letter_policy=shop.dead_letter_policy)
        shop.create(name="projects/team/subscriptions/plain")
    expected = state(server)
    assert [s["topic"] for s in expected[1]["subscriptions"]] == [shop.topic] * 2
    server.restart(kill=True)
    assert state(server) == expected

    copy = start(data=tmp_path / "copy")
    assert b"source_vhost" not in cli(copy, "import-rabbitmq", "-", stdin=cli(server, "dump", "--rabbitmq"))
    cli(copy, "apply", "-", "--yes", stdin=cli(server, "dump"))
    assert state(copy) == expected
    other = start(data=tmp_path / "other")
    cli(other, "apply", "-", "--yes", stdin=cli(server, "dump", "--all"))
    assert state(other) == expected
    assert cli(server, "apply", "-", "--dry-run", stdin=cli(server, "dump", "--all")) == b""
