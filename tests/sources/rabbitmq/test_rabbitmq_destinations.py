"""Routing, the check of destinations, evidence and the way out, against RabbitMQ 4.2."""
import datetime

import pytest

from lib.collector import numbered
from lib.observe import eventually


def warnings(nixie, **members):
    return " ".join(warning["message"] for warning in nixie.redrive(dry_run=True, **members)["warnings"])


def job_after_sample(nixie, **members):
    path = f"/redrives/{nixie.redrive(sample=1, **members)['id']}"
    eventually(lambda: nixie.call("GET", path)["state"] in ("stopped", "done"), 120)
    return nixie.call("GET", path)


def add_idle_consumer(broker, queue):
    """It takes one message, and never acknowledges it."""
    channel = broker.connection.channel()
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(queue, lambda *_: None)
    return channel


def death(queue, key, reason="rejected", **members):
    return {"queue": queue, "reason": reason, "count": 1, "exchange": "events", "routing-keys": [key],
            "time": datetime.datetime.now(datetime.UTC), **members}


@pytest.fixture
def audit(broker):
    """A queue that has rejected a message whose routing key names broker.work. Only that key leads to broker.dlq."""
    queue = broker.declare(broker.work + "-audit", dead_letter_exchange="amq.topic")
    broker.channel.queue_bind(broker.dlq, "amq.topic", broker.work)
    broker.channel.queue_bind(queue, "amq.direct", broker.work)
    broker.put(broker.work, ["a"], "amq.direct")
    broker.fail(1, queue)
    return queue


def test_a_key_that_names_another_queue_is_kept_with_an_exchange(nixie, broker, audit):
    broker.permit_exchanges()
    first, = nixie.collect(1)
    consumer = add_idle_consumer(broker, audit)
    assert warnings(nixie) == (f'The consumers of the queue {audit} will see the exchange "nixie.redrive.{audit}" instead of "amq.direct", '
                               "so that no other queue receives the letters.")
    consumer.close()
    nixie.redrive()
    broker.fail(1, audit)
    nixie.wait(collected=2)
    assert [letter["id"] for letter in nixie.letters()] == [first["id"]] and broker.depth(broker.work) == 0

    broker.delete(audit)  # which deletes the exchange too
    broker.declare(audit)
    nixie.redrive()
    method = broker.receive(audit, 1)[0][0]
    assert (method.exchange, method.routing_key) == (f"nixie.redrive.{audit}", broker.work)


def test_the_plan_says_that_another_users_id_is_removed(nixie, broker):
    broker.put(broker.work, ["a"], user_id="guest")
    broker.fail(1)
    nixie.collect(1)
    assert "will see no user_id" in warnings(nixie) and "exchange" not in warnings(nixie)
    nixie.redrive()
    assert broker.receive(broker.work, 1)[0][1].user_id is None


@pytest.mark.parametrize("has_management", [True, False])
def test_a_changed_key_is_reported_and_leaves_the_letters_unverified(nixie, broker, audit, has_management):
    if not has_management:
        del broker.options["management-url"]
    broker.put(broker.work, ["b"], "amq.direct")
    broker.fail(1, audit)
    nixie.collect(2, observe_seconds=1)
    add_idle_consumer(broker, audit)
    assert f'routing key "{broker.work}" changes' in warnings(nixie) and "not come back" in warnings(nixie)
    job = job_after_sample(nixie)
    assert (job["state"], job["unverified"], job["remaining"]) == ("stopped", 1, 1)


@pytest.mark.parametrize("means", ["exchange", "management", "declarations"])
def test_distinct_keys_are_kept(nixie, broker, means):
    if means == "exchange":
        broker.permit_exchanges()
    if means != "management":
        del broker.options["management-url"]
    keys = [f"{broker.work}.paid.{number}" for number in range(150)]
    for key in keys:
        broker.put(broker.dlq, [key], headers={"x-death": [death(broker.work, key)]})
    nixie.collect(len(keys))
    nixie.redrive()
    assert sorted((method.routing_key, body.decode()) for method, _, body in broker.receive(broker.work, len(keys))) == [
        (key, key) for key in sorted(keys)]
    if means != "declarations":
        assert not any(f"{broker.work}.paid." in log.read_text() for log in broker.server.dir.glob("log/*.log"))


def test_a_letter_is_not_sent_to_a_wait_queue_with_a_changed_key(nixie, broker):
    del broker.options["management-url"]
    wait = broker.declare(broker.work + "-wait", message_ttl=100, dead_letter_exchange="")
    broker.put(broker.dlq, ["a"], headers={"x-death": [death(wait, broker.work, "expired")]})
    nixie.collect(1)
    assert f"may be a wait queue that passes expired messages on to {broker.work}" in warnings(nixie)
    path = f"/redrives/{nixie.redrive()['id']}"
    eventually(lambda: nixie.call("GET", path)["skipped_by"] == {"refused": 1})
    nixie.redrive(topic=broker.work)
    assert broker.take(broker.work, 1) == ["a"]


def test_an_expired_letter_returns_to_its_work_queue_with_a_changed_key(nixie, broker):
    queue = broker.declare(broker.work + "-audit", broker.dlq, message_ttl=600000)
    broker.put(broker.dlq, ["a"], headers={"x-death": [death(queue, broker.work, "expired")]})
    nixie.collect(1)
    path = f"/redrives/{nixie.redrive()['id']}"
    eventually(lambda: nixie.status()["sent"] or nixie.call("GET", path)["skipped_by"])
    assert nixie.call("GET", path)["skipped_by"] == {}
    assert broker.take(queue, 1) == ["a"] and broker.depth(broker.work) == 0


@pytest.mark.parametrize("has_consumer", [False, True])
def test_an_expired_letter_is_refused_if_its_changed_key_has_no_route(nixie, broker, has_consumer):
    queue = broker.declare(broker.work + "-audit", message_ttl=100, dead_letter_exchange="amq.topic")
    broker.channel.queue_bind(broker.dlq, "amq.topic", broker.work)
    broker.channel.queue_bind(queue, "amq.direct", broker.work)
    broker.put(broker.work, ["a"], "amq.direct")
    nixie.collect(1)
    if has_consumer:  # a slow consumer does not prevent the next expiry
        broker.connection.channel().basic_consume(queue, lambda *_: None)
    path = f"/redrives/{nixie.redrive()['id']}"
    eventually(lambda: nixie.call("GET", path)["skipped_by"] == {"refused": 1})


def test_the_check_names_what_is_wrong_with_a_queue(nixie, broker):
    broker.put(broker.work, ["a"])
    broker.fail(1)
    nixie.collect(1, observe_seconds=5)
    full = broker.declare(broker.work + "-full", broker.dlq, max_length=1)
    broker.put(full, ["waiting"])
    assert "max-length of 1. The letters will wait for room" in warnings(nixie, topic=full)
    assert "max-length-bytes of 0" in warnings(nixie, topic=broker.declare(broker.work + "-small", broker.dlq, max_length_bytes=0))
    assert "no dead-letter route" in warnings(nixie, topic=broker.declare(broker.work + "-plain"))
    assert "no dead-letter route" in warnings(nixie, topic=broker.declare(broker.work + "-astray", broker.work + "-plain"))
    wait = broker.declare(broker.work + "-wait", broker.work, message_ttl=60000)
    assert f"is a wait queue that passes expired messages on to {broker.work}" in warnings(nixie, topic=wait)
    assert "can take 60 seconds" in warnings(nixie, topic=broker.declare(broker.work + "-slow", wait))

    governed = broker.declare(broker.work + "-governed")
    broker.server.manage(f"policies/%2F/{governed}", pattern=f"^{governed}$",
                         definition={"dead-letter-exchange": "amq.topic", "dead-letter-routing-key": f"{governed}.dead"})
    broker.channel.exchange_declare(governed, "fanout", auto_delete=True)
    broker.channel.exchange_bind(governed, "amq.topic", f"{governed}.*")
    broker.channel.queue_bind(broker.dlq, governed)
    add_idle_consumer(broker, governed)
    eventually(lambda: warnings(nixie, topic=governed) == "")


@pytest.mark.parametrize("has_consumer, reason", [(False, "has no consumer"), (True, "has not drained")])
def test_a_sample_that_nobody_takes_does_not_pass(nixie, broker, has_consumer, reason):
    broker.put(broker.work, ["a", "b"])
    broker.fail(2)
    nixie.collect(2, observe_seconds=1)
    broker.put(broker.work, ["ahead"])
    if has_consumer:
        add_idle_consumer(broker, broker.work)
    path = f"/redrives/{nixie.redrive(sample=1)['id']}"
    eventually(lambda: reason in str(nixie.call("GET", path)["waiting_for"]))
    assert "unverified" not in (job := nixie.call("GET", path))["waiting_for"] and (job["state"], job["remaining"]) == ("sampling", 1)


@pytest.mark.parametrize("has_management", [True, False])
def test_an_empty_queue_without_statistics_holds_the_sample(nixie, broker, has_management):
    if not has_management:
        del broker.options["management-url"]
    broker.put(broker.work, ["a", "b"], timestamp=1700000000)
    broker.fail(2)
    assert nixie.collect(2, observe_seconds=1)[0]["source"]["timestamp_ms"] == 1700000000000
    assert ("management-url" in warnings(nixie)) != has_management
    add_idle_consumer(broker, broker.work)
    job = job_after_sample(nixie)
    assert (job["state"], job["unverified"], job["remaining"]) == ("stopped", 1, 1)
    assert ("gives no statistics" if has_management else "option management-url") in job["stop_reason"]


def test_a_returned_letter_is_unchanged(nixie, broker):
    broker.channel.queue_bind(broker.dlq, "amq.topic", f"{broker.work}.dead")
    headers = {"x-death": [death(broker.work, "order.paid", time=datetime.datetime(2026, 1, 1), **{"original-expiration": "1"})],
               "NServiceBus.FailedQ": broker.work, "NServiceBus.ExceptionInfo.Message": "no stock"}
    broker.put(f"{broker.work}.dead", ["a"], "amq.topic", headers=headers, message_id="m")
    nixie.collect(1)
    nixie.call("POST", "/sources/orders/return", {"all": True})
    (method, properties, body), = broker.receive(broker.dlq, 1)
    assert (method.routing_key, method.redelivered, body) == (f"{broker.work}.dead", False, b"a")
    assert (properties.headers, properties.message_id, properties.expiration) == (headers, "m", None)


def test_max_leaves_the_other_messages_undelivered(nixie, broker):
    queues = [broker.declare(f"{broker.work}-{number}-error") for number in range(3)]
    for queue, count in zip(queues, (3, 30, 30), strict=True):
        broker.put(queue, numbered(count))
    nixie.collect(10, dead=[broker.dlq, *queues], max=10)
    totals = [f"queues/%2F/{queue}?disable_stats=true&enable_queue_totals=true" for queue in queues]
    eventually(lambda: sum(broker.server.manage(path, "GET")["messages"] for path in totals) == 53)  # includes the unacknowledged
    nixie.server.stop()
    assert sum(map(broker.depth, queues)) == 53
    assert all(broker.was_never_delivered(queue) for queue in queues if broker.depth(queue))


def test_a_copy_leaves_the_dead_letter_queue_alone(nixie, broker):
    assert "bound to no exchange" in nixie.refusal(copy=True)
    assert "since is not supported" in nixie.refusal(since_ms=1)
    broker.channel.queue_bind(broker.dlq, "amq.topic", f"{broker.work}.#")
    assert "Copying needs" in str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(copy=True)))
    broker.permit_exchanges()
    broker.queues.append(f"nixie.copy.orders.{broker.dlq}")
    nixie.add(copy=True, dead=[f"*{broker.dlq}"])
    nixie.wait(state="running")
    broker.put(f"{broker.work}.dead", ["a"], "amq.topic")
    nixie.wait(collected=1)
    assert [letter["source"]["read_from"]["topic"] for letter in nixie.letters()] == [broker.dlq]
    assert broker.was_never_delivered(broker.dlq)


def test_missing_permissions_are_named(nixie, broker):
    def report():
        return str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition()))

    assert "needs the" not in report()
    broker.server.manage("users/nobody", password=broker.secrets["rabbit"], tags="")
    broker.server.manage("permissions/%2F/nobody", configure="^$", write="^$", read="^$")
    broker.url = broker.url.replace("nixie@", "nobody@")
    for expected in f"read permission for the queue {broker.dlq}", "write permission for the exchange amq.default", "HTTP status 401":
        assert expected in report()


def test_an_auto_delete_queue_is_refused_and_a_stream_is_reported(nixie, broker):
    queue = broker.work + "-temporary"
    broker.channel.queue_declare(queue, durable=True, auto_delete=True)
    broker.queues.append(queue)
    assert "is an auto-delete queue" in nixie.refusal(dead=[queue], max=1)
    stream = broker.declare(broker.work + "-stream", queue_type="stream")
    assert "is a stream" in str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=[stream])))


def test_a_spring_letter_belongs_to_the_only_queue_that_is_bound(nixie, broker):
    broker.channel.queue_bind(broker.work, "amq.topic", f"{broker.work}.*")
    broker.channel.queue_bind(broker.declare(broker.work + "-audit"), "amq.topic", f"{broker.work}.shared")
    for key in f"{broker.work}.own", f"{broker.work}.shared":
        broker.put(broker.dlq, [key], headers={"x-original-exchange": "amq.topic", "x-original-routingKey": key})
    assert [letter["source"]["topic"] for letter in nixie.collect(2)] == [broker.work, None]


def test_a_short_alarm_repeats_nothing(nixie, broker):
    broker.put(broker.dlq, numbered(3))
    nixie.collect(3)
    broker.server.ctl("set_vm_memory_high_watermark", "0")
    try:
        nixie.redrive(topic=broker.work)
        nixie.wait(unsent=3)
    finally:
        broker.server.ctl("set_vm_memory_high_watermark", "0.6")
    nixie.wait(sent=3, errors=0)
    assert broker.depth(broker.work) == 3


def test_the_plan_reports_a_deadline_behind_a_task_without_one(nixie, broker):
    for expires in None, "2020-01-01T00:00:00+00:00":
        broker.put(broker.work, ["[[], {}, {}]"], headers={"task": "bill", "argsrepr": "()", "expires": expires})
    broker.fail(2)
    nixie.collect(2)
    assert "expiry time is removed" in warnings(nixie)


def test_collecting_a_work_queue_is_a_warning(nixie, broker):
    notes = nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=[broker.work, broker.dlq]))["notes"]
    assert [note["message"].split()[0] for note in notes if "its own dead-letter exchange" in note["message"]] == [broker.work]
