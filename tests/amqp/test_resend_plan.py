"""Replay, edit, redrive and their dry runs share one plan: destination, capacity and refusals."""
import pika
import pytest

from lib.observe import eventually

VERBS = ["replay", "edit", "redrive", "patch"]
PATCH = [{"op": "set", "path": "payload.fixed", "value": True}]


def leads_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def depth(channel, queue):
    return channel.queue_declare(queue, passive=True).method.message_count


def receive(channel, queue):
    eventually(lambda: depth(channel, queue))
    return channel.basic_get(queue)


def reject(channel, queue):
    channel.basic_reject(receive(channel, queue)[0].delivery_tag, requeue=False)
    depth(channel, queue)  # its reply follows the rejection


def make_letter(channel, queue, body="{}"):
    channel.basic_publish("", queue, body)
    reject(channel, queue)


def make_delayed_letter(channel, queue):
    work, delay = f"{queue}.work", f"{queue}.delay"
    channel.queue_declare(work, durable=True, arguments=leads_to(queue))
    channel.queue_declare(delay, durable=True, arguments=leads_to(work))
    channel.basic_publish("", delay, "{}", pika.BasicProperties(expiration="1"))
    reject(channel, work)
    return work, delay


def letter_path(broker, queue):
    [letter] = broker.request("GET", f"/dead?queue={queue}")["letters"]
    return f"/queues/{queue}/messages/{letter['id']}"


def resend(broker, verb, queue, **options):
    if verb in ("edit", "patch"):
        options["patch"] = PATCH
    if verb in ("replay", "edit"):
        return broker.request("POST", f"{letter_path(broker, queue)}/{verb}", options)
    return broker.request("POST", "/redrives", {"queue": queue, "all": True, **options})


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("delay_queue", ["kept", "deleted", "recreated"])
def test_a_delayed_letter_returns_to_the_queue_where_it_failed(broker, channel, queue, verb, delay_queue):
    work, delay = make_delayed_letter(channel, queue)
    if delay_queue != "kept":
        channel.queue_delete(delay)
    if delay_queue == "recreated":
        channel.queue_declare(delay, durable=True, arguments=leads_to(work))
    assert resend(broker, "redrive", queue, dry_run=True)["destinations"] == [work]
    resend(broker, verb, queue)
    method, properties, _ = receive(channel, work)
    assert (method.routing_key, properties.expiration) == (work, None)
    channel.basic_reject(method.delivery_tag, requeue=False)
    eventually(lambda: depth(channel, queue))
    assert resend(broker, "redrive", queue, dry_run=True)["destinations"] == [work]


@pytest.mark.parametrize("verb", ["redrive", "patch"])
def test_a_letter_that_is_sent_to_its_delay_queue_leaves_it_again(broker, channel, queue, verb):
    work, delay = make_delayed_letter(channel, queue)
    path = f"/redrives/{resend(broker, verb, queue, to=delay)['id']}"
    channel.basic_ack(receive(channel, work)[0].delivery_tag)
    eventually(lambda: broker.request("GET", path)["succeeded"] == 1)


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("limit", [{"x-max-length": 3}, {"x-max-length-bytes": 60}])
def test_a_resend_evicts_no_message_at_once_or_later(broker, channel, queue, verb, limit):
    work = f"{queue}.work"
    live = [b"%20d" % n for n in range(4)]
    before = 3 if verb in ("replay", "edit") else 1  # a job waits while the queue is full
    channel.queue_declare(work, durable=True, arguments=limit)
    make_letter(channel, work)
    for body in live[:before]:
        channel.basic_publish("", work, body)
    resend(broker, verb, work)
    eventually(lambda: depth(channel, work) > before)
    for body in live[before:]:
        channel.basic_publish("", work, body)
    bodies = [channel.basic_get(work, auto_ack=True)[2] for _ in range(depth(channel, work))]
    assert len(bodies) == 4 and [b for b in bodies if b in live] == live[1:]  # as without the resend


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("limit", [{"max_messages": 3}, {"max_bytes": 60}])
def test_parked_messages_do_not_block_the_letter_that_they_wait_for(broker, channel, queue, verb, limit):
    broker.request("PATCH", f"/queues/{queue}", {"order": "park", **limit})
    broker.request("POST", f"/queues/{queue}/messages", {"payload": "{}", "key": "k"})
    reject(channel, queue)
    for _ in range(3):
        broker.request("POST", f"/queues/{queue}/messages", {"payload": "x" * 20, "key": "k"})
    resend(broker, verb, queue)
    for first_byte in b"{xxx":
        method, _, body = receive(channel, queue)
        assert body[0] == first_byte
        channel.basic_ack(method.delivery_tag)


@pytest.mark.parametrize("verb", ["replay", "edit", "redrive"])
@pytest.mark.parametrize("policy, arguments", [
    ({"max_messages": 10}, {}), ({"max_bytes": 200}, {}), ({}, {"x-max-length": 10}),
    ({}, {"x-max-length": 10, "x-overflow": "reject-publish"}), ({}, {"x-max-length-bytes": 200, "x-overflow": "reject-publish"})])
def test_resent_messages_leave_half_of_a_limit_to_live_ones(broker, channel, queue, verb, policy, arguments):
    work, body = f"{queue}.work", '{"fixed":true,"n":1}'
    channel.queue_declare(work, durable=True, arguments=arguments)
    broker.request("PATCH", f"/queues/{work}", policy)
    for _ in range(12):
        make_letter(channel, work, body)
    if verb == "redrive":
        path = f"/redrives/{resend(broker, verb, work, sample=0)['id']}"
        eventually(lambda: "no_room" in [warning["code"] for warning in broker.request("GET", path)["warnings"]])
    else:
        paths = [f"/queues/{work}/messages/{letter['id']}/{verb}" for letter in letters(broker, work)]
        options = {"payload": body} if verb == "edit" else {}
        for path in paths[:5]:
            broker.request("POST", path, options)
        with pytest.raises(AssertionError, match=": 429 .*redrive job"):
            broker.request("POST", paths[5], options)
    assert 0 < depth(channel, work) <= 5
    channel.confirm_delivery()
    for _ in range(5):
        channel.basic_publish("", work, body)  # raises if it is refused


@pytest.mark.parametrize("reason", ["homeless", "too_large", "unpatchable"])
def test_a_plan_skips_the_letters_that_its_job_skips(broker, channel, queue, reason):
    good, bad = f"{queue}.good", f"{queue}.bad"
    for name, body in ((good, "{}"), (bad, "no JSON")):
        channel.queue_declare(name, durable=True, arguments=leads_to(queue))
        make_letter(channel, name, body)
    if reason == "homeless":
        channel.queue_delete(bad)
    if reason == "too_large":
        broker.request("PATCH", f"/queues/{bad}", {"max_bytes": 3})
    verb = "patch" if reason == "unpatchable" else "redrive"
    plan = resend(broker, verb, queue, dry_run=True)
    assert (plan["remaining"], plan["skipped_by"].get(reason), plan["destinations"]) == (1, 1, [good])
    path = f"/redrives/{resend(broker, verb, queue, max_count=plan['max_count'])['id']}"
    channel.basic_ack(receive(channel, good)[0].delivery_tag)
    eventually(lambda: broker.request("GET", path)["state"] == "done")
    assert broker.request("GET", path)["skipped_by"] == plan["skipped_by"]


@pytest.mark.parametrize("dry_run", [True, False])
@pytest.mark.parametrize("verb, status", [("replay", 409), ("edit", 409), ("replay", 429), ("edit", 429)])
def test_a_dry_run_is_refused_like_the_run(broker, channel, queue, verb, status, dry_run):
    work = f"{queue}.work"
    channel.queue_declare(work, durable=True, arguments=leads_to(queue))
    make_letter(channel, work)
    broker.request("PATCH", f"/queues/{work}", {"max_messages": 1})
    channel.basic_publish("", work, "live")
    if status == 409:
        channel.queue_delete(work)
    with pytest.raises(AssertionError, match=f": {status} "):
        resend(broker, verb, queue, dry_run=dry_run)


@pytest.mark.parametrize("declared", [{}, {"durable": True, "auto_delete": True}, {"exclusive": True}])
def test_a_restored_temporary_queue_accepts_its_declaration(broker, connect, channel, queue, declared):
    work = f"{queue}.work"
    channel.queue_declare(work, **declared)
    make_letter(channel, work)
    channel.queue_delete(work)
    resend(broker, "replay", work)
    broker.stop()
    broker.start()
    owner = connect().channel()
    assert owner.queue_declare(work, **declared).method.message_count == 1
    with pytest.raises(pika.exceptions.ChannelClosedByBroker) as refusal:
        connect().channel().queue_declare(work, durable=True)
    assert refusal.value.reply_code == (405 if "exclusive" in declared else 406)
    assert receive(owner, work)[2] == b"{}"


def letters(broker, queue):
    return broker.request("GET", f"/dead?queue={queue}")["letters"]


def fan_out(channel, exchange, *queues):
    channel.exchange_declare(exchange, "fanout", durable=True)
    for name in queues:
        channel.queue_bind(name, exchange)


@pytest.mark.parametrize("order", [1, -1])
def test_a_retry_that_returns_through_a_fan_out_leaves_no_letter(broker, channel, queue, order):
    work, other = [f"{queue}.a", f"{queue}.b"][::order]
    delay = f"{queue}.delay"
    for name in sorted([work, other]):
        channel.queue_declare(name, durable=True, arguments=leads_to(delay))
    channel.queue_declare(delay, durable=True, arguments={"x-message-ttl": 1, "x-dead-letter-exchange": f"{queue}.events"})
    fan_out(channel, f"{queue}.events", *sorted([work, other]))
    make_letter(channel, work)
    channel.basic_ack(receive(channel, work)[0].delivery_tag)
    assert depth(channel, other) == 1
    assert letters(broker, work) == letters(broker, other) == []


def test_a_delay_queue_stays_one_after_an_operator_removed_a_message(broker, channel, queue):
    work, delay = f"{queue}.work", f"{queue}.delay"
    channel.queue_declare(work, durable=True, arguments=leads_to(queue))
    channel.queue_declare(delay, durable=True, arguments=leads_to(work))
    for _ in range(100):
        channel.basic_publish("", delay, "{}", pika.BasicProperties(expiration="1"))
    eventually(lambda: depth(channel, work) == 100)
    channel.queue_purge(work)
    channel.basic_publish("", delay, "stuck")
    channel.basic_ack(receive(channel, delay)[0].delivery_tag)
    make_delayed_letter(channel, queue)
    assert letters(broker, delay) == []
    assert resend(broker, "redrive", queue, dry_run=True)["destinations"] == [work]


def test_a_copy_that_fails_on_its_own_after_a_replay_returns_to_its_own_queue(broker, channel, queue):
    work, audit, store = f"{queue}.work", f"{queue}.audit", f"{queue}.store"
    channel.queue_declare(work, durable=True, arguments={"x-dead-letter-exchange": f"{queue}.failed"})
    for name in (audit, store):
        channel.queue_declare(name, durable=True)
    fan_out(channel, f"{queue}.failed", audit, store)
    make_letter(channel, work)
    reject(channel, audit)
    resend(broker, "replay", audit)
    broker.request("PUT", f"/policies/{audit}", {"pattern": f"^{audit}$", "apply-to": "queues",
                                                 "definition": {"dead-letter-exchange": "", "dead-letter-routing-key": queue}})
    reject(channel, audit)
    assert resend(broker, "redrive", queue, dry_run=True)["destinations"] == [audit]


def test_a_withdrawn_letter_does_not_show_the_error_of_an_earlier_death(broker, channel, queue):
    broker.request("PATCH", f"/queues/{queue}", {"max_deliveries": 1})
    make_letter(channel, queue)
    resend(broker, "replay", queue)
    channel.basic_reject(receive(channel, queue)[0].delivery_tag, requeue=True)
    assert channel.basic_get(queue)[0] is None
    [before] = letters(broker, queue)
    resend(broker, "replay", queue)
    channel.queue_delete(queue)
    eventually(lambda: letters(broker, queue))
    [after] = letters(broker, queue)
    assert (after["reason"], after["last_error"]) == ("delivery_limit", before["last_error"])
