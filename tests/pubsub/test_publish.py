"""Publish: validation, atomicity, ids and the message model."""
import base64

import pytest

from lib.pubsub import RpcError
from pubsub.data_plane import Bench, texts

LARGEST = {"data": bytes(range(256)), "ordering_key": "é" * 512,
           "attributes": {f"{i:03}" + "k" * 253: '"\0\\\n' * 256 for i in range(100)}}


def content(received):
    return {name: received["message"][name] for name in LARGEST}


def test_all_copies_have_the_published_id_and_time(bench):
    topic = bench.topic()
    unrouted = topic.publish("before")
    subscriptions = [topic.subscribe() for _ in range(3)]
    ids = topic.publish("a", "b")
    assert len({*unrouted, *ids}) == 3
    copies = [[r["message"] for r in s.pull()] for s in subscriptions]
    assert copies[0] == copies[1] == copies[2]
    assert [(m["data"], m["message_id"]) for m in copies[0]] == [(b"a", ids[0]), (b"b", ids[1])]
    assert copies[0][0]["publish_time"]


@pytest.mark.parametrize("messages, complaint", [
    ([], "1 to 1000"), (["x"] * 1001, "1 to 1000"), (["x", {"ordering_key": "k"}], "messages[1]"),
    (["x", {"data": b"x", "ordering_key": "k" * 1025}], "ordering key"),
    (["x", {"attributes": {str(i): "" for i in range(101)}}], "100 attributes"),
    (["x", {"attributes": {"": "v"}}], "key"), (["x", {"attributes": {"k" * 257: "v"}}], "key"),
    (["x", {"attributes": {"a\0b": "v"}}], "NUL"), (["x", {"attributes": {"k": "v" * 1025}}], "value"),
    (["x", {"data": bytes(10_000_000)}], "10000000")], ids=lambda value: value if isinstance(value, str) else "")
def test_an_invalid_batch_publishes_nothing(bench, messages, complaint):
    s = bench.subscription()
    with pytest.raises(RpcError) as error:
        s.publish(*messages)
    assert error.value.code == "INVALID_ARGUMENT" and complaint in error.value.message
    assert s.pull() == []


def test_a_missing_topic_is_not_created(bench):
    with pytest.raises(RpcError, match="NOT_FOUND"):
        bench.rpc.call("Publish", topic="projects/shop/topics/missing", messages=[{"data": b"x"}])


def test_one_full_subscription_refuses_the_batch_for_all(bench):
    topic = bench.topic()
    roomy, full = topic.subscribe(), topic.subscribe()
    full.configure(max_messages=1)
    with pytest.raises(RpcError) as error:
        topic.publish("a", "b")
    assert error.value.code == "RESOURCE_EXHAUSTED" and full.id in error.value.message
    assert roomy.pull() == full.pull() == []


def test_the_largest_message_is_delivered_alone(bench):
    s = bench.subscription()
    s.publish({"data": b"x" * 10_000_000})
    s.publish("next")
    assert [len(r["message"]["data"]) for r in s.pull()] == [10_000_000]
    assert texts(s.pull()) == ["next"]


def test_a_message_is_identical_after_export_import_restart_and_redrive(bench, start):
    s = bench.topic().subscribe(enable_message_ordering=True)
    sibling = s.topic.subscribe()
    sibling.publish(LARGEST, {"attributes": {"Nixie.MessageId": "m", "goog": "", "AWS.DataTypes": "x"}})
    original = sibling.pull()
    assert content(original[0]) == LARGEST
    for r in original:
        sibling.queue.act(r["ack_id"].split("-")[0], "fail", permanent=True)
    exported = bench.cli("export", sibling.queue_name)

    sibling.bench = sibling.topic.bench = other = Bench(start())
    other.rpc.call("CreateTopic", name=sibling.topic.name)
    sibling.create()
    other.cli("import", "-", "--yes", stdin=exported)
    other.restart()
    for letter in sibling.queue.letters():
        sibling.queue.replay(letter)
    assert sorted((r["message"] for r in sibling.pull()), key=lambda m: int(m["message_id"])) == [r["message"] for r in original]
    other.close()


def test_headers_of_other_types_arrive_as_text(bench):
    s = bench.subscription()
    s.queue.enqueue("x", key_base64="/w==", properties={"content_type": "text/plain"},
                    headers={"n": 7, "flag": True, "null": None, "list": [1, "a"], "bytes": {"base64": "AP8="}})
    assert content(s.pull()[0]) == {"data": b"x", "ordering_key": "/w==", "attributes": {
        "n": "7", "flag": "true", "list": '[1,"a"]', "bytes": "AP8=", "Nixie.ContentType": "text/plain"}}


def test_a_mask_hides_attributes_from_people_only(bench):
    s = bench.subscription()
    s.configure(mask=["header.card"])
    s.publish("x", attributes={"card": "4111"})
    assert s.queue.all()[0]["headers"] == {"card": "[masked]"}
    assert s.pull()[0]["message"]["attributes"] == {"card": "4111"}


def test_rest_publishes_pulls_and_acknowledges(bench):
    s = bench.subscription()
    message = {"data": base64.b64encode(b"\xff").decode(), "attributes": {"a": "b"}, "orderingKey": "k"}
    status, published = bench.rpc.rest("POST", s.topic.name + ":publish", {"messages": [message]})
    assert status == 200
    [received] = bench.rpc.rest("POST", s.name + ":pull", {"maxMessages": 5})[1]["receivedMessages"]
    assert received["message"].pop("publishTime").endswith("Z")
    assert received["message"] == message | {"messageId": published["messageIds"][0]}
    assert bench.rpc.rest("POST", s.name + ":acknowledge", {"ackIds": [received["ackId"]]}) == (200, {})
    assert bench.rpc.rest("POST", s.name + ":pull", {"maxMessages": 5, "returnImmediately": True}) == (200, {})
    assert s.queue.counts()["succeeded"] == 1


def test_a_full_disk_refuses_publishing_and_can_be_emptied(start):
    bench = Bench(start("--segment-bytes", "1M", "--data-max-bytes", "12M", "--payload-max", "100000"))
    s = bench.subscription()
    accepted = []
    with pytest.raises(RpcError, match="RESOURCE_EXHAUSTED"):
        for _ in range(200):
            accepted += s.publish("x" * 90_000)
    bench.restart()
    stream = s.stream(max_outstanding_messages=10)
    received = []
    while len(received) < len(accepted):
        batch = stream.take(min(10, len(accepted) - len(received)))
        s.extend(30, *batch)
        s.ack(*batch)
        received += [r["message"]["message_id"] for r in batch]
    assert received == accepted and s.queue.counts()["processing"] == 0
    bench.close()


def test_a_request_with_too_many_copies_is_stored_in_parts(start):
    bench = Bench(start("--segment-bytes", "1M", "--payload-max", "100000"))
    topic = bench.topic()
    subscriptions = [topic.subscribe(enable_message_ordering=True) for _ in range(5)]
    sent = [f"{i:01000}" for i in range(999)]
    ids = topic.publish(*sent, ordering_key="k")
    bench.restart()
    for s in subscriptions:
        received = s.pull()
        assert texts(received) == sent and [r["message"]["message_id"] for r in received] == ids
    subscriptions[0].configure(max_messages=1500)
    with pytest.raises(RpcError, match="RESOURCE_EXHAUSTED.*Only some"):
        topic.publish(*sent)
    [stored] = {s.queue.counts()["pending"] for s in subscriptions}
    assert 0 < stored <= 501
    bench.close()
