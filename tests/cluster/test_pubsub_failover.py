"""Pub/Sub clients of a standby lose nothing when the leader is killed."""
from lib.client import Client, encode
from lib.observe import eventually
from lib.pubsub import Client as PubSub
from lib.pubsub import RpcError

TOPIC, DEAD = "projects/shop/topics/orders", "projects/shop/topics/dead"
BILLING = "projects/shop/subscriptions/billing"


def succeeds(pubsub, method, **fields):
    """False while the cluster has no leader, or its nodes have not all reported their versions."""
    try:
        pubsub.call(method, **fields)
    except RpcError as e:
        assert e.code in ("UNAVAILABLE", "FAILED_PRECONDITION"), e
        pubsub.close()
        return False
    return True


def receive(stream, count):
    messages = []
    while len(messages) < count:
        messages += stream.receive()["received_messages"]
    return {int(m["message"]["data"]): m for m in messages}


def test_pubsub_survives_a_failover(cluster):
    leader = cluster.leader()
    standby = next(node for node in cluster.nodes if node is not leader)
    with PubSub(standby, timeout=90) as pubsub:
        for topic in TOPIC, DEAD:
            eventually(lambda topic=topic: succeeds(pubsub, "CreateTopic", name=topic, labels={"team": "shop"}))
        settings = pubsub.call("CreateSubscription", name=BILLING, topic=TOPIC, filter="NOT attributes:test", labels={"team": "billing"},
                               enable_exactly_once_delivery=True,
                               dead_letter_policy={"dead_letter_topic": DEAD, "max_delivery_attempts": 1})

        def publish(orders):
            return pubsub.call("Publish", topic=TOPIC, messages=[{"data": b"%d" % n} for n in orders])["message_ids"]

        def settle(method, messages, **fields):
            pubsub.call(method, subscription=BILLING, ack_ids=[m["ack_id"] for m in messages], **fields)

        ids = publish(range(10))
        stream = pubsub.stream(subscription=BILLING, stream_ack_deadline_seconds=600)
        before = receive(stream, 10)
        stream.half_close()
        while stream.receive():
            pass
        settle("Acknowledge", [before[n] for n in range(8)])
        settle("ModifyAckDeadline", [before[8]], ack_deadline_seconds=0)
        ids += publish(range(10, 20))

        leader.kill()
        cluster.wait_for_answer(through=standby)
        eventually(lambda: succeeds(pubsub, "GetTopic", name=TOPIC))
        assert pubsub.call("GetSubscription", name=BILLING) == settings
        assert pubsub.call("GetTopic", name=TOPIC)["labels"] == {"team": "shop"}
        settle("Acknowledge", [before[9]])  # its lease has survived
        pubsub.call("Publish", topic=TOPIC, messages=[{"data": b"99", "attributes": {"test": "filtered"}}])
        operator = Client(standby, timeout=90)
        assert operator.post("/redrives", {"queue": "//shop/billing", "all": True, "sample": 0}).status < 300

        after = receive(pubsub.stream(subscription=BILLING, stream_ack_deadline_seconds=600), 11)
        assert {n: m["message"]["message_id"] for n, m in after.items()} == {n: ids[n] for n in (8, *range(10, 20))}
        settle("Acknowledge", after.values())
        ledger = operator.get("/queues/" + encode("//shop/billing")).json["conservation"]
        assert ledger["holds"] and (ledger["accepted"], ledger["succeeded_total"]) == (20, 20)
