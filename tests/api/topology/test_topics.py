"""Topics and subscriptions over HTTP."""
import itertools

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client, at
from lib.server import run

numbers = itertools.count(1)


class Topic:
    def __init__(self, client, **settings):
        self.client, self.name = client, f"topic-{next(numbers)}"
        self.path = f"/topics/{self.name}"
        self.call("PUT", "", settings, 201)

    def call(self, method, path, body, expect, **more):
        reply = self.client.call(method, self.path + path, body, **more)
        assert reply.status == expect, reply
        return reply.json

    def subscribe(self, suffix, expect=201, **body):
        self.call("PUT", f"/subscriptions/{self.name}-{suffix}", body, expect)
        return self.client.queue(f"{self.name}-{suffix}")

    def publish(self, payload="x", expect=201, now=None, **fields):
        return self.call("POST", "/messages", {"payload": payload, **fields}, expect, now=now or at(0))

    def batch(self, messages, expect=201):
        return self.call("POST", "/messages", [{"payload": "x", **m} for m in messages], expect)


@pytest.fixture
def topic(client):
    return Topic(client)


def payloads(queue):
    return [m["payload"] for m in queue.all()]


@pytest.mark.parametrize("size", [1, 200_000])
def test_copies_share_an_id(topic, size):
    everything, eu = topic.subscribe("all"), topic.subscribe("eu", routing_keys=["eu.*", "*.paid"])
    done = topic.batch([{"routing_key": "us.new"}, {"routing_key": "eu.paid", "payload": "x" * size, "priority": 3, "headers": {"h": 1}}])
    assert (done["count"], done["copies"], done["unrouted"]) == (2, 3, 0)
    assert [m["publish_id"] for m in everything.all()] == done["ids"]
    [copy] = eu.all()
    assert (copy["publish_id"], copy["priority"], copy["headers"], len(copy["payload"])) == (done["ids"][1], 3, {"h": 1}, size)
    assert (copy["properties"]["exchange"], copy["properties"]["routing_key"]) == (topic.name, "eu.paid")


def test_publish_id_survives_export_and_replay(topic, start):
    topic.subscribe("first")
    queue = topic.subscribe("second")
    published = topic.publish(max_retries=1)["id"]
    queue.fail(queue.claim())
    [letter] = queue.letters(f"message_id:{published}", exact="yes", attempts="yes")
    other = Client(start(), now=at(0))
    other.take_in(queue.name, [letter])
    assert other.queue(queue.name).replay(letter)["publish_id"] == published != letter["id"]


def test_order_and_delay_apply_in_each_queue(topic):
    ordered, plain = topic.subscribe("ordered"), topic.subscribe("plain")
    ordered.put(order="block")
    topic.batch([{"key": "k", "delay_seconds": 10}] * 2)
    assert plain.claim(now=at(9)) is None
    assert [len(q.claim_many(5, now=at(10))) for q in (ordered, plain)] == [1, 2]


def test_full_subscription_refuses_the_whole_batch(topic):
    large, small = topic.subscribe("large"), topic.subscribe("small")
    small.put(max_messages=1)
    batch = [{"idempotency_key": key} for key in "ab"]
    assert small.name in topic.batch(batch, expect=429)["detail"]
    assert large.all() == small.all() == []
    dlq = topic.client.queue(f"{topic.name}-dlq")
    dlq.put()
    small.put(max_messages=1, overflow="dead", dead_target={"queue": dlq.name})
    ids = topic.batch(batch)["ids"]
    assert [[m["publish_id"] for m in q.all(status="pending")] for q in (large, small, dlq)] == [ids, ids[:1], ids[1:]]


def test_duplicates_within_a_batch_and_the_window(client):
    topic = Topic(client, idempotency_window_seconds=60)
    queues = [topic.subscribe(name) for name in "ab"]
    done = topic.batch([{"payload": p, "idempotency_key": p[0]} for p in ("a1", "b1", "a2")])
    assert (done["duplicates"], done["copies"], done["ids"][2]) == (1, 4, done["ids"][0])
    assert topic.publish("a3", idempotency_key="a", now=at(59), expect=200)["id"] == done["ids"][0]
    topic.publish("a4", idempotency_key="a", now=at(60))
    assert [payloads(q) for q in queues] == [["a1", "b1", "a4"]] * 2


def test_keys_belong_to_one_topic(client, topic):
    queue, other = topic.subscribe("a"), Topic(client)
    other.call("PUT", f"/subscriptions/{queue.name}", {}, 201)
    for send in (topic.publish, other.publish, queue.enqueue):
        send(idempotency_key="k")
    assert len(queue.all()) == 3


def test_keys_and_ids_survive_a_crash(start):
    server = start()
    topic = Topic(Client(server, now=at(0)))
    queue = topic.subscribe("old")
    first = topic.publish(idempotency_key="stored")
    queue.delete(discard=True)
    unrouted = topic.publish(idempotency_key="dropped")
    assert unrouted["copies"] == 0
    server.restart(kill=True)
    topic.client = Client(server, now=at(0))
    queue = topic.subscribe("new")
    assert topic.publish(idempotency_key="stored", expect=200) == {**first, "copies": 0, "duplicate": True}
    assert topic.publish("retry", idempotency_key="dropped")["id"] > unrouted["id"] > first["id"]
    assert payloads(queue) == ["retry"]


def test_keys_survive_restore_and_lossless_salvage(start, tmp_path):
    server = start()
    topic = Topic(Client(server, now=at(0)))
    topic.subscribe("a")
    first = topic.publish(idempotency_key="k")
    backup = str(tmp_path / "backup")
    assert run("backup", backup, "--server", f"http://{server.host}:{server.port}").returncode == 0
    for command in (["restore"], ["log", "salvage"]):
        data = tmp_path / command[-1]
        assert run(*command, backup, str(data)).returncode == 0
        topic.client = Client(start(data=data))
        assert topic.publish(idempotency_key="k", expect=200)["id"] == first["id"]


def test_delayed_headers_topic(client):
    topic = Topic(client, type="headers", delayed=True)
    queue = topic.subscribe("eu", headers={"region": "eu"})
    assert [topic.publish(headers={"region": region, "x-delay": 5000})["copies"] for region in ("us", "eu")] == [0, 1]
    assert queue.claim(now=at(4)) is None and queue.claim(now=at(5))


def test_subscription_lifecycle(start):
    client = Client(start(), now=at(0))
    topic = Topic(client)
    other = topic.subscribe("other", routing_keys=["a"])
    queue = topic.subscribe("q", routing_keys=["a", "b"])
    for _ in range(2):
        topic.subscribe("q", routing_keys=["b", "c"], expect=200)
    topic.batch([{"payload": key, "routing_key": key} for key in "abc"])
    page = client.get(f"{topic.path}/subscriptions?limit=2").json
    last = client.get(f"{topic.path}/subscriptions?after={page['next']}").json
    assert [s["routing_key"] for s in page["subscriptions"] + last["subscriptions"]] == ["a", "b", "c"] and last["next"] is None
    assert [client.delete(f"{topic.path}/subscriptions/{queue.name}").status for _ in range(2)] == [204, 404]
    assert [client.delete(topic.path + query).status for query in ("", "?force=true", "")] == [409, 204, 404]
    assert (payloads(other), payloads(queue)) == (["a"], ["b", "c"])
    actions = [e["action"] for e in client.get("/audit").json["entries"] if e["scope"] == topic.name]
    assert actions == ["topic_created", *["subscribed"] * 3, "unsubscribed", "topic_deleted"]


@pytest.mark.parametrize(("method", "path", "body", "field"), [
    ("PUT", "/topics/amq.mine", {}, "topic"),
    ("PUT", "/topics/%FF", {}, "topic"),
    ("PUT", "/topics/" + "t" * 256, {}, "topic"),
    ("PUT", "/topics/t", [1], "body"),
    ("DELETE", "/topics/amq.topic", {}, "topic"),
    ("POST", "/topics/%2F%2Fv%2F/messages", {"payload": "x"}, "topic"),
    ("POST", "/topics/amq.topic/messages", {"payload": "x", "routing_key": "k" * 256}, "routing_key"),
    ("POST", "/queues/q/messages", {"payload": "x", "routing_key": "k"}, "routing_key"),
    ("PUT", "/topics/amq.topic/subscriptions/%2F%2Fv%2Fq", {}, "queue"),
    ("PUT", "/topics/amq.topic/subscriptions/q", {"routing_keys": []}, "routing_keys"),
    ("PUT", "/topics/amq.topic/subscriptions/q", {"routing_keys": {"a": "b"}}, "routing_keys"),
    ("PUT", "/topics/amq.topic/subscriptions/q", {"routing_keys": ["k"] * 101}, "routing_keys"),
    ("PUT", "/topics/amq.topic/subscriptions/q", {"headers": {"a": 1}}, "headers"),
    ("PUT", "/topics/amq.fanout/subscriptions/q", {"routing_keys": ["k"]}, "routing_keys"),
    ("PUT", "/topics/amq.headers/subscriptions/q", {"headers": {"x-match": "most"}}, "headers.x-match"),
])
def test_invalid_request(client, method, path, body, field):
    reply = client.call(method, path, body)
    assert (reply.status, reply.json["errors"][0]["field"]) == (422, field)


def test_token_patterns_apply_to_topics(start):
    admin = Client(start("--token", SERVER_TOKEN), token=SERVER_TOKEN, now=at(0))
    own, foreign = Topic(admin), Topic(admin)
    own.subscribe("hidden").put(max_messages=1)
    own.client = foreign.client = client = grant(admin, "produce", "consume", queues=[own.name, "mine"])
    foreign.publish(expect=403)
    foreign.call("PUT", "/subscriptions/mine", {}, 403)
    own.subscribe("hidden", expect=403)
    own.call("PUT", "/subscriptions/mine", {}, 201)
    assert own.publish()["copies"] == 2
    assert "hidden" not in own.publish(expect=429)["detail"]
    assert [t["topic"] for t in client.get("/topics").json["topics"]] == [own.name]
    assert [s["queue"] for s in client.get(f"{own.path}/subscriptions").json["subscriptions"]] == ["mine"]
