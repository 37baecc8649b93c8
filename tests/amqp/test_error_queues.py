"""Messages that a framework publishes to an error queue become dead letters of their origin (docs/guides/error-queues.md)."""
# ruff: noqa: F811
import json

import pika
import pytest

from lib import runbook, servicebus, sqs
from lib.access import grant
from lib.client import Client
from lib.error_queues import shop, spring  # noqa: F401
from lib.jobs import Jobs, counts
from lib.observe import eventually, metric
from lib.server import Server, run
from lib.storage import SMALL, compact_past, fill

NET = "   at Acme.Orders.Charge(Order order) in /src/Orders.cs:line 41"


def nservicebus(origin):
    return {"NServiceBus.FailedQ": origin, "NServiceBus.TimeOfFailure": "2026-06-01 09:00:00:000000 Z",
            "NServiceBus.ExceptionInfo.ExceptionType": "System.TimeoutException", "NServiceBus.ExceptionInfo.Message": "no answer",
            "NServiceBus.ExceptionInfo.StackTrace": f"System.TimeoutException: no answer\n{NET}"}


MASSTRANSIT = {"MT-Reason": "fault", "MT-Fault-ExceptionType": "System.TimeoutException", "MT-Fault-Message": "no answer",
               "MT-Fault-StackTrace": NET, "MT-Fault-RetryCount": 3}


def test_the_setting_is_off_by_default_and_covers_messages_without_a_framework(shop):
    shop.publish(nservicebus("orders"), "audit")
    for headers in None, {"x-error": "from the consumer"}, {"NServiceBus.MessageId": "17"}:
        shop.publish(headers)
    assert len(shop.api.letters()) == len(shop.errors.letters()) == 3
    assert "from the consumer" in [letter["last_error"] for letter in shop.errors.letters()]
    assert (shop.audit.counts()["pending"], shop.errors.counts()["pending"]) == (1, 3)


def test_a_pattern_policy_covers_masstransit_and_a_queue_overrides_it(shop):
    runbook.run("Many error queues", shop.env, page="docs/guides/error-queues.md")
    shop.api.queue("audit_error").put(error_queue=False)
    shop.channel.queue_declare("orders_error", durable=True)
    for queue in "orders_error", "audit_error":
        shop.publish(MASSTRANSIT, queue)
    [cause] = shop.api.groups()
    assert (cause["queue"], cause["title"], cause["count"]) == ("orders", "System.TimeoutException: no answer", 1)
    assert "Orders.Charge" in cause["culprit"]
    assert metric(shop.api, 'nixie_dead_lettered_total{queue="orders",reason="rejected"}') == 1
    assert run("policy", "put", "wrong", "x", '{"error-queue": "yes"}', env=shop.env).returncode != 0


def test_retry_state_in_the_body_is_reset(shop):
    envelope = '{"messageType":["urn:message:Order"],"message":{"total":1.10},"headers":{%s}}'
    shop.errors.enqueue(envelope % '"MT-Redelivery-Count":2', headers={"MT-Fault-InputAddress": "rabbitmq://host/orders", "n": 2**70})
    shop.redrive()
    message = shop.orders.claim()
    assert message["payload"] == envelope % ""
    assert message["headers"] == {"n": 2**70, "nixie-redrive": message["headers"]["nixie-redrive"]}


def test_a_wrapped_message_is_unwrapped(shop):
    wrapped = {"Queue": "orders", "Exchange": "events", "RoutingKey": "paid", "Message": "order",
               "Exception": "System.TimeoutException: no answer", "BasicProperties": {"Type": "Order", "Headers": {"tenant": "a"}}}
    shop.publish(None, body=json.dumps(wrapped).encode())
    shop.redrive()
    method, properties, body = shop.channel.basic_get("orders")
    assert (method.exchange, properties.type, properties.headers["tenant"], body) == ("events", "Order", "a", b"order")


def test_an_ambiguous_origin_is_not_guessed(shop):
    shop.channel.exchange_declare("random", "x-local-random")
    for queue in "orders", "audit":
        shop.channel.queue_bind(queue, "random")
    for headers in spring("random", ""), spring("missing", "x"), spring("", "missing"), nservicebus("errors"), nservicebus("\0"):
        shop.publish(headers)
    shop.publish(spring("events", "paid"))
    assert shop.orders.letters() == shop.audit.letters() == []
    assert sorted(letter["last_error"] for letter in shop.errors.letters()) == ["no answer"] * 2 + ["no stock"] * 4
    assert shop.redrive("errors")()["skipped_by"] == {"no_origin": 6}
    assert shop.errors.counts()["pending"] == 6
    assert "deleted or unknown" in shop.errors.replay(shop.errors.letters()[0], expect=409)["detail"]


@pytest.mark.parametrize("exchange, address", [("events", ("events", "paid")), ("missing", ("", "orders"))])
def test_after_a_redrive_to_a_named_queue_the_origin_is_known(shop, exchange, address):
    shop.publish(spring(exchange, "paid"))
    job = shop.redrive("errors", to="orders", force=exchange == "events")
    method, headers, body = shop.receive()
    assert (method.exchange, method.routing_key) == address
    shop.publish({**headers, **spring(*address)}, body=body)
    assert len(shop.orders.letters()) == job()["died_again"] == 1


@pytest.mark.parametrize("queue, policy", [("orders.dlq", {}), ("errors", {"allow_from": ["orders"]})])
def test_a_redrive_does_not_pass_the_fan_out_again(shop, queue, policy):
    shop.api.queue(queue).put(error_queue=True, **policy)
    shop.publish({"tenant": "a", **spring("events", "paid")}, queue)
    job = shop.redrive()
    method, headers, body = shop.receive()
    assert (method.exchange, method.routing_key, set(headers), body) == ("events", "paid", {"tenant", "nixie-redrive"}, b"order")
    assert shop.audit.counts()["pending"] == 0
    shop.channel.basic_ack(method.delivery_tag)
    eventually(lambda: job()["succeeded"] == 1)


def test_a_failing_sample_stops_the_job_and_the_redrive_limit_applies(shop):
    shop.orders.put(redrive_limit=1)
    for _ in range(3):
        shop.publish(nservicebus("orders"))
    jobs = Jobs(shop.api)
    job = jobs.redrive(queue="orders", sample=1)
    eventually(lambda: jobs.read(job)["open"] == 1)
    method, headers, _ = shop.receive()
    shop.publish({**headers, **nservicebus("orders")})
    shop.channel.basic_ack(method.delivery_tag)
    eventually(lambda: jobs.read(job)["state"] == "stopped")
    assert counts(jobs.read(job), "succeeded", "died_again", "remaining") == (0, 1, 2)
    [again] = shop.orders.letters("redrives:1")
    shop.orders.replay(again, expect=409)
    assert shop.orders.groups()[0]["total"] == 4


@pytest.mark.parametrize("added, state", [
    ({"NServiceBus.Retries": "1"}, "stopped"), ({"MT-Redelivery-Count": 1}, "stopped"),
    ({"NServiceBus.ProcessingEnded": "2026-06-01 09:00:00:000000 Z"}, "running")])  # an audit copy
def test_a_delayed_retry_that_dies_fails_the_sample(shop, added, state):
    for _ in range(3):
        shop.publish(nservicebus("orders"))
    jobs = Jobs(shop.api)
    job = jobs.redrive(queue="orders", sample=1)
    eventually(lambda: jobs.read(job)["open"] == 1)
    method, headers, _ = shop.receive()
    shop.publish(headers | added, exchange="events")
    shop.channel.basic_ack(method.delivery_tag)
    if state == "stopped":
        _, headers, _ = shop.receive()
        assert counts(jobs.read(job), "state", "open", "succeeded") == ("sampling", 1, 0)
        shop.publish(headers | nservicebus("orders"))
    eventually(lambda: jobs.read(job)["state"] != "sampling")
    job = jobs.read(job)
    assert job["state"] == state
    if state == "stopped":
        assert job["remaining"] == 2 and job["stop_reason"].startswith("1 of 1 died again:")


def test_a_second_redrive_counts_for_the_origin_and_the_history_has_no_attempt_zero(shop):
    shop.publish(nservicebus("orders"))
    shown = run("attempts", shop.orders.letters()[0]["id"], "--detail", "-o", "table", env=shop.env).stdout
    assert shown.splitlines()[1].split()[:2] == ["-", "failed"] and "\nDetail:\n" in shown
    shop.redrive()
    method, headers, _ = shop.receive()
    shop.publish({**headers, **nservicebus("orders")})
    shop.channel.basic_ack(method.delivery_tag)
    shop.redrive()
    assert [metric(shop.api, f'nixie_{name}_total{{queue="orders"}}') for name in ("redriven", "redriven_again")] == [2, 1]


def test_the_redrive_count_includes_redrives_after_a_rejection_and_is_not_inherited(shop):
    shop.publish(nservicebus("orders"))
    shop.redrive()
    shop.channel.basic_reject(shop.receive()[0].delivery_tag, requeue=False)
    eventually(shop.orders.letters)
    shop.redrive()
    _, headers, _ = shop.receive()
    for origin in "audit", "orders":  # in audit, a message fails that the handler sent with the same headers
        shop.publish({**headers, **nservicebus(origin)})
    assert [queue.letters()[0]["death"]["redrive_count"] for queue in (shop.audit, shop.orders)] == [0, 2]


def test_imported_letters_lose_their_failure_state_however_they_are_resent(shop, tmp_path):
    envelope = '{"messageType":["urn:message:Order"],"headers":{%s}}'
    shop.orders.enqueue("ordinary")
    shop.orders.fail(shop.orders.claim(), permanent=True)
    for _ in range(4):
        shop.publish({**MASSTRANSIT, "MT-Fault-InputAddress": "rabbitmq://host/orders"}, body=envelope % '"MT-Redelivery-Count":2')
    file = tmp_path / "letters.ndjson"
    for command in ("export", "orders", "--to", file), ("purge", "orders", "--reason", "test", "--confirm", "orders"), ("import", file, "-y"):
        assert run(*command, env=shop.env).returncode == 0
    first, second, third = sorted(letter["id"] for letter in shop.orders.letters() if letter["payload"] != "ordinary")[1:]
    shop.orders.replay(first)
    shop.orders.edit(second, headers={**MASSTRANSIT, "MT-Fault-InputAddress": "rabbitmq://host/orders"})
    shop.redrive(filter=f"id:{third}", patch=[{"op": "set", "path": "header.MT-Fault-Note", "value": "x"}])
    job = shop.redrive()
    received = [shop.receive() for _ in range(5)]
    restored = [(method.routing_key, set(headers), body.decode()) for method, headers, body in received if body != b"ordinary"]
    assert restored == [("orders", {"nixie-redrive"}, envelope % "")] * 4
    for _, headers, _ in received:
        shop.publish({**(headers or {}), **nservicebus("orders")})
    assert job()["died_again"] == 1


def test_a_letter_that_expired_into_another_queue_loses_its_failure_state(shop):
    shop.channel.queue_declare("brief", durable=True,
                               arguments={"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "audit"})
    assert run("queues", "brief", "--set", "error_queue=true", env=shop.env).returncode == 0
    shop.publish(spring("", "orders"), "brief")
    eventually(lambda: shop.audit.counts()["pending"] == 1)
    shop.redrive()
    method, headers, _ = shop.receive()
    assert method.routing_key == "orders" and "nixie-redrive" in headers and "x-exception-message" not in headers


def test_the_page_of_a_cause_shows_only_real_differences_and_a_readable_trace(shop):
    failure = {**nservicebus("orders"), "NServiceBus.ProcessingMachine": "a", "NServiceBus.ExceptionInfo.StackTrace": f"{NET}\r\n{NET}"}
    shop.errors.batch([{"payload": "order", "headers": {"tenant": "a", **failure}}] * 10)
    shop.orders.batch([{"payload": "order", "headers": {"tenant": "b"}}] * 30)
    shop.orders.settle([{"id": m["id"], "action": "succeed"} for m in shop.orders.claim_many(30)])
    page = run("group", shop.orders.groups()[0]["key"], "-o", "table", env=shop.env).stdout
    assert [line.split()[0] for line in page.splitlines() if "of these letters" in line] == ["header.tenant"]
    assert f"  {NET}\n  {NET}\n" in page and "0 attempts" not in page


def test_an_edited_copy_loses_the_failure_headers(shop):
    shop.publish(nservicebus("orders"))
    shop.orders.edit(shop.orders.letters()[0], payload="fixed")
    _, headers, body = shop.receive()
    assert (set(headers), body) == ({"nixie-redrive"}, b"fixed")


@pytest.mark.parametrize("size", [10, 100_000])
def test_copies_in_several_error_queues_are_one_letter(shop, size):
    shop.api.queue("errors-2").put(error_queue=True)
    shop.channel.exchange_declare("failures", "fanout")
    for queue in "errors", "errors-2":
        shop.channel.queue_bind(queue, "failures")
    shop.publish(nservicebus("orders"), body=b"x" * size, exchange="failures")
    assert len(shop.api.letters()) == 1
    shop.errors.succeed(shop.errors.claim())
    assert shop.redrive()()["sent"] == 1
    assert shop.receive()[2] == b"x" * size


def test_transactions_batches_and_extreme_sizes(shop):
    channel = shop.channel.connection.channel()
    channel.tx_select()
    for _ in range(3):
        channel.basic_publish("", "errors", b"order", pika.BasicProperties(headers=nservicebus("orders")))
    channel.tx_commit()
    shop.errors.batch([{"payload": "order", "headers": nservicebus(origin)} for origin in ("orders", "audit")])
    shop.publish({**spring("", "orders", "long " * 8000), "x-exception-message": b"\xff" * 9000})
    shop.publish(nservicebus("orders"), body=b"x" * 900_000)  # too large to be written twice
    assert (len(shop.orders.letters()), len(shop.audit.letters()), shop.errors.counts()["pending"]) == (5, 1, 7)


def test_names_belong_to_the_vhost_of_the_error_queue(shop):
    assert shop.api.put("/vhosts/eu", {}).status in (200, 201, 204)
    channel = shop.connect("guest", "guest", "eu")
    channel.queue_declare("orders", durable=True)
    shop.api.queue("//eu/errors").put(error_queue=True)
    channel.basic_publish("", "errors", b"order", pika.BasicProperties(headers=nservicebus("orders")))
    shop.publish(nservicebus("//eu/orders"))
    assert (len(shop.api.queue("//eu/orders").letters()), shop.orders.letters(), len(shop.errors.letters())) == (1, [], 1)


def test_a_publisher_cannot_name_a_queue_that_it_may_not_write_to(shop):
    worker = grant(shop.api, "produce", "consume", queues=["errors", "orders"])
    channel = shop.connect(worker.name, worker.token)
    raw = sqs.Raw(shop.server, "json", **{"X-Amz-Security-Token": worker.token})
    with servicebus.Connection(shop.server, worker.name, worker.token) as connection:
        sender = connection.sender("errors")
        for origin in "orders", "audit":
            headers = nservicebus(origin)
            worker.queue("errors").enqueue("order", headers=headers)
            channel.basic_publish("", "errors", b"order", pika.BasicProperties(headers=headers))
            sender.send(servicebus.message(b"order", properties=headers))
            raw("SendMessage", QueueUrl="errors", MessageBody="order",
                MessageAttributes={name: {"DataType": "String", "StringValue": value} for name, value in headers.items()})
    raw.close()
    assert (len(shop.orders.letters()), shop.audit.letters()) == (4, [])
    assert counts(shop.redrive("errors")(), "sent", "skipped") == (4, 4)
    assert shop.audit.counts()["pending"] == 0


@pytest.mark.parametrize("masked, exchange", [("orders", ""), ("errors", ""), ("orders", "events")])
def test_masks_apply_to_the_letter_and_its_cause(shop, masked, exchange):
    shop.api.queue(masked).put(mask=["payload.name"], error_queue=masked == "errors")
    shop.publish(spring(exchange, "orders", "unknown customer Wilhelmina"), body=b'{"name": "Wilhelmina"}')
    reader = grant(shop.api, "read")
    [letter] = reader.letters()
    shown = json.dumps([letter, reader.groups(), reader.queue("errors").attempts(letter), reader.queue("errors").read(letter)])
    assert "unknown customer" in shown and "Wilhelmina" not in shown


def test_letters_survive_a_kill_a_checkpoint_and_compaction(tmp_path):
    def state():
        client = Client(server)
        causes = [g | {name: sum(g[name]) for name in ("deaths_by_minute", "deaths_by_hour")} for g in client.groups()]  # these shift
        return client.letters(), causes, [client.queue(name).counts() for name in ("orders", "errors")]

    with Server(tmp_path / "data", *SMALL, test_clock=False) as server:
        client = Client(server)
        client.queue("orders").put()
        client.queue("errors").put(error_queue=True)
        for origin in "orders", "missing":
            client.queue("errors").enqueue("order", headers=nservicebus(origin), idempotency_key=origin)
        before = state()
        assert len(before[0]) == 2
        server.restart(kill=True)
        assert state() == before
        compact_past(server, Client(server).get("/backup").json["first_segment"])
        server.restart(kill=True)
        assert state() == before
        fill(server, "filler", 2000)
        eventually((server.data / "checkpoint").exists)
        server.restart(kill=True)
        assert state() == before
        orders = Client(server).queue("orders")
        orders.replay(orders.letters()[0])
        assert set(orders.claim()["headers"]) == {"nixie-redrive"}


@pytest.mark.parametrize("target", [None, "audit"])
@pytest.mark.parametrize("protocol", ["amqp", "http"])
def test_a_failure_that_overflows_the_error_queue_is_masked_and_no_success(shop, protocol, target):
    shop.orders.put(mask=["payload.card"])
    shop.errors.put(error_queue=True, max_messages=1, overflow="dead", dead_target=target and {"queue": target})
    shop.publish(nservicebus("orders"), body=b'{"card": "4000123412341234"}')
    job = shop.redrive()
    shop.errors.enqueue("fills the queue")
    method, headers, body = shop.receive()
    if protocol == "amqp":
        shop.publish(headers | nservicebus("orders"), body=body)
    else:
        shop.errors.enqueue(body.decode(), headers=headers | nservicebus("orders"))
    shop.channel.basic_ack(method.delivery_tag)
    eventually(lambda: job()["open"] == 0)
    assert counts(job(), "succeeded", "died_again") == (0, 1)
    [letter] = shop.errors.letters("reason:max_length")
    assert (letter["queue"], letter["reason"]) == (target or "errors", "max_length")
    assert "4000123412341234" not in str(letter)


def test_a_withdrawn_letter_does_not_get_the_version_of_its_holder(shop):
    shop.publish(nservicebus("orders"))
    shop.redrive()
    assert shop.orders.claim(worker="w", worker_version="2")
    shop.channel.queue_delete("orders")
    eventually(shop.orders.letters)
    assert shop.orders.letters()[0]["death"].get("worker_version") is None and shop.orders.letters("version:2") == []
