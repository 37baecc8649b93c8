"""Uids, outcomes and results."""
import asyncio
import concurrent.futures
import json
import logging
import uuid

import pytest
from lib import access
from lib.client import Client
from lib.faulty_proxy import FaultyProxy
from lib.observe import eventually

TASK_ID = "7c9e6679-7425-40de-944b-e07fc1f90ae7"


@pytest.fixture
def producer(nixie, server):
    with nixie.Client(f"127.0.0.1:{server.port}") as client:
        yield client


@pytest.fixture
def work(nixie, server, queue):
    """Runs a worker of `queue` until it has made `count` attempts."""
    def run(handler, count, address=f"127.0.0.1:{server.port}", **options):
        nixie.Worker(queue.name, handler, client=nixie.Client(address), max_jobs=count, **options).run(signals=False)
    return run


def as_coroutine(function):
    async def handle(message):
        await asyncio.sleep(0)
        return function(message)
    return handle


@pytest.mark.parametrize("name", ["jobs", "a/b", "-", ".."])
@pytest.mark.parametrize("uid", ["a/b", "/", ".", "..", "-", "a b?c#d%2F+", "é" * 64, 17, uuid.UUID(TASK_ID)], ids=repr)
def test_any_uid_finds_and_cancels_its_message(producer, name, uid):
    message_id = producer.enqueue(name, "x", uid=uid)
    assert producer.outcome(name, uid) == (message_id, "pending", None, None, None, None)
    assert producer.cancel(name, uid=uid) is True
    assert producer.outcome(name, str(uid)).state == "discarded"


def test_the_uid_joins_the_other_headers(producer, queue):
    headers = {"a": 1}
    ids = producer.enqueue_batch(queue.name, [("x", {"uid": "first", "headers": headers}), ("x", {"uid": None}),
                                              ("x", {"uid": "typed", "header_list": [{"name": "b", "value": "2"}]})])
    assert [message.get("headers") for message in queue.all()] == [{"a": 1, "nixie-uid": "first"}, None, {"b": "2", "nixie-uid": "typed"}]
    assert [producer.outcome(queue.name, uid).id for uid in ("first", "typed")] == [ids[0], ids[2]] and headers == {"a": 1}


def test_only_the_option_sets_a_uid(nixie, producer, queue):
    headers, typed = {"nixie-uid": "parent"}, [{"name": "nixie-uid", "value": "parent"}, {"name": "b", "value": "2"}]
    producer.enqueue_batch(queue.name, ["x", ("x", {"uid": "child"})], headers=headers)
    producer.enqueue_batch(queue.name, ["x", ("x", {"uid": "typed"})], header_list=typed)
    assert [message.get("headers", {}).get("nixie-uid") for message in queue.all()] == [None, "child", None, "typed"]
    assert nixie.Message.create("x", headers=headers).headers == headers == {"nixie-uid": "parent"}


def test_bad_arguments(producer):
    for call, error in [(lambda: producer.enqueue("q", "x", uid=""), "1 to 128 bytes"),
                        (lambda: producer.enqueue("q", "x", uid="é" * 64 + "x"), "1 to 128 bytes"),
                        (lambda: producer.enqueue("q", "x", uid="a\0"), "NUL"),
                        (lambda: producer.enqueue("q", "x", uid="\ud800"), "surrogates"),
                        (lambda: producer.enqueue("q", "x", uid=True), "str, int or UUID"),
                        (lambda: producer.enqueue_batch("q", ["x", "y"], uid="a"), "its own uid"),
                        (lambda: producer.outcome("q", ""), "1 to 128 bytes"),
                        (lambda: producer.outcome("q", "a", wait=-1), "negative"),
                        (lambda: producer.cancel("q", 1, uid="a"), "either")]:
        with pytest.raises((TypeError, ValueError), match=error):
            call()


def test_an_unknown_uid_is_not_pending(nixie, producer, queue):
    queue.enqueue()
    for name in queue.name, queue.name + "-missing":
        with pytest.raises(nixie.NotFoundError):
            producer.outcome(name, "unknown", wait=600)
        with pytest.raises(nixie.NotFoundError):
            producer.cancel(name, uid="unknown")


def test_each_state_and_a_late_cancellation(producer, queue):
    queue.put(dead_letter_topic=queue.name + "-dead")
    for uid in "running", "succeeded", "dead":
        producer.enqueue(queue.name, "x", uid=uid)
    _, succeeded, dead = queue.claim_many(3)
    queue.succeed(succeeded)
    queue.fail(dead, permanent=True, error="no rate", error_class="KeyError")
    outcomes = [producer.outcome(queue.name, uid) for uid in ("running", "succeeded", "dead")]
    assert [(o.state, o.done, o.error, o.error_class) for o in outcomes] == [
        ("processing", False, None, None), ("succeeded", True, None, None), ("dead", True, "no rate", "KeyError")]
    assert [producer.cancel(queue.name, uid=uid) for uid in ("running", "succeeded", "dead")] == [False] * 3
    with pytest.raises(ValueError, match="no result: its state is dead"):
        outcomes[2].json()


def test_a_wait_spans_several_requests_and_a_restart(nixie, orders, monkeypatch):
    def attempt(transport, method, path, *arguments):
        paths.append(path)
        return original(transport, method, path, *arguments)

    queue, paths, original = orders(), [], nixie._transport.Transport.attempt
    monkeypatch.setattr(nixie._uids, "POLL_SECONDS", 1)
    monkeypatch.setattr(nixie._transport.Transport, "attempt", attempt)
    with nixie.Client(queue.url, retry_seconds=120) as producer, concurrent.futures.ThreadPoolExecutor(1) as pool:
        producer.enqueue("orders", "x", uid="a")
        assert not producer.outcome("orders", "a", wait=0.1).done
        waiting = pool.submit(producer.outcome, "orders", "a", wait=3600)
        eventually(lambda: paths.count("/queues/orders/uids/a?wait=1") >= 3)
        queue.server.restart(kill=True)
        queue.client.connect()
        queue.succeed(queue.claim(), result="done")
        assert waiting.result(120).result == "done"


def test_the_role_track_is_enough(nixie, start):
    server = start("--token", access.SERVER_TOKEN)
    admin = Client(server, token=access.SERVER_TOKEN)
    for uid in "a", TASK_ID:
        admin.queue("jobs").enqueue(uid=uid)
    with nixie.Client(f"127.0.0.1:{server.port}", token=access.grant(admin, "track").token) as tracker:
        assert tracker.outcome("jobs", "a").state == "pending"
        assert tracker.cancel("jobs", uid="a") and tracker.cancel("jobs", TASK_ID)


@pytest.mark.parametrize("kind", [lambda function: function, as_coroutine, lambda function: lambda m: as_coroutine(function)(m)],
                         ids=["function", "coroutine", "wrapped coroutine"])
def test_a_worker_stores_what_it_can_and_always_succeeds(producer, work, queue, kind, caplog):
    values = {"text": 'é "\0', "empty": "", "json": {"a": [1]}, "zero": 0, "none": None, "largest": "é" * 32768, "large": "é" * 32768 + "x",
              "object": object(), "nan": float("nan"), "surrogate": "\ud800"}
    for uid in values:
        producer.enqueue(queue.name, uid, uid=uid)
    work(kind(lambda message: values[message.text]), len(values), results=True, concurrency=4)
    outcomes = {uid: producer.outcome(queue.name, uid) for uid in values}
    assert {outcome.state for outcome in outcomes.values()} == {"succeeded"}
    assert {uid: outcome.result for uid, outcome in outcomes.items() if outcome.result is not None} == {
        "text": values["text"], "empty": "", "json": '{"a": [1]}', "zero": "0", "largest": values["largest"]}
    assert {uid: outcome.result_omitted for uid, outcome in outcomes.items() if outcome.result_omitted} == {"large": "too_large"}
    assert outcomes["json"].json() == {"a": [1]}
    assert sum(record.levelno == logging.ERROR and "cannot be encoded" in record.message for record in caplog.records) == 3


@pytest.mark.parametrize("value", [["é" * 32766], {"é😀": "\ud800"}], ids=["largest", "surrogate"])
def test_a_json_result_is_measured_in_utf_8(producer, work, queue, value):
    producer.enqueue(queue.name, "x", uid="a")
    work(lambda _: value, 1, results=True)
    assert producer.outcome(queue.name, "a").json() == value


def test_a_return_value_is_not_stored_by_default(producer, work, queue):
    producer.enqueue(queue.name, "x", uid="a")
    work(lambda _: "secret", 1)
    assert producer.outcome(queue.name, "a")[1:4] == ("succeeded", None, None)


def test_many_large_results_are_all_stored(producer, work, queue):
    """Their escaped text exceeds the limit of one request."""
    producer.enqueue_batch(queue.name, [("x", {"uid": number}) for number in range(60)])
    work(lambda _: "\1" * 65536, 60, results=True, concurrency=60)
    assert {producer.outcome(queue.name, number).result for number in range(60)} == {"\1" * 65536}


def test_the_servers_refusal_of_a_result_keeps_the_success_and_the_concurrency(nixie, producer, queue, server, monkeypatch):
    def handle(message):
        processing.append(Client(server).queue(queue.name).counts()["processing"])
        return "x" * 70_000

    processing = []
    monkeypatch.setattr(nixie._results, "RESULT_BYTES_MAX", 100_000)
    producer.enqueue_batch(queue.name, [("x", {"uid": number}) for number in range(5)])
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        worker = nixie.Worker(queue.name, handle, client=producer, results=True)
        done = pool.submit(worker.run)
        try:
            outcomes = [producer.outcome(queue.name, number, wait=60)[1:4] for number in range(5)]
        finally:
            worker.stop()
        done.result()
    assert outcomes == [("succeeded", None, "too_large")] * 5
    assert max(processing) <= 2  # the refused request has claimed the next message


def problem(status, title):
    return {"type": "about:blank", "title": title, "status": status, "detail": ""}


@pytest.mark.parametrize("status, reply, refused, omitted", [
    (413, problem(413, "too large"), b'"result"', "too_large"), (413, "from a proxy", b'"result"', "too_large"),
    (403, "from a proxy", b'"result"', "too_large")], ids=["request too large", "proxy's limit", "firewall"])
def test_a_success_that_is_refused_is_sent_without_its_result(producer, work, queue, proxy, caplog, status, reply, refused, omitted):
    def intercept(path, forward):
        is_refused = path.endswith("/settle") and refused in next(body for _, sent_to, body in reversed(proxy.requests) if sent_to == path)
        return (status, json.dumps(reply).encode()) if is_refused else forward()

    proxy.intercept = intercept
    producer.enqueue(queue.name, "x", uid="a")
    work(lambda _: "done", 1, proxy.address, results=True)
    assert producer.outcome(queue.name, "a")[1:4] == ("succeeded", None, omitted)
    assert ("a proxy refused the result" in caplog.text) == (reply == "from a proxy")


@pytest.fixture
def alone(nixie, orders):
    """A producer and a queue on their own server, because `state` asks all queues."""
    queue = orders()
    with nixie.Client(queue.url) as producer:
        yield producer, queue


def test_a_uuid_names_the_newest_message_with_that_uid(alone):
    producer, queue = alone
    queue.enqueue("no uid", properties={"message_id": TASK_ID})
    assert producer.state(TASK_ID) is None and not producer.cancel("orders", TASK_ID)
    for name in "orders", "a-later-queue":
        producer.enqueue(name, "x", uid=TASK_ID)
        assert producer.state(TASK_ID).queue == name


def test_a_mask_does_not_hide_a_task(alone):
    producer, queue = alone
    queue.put(mask=["payload"])
    producer.enqueue("orders", {"nixie_task_id": TASK_ID}, uid=TASK_ID, properties={"message_id": TASK_ID})
    assert producer.state(TASK_ID).status == "pending" and producer.cancel("orders", TASK_ID)


def test_a_lagging_outbox(nixie, server, queue, producer):
    queue.enqueue(uid="a")
    refusal = {"type": "about:blank", "title": "outbox behind", "status": 503, "detail": "the source shop has not caught up"}

    def lag(exchange):
        status, reply = (200, queue.by_uid("a") | {"outbox_behind": True}) if exchange.command == "GET" else (503, refusal)
        exchange.reply(status, json.dumps(reply).encode())

    with FaultyProxy(server.port) as proxy, nixie.Client(proxy.address, retry_seconds=0) as client:
        proxy.intercept = lag
        flagged, plain = client.outcome(queue.name, "a"), producer.outcome(queue.name, "a")
        assert (flagged.outbox_behind, plain.outbox_behind) == (True, False) and flagged == plain and len(flagged) == 6
        with pytest.raises(nixie.UnavailableError, match="has not caught up"):
            client.cancel(queue.name, uid="a")
