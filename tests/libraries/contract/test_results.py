"""Uids, outcomes and results."""
import json
import re
import threading
import urllib.parse

import pytest

from lib.contract import PATIENCE
from lib.faulty_proxy import Exchange, FaultyProxy, firewall

LIMIT = 64 * 1024
OLD_NODE = {"type": "about:blank", "title": "upgrade incomplete", "status": 409, "detail": "a node has an older release"}
NOT_STORED = "the result is not stored"


@pytest.fixture(params=["typescript", "go", "java"])
def language(request):
    return request.param


@pytest.fixture
def faulty(server):
    with FaultyProxy(server.port) as proxy:
        yield proxy


def outcome(program, queue, uid, **options):
    """Omits the members that the outcome lacks."""
    return {name: value for name, value in program.call("outcome", queue=queue.name, uid=uid, **options).items() if value is not None}


def enqueue(program, queue, uid, text="x", **fields):
    return program.call("enqueue", queue=queue.name, job={"text": text, "uid": uid, **fields})[0]


def enqueue_all(program, queue, payloads):
    """Each uid is the job's index."""
    queue.list()  # sets a new server's clock, which would otherwise jump past the jobs' retention
    program.call("batch", queue=queue.name, jobs=[{"text": text, "uid": str(index)} for index, text in enumerate(payloads)])


def results_of(program, queue, payloads):
    """Returns the result and the reason for its omission of each job of enqueue_all, which must succeed in its first delivery."""
    outcomes = [outcome(program, queue, str(index), wait=PATIENCE) for index in range(len(payloads))]
    assert [(m["status"], m["deliveries"]) for m in queue.all() if "headers" in m] == [("succeeded", 1)] * len(payloads)
    return [(found.get("result"), found.get("result_omitted")) for found in outcomes]


def items_of(exchange):
    return json.loads(exchange.body)["items"] if exchange.path.endswith("/settle") else []


@pytest.fixture
def work_in_batches(work, connect, faulty, queue):
    """Runs the jobs while the outcome of an earlier one is held, so that theirs are sent together. Returns the worker and its batches."""
    def start(producer, payloads, intercept=Exchange.relay, warnings=0):
        def hold(exchange):
            if not (items := items_of(exchange)):
                return exchange.relay()
            batches.append(items)
            have_run.wait(PATIENCE)
            return intercept(exchange)

        batches, have_run, faulty.intercept = [], threading.Event(), hold
        queue.enqueue()
        worker = work(connect(faulty.address), results=True, concurrency=len(payloads) + 1, lease=3600)
        worker.wait_for(lambda: batches)
        enqueue_all(producer, queue, payloads)
        worker.wait_for(lambda: len(worker.events()) > len(payloads) and worker.output.read_text().count(NOT_STORED) >= warnings)
        have_run.set()
        return worker, batches
    return start


@pytest.mark.parametrize("middleware", [{}, {"middleware": True}], ids=["alone", "in a middleware"])
def test_a_producer_waits_for_the_result(work, connect, queue, middleware):
    producer = connect()
    id = enqueue(producer, queue, "report-1", 'return json {"url":"/r/1"}', headers={"tenant": "a"})
    assert queue.read(id)["headers"] == {"tenant": "a", "nixie-uid": "report-1"}
    assert outcome(producer, queue, "report-1") == {"id": id, "state": "pending", "done": False}
    work(results=True, **middleware)
    found = outcome(producer, queue, "report-1", wait=PATIENCE)
    assert found == {"id": id, "state": "succeeded", "done": True, "result": '{"url":"/r/1"}'}


def test_text_is_stored_as_it_is_and_other_values_as_json(work, connect, queue):
    expected = {'json "é\\"\\u0000\\n😀"': 'é"\0\n😀', 'json ""': "", "json 0": "0", "json false": "false", "json [1,null]": "[1,null]",
                "json null": None, "hex efbbbfc3a9": "\ufeffé", f"size {LIMIT}": "é" * (LIMIT // 2)}
    producer, payloads = connect(), [f"return {kind}" for kind in expected]
    enqueue_all(producer, queue, payloads)
    worker = work(results=True)
    assert results_of(producer, queue, payloads) == [(result, None) for result in expected.values()]
    assert NOT_STORED not in worker.output.read_text()


@pytest.mark.parametrize("language", ["java"])
def test_a_returned_future_decides_the_outcome(work, connect, queue):
    producer = connect()
    enqueue_all(producer, queue, ["return future done", "return future fail"])
    work(results=True)
    done, failed = (outcome(producer, queue, uid, wait=PATIENCE) for uid in "01")
    assert (failed["state"], failed.get("error")) == ("dead", "card declined")
    assert (done["state"], done.get("result")) == ("succeeded", "done")


def test_a_worker_without_the_option_stores_nothing(work, connect, queue):
    producer, payloads = connect(), ["return json 1", f"return size {LIMIT + 1}", "return cycle"]
    enqueue_all(producer, queue, payloads)
    worker = work()
    assert results_of(producer, queue, payloads) == [(None, None)] * 3
    assert NOT_STORED not in worker.output.read_text()


def test_a_result_that_cannot_be_stored_is_logged_and_the_job_succeeds(work, connect, queue):
    producer = connect()
    payloads = [f"return {kind}" for kind in (f"size {LIMIT + 1}", "size 20000000", "cycle", "throwing", "not-unicode", "hex ff")]
    enqueue_all(producer, queue, payloads)
    worker = work(results=True)
    assert results_of(producer, queue, payloads) == [(None, "too_large")] * 2 + [(None, None)] * 4
    assert worker.output.read_text().count(NOT_STORED) == len(payloads)


def test_an_oversized_result_does_not_affect_its_batch(work_in_batches, connect, queue):
    producer, payloads = connect(), ["return json 1", f"return size {LIMIT + 1}"] * 10
    _, batches = work_in_batches(producer, payloads, warnings=10)
    assert results_of(producer, queue, payloads) == [("1", None), (None, "too_large")] * 10
    assert any({"result", "result_omitted"} <= {name for item in batch for name in item} for batch in batches)


def test_the_results_of_one_request_are_limited(work_in_batches, connect, queue):
    producer, payloads = connect(), [f"return size {LIMIT}"] * 40
    _, batches = work_in_batches(producer, payloads)
    assert results_of(producer, queue, payloads) == [("é" * (LIMIT // 2), None)] * 40
    assert 1 < max(map(len, batches)) <= 32


def test_a_result_above_the_servers_limit_for_requests_is_too_large(work, connect, orders):
    queue = orders("--body-max", "64K", "--payload-max", "1K")
    producer, payloads = connect(queue.url), ["return json 1", f"return size {LIMIT}"] * 2
    enqueue_all(producer, queue, payloads)
    work(connect(queue.url), queue="orders", results=True, concurrency=4, lease=3600)
    assert results_of(producer, queue, payloads) == [("1", None), (None, "too_large")] * 2


def refuse_as_too_large(exchange):
    """The server also refuses a smaller result that does not fit into a segment beside its message."""
    body = exchange.body.replace(b'"refused"', b'"%s"' % (b"x" * (LIMIT + 1)))
    exchange.headers.replace_header("Content-Length", str(len(body)))
    exchange.body = body
    exchange.relay()


@pytest.mark.parametrize("intercept, omitted", [
    (refuse_as_too_large, "too_large"), (firewall(413, b"refused"), "too_large"), (firewall(403, b"refused"), None),
], ids=["413 of the server", "413 of a proxy", "403 of a proxy"])
def test_a_success_is_repeated_without_its_refused_result(work_in_batches, connect, queue, intercept, omitted):
    """The later jobs show that the worker still has all its slots, and no more."""
    producer, payloads = connect(), ["return json 1", 'return json "refused"'] * 4
    worker, batches = work_in_batches(producer, payloads, intercept)
    assert results_of(producer, queue, payloads) == [("1", None), (None, omitted)] * 4
    assert any({"1", "refused"} <= {item.get("result") for item in batch} for batch in batches)
    queue.batch([{"payload": "gate gate"}] * 12)
    worker.wait_for(lambda: len(worker.events()) >= 18)
    assert queue.counts()["processing"] == 9
    worker.open_gate()
    worker.wait_for(lambda: queue.counts()["succeeded"] == 21)
    worker.stop()
    log = worker.output.read_text()
    assert log.count(NOT_STORED) == 4 and "not confirmed" not in log


def test_a_wait_spans_several_requests(connect, faulty, queue):
    """The proxy ends the first requests at once. The last outlasts the client's timeout, which must not count the wait."""
    def shorten(exchange):
        waits.append(int(re.search(r"wait=(\d+)", exchange.path)[1]))
        if len(waits) == 4:
            queue.succeed(claimed, result="late")
        exchange.path = re.sub(r"wait=\d+", f"wait={3 if len(waits) == 3 else 0}", exchange.path)
        exchange.relay()

    id = queue.enqueue(headers={"nixie-uid": "slow"})["id"]
    waits, claimed, faulty.intercept = [], queue.claim(), shorten
    producer = connect(faulty.address, timeout=2, retry=0.001)
    assert outcome(producer, queue, "slow", wait=86400) == {"id": id, "state": "succeeded", "done": True, "result": "late"}
    assert waits == [10] * 4


def test_a_wait_ends_without_an_outcome(connect, queue):
    producer = connect()
    id = enqueue(producer, queue, "slow")
    queue.claim()
    assert outcome(producer, queue, "slow", wait=0.5) == {"id": id, "state": "processing", "done": False}


@pytest.mark.parametrize("kill", [False, True], ids=["shutdown", "crash"])
def test_a_wait_survives_a_restart(connect, orders, kill):
    def note(exchange):
        is_waiting.set()
        exchange.relay()

    queue, is_waiting = orders(), threading.Event()
    id = queue.enqueue(headers={"nixie-uid": "slow"})["id"]
    with FaultyProxy(queue.server.port) as proxy:
        proxy.intercept = note
        producer = connect(proxy.address, retry=PATIENCE)
        producer.send("outcome", queue="orders", uid="slow", wait=3600)
        producer.wait_for(is_waiting.is_set)
        queue.server.restart(kill=kill)
        queue.client.close()
        queue.succeed(queue.claim(), result="late")
        found = producer.answer()["result"]
    assert (found["id"], found["result"]) == (id, "late")


def test_a_wait_gives_up_after_the_retry_period(connect, refusing):
    assert connect(refusing, retry=0.2).error("outcome", queue="orders", uid="a", wait=3600)["kind"] == "unavailable"


@pytest.mark.parametrize("has_dead_letter_queue", [False, True], ids=["in its queue", "in a dead-letter queue"])
def test_a_dead_job_has_its_error(work, connect, queue, has_dead_letter_queue):
    if has_dead_letter_queue:
        queue.client.queue(f"{queue.name}-dead").put()
        queue.put(dead_target={"queue": f"{queue.name}-dead"})
    producer = connect()
    id = enqueue(producer, queue, "doomed", "fail", max_retries=1)
    work(results=True)
    found = outcome(producer, queue, "doomed", wait=PATIENCE)
    assert found.pop("error_class").endswith("PaymentError") and "charge" in found.pop("error_detail")
    assert found == {"id": id, "state": "dead", "done": True, "error": "card declined"}
    assert producer.call("cancel_uid", queue=queue.name, uid="doomed") is False


@pytest.mark.parametrize("task", ["", "nixie-task shop.bill\n"])
def test_an_error_lacks_the_declarations_for_the_server(connect, queue, task):
    producer, trace = connect(), "TypeError: bad\nnixie-application /quoted/\n"
    enqueue(producer, queue, "doomed")
    queue.fail(queue.claim(), permanent=True, detail=f"{task}nixie-application /venv/shop/\nnixie-host tax.example\n{trace}")
    assert outcome(producer, queue, "doomed")["error_detail"] == task + trace


def test_cancel(connect, queue):
    producer, uids = connect(), ["succeeded", "processing", "discarded"]
    for uid in uids:
        enqueue(producer, queue, uid)
    queue.succeed(queue.claim())
    queue.claim()
    assert [producer.call("cancel_uid", queue=queue.name, uid=uid) for uid in uids] == [False, False, True]
    assert [outcome(producer, queue, uid)["state"] for uid in uids] == uids
    assert outcome(producer, queue, "discarded", wait=3600)["done"]


def test_a_cancellation_whose_reply_is_lost_is_true(connect, faulty, queue):
    def lose_first_reply(exchange):
        replies.append(exchange.forward())
        if len(replies) > 1:
            exchange.reply(*replies[-1])

    queue.enqueue(headers={"nixie-uid": "a"})
    replies, faulty.intercept = [], lose_first_reply
    assert connect(faulty.address).call("cancel_uid", queue=queue.name, uid="a") is True
    assert [status for status, _ in replies] == [200, 409]


def test_an_unknown_uid_is_not_found(connect, queue):
    producer = connect()
    enqueue(producer, queue, "known")
    for name in queue.name, f"{queue.name}-missing":
        for call, options in ("outcome", {}), ("outcome", {"wait": 3600}), ("cancel_uid", {}):
            error = producer.error(call, queue=name, uid="unknown", **options)
            assert (error["kind"], error["status"]) == ("not_found", 404)


@pytest.mark.parametrize("status, body", [(409, OLD_NODE), (404, {"title": "no such message"})], ids=["old node", "proxy"])
def test_other_refusals_say_nothing_about_the_message(connect, faulty, status, body):
    faulty.intercept = lambda exchange: exchange.reply(status, json.dumps(body).encode())
    producer = connect(faulty.address)
    for call in "outcome", "cancel_uid":
        error = producer.error(call, queue="orders", uid="a")
        assert (error["kind"], error["status"]) == ("refused", status)


def test_a_lagging_outbox_is_shown_and_a_cancellation_is_repeated(connect, faulty, queue, language):
    producer, call = connect(faulty.address), "look_up" if language == "java" else "outcome"
    enqueue(producer, queue, "a")
    assert not producer.call(call, queue=queue.name, uid="a").get("outbox_behind")
    refusals = [{"type": "about:blank", "title": "outbox behind", "status": 503, "detail": ""}]

    def lag(exchange):
        if exchange.command == "GET":
            exchange.reply(200, json.dumps(queue.by_uid("a") | {"outbox_behind": True}).encode())
        elif refusals:
            queue.cancel_uid("a")
            exchange.reply(503, json.dumps(refusals.pop()).encode())
        else:
            exchange.relay()

    faulty.intercept = lag
    found = producer.call(call, queue=queue.name, uid="a")
    assert (found["state"], found["outbox_behind"]) == ("pending", True)
    assert producer.call("cancel_uid", queue=queue.name, uid="a") is True and not refusals


AWKWARD = ["a/b", "/", ".", "..", "...", "-", "a/../b", "a b+c", "a/ b+c&wait=1", "?#%&=;*", "%2F", "17", '"\\', "\n", " ", "é😀", "é" * 64]


def test_awkward_uids_pass_a_proxy_that_normalizes_paths(connect, faulty, queue):
    def check_path(exchange):
        segments = urllib.parse.unquote(exchange.path.partition("?")[0]).split("/")
        is_intact = len(segments) == 5 and segments[-1] not in (".", "..")
        exchange.relay() if is_intact or exchange.command == "POST" else exchange.reply(413, b"<html>")

    faulty.intercept = check_path
    producer = connect(faulty.address)
    ids = [id for id, _ in producer.call("batch", queue=queue.name, jobs=[{"text": "x", "uid": uid} for uid in AWKWARD])]
    assert [m["headers"]["nixie-uid"] for m in queue.all()] == AWKWARD
    for uid, id in zip(AWKWARD, ids, strict=True):
        assert outcome(producer, queue, uid) == {"id": id, "state": "pending", "done": False}
        assert producer.call("cancel_uid", queue=queue.name, uid=uid) is True
        assert outcome(producer, queue, uid, wait=1) == {"id": id, "state": "discarded", "done": True}


def test_awkward_queue_names(connect, orders):
    queue = orders()
    producer = connect(queue.url)
    for name in "a/b ü?#%+", "..", "-":
        for uid in "a", "a/b":
            id = enqueue(producer, queue.client.queue(name), uid)
            assert outcome(producer, queue.client.queue(name), uid)["id"] == id
            assert producer.call("cancel_uid", queue=name, uid=uid) is True


def test_an_invalid_uid_is_refused_by_the_library(connect, queue, language):
    """Go's program cannot get a text that is not Unicode from JSON. The same header without the option is left out."""
    producer = connect()
    for uid in ["", "x" * 129, "é" * 64 + "x", "a\0b"] + ["\ud800"] * (language != "go"):
        job = {"text": "x", "uid": uid}
        calls = {"enqueue": {"job": job}, "batch": {"jobs": [{"text": "x"}, job]}, "outcome": {"uid": uid}, "cancel_uid": {"uid": uid}}
        for call, members in calls.items():
            error = producer.error(call, queue=queue.name, **members)
            assert error["kind"] == "other" and "1 to 128 bytes" in error["error"]
    assert "negative" in producer.error("outcome", queue=queue.name, uid="a", wait=-1)["error"]
    id, _ = producer.call("enqueue", queue=queue.name, job={"text": "x", "headers": {"nixie-uid": ""}})
    assert [m["id"] for m in queue.all()] == [id]


def test_the_option_replaces_a_forwarded_header(connect, queue):
    id = enqueue(connect(), queue, "child", headers={"nixie-uid": "parent"})
    assert queue.read(id)["headers"] == {"nixie-uid": "child"}


def test_the_role_track_suffices(connect, orders):
    def connect_as(role):
        return connect(queue.url, token=queue.client.post("/tokens", {"name": role, "roles": [role]}).json["token"])

    queue = orders(token="the-token")
    producer, tracker = connect_as("produce"), connect_as("track")
    id = enqueue(producer, queue, "first")
    enqueue(producer, queue, "second")
    queue.succeed(queue.claim(), result="ok")
    assert outcome(tracker, queue, "first", wait=1) == {"id": id, "state": "succeeded", "done": True, "result": "ok"}
    for call in "outcome", "cancel_uid":
        error = producer.error(call, queue="orders", uid="second")
        assert (error["kind"], error["status"]) == ("refused", 403)
        assert tracker.error(call, queue="orders", uid="unknown")["kind"] == "not_found"
    assert [tracker.call("cancel_uid", queue="orders", uid=uid) for uid in ("first", "second")] == [False, True]
