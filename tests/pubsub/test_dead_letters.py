"""Dead-letter topics."""
import json

import pytest

from lib.client import at
from lib.observe import eventually
from pubsub.data_plane import Bench, texts

SOURCE = "CloudPubSubDeadLetterSource"


def policy(topic, attempts=5):
    return {"dead_letter_policy": {"dead_letter_topic": topic.name, "max_delivery_attempts": attempts}}


def exhaust(s, attempts=5):
    """Returns the message."""
    for attempt in range(1, attempts + 1):
        [received] = s.pull()
        assert received["delivery_attempt"] == attempt
        s.nack(received)
    assert s.pull() == []
    return received["message"]


def test_every_subscription_of_the_dead_letter_topic_gets_the_letter(start):
    bench = Bench(start())
    dead = bench.topic(project="operations")
    readers = [dead.subscribe(**policy(bench.topic())), dead.subscribe()]
    s = bench.subscription(**policy(dead))
    s.publish("poison", attributes={"a": "b", SOURCE + "Subscription": "forged"}, ordering_key="k")
    bench.advance(7)
    original = exhaust(s)
    bench.restart()
    [first], [second] = (reader.pull() for reader in readers)
    letter = first["message"]
    assert letter == second["message"] and first["delivery_attempt"] == 1
    assert (letter["data"], letter["ordering_key"], letter["publish_time"]) == (b"poison", "k", original["publish_time"] + 7)
    assert letter["attributes"] == {
        "a": "b", SOURCE + "DeliveryCount": "5", SOURCE + "Subscription": s.id, SOURCE + "SubscriptionProject": "shop",
        SOURCE + "TopicPublishTime": at(0).replace(" ", "T") + ".000+00:00"}
    readers[0].nack(first)
    assert [r["message"] for r in readers[0].pull()] == [letter]
    bench.close()


def test_a_redrive_reaches_only_the_subscription_that_failed(bench):
    dead, topic = bench.topic(), bench.topic()
    reader, failing, healthy = dead.subscribe(), topic.subscribe(**policy(dead)), topic.subscribe()
    topic.publish("x", attributes={"a": "b"})
    healthy.ack(*healthy.pull())
    original = exhaust(failing)
    [letter] = failing.queue.letters()
    failing.queue.replay(letter)
    assert healthy.pull() == reader.pull() == []
    assert exhaust(failing) == original
    assert texts(reader.pull()) == ["x"]


def test_each_failure_of_a_message_has_its_own_id(bench):
    dead, topic = bench.topic(), bench.topic()
    reader, failing = dead.subscribe(), [topic.subscribe(**policy(dead)) for _ in range(2)]
    ids = topic.publish("x")
    for s in failing:
        exhaust(s)
    ids += [r["message"]["message_id"] for r in reader.pull()]
    assert len(set(ids)) == 3 and all(int(i) < 2**63 for i in ids)


def test_a_letter_without_a_reader_stays_with_its_attached_error(bench):
    s = bench.subscription(**policy(bench.topic(), attempts=1))
    s.publish("x")
    [received] = s.pull()
    report = {"receipt": received["ack_id"], "error_class": "KeyError", "error": "no customer"}
    assert bench.api.post(s.queue.path + "/errors", report).status == 204
    s.nack(received)
    [group] = s.queue.groups()
    assert "KeyError" in group["title"] and [letter["payload"] for letter in s.queue.letters()] == ["x"]


def test_a_message_past_its_retention_is_not_forwarded(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription(message_retention_duration=600, **policy(dead))
    s.publish("x")
    bench.advance(601)
    assert reader.pull() == s.pull() == []
    assert len(s.queue.letters("reason:expired")) == 1


def test_the_subscriptions_own_topic_can_be_its_dead_letter_topic(bench):
    topic = bench.topic()
    s = topic.subscribe(**policy(topic))
    topic.publish("x")
    other = topic.subscribe()
    exhaust(s)
    assert texts(other.pull()) == ["x"]


def test_a_message_that_crashes_its_worker_does_not_take_others_along(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription(**policy(dead, attempts=2))
    s.publish("poison", "innocent")
    stream = s.stream()
    stream.take(2)
    bench.advance(10)
    assert texts(stream.settled()) == ["poison"]
    bench.advance(10)
    assert texts(stream.settled()) == ["innocent"]
    [letter] = reader.pull()
    assert (letter["message"]["data"], letter["message"]["attributes"][SOURCE + "DeliveryCount"]) == (b"poison", "2")


def test_a_new_policy_and_retention_apply_to_the_backlog(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription()
    s.publish(*["x"] * 1000)
    s.publish("expires")
    bench.rpc.call("UpdateSubscription", subscription={"name": s.name, "message_retention_duration": 600, **policy(dead, attempts=1)},
                   update_mask=["dead_letter_policy", "message_retention_duration"])
    s.nack(*s.pull())
    assert len(reader.pull()) == 1000
    bench.advance(600)
    assert s.pull() == []


def test_any_queue_can_have_a_dead_letter_topic(bench):
    reader, queue = bench.subscription(), bench.api.queue("plain")
    for invalid in ({"dead_letter_topic": ""}, {"dead_letter_topic": 1}, {"dead_letter_topic": "t" * 256}, {"rewind": "yes"}):
        queue.put(expect=422, **invalid)
    queue.put(dead_letter_topic="//shop/" + reader.topic.name.rpartition("/")[2])
    queue.enqueue("x")
    queue.fail(queue.claim(), permanent=True)
    attributes = reader.pull()[0]["message"]["attributes"]
    assert [attributes[SOURCE + name] for name in ("Subscription", "SubscriptionProject", "DeliveryCount")] == ["plain", "default", "1"]


REMOVALS = ["DeleteSubscription", "DetachSubscription"]


@pytest.mark.parametrize("ordered", [False, True])
@pytest.mark.parametrize("method", REMOVALS)
def test_removing_a_reader_keeps_its_letters(start, method, ordered):
    bench = Bench(start())
    dead = bench.topic()
    readers = [dead.subscribe(enable_message_ordering=ordered) for _ in range(2)]
    s = bench.subscription(**policy(dead, attempts=1))
    dead.publish("not a dead letter")
    for _ in range(3):  # more than one step
        s.publish(*["x"] * 700, ordering_key="k")
        s.nack(*s.pull())
    [group] = s.queue.groups()
    for reader in readers:
        held = reader.pull(5)
        reader.nack(held[-1])
        bench.rpc.call(method, name=reader.name)
    bench.restart()
    assert [(g["key"], g["count"]) for g in s.queue.groups()] == [(group["key"], 2100)]
    counts = [reader.queue.counts() for reader in readers]  # the second keeps those that the first one's consumer held
    assert [sum(c[state] for c in counts) for state in ("dead", "pending", "processing")] == [2100, 0, 0]
    for owner in (s, readers[0]):
        owner.queue.replay(owner.queue.letters()[0])
        [received] = s.pull()
        assert (received["message"]["data"], received["message"]["attributes"]) == (b"x", {})
    bench.api.check_conservation()
    bench.close()


def test_kept_letters_outlast_both_subscriptions(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription(**policy(dead, attempts=1))
    s.publish("x")
    exhaust(s, 1)
    for subscription in (s, reader):
        bench.rpc.call("DeleteSubscription", name=subscription.name)
    reader.create()
    s.create()
    assert reader.pull() == []
    [letter] = s.queue.letters()
    s.queue.replay(letter)
    assert texts(s.pull()) == ["x"]


@pytest.mark.parametrize("method", REMOVALS)
def test_removing_a_subscription_keeps_its_expired_messages(bench, method):
    s = bench.subscription(message_retention_duration=600)
    s.publish("x")
    bench.advance(601)
    assert s.pull() == []
    bench.rpc.call(method, name=s.name)
    assert [letter["payload"] for letter in s.queue.letters()] == ["x"]


def test_a_kept_letter_can_be_discarded_restored_and_redriven(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription(**policy(dead, attempts=1))
    s.publish("x", "y")
    s.nack(*s.pull())
    bench.rpc.call("DeleteSubscription", name=reader.name)
    letter = s.queue.letters()[0]
    s.queue.discard(letter)
    s.queue.undiscard(letter)
    bench.advance(1)
    assert len(s.queue.letters()) == 2
    bench.cli("redrive", reader.queue_name, "--all", "--yes", "--no-wait")
    assert sorted(texts(s.stream().take(2))) == ["x", "y"]


def fan_out(bench, readers=3, **settings):
    """Returns a subscription with one dead letter, and the readers of its dead-letter topic."""
    dead = bench.topic()
    subscriptions = [dead.subscribe(**settings) for _ in range(readers)]
    s = bench.subscription(**policy(dead))
    s.publish("x")
    exhaust(s)
    return s, subscriptions


def test_a_failure_is_one_letter_until_its_last_copy_is_acknowledged(start):
    bench = Bench(start())
    s, readers = fan_out(bench)
    [group] = s.queue.groups()
    for reader in readers:
        [letter] = bench.api.get("/dead").json["letters"]
        assert (letter["queue"], letter["source_queue"], letter["deliveries"]) == (reader.queue_name, s.queue_name, 5)
        assert [(g["key"], g["count"]) for g in bench.api.get("/groups").json["groups"]] == [(group["key"], 1)]
        reader.ack(*reader.pull())
        bench.restart()
    assert s.queue.letters() == []
    bench.close()


@pytest.mark.parametrize("command", ["redrive --all --no-wait --yes", "discard --all --why test --yes", "purge --reason test --confirm {}"])
def test_a_letter_is_resolved_once_and_its_copies_stay_readable(bench, command):
    s, (notify, keep, review) = fan_out(bench)
    [received] = notify.pull()
    notify.ack(received)
    verb, *options = command.format(s.queue_name).split()
    bench.cli(verb, s.queue_name, *options)
    if verb == "redrive":
        assert texts(s.stream().take(1)) == ["x"]
    assert s.queue.letters() == keep.queue.letters() == review.queue.letters() == []
    assert [r["message"] for r in review.pull()] == [received["message"]]
    bench.api.check_conservation()


def test_a_copy_that_fails_is_its_readers_own_letter(bench):
    s, (notify, keep) = fan_out(bench, 2, **policy(bench.topic(), attempts=1))
    exhaust(notify, 1)
    assert [letter["queue"] for letter in s.queue.letters()] == [keep.queue_name]
    notify.queue.replay(*notify.queue.letters())
    assert (texts(notify.pull()), s.pull()) == (["x"], [])


def test_an_available_copy_is_the_letter_before_a_held_one(bench):
    s, (notify, slow, keep) = fan_out(bench)
    [held] = slow.pull()
    notify.ack(*notify.pull())
    assert [letter["queue"] for letter in s.queue.letters()] == [keep.queue_name]
    s.queue.replay(*s.queue.letters())
    slow.nack(held)
    assert (texts(s.pull()), s.queue.letters()) == (["x"], [])


def test_a_returned_copy_does_not_displace_the_one_that_a_job_selected(start):
    bench = Bench(start())
    s, (slow, keep) = fan_out(bench, 2)
    s.publish("y")
    exhaust(s)
    held = slow.pull()
    bench.api.post("/redrives", {"queue": s.queue_name, "all": True, "rate": 0.01})
    assert texts(s.stream().take(1)) == ["x"]
    slow.nack(*held)
    bench.restart()
    assert [letter["queue"] for letter in s.queue.letters()] == [keep.queue_name]
    bench.advance(200)
    eventually(lambda: s.queue.letters() == [])
    assert s.queue.counts()["pending"] + s.queue.counts()["processing"] == 2
    bench.close()


def test_a_letter_that_a_job_cannot_patch_keeps_its_copies(bench):
    s, (notify, keep) = fan_out(bench, 2)
    patch = [{"op": "remove", "path": "payload.missing"}]
    job = bench.api.post("/redrives", {"queue": s.queue_name, "all": True, "patch": patch}).json["id"]
    eventually(lambda: bench.api.get(f"/redrives/{job}").json["state"] == "done")
    notify.ack(*notify.pull())
    assert [letter["queue"] for letter in s.queue.letters()] == [keep.queue_name]


@pytest.mark.parametrize("is_resolved", [False, True])
def test_a_redrive_of_the_last_queue_sends_a_failure_to_its_source_once(bench, is_resolved):
    last = bench.topic()
    final = last.subscribe()
    s, (first, second) = fan_out(bench, 2, **policy(last, attempts=1))
    if is_resolved:
        s.queue.replay(*s.queue.letters())
    else:
        exhaust(second, 1)
    exhaust(second if is_resolved else first, 1)
    for letter in final.queue.letters():
        final.queue.replay(letter)
    assert [texts(x.pull()) for x in (s, first, second)] == [["x"], [], ["x"]]


def test_a_key_stays_parked_while_a_copy_is_left(bench):
    dead = bench.topic()
    readers, queue = [dead.subscribe() for _ in range(3)], bench.api.queue("parking")
    queue.put(order="park", dead_letter_topic="//shop/" + dead.name.rpartition("/")[2])
    for payload in "ab":
        queue.enqueue(payload, key="k")
    queue.fail(queue.claim(), permanent=True)
    readers[0].ack(*readers[0].pull())
    assert queue.counts()["parked"] == 1
    queue.replay(*queue.letters())
    for payload in "ab":
        message = queue.claim()
        assert message["payload"] == payload
        queue.succeed(message)


def test_filters_see_the_attributes_that_subscribers_receive(bench):
    dead = bench.topic()
    everything, s = dead.subscribe(), bench.subscription(**policy(dead))
    expected = {"DeliveryCount": "5", "Subscription": s.id, "SubscriptionProject": "shop"}
    matching = [dead.subscribe(filter=f'attributes.{SOURCE}{name} = "{value}"') for name, value in expected.items()]
    matching.append(dead.subscribe(filter=f"attributes:{SOURCE}TopicPublishTime"))
    other = dead.subscribe(filter=f'attributes.{SOURCE}DeliveryCount = "4"')
    s.publish("x")
    exhaust(s)
    [received] = everything.pull()
    assert [[r["message"] for r in reader.pull()] for reader in matching] == [[received["message"]]] * 4
    assert other.pull() == []


def test_the_attributes_describe_the_last_death_of_a_chain(bench):
    first, second = bench.topic(), bench.topic()
    middle, s = first.subscribe(**policy(second, attempts=2)), bench.subscription(**policy(first))
    last = second.subscribe(filter=f'attributes.{SOURCE}Subscription = "{middle.id}"')
    s.publish("x")
    exhaust(s)
    exhaust(middle, 2)
    assert len(s.queue.letters()) == 1
    attributes = last.pull()[0]["message"]["attributes"]
    assert (attributes[SOURCE + "Subscription"], attributes[SOURCE + "DeliveryCount"]) == (middle.id, "2")


def test_show_finds_the_id_that_a_subscriber_logs(bench):
    s, [reader] = fan_out(bench, 1)
    [letter] = s.queue.letters()
    [received] = reader.pull()
    shown = bench.cli("show", received["message"]["message_id"], "--json")
    assert json.loads(shown)["message"]["id"] == letter["id"]


def test_a_seek_restores_a_letter_as_it_was_delivered(bench):
    dead = bench.topic()
    reader, s = dead.subscribe(retain_acked_messages=True), bench.subscription(**policy(dead))
    s.publish("x")
    bench.advance(10)
    exhaust(s)
    [received] = reader.pull()
    reader.ack(received)
    died_at = received["message"]["publish_time"]
    bench.rpc.call("Seek", subscription=reader.name, time=died_at - 5)
    [restored] = reader.pull()
    assert restored["message"] == received["message"] and s.queue.letters() == []
    reader.nack(restored)
    bench.rpc.call("Seek", subscription=reader.name, time=died_at + 5)
    assert reader.pull() == []


def test_deliveries_behind_a_failing_message_count_as_attempts(bench):
    dead = bench.topic()
    dead.subscribe()
    s = bench.subscription(enable_message_ordering=True, **policy(dead))
    s.publish("a", "b", "c", ordering_key="k")
    while received := s.pull():
        s.nack(*received)
    assert sorted(letter["deliveries"] for letter in s.queue.letters()) == [5, 5, 5]
    header, *rows = (line.split() for line in bench.cli("dead", s.queue_name, "-o", "table").splitlines())
    assert [row[row.index("max_retries") + 1] for row in rows] == ["5"] * 3 and "ATTEMPTS" in header


def test_reading_an_old_letter_makes_its_subscription_neither_work_nor_late(start):
    bench = Bench(start("--default.objectives.finish_seconds", "1h"))
    dead = bench.topic()
    reader, s = dead.subscribe(), bench.subscription(**policy(dead))
    s.publish("poison")
    exhaust(s)
    bench.restart()
    bench.advance(4 * 3600)
    assert texts(reader.pull()) == ["poison"]
    bench.advance(2)
    info = reader.queue.info()
    assert (info["role"], info["health"]["state"]) == ("dead_letters", "healthy")
    bench.close()
