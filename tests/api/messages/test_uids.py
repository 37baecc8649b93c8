"""A producer finds, awaits and cancels its message by the uid that it chose."""
import select

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import T0, Client, at
from lib.raw import Raw, request


def with_dlq(queue):
    dlq = queue.client.queue(queue.name + ".dlq")
    dlq.put()
    queue.put(dead_target={"queue": dlq.name})
    return dlq


def state(queue, uid, **more):
    m = queue.by_uid(uid, **more)
    return m["id"], m["status"], m["outcome"]


# -- the address ------------------------------------------------------------------------------------------------------------


def test_the_member_is_the_header(queue):
    first, second = queue.enqueue(uid="a", headers={"h": 1}), queue.enqueue(headers={"nixie-uid": "b"})
    assert first["headers"] == {"h": 1, "nixie-uid": "a"} and queue.enqueue(uid="c", headers={})["headers"] == {"nixie-uid": "c"}
    assert queue.by_uid("a") == {**queue.read(first), "uid": "a", "outcome": None}
    assert queue.by_uid("b")["id"] == second["id"]


@pytest.mark.parametrize("uid", ["x" * 128, "é" * 64, "a/b?c#d%2F", ".", "..", " ", 'quote"\\', "17", "line\nbreak"])
def test_any_text_is_a_uid(queue, uid):
    sent = queue.enqueue(uid=uid)
    assert (queue.by_uid(uid)["id"], queue.cancel_uid(uid)["id"]) == (sent["id"], sent["id"])


@pytest.mark.parametrize("fields, code", [({"uid": "x" * 129}, "too_long"), ({"uid": ""}, "out_of_range"), ({"uid": 17}, "wrong_type"),
                                          ({"uid": "a", "headers": {"nixie-uid": "a"}}, "conflict")])
def test_an_invalid_member_is_refused(queue, fields, code):
    assert queue.client.post(queue.path + "/messages", {"payload": "x", **fields}).error() == ("uid", code)


def test_a_header_that_is_no_uid_stays_an_ordinary_header(queue):
    for headers in {"nixie-uid": 17}, {"nixie-uid": "x" * 129}, {"nested": {"nixie-uid": "17"}}:
        assert queue.enqueue(headers=headers)["headers"] == headers
    queue.by_uid("17", expect=404)
    queue.by_uid("x" * 129, expect=422)


def test_an_unknown_uid_is_not_pending(queue):
    assert queue.by_uid("a", expect=404)["title"] == "no such queue"
    queue.enqueue(uid="other")
    queue.client.queue(queue.name + ".neighbor").enqueue(uid="a")
    assert queue.by_uid("a", expect=404, wait=60)["title"] == queue.cancel_uid("a", expect=404)["title"] == "no such message"


def test_it_names_the_newest_stored_message_and_does_not_deduplicate(queue):
    queue.put(retention={"succeeded_seconds": 60})
    older, newer = queue.enqueue(uid="a", delay_seconds=3600), queue.enqueue(uid="a")
    assert older["id"] != newer["id"] == queue.by_uid("a")["id"]
    queue.succeed(queue.claim())
    assert state(queue, "a") == (newer["id"], "succeeded", "succeeded")
    assert state(queue, "a", now=at(61)) == (older["id"], "pending", None)


def test_a_new_queue_of_the_same_name_has_no_uids(queue):
    queue.enqueue(uid="a")
    queue.delete(discard=True)
    queue.put()
    queue.by_uid("a", expect=404)


def test_each_subscription_has_its_own_copy(queue):
    client, topic = queue.client, f"/topics/{queue.name}"
    queues = [queue, client.queue(queue.name + ".second")]
    client.put(topic, {})
    for subscriber in queues:
        assert client.put(f"{topic}/subscriptions/{subscriber.name}", {}).status == 201
    assert client.post(f"{topic}/messages", {"payload": "x", "uid": "a"}).status == 201
    queue.cancel_uid("a")
    assert [subscriber.by_uid("a")["outcome"] for subscriber in queues] == ["discarded", None]


# -- its life ---------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_dlq", [False, True])
def test_through_a_retry_death_and_redrive_whatever_the_masks(queue, has_dlq):
    storage = with_dlq(queue) if has_dlq else queue
    mid = queue.enqueue(uid="a")["id"]
    assert queue.client.patch(queue.path, {"mask": ["payload", "header.*"]}).status == 200
    held = queue.claim()
    assert state(queue, "a") == (mid, "processing", None)
    queue.fail(held, retry_after_seconds=0)
    assert state(queue, "a") == (mid, "pending", None)
    queue.fail(queue.claim(), permanent=True, error="boom")
    dead = queue.by_uid("a")
    assert (dead["id"], dead["queue"], dead["outcome"], dead["last_error"]) == (mid, storage.name, "dead", "boom")
    assert (dead["payload"], dead["headers"]) == ("[masked]", {"nixie-uid": "[masked]"})
    assert storage.by_uid("a")["id"] == mid
    assert queue.client.post("/redrives", {"queue": queue.name, "all": True}).status == 202
    held = queue.claim(now=at(5))
    assert state(queue, "a", now=at(5)) == (mid, "processing", None)
    queue.succeed(held, now=at(5))
    assert state(queue, "a", now=at(5)) == (mid, "succeeded", "succeeded")


@pytest.mark.parametrize("has_dlq", [False, True])
def test_it_follows_an_edit(queue, has_dlq):
    storage = with_dlq(queue) if has_dlq else queue
    queue.enqueue(uid="a")
    copy = storage.edit(queue.fail(queue.claim(), permanent=True), payload="fixed")
    assert state(queue, "a") == (copy["id"], "pending", None)


def test_a_letter_that_a_dlq_consumer_acknowledges_is_no_success(queue):
    dlq = with_dlq(queue)
    queue.enqueue(uid="a")
    queue.fail(queue.claim(), permanent=True)
    assert "is dead" in queue.cancel_uid("a", expect=409)["detail"]
    dlq.succeed(dlq.claim(), result="logged")
    assert queue.by_uid("a")["outcome"] == "dead" and "result" not in queue.by_uid("a")


def test_a_forwarded_message_has_not_succeeded(queue):
    middle, last = (queue.client.queue(f"{queue.name}.{name}") for name in ("middle", "last"))
    last.put()
    middle.put(forward_to=last.name)
    queue.put(forward_to=middle.name)
    queue.batch([{"payload": "x", "uid": uid} for uid in "ab"])
    held = last.claim()
    assert state(queue, "a") == (held["id"], "processing", None)
    last.succeed(held, result="done")
    assert (queue.by_uid("a")["result"], queue.cancel_uid("b")["queue"], last.claim()) == ("done", last.name, None)


@pytest.mark.parametrize("subscription_count", [0, 1, 2])
def test_a_queue_that_forwards_to_a_topic_reports_no_outcome(queue, subscription_count):
    client, topic = queue.client, queue.name + ".topic"
    subscribers = [client.queue(f"{queue.name}.{n}") for n in range(subscription_count)]
    client.put(f"/topics/{topic}", {})
    for subscriber in subscribers:
        assert client.put(f"/topics/{topic}/subscriptions/{subscriber.name}", {}).status == 201
    queue.put(forward_to=topic)
    queue.enqueue(uid="a")
    assert "does not know its outcome" in queue.cancel_uid("a", expect=404)["detail"]
    for subscriber in reversed(subscribers):
        subscriber.succeed(subscriber.claim())
        assert subscriber.by_uid("a")["outcome"] == "succeeded"
    assert "does not know its outcome" in queue.by_uid("a", expect=404, wait=60)["detail"]


@pytest.mark.parametrize("is_acknowledged_first", [False, True])
def test_a_retry_that_a_consumer_sends_through_a_delay_queue_takes_over(queue, is_acknowledged_first):
    delay = queue.client.queue(queue.name + ".delay")
    queue.enqueue(uid="a")
    delay.put(ttl_seconds=30, dead_target={"queue": queue.name})
    original = queue.claim()
    if is_acknowledged_first:
        queue.succeed(original)
    retry = delay.enqueue(uid="a")
    if not is_acknowledged_first:
        queue.succeed(original)
    assert state(queue, "a") == (retry["id"], "pending", None)
    assert queue.claim(now=at(31))["id"] == retry["id"]
    assert state(queue, "a", now=at(31)) == (retry["id"], "processing", None)


def test_the_original_of_a_purged_retry_is_no_success(queue):
    queue.enqueue(uid="a")
    original = queue.claim()
    queue.enqueue(uid="a")
    queue.succeed(original)
    queue.fail(queue.claim(), permanent=True)
    assert queue.client.post(queue.path + "/purge", {"confirm": queue.name}).status == 202
    queue.by_uid("a", now=at(5), expect=404)
    assert queue.read(original, now=at(5)).keys().isdisjoint({"result", "result_omitted"})


def test_a_copy_for_the_next_step_or_from_a_dlq_consumer_is_no_retry(queue):
    dlq, next_step = with_dlq(queue), queue.client.queue(queue.name + ".next")
    queue.enqueue(uid="step")
    original = queue.claim()
    next_step.enqueue(uid="step", ttl_seconds=30)
    queue.succeed(original)
    assert state(queue, "step") == (original["id"], "succeeded", "succeeded")

    queue.enqueue(uid="resent")
    queue.fail(queue.claim(), permanent=True)
    dlq.claim()
    copy = queue.enqueue(uid="resent", ttl_seconds=30)
    queue.fail(queue.claim(), permanent=True)
    assert state(queue, "resent") == (copy["id"], "pending", "dead")


def test_cancel(queue):
    running, waiting = (queue.enqueue(uid=uid)["id"] for uid in ("running", "waiting"))
    assert queue.claim()["id"] == running
    assert "only a waiting message" in queue.cancel_uid("running", expect=409)["detail"]
    reply = queue.client.delete(f"{queue.path}/uids/waiting?why=duplicate&reason=sent+twice")
    assert (reply.json["id"], reply.json["discarded"]["reason"]) == (waiting, "duplicate")
    assert state(queue, "waiting") == (waiting, "discarded", "discarded") and queue.claim() is None
    assert [entry["reason"] for entry in queue.client.audit(queue=queue.name, action="cancel")] == ["sent twice"]
    queue.cancel_uid("waiting", expect=409)


def test_cancel_discards_every_waiting_message_with_the_uid(queue):
    first, other, second, newest = (queue.enqueue(uid=uid) for uid in "abaa")
    assert queue.cancel_uid("a")["id"] == newest["id"]
    assert [queue.read(m)["status"] for m in (first, other, second, newest)] == ["discarded", "pending", "discarded", "discarded"]
    assert len(queue.client.audit(queue=queue.name, action="cancel")) == 3


@pytest.mark.parametrize("outcome", ["succeeded", "dead", "discarded"])
def test_cancel_reaches_a_waiting_message_behind_a_finished_one(queue, outcome):
    older, newer = queue.enqueue(uid="a", delay_seconds=3600), queue.enqueue(uid="a")
    if outcome == "discarded":
        assert queue.client.delete(f"{queue.path}/messages/{newer['id']}").status == 200
    else:
        ENDINGS[outcome](queue)
    assert queue.cancel_uid("a")["id"] == older["id"]
    assert (queue.read(older)["status"], queue.read(newer)["status"]) == ("discarded", outcome)


def test_cancel_changes_nothing_while_a_message_with_the_uid_is_in_flight(queue):
    older, running, newer = (queue.enqueue(uid="a", delay_seconds=delay) for delay in (60, 0, 60))
    queue.claim()
    assert f"message {running['id']} is processing" in queue.cancel_uid("a", expect=409)["detail"]
    assert queue.read(older)["status"] == queue.read(newer)["status"] == "pending"


def test_cancel_refuses_more_than_a_hundred_messages_but_does_not_count_finished_ones(queue):
    for _ in range(2):
        queue.batch([{"payload": "x", "uid": "a"}] * 100)
        queue.cancel_uid("a")
        assert queue.claim() is None
    queue.batch([{"payload": "x", "uid": "a"}] * 101)
    assert "too many messages" in queue.cancel_uid("a", expect=409)["detail"]
    assert len(queue.client.audit(queue=queue.name, action="cancel", limit=1000)) == 200


# -- waiting ----------------------------------------------------------------------------------------------------------------


def waiting_for(queue, uid):
    """A connection with a waiting request. A request pipelined before it shows that the server has read it."""
    raw = Raw(queue.client.server, timeout=30).send(request("GET", "/healthz") + request("GET", f"{queue.path}/uids/{uid}?wait=60"))
    raw.reply()
    queue.info()
    return raw


def is_silent(raw):
    return raw.pending == b"" and not select.select([raw.s], [], [], 0)[0]


ENDINGS = {
    "succeeded": lambda queue: queue.succeed(queue.claim(), result="done"),
    "dead": lambda queue: queue.fail(queue.claim(), permanent=True),
    "discarded": lambda queue: queue.cancel_uid("a"),
}


@pytest.mark.parametrize("has_dlq", [False, True])
@pytest.mark.parametrize("outcome", ENDINGS)
def test_a_wait_outlasts_a_retry_and_ends_with_the_outcome(live_queue, outcome, has_dlq):
    if has_dlq:
        with_dlq(live_queue)
    live_queue.enqueue(uid="a")
    with waiting_for(live_queue, "a") as first, waiting_for(live_queue, "a") as second:
        live_queue.fail(live_queue.claim(), retry_after_seconds=0)
        live_queue.info()
        assert is_silent(first)
        ENDINGS[outcome](live_queue)
        assert first.reply().json == second.reply().json == live_queue.by_uid("a", wait=60)
    assert live_queue.by_uid("a")["outcome"] == outcome


def test_a_wait_ends_without_an_outcome(live_queue):
    live_queue.enqueue(uid="a")
    assert live_queue.by_uid("a", wait=1)["outcome"] is None
    live_queue.by_uid("a", wait=61, expect=422)


def test_a_wait_ends_when_the_message_is_removed(live_queue):
    live_queue.enqueue(uid="a")
    with waiting_for(live_queue, "a") as connection:
        live_queue.delete(discard=True)
        assert connection.reply().status == 404


def test_a_wait_sees_a_success_that_is_not_retained(live_queue):
    live_queue.put(retention={"succeeded_seconds": 0})
    live_queue.enqueue(uid="a")
    with waiting_for(live_queue, "a") as connection:
        live_queue.succeed(live_queue.claim(), result="done")
        assert connection.reply().json["result"] == "done"


def test_a_wait_does_not_delay_a_shutdown_and_may_be_abandoned(start):
    server = start(test_clock=False)
    queue = Client(server).queue("q")
    queue.enqueue(uid="a")
    with waiting_for(queue, "a"):
        pass
    queue.claim()
    with waiting_for(queue, "a") as connection:
        server.stop()
        assert connection.reply().json["outcome"] is None


# -- access -----------------------------------------------------------------------------------------------------------------


@pytest.fixture
def admin(start):
    return Client(start("--token", SERVER_TOKEN), now=T0, token=SERVER_TOKEN)


def test_track_is_limited_to_its_queues_and_follows_its_messages(admin):
    own, foreign = admin.queue("own"), admin.queue("foreign")
    with_dlq(own)
    tracker = grant(admin, "track", queues=["own"])
    for queue in own, foreign:
        queue.enqueue(uid="dead")
        queue.fail(queue.claim(), permanent=True)
        queue.enqueue(uid="waiting")
    assert tracker.queue("own").by_uid("dead")["queue"] == "own.dlq"
    assert tracker.queue("own").cancel_uid("waiting")["status"] == "discarded"
    tracker.queue("foreign").by_uid("dead", expect=403)
    tracker.queue("foreign").cancel_uid("waiting", expect=403)
    tracker.queue("own").list(expect=403)


def test_other_roles_reach_only_what_they_reach_by_id(admin):
    own = admin.queue("own")
    admin.queue("foreign").put()
    own.dead(uid="a")
    assert admin.post("/redrives", {"queue": "own", "all": True, "to": "foreign"}).status == 202
    admin.now = at(5)
    assert own.by_uid("a")["queue"] == "foreign"
    operator = grant(admin, "operate", queues=["own"]).queue("own")
    operator.by_uid("a", expect=403)
    operator.cancel_uid("a", expect=403)
    assert grant(admin, "track", queues=["own"]).queue("own").cancel_uid("a")["status"] == "discarded"


def test_cancel_needs_access_to_every_waiting_message(admin):
    own = admin.queue("own")
    admin.queue("foreign").put()
    own.dead(uid="a")
    assert admin.post("/redrives", {"queue": "own", "all": True, "to": "foreign"}).status == 202
    admin.now = at(5)
    newer = own.enqueue(uid="a")
    grant(admin, "operate", queues=["own"]).queue("own").cancel_uid("a", expect=403)
    assert grant(admin, "track", queues=["own"]).queue("own").cancel_uid("a")["id"] == newer["id"]
    assert admin.queue("foreign").claim() is None
