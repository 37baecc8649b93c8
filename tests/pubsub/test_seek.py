"""Seek, snapshots and the retention of topics."""
import calendar
import time

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client as ApiClient
from lib.client import at
from lib.pubsub import Client
from lib.server import run
from pubsub.data_plane import Bench, ack_ids, drain, numbers, snapshot_of, texts

DAY = 86400


def clock(bench):
    return calendar.timegm(time.strptime(at(bench.seconds), "%Y-%m-%d %H:%M:%S"))


def mark(bench):
    """A time between the messages published so far and the later ones."""
    bench.advance(1)
    return clock(bench)


def identities(received):
    return [(r["message"]["message_id"], r["message"]["publish_time"], r["message"]["attributes"]) for r in received]


def retain(topic, seconds):
    settings = {"message_retention_duration": seconds} if seconds else {}
    topic.bench.rpc.call("UpdateTopic", topic={"name": topic.name, **settings}, update_mask=["message_retention_duration"])


def test_seeking_forward_discards_on_record_but_keeps_dead_letters(bench):
    s = bench.subscription()
    s.queue.dead("letter")
    s.publish("leased", "ready")
    [leased] = s.pull(1)
    target = mark(bench)
    s.publish("later")
    s.call("Seek", time=target)
    s.ack(leased)
    assert texts(drain(s)) == ["later"]
    assert [m["payload"] for m in s.queue.letters()] == ["letter"]
    [entry] = [e for e in bench.api.audit(queue=s.queue_name) if e["action"] == "discard"]
    assert (entry["count"], entry["result"]) == (2, f"seek to {at(bench.seconds)}")


@pytest.mark.parametrize("retains", [True, False])
def test_seeking_back_needs_retained_messages(bench, retains):
    s = bench.subscription(retain_acked_messages=retains)
    s.publish("early")
    target = mark(bench)
    s.publish("a", "b", attributes={"k": "v"})
    first = drain(s)
    bench.advance(DAY)
    for _ in range(2):
        s.call("Seek", time=target)
    assert identities(drain(s)) == (identities(first[1:]) if retains else [])


def test_old_ack_ids_do_not_fit_after_a_seek(bench):
    s = bench.subscription(retain_acked_messages=True)
    s.publish("acked", "leased", "nacked")
    old = s.pull()
    s.ack(old[0])
    s.nack(old[2])
    s.call("Seek", time=clock(bench))
    s.ack(*old)
    new = s.pull()
    assert identities(new) == identities(old) and not set(ack_ids(new)) & set(ack_ids(old))


def test_a_stream_gets_a_key_in_order_again(bench):
    topic = bench.topic()
    retain(topic, 600)
    target = mark(bench)
    topic.publish("0", ordering_key="k")
    s = topic.subscribe(enable_message_ordering=True, retain_acked_messages=True)
    topic.publish("1", "2", "3", ordering_key="k")
    s.ack(*s.pull(1))
    stream = s.stream(max_outstanding_messages=1)
    assert texts(stream.take(1)) == ["2"]
    s.call("Seek", time=target)
    for text in "0123":
        [received] = stream.take(1)
        assert texts([received]) == [text]
        s.ack(received)


def test_topic_retention_reaches_back_before_the_subscription(bench):
    name = f"projects/shop/topics/retaining-{next(numbers)}"
    bench.rpc.call("CreateTopic", name=name, message_retention_duration=600)
    topic = bench.topic()
    topic.name = name
    topic.publish("expired", attributes={"k": "v"})
    bench.advance(500)
    [wanted, _] = topic.publish({"data": b"wanted", "attributes": {"k": "v"}}, "filtered")
    bench.advance(101)
    s = topic.subscribe(filter="attributes:k")
    assert bench.rpc.call("ListTopicSubscriptions", parent=name)["subscriptions"] == [s.name]
    s.call("Seek", time=0)
    s.call("Seek", time=mark(bench))
    assert s.pull() == []
    s.call("Seek", time=0)
    assert [r["message"]["message_id"] for r in drain(s)] == [wanted]
    bench.rpc.call("DeleteTopic", name=name)
    bench.api.queue("//shop/retention:" + name.rpartition("/")[2]).info(expect=404)


def test_a_change_of_retention_applies_to_retained_messages(bench):
    topic = bench.topic()
    retain(topic, 600)
    topic.publish("kept")
    retain(topic, 3600)
    for seconds in 2, 1000:
        bench.advance(seconds)
    s = topic.subscribe()
    s.call("Seek", time=0)
    assert texts(drain(s)) == ["kept"]
    retain(topic, 0)
    s.call("Seek", time=0)
    assert s.pull() == []


def test_a_dead_letter_does_not_vanish_into_an_archive(bench):
    dead = bench.topic()
    retain(dead, 600)
    s = bench.subscription(dead_letter_policy={"dead_letter_topic": dead.name, "max_delivery_attempts": 1})
    s.publish("stays")
    s.nack(*s.pull())
    letters = dead.subscribe()
    s.publish("moves")
    s.nack(*s.pull())
    bench.advance(601)
    letters.call("Seek", time=mark(bench))
    assert sorted(m["payload"] for m in s.queue.letters()) == ["moves", "stays"]
    assert "moves" in texts(letters.pull())


def test_a_snapshot_holds_the_backlog_and_later_messages(bench):
    s = bench.subscription()
    other = s.topic.subscribe(filter="NOT attributes:private")
    s.publish("acked", "leased", {"data": b"ready", "attributes": {"private": ""}})
    s.ack(s.pull(2)[0])
    snapshot = snapshot_of(s)
    s.publish("later")
    s.call("Seek", time=mark(bench))
    for _ in range(2):
        s.call("Seek", snapshot=snapshot)
        assert sorted(texts(drain(s))) == ["later", "leased", "ready"]
    other.call("Seek", snapshot=snapshot)
    assert sorted(texts(drain(other))) == ["later", "leased"]
    assert bench.rpc.error("Seek", subscription=bench.subscription().name, snapshot=snapshot).code == "FAILED_PRECONDITION"


def test_the_life_of_a_snapshot(bench):
    s, rpc = bench.topic(f"p{next(numbers)}").subscribe(), bench.rpc
    s.publish("oldest")
    expiry = clock(bench) + 7 * DAY
    bench.advance(DAY)
    names = sorted(snapshot_of(s, labels={"a": "b"}) for _ in range(3))
    assert rpc.call("GetSnapshot", name=names[0]) == {"name": names[0], "topic": s.topic.name, "expire_time": expiry, "labels": {"a": "b"}}
    assert rpc.error("CreateSnapshot", name=names[0], subscription=s.name).code == "ALREADY_EXISTS"
    for method, parent in ("ListSnapshots", f"projects/{s.topic.project}"), ("ListTopicSnapshots", s.topic.name):
        first = rpc.call(method, parent=parent, page_size=2)
        rest = rpc.call(method, parent=parent, page_token=first["next_page_token"])
        assert sorted(x if isinstance(x, str) else x["name"] for x in first["snapshots"] + rest["snapshots"]) == names
        assert rest["next_page_token"] == ""
    assert rpc.call("UpdateSnapshot", snapshot={"name": names[0]}, update_mask=["labels"])["labels"] == {}
    later = rpc.call("UpdateSnapshot", snapshot={"name": names[1], "expire_time": expiry + 60}, update_mask=["expire_time"])
    assert (later["expire_time"], later["labels"]) == (expiry + 60, {"a": "b"})
    assert rpc.rest("DELETE", names[2]) == (200, {})
    rpc.call("DeleteTopic", name=s.topic.name)
    bench.advance(6 * DAY)
    assert [x["topic"] for x in rpc.call("ListSnapshots", parent=f"projects/{s.topic.project}")["snapshots"]] == ["_deleted-topic_"]
    bench.api.queue(f"//{s.topic.project}/snapshot:{names[0].rpartition('/')[2]}").info(expect=404)
    assert rpc.error("CreateSnapshot", name=names[0], subscription=s.name).code == "FAILED_PRECONDITION"


def test_invalid_requests(bench):
    s = bench.subscription()
    snapshot = snapshot_of(s)
    for code, method, fields in [
            ("INVALID_ARGUMENT", "Seek", {"subscription": s.name}),
            ("NOT_FOUND", "Seek", {"subscription": s.name, "snapshot": snapshot + "x"}),
            ("NOT_FOUND", "CreateSnapshot", {"name": snapshot + "x", "subscription": s.name + "x"}),
            ("INVALID_ARGUMENT", "CreateSnapshot", {"name": "projects/shop/snapshots/" + "x" * 245, "subscription": s.name}),
            ("INVALID_ARGUMENT", "UpdateSnapshot", {"update_mask": ["labels"]}),
            ("INVALID_ARGUMENT", "UpdateSnapshot", {"snapshot": {"name": snapshot}, "update_mask": ["topic"]}),
            ("INVALID_ARGUMENT", "UpdateSnapshot", {"snapshot": {"name": snapshot}, "update_mask": ["expire_time"]})]:
        assert bench.rpc.error(method, **fields).code == code, (method, fields)


def test_a_full_queue_ends_a_seek_that_can_be_repeated(bench):
    s = bench.subscription(retain_acked_messages=True)
    s.publish("a", "b")
    drain(s)
    s.configure(max_messages=1)
    assert bench.rpc.error("Seek", subscription=s.name, time=0).code == "RESOURCE_EXHAUSTED"
    s.configure(max_messages=2)
    assert bench.rpc.rest("POST", s.name + ":seek", {"time": "1970-01-01T00:00:00Z"}) == (200, {})
    assert texts(drain(s)) == ["a", "b"]


def test_a_snapshot_inherits_the_mask(bench):
    s = bench.subscription()
    s.configure(mask=["payload.card"])
    s.publish('{"card": "4111"}')
    [message] = bench.api.queue("//shop/snapshot:" + snapshot_of(s).rpartition("/")[2]).all()
    assert "4111" not in message["payload"]


def test_retention_and_snapshots_inherit_later_masks(bench):
    s = bench.subscription()
    retain(s.topic, 600)
    snapshot = snapshot_of(s)
    s.publish('{"card": "4111"}')
    s.configure(mask=["payload.card"])
    retain(s.topic, 1200)
    for kind, name in ("retention", s.topic.name), ("snapshot", snapshot):
        [message] = bench.api.queue(f"//shop/{kind}:{name.rpartition('/')[2]}").all()
        assert "4111" not in message["payload"]


def test_a_snapshot_needs_access_to_the_topic(start):
    server = start("--token", SERVER_TOKEN)
    admin = ApiClient(server, token=SERVER_TOKEN)
    topic, subscription = "projects/default/topics/topic", "projects/default/subscriptions/mine"
    with Client(server, token=SERVER_TOKEN) as rpc:
        rpc.call("CreateTopic", name=topic)
        rpc.call("CreateSubscription", name=subscription, topic=topic)
    with Client(server, token=grant(admin, "consume", queues=["mine", "snapshot:*"]).token) as rpc:
        assert rpc.error("CreateSnapshot", name="projects/default/snapshots/all", subscription=subscription).code == "PERMISSION_DENIED"


def test_a_large_backlog_survives_crashes_and_compaction(start):
    bench = Bench(start("--segment-bytes", "1M", "--payload-max", "100000"))
    s = bench.subscription()
    ids = [i for _ in range(7) for i in s.publish(*["x" * 100] * 500)]
    snapshot = snapshot_of(s)
    bench.restart()
    assert len(drain(s)) == len(ids)
    oldest = min(bench.server.data.glob("segment-*"))
    churn = bench.subscription()
    while oldest.exists():
        churn.publish(*["x" * 50000] * 10)
        churn.call("Seek", time=mark(bench))
    s.call("Seek", snapshot=snapshot)
    bench.restart()
    assert sorted(r["message"]["message_id"] for r in drain(s)) == sorted(ids)
    s.call("Seek", snapshot=snapshot)
    s.call("Seek", time=mark(bench))
    assert s.pull() == []
    bench.api.check_conservation()
    bench.close()
    bench.server.stop()
    checked = run("log", "check", bench.server.data)
    assert checked.returncode == 0, checked.stdout + checked.stderr


def test_a_dump_has_the_retention_but_no_snapshots(start):
    source, target = Bench(start()), Bench(start())
    s = source.subscription(filter="attributes:k")
    retain(s.topic, 600)
    snapshot_of(s)
    dump = source.cli("dump", "--all")
    assert "snapshot:" not in dump + source.cli("dump", "--rabbitmq")
    target.cli("apply", "-", "--yes", stdin=dump)
    copy = target.rpc.call("GetSubscription", name=s.name)
    assert (copy["filter"], copy["topic_message_retention_duration"]) == ("attributes:k", 600)


def test_a_letter_that_was_restored_and_redriven_returns_once(bench):
    dead, topic = bench.topic(), bench.topic()
    retain(topic, DAY)
    dead.subscribe()
    s = topic.subscribe(dead_letter_policy={"dead_letter_topic": dead.name, "max_delivery_attempts": 1})
    target = mark(bench)
    s.publish("x")
    s.nack(*s.pull())
    s.call("Seek", time=target)
    s.queue.replay(s.queue.letters()[0])
    assert texts(drain(s)) == ["x", "x"]
    for _ in range(2):
        s.call("Seek", time=target)
        assert texts(drain(s)) == ["x"]
