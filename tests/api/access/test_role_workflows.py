"""Roles and masks combined with dead-letter queues, alerts and client declarations."""
import json

import pika
import pytest

from lib.access import ROLES, SERVER_TOKEN, grant
from lib.client import Client
from lib.server import Server, run
from lib.sqs import Failure, Raw


@pytest.fixture
def admin(tmp_path):
    with Server(tmp_path / "data", "--token", SERVER_TOKEN, "--alerts-private", amqp="127.0.0.1:0", test_clock=False) as server:
        yield grant(Client(server, token=SERVER_TOKEN), "admin")


def cli(client, *args):
    done = run(*map(str, args), "--server", f"{client.server.host}:{client.server.port}", "--token", client.token, "-o", "table")
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def amqp(client):
    credentials = pika.PlainCredentials(client.name, client.token)
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", client.server.amqp_port, credentials=credentials))


def sqs(client):
    return Raw(client.server, "json", **{"X-Amz-Security-Token": client.token})


def moved_letter(admin, **policy):
    admin.queue("dlq").put()
    queue = admin.queue("q")
    queue.put(dead_target={"queue": "dlq"}, **policy)
    queue.enqueue("private", max_retries=1)
    return queue.fail(queue.claim())


@pytest.mark.parametrize("protocol", ["http", "sqs", "amqp"])
def test_deleting_a_queue_does_not_unmask_its_moved_letters(admin, protocol):
    path = f"/messages/{moved_letter(admin, mask=['payload'])['id']}"
    if protocol == "http":
        assert admin.delete("/queues/q").status == 204
    elif protocol == "sqs":
        sqs(admin)("DeleteQueue", QueueUrl="q")
    else:
        with amqp(admin) as connection:
            connection.channel().queue_delete("q")
    assert admin.get("/queues/q").status == admin.delete("/queues/q").status == 404
    assert admin.post("/redrives", {"queue": "dlq", "all": True, "dry_run": True}).json["destinations"] == []
    assert admin.get(path).json["payload"] == "[masked]"
    sqs(grant(admin, "produce"))("CreateQueue", QueueName="q")
    assert admin.get(path).json["payload"] == "[masked]"
    admin.call("PATCH", "/queues/q", {"mask": None})
    assert admin.get(path).json["payload"] == "private"


@pytest.mark.parametrize("policy", [{"group_by": "header.a"}, {"group_by": "header.a", "mask": ["header.b"]}])
def test_a_recreated_queue_inherits_the_mask_unless_it_sets_one(admin, policy):
    queue = admin.queue("q")
    queue.put(mask=["payload"])
    queue.delete()
    assert {"mask": ["payload"], **policy}.items() <= queue.put(**policy)["policy"].items()


def test_recreating_a_queue_does_not_unmask_the_letters_that_it_kept(admin):
    queue, producer = admin.queue("q"), sqs(grant(admin, "produce"))
    queue.put(mask=["payload"])
    letter = queue.dead("private")
    sqs(admin)("DeleteQueue", QueueUrl="q")
    producer("CreateQueue", QueueName="q")
    assert queue.read(letter)["payload"] == "[masked]"
    sqs(admin)("DeleteQueue", QueueUrl="q")
    admin.patch("/queues/q", {"mask": None})
    assert queue.read(letter)["payload"] == "private"


def test_fan_out_copies_keep_the_mask_of_a_deleted_temporary_queue(admin):
    with amqp(admin) as connection:
        channel = connection.channel()
        channel.queue_declare("q", exclusive=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "retry"})
        channel.queue_declare("retry", durable=True, arguments={"x-dead-letter-exchange": "amq.fanout"})
        for name in ("dlq", "copies"):
            channel.queue_declare(name, durable=True)
            channel.queue_bind(name, "amq.fanout")
        assert admin.call("PATCH", "/queues/q", {"mask": ["payload"]}).status == 200
        channel.basic_publish("", "q", b"private")
        for name in ("q", "retry"):
            channel.basic_reject(channel.basic_get(name)[0].delivery_tag, requeue=False)
    admin.server.restart()
    admin = Client(admin.server, token=admin.token)
    assert admin.get("/queues/q").status == 404
    assert [m["payload"] for name in ("dlq", "copies") for m in admin.queue(name).all()] == ["[masked]"] * 2
    admin.queue("dlq").succeed(admin.queue("dlq").claim())
    assert grant(admin, "operate").post("/redrives", {"queue": "copies", "all": True, "to": "retry"}).status == 403
    assert admin.post("/redrives", {"queue": "copies", "all": True, "dry_run": True}).json["destinations"] == []  # its source is gone


@pytest.mark.parametrize("masked", ["first", "second"])
def test_fan_out_copies_keep_the_mask_of_a_queue_with_a_dead_target(admin, masked):
    with amqp(admin) as connection:
        channel = connection.channel()
        channel.queue_declare("third", durable=True, arguments={"x-dead-letter-exchange": "amq.fanout"})
        for name in ("dlq", "copies"):
            channel.queue_declare(name, durable=True)
            channel.queue_bind(name, "amq.fanout")
    admin.queue("second").put(dead_target={"queue": "third"})
    admin.queue("first").put(dead_target={"queue": "second"})
    admin.queue("first").enqueue("private")
    for queue in map(admin.queue, ("first", "second", "third")):
        queue.fail(queue.claim(), permanent=True)
    assert admin.patch(f"/queues/{masked}", {"mask": ["payload"]}).status == 200
    admin.queue("first").delete()
    admin = Client(admin.server.restart(kill=True), token=admin.token)
    assert [m["payload"] for name in ("dlq", "copies") for m in admin.queue(name).all()] == ["[masked]"] * 2
    admin.queue("dlq").succeed(admin.queue("dlq").claim())
    assert grant(admin, "operate").post("/redrives", {"queue": "copies", "all": True, "to": "third"}).status == 403
    assert admin.post("/redrives", {"queue": "copies", "all": True, "dry_run": True}).json["destinations"] == []  # its source is gone


def test_a_token_cannot_take_the_name_of_another_actor(admin):
    for name in ("token", "anonymous", "system"):
        assert admin.post("/tokens", {"name": name, "roles": ["read"]}).status == 422


def test_only_an_administrator_sees_webhook_urls(admin):
    url = f"http://127.0.0.1:{admin.server.port}/credential"
    admin.queue("q").put(alerts=[{"kind": "rate", "url": url}, {"kind": "rate", "url": url + "2"}])
    for role in ROLES:
        client = grant(admin, role)
        for path in ("/queues", "/queues?sort=name", "/queues/q", "/queues/q/effective"):
            assert (url in json.dumps(client.get(path).json)) == (role == "admin"), (role, path)
    reader = grant(admin, "read")
    assert "https://***" in cli(reader, "dump")
    refusal = admin.put("/queues/q", reader.get("/queues/q").json["policy"])
    assert refusal.status == 422 and "is masked" in json.dumps(refusal.json)


def test_a_producer_declares_the_same_topology_as_its_consumer(admin):
    client = grant(admin, "produce", queues=["a*"])
    with amqp(client) as connection:
        channel = connection.channel()
        channel.exchange_declare("a", arguments={"alternate-exchange": "a-other"})
        channel.queue_declare("a", arguments={"x-dead-letter-exchange": "a"})
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="403"):
            channel.queue_declare("a2", arguments={"x-dead-letter-exchange": "b"})
    policy = {"RedrivePolicy": json.dumps({"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:a-dlq", "maxReceiveCount": 1})}
    for name, attributes in [("a-dlq", {}), ("a-plain", {}), ("a-sqs", policy), ("a-sqs", policy)]:
        sqs(client)("CreateQueue", QueueName=name, Attributes=attributes)
    with pytest.raises(Failure):
        sqs(client)("CreateQueue", QueueName="a-plain", Attributes=policy)


def test_a_consumer_deletes_only_its_own_exclusive_queue(admin):
    client = grant(admin, "consume", queues=["amq.gen-*"])
    with amqp(client) as owner, amqp(client) as other:
        name = owner.channel().queue_declare("", exclusive=True).method.queue
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="403"):
            other.channel().queue_delete(name)
        owner.channel().queue_delete(name)


def test_only_a_new_dead_letter_target_requires_access(admin):
    moved_letter(admin)
    client = grant(admin, "admin", queues=["q"])
    cli(client, "queues", "q", "--set", "max_rate=5")
    assert client.put("/queues/q", {"dead_target": {"queue": "other"}}).status == 403


@pytest.mark.parametrize("queue", ["q", "dlq"])
def test_a_moved_letter_is_found_by_id_with_access_to_either_queue(admin, queue):
    letter, client = moved_letter(admin), grant(admin, "read", queues=[queue])
    for command in ("show", "attempts"):
        assert "failed" in cli(client, command, letter["id"])


def test_a_monitor_opens_a_cause_group(admin):
    key = moved_letter(admin)["death"]["group"]
    assert "1 dead" in cli(grant(admin, "monitor"), "group", key)


def test_a_plan_of_one_letter_is_singular(admin):
    moved_letter(admin)
    assert "1 letter of q matches" in cli(admin, "redrive", "q", "id:1", "--yes", "--no-wait")


def test_token_options_allow_a_space_after_a_comma(admin):
    cli(admin, "token", "create", "shop", "--role", "read, produce", "--queues", "a, b")
    row = cli(admin, "token", "list").splitlines()[1]
    assert row.split() == ["shop", "read,produce", "-", "false", admin.name, "a,b"]
