"""Errors that are not Nixie's own, and thread pools that the application has occupied."""
import shutil

import pytest

from lib.client import Client, tls_context
from lib.collector import certificate
from lib.faulty_proxy import Exchange, FaultyProxy, firewall, round_robin

FOREIGN_REPLIES = [
    (404, b"404 page not found"),
    (404, b'{"type": "about:blank", "title": "Not Found", "status": 404, "detail": "No route", "instance": "/queues"}'),
    (403, b'{"title": "Forbidden", "status": 403, "errors": "blocked"}'),
    (401, b'{"message": "Unauthorized"}'),
    (400, b"null"),
    (409, b"[]"),
    (302, b""),
    (200, b"<html>Maintenance</html>"),
    (200, b'{"status": "maintenance"}'),
    (200, b""),
]


@pytest.fixture
def proxy(server):
    with FaultyProxy(server.port) as proxy:
        yield proxy


def test_a_worker_retries_claims_and_outcomes(work, connect, queue, proxy):
    """Every second poll and outcome fails, which keeps the backoff short."""
    def intercept(exchange):
        script = polls if exchange.path.endswith("/claim") else outcomes if b"succeed" in exchange.body else []
        reply = script.pop() if script else None
        exchange.reply(*(reply or exchange.forward()))

    polls, outcomes = ([step for reply in FOREIGN_REPLIES for step in (reply, None)] for _ in range(2))
    proxy.intercept = intercept
    worker, ids = work(connect(proxy.address)), []
    while polls or outcomes:
        ids.append(queue.enqueue("good")["id"])
        worker.wait_for(lambda: queue.counts()["succeeded"] == len(ids))
    assert [event["id"] for event in worker.events()] == ids
    assert "retrying" in worker.output.read_text() and "not confirmed" not in worker.output.read_text()
    worker.stop()


@pytest.mark.parametrize(("status", "word"), [(403, b"declined"), (413, b"declined"), (403, b"PaymentError")])
def test_a_failure_that_a_firewall_refuses_arrives_without_its_texts(work, connect, queue, proxy, status, word):
    """The second address is a node that is down."""
    proxy.intercept = firewall(status, word)
    ids = [queue.enqueue(payload)["id"] for payload in ["good", "permanent"] * 6]
    with FaultyProxy(proxy.upstream) as down:
        down.intercept = lambda exchange: exchange.reply(503, b"")
        worker = work(connect(f"{proxy.address},{down.address}"), concurrency=8)
        worker.wait_for(lambda: (queue.counts()["succeeded"], queue.counts()["dead"]) == (6, 6))
        worker.stop()
    for letter in map(queue.read, ids[1::2]):
        assert letter["last_error"] == "a proxy refused the text of this error"
        assert ("PaymentError" in str(letter.get("error_class"))) == (word == b"declined")
    assert sorted(event["id"] for event in worker.events()) == ids
    assert "a proxy refused the failure" in worker.output.read_text()


@pytest.mark.parametrize("backends", [1, 2, 3])
def test_a_broken_backend_costs_no_error_text(work, connect, queue, proxy, backends):
    proxy.intercept = round_robin(backends)
    id = queue.enqueue("permanent")["id"]
    work(connect(proxy.address)).wait_for(lambda: queue.counts()["dead"] == 1)
    assert "card declined" in queue.read(id)["last_error"]


@pytest.mark.parametrize("has_answered", [False, True])
def test_a_producer_takes_no_foreign_reply_for_a_result(connect, queue, proxy, has_answered):
    program = connect(proxy.address, retry=0.001)
    if has_answered:
        assert program.call("state", id=2**50) is None
    for reply in FOREIGN_REPLIES:
        proxy.intercept = lambda exchange, reply=reply: exchange.reply(*reply)
        errors = [program.error("state", id=1), program.error("cancel", queue=queue.name, id=1),
                  program.error("enqueue", queue=queue.name, job={"text": "x"})]
        assert [error["kind"] == "unavailable" for error in errors] == [has_answered] * 3, errors
    proxy.intercept = lambda exchange: exchange.reply(413, b"<html>")
    assert program.error("enqueue", queue=queue.name, job={"text": "x"})["kind"] == "refused"
    proxy.intercept = Exchange.relay
    assert program.call("cancel", queue=queue.name, id=2**50) is False


@pytest.mark.parametrize("status", [200, 404])
def test_a_wrong_address_ends_the_worker(work, connect, proxy, status):
    proxy.intercept = lambda exchange: exchange.reply(status, b"<html>")
    assert "Nixie" in work(connect(proxy.address, retry=600)).answer()["error"]


def test_a_revoked_token_ends_a_running_worker(work, connect, orders):
    queue = orders(token="the-token")
    token = queue.client.post("/tokens", {"name": "worker", "roles": ["consume"]}).json["token"]
    queue.enqueue("gate gate")
    worker = work(connect(queue.url, token=token), queue="orders")
    worker.wait_for(worker.events)
    queue.client.delete("/tokens/worker")
    worker.open_gate()
    assert worker.answer()["status"] == 401


def test_a_worker_waits_for_a_trusted_certificate(work, connect, orders, tmp_path):
    def serve(files):
        queue.client.close()
        queue.server.kill()
        for source, target in zip(files, served, strict=True):
            shutil.copy(source, target)
        queue.server.start()
        queue.client = Client(queue.server, tls=tls_context(files[0]))

    trusted, untrusted = certificate(tmp_path, "nixie"), certificate(tmp_path, "other")
    served = [shutil.copy(path, path.with_stem("served")) for path in trusted]
    queue = orders("--tls-cert", served[0], "--tls-key", served[1], tls=tls_context(trusted[0]))
    queue.enqueue("gate gate")
    worker = work(connect(queue.url, cacert=str(trusted[0])), queue="orders", concurrency=2)
    worker.wait_for(worker.events)
    serve(untrusted)
    worker.open_gate()
    queue.enqueue("good")
    worker.wait_for(lambda: "certificat" in worker.output.read_text())
    assert [m["status"] for m in queue.all()] == ["processing", "pending"]
    serve(trusted)
    worker.wait_for(lambda: queue.counts()["succeeded"] == 2)
    assert len(worker.events()) == 2
    queue.client.close()


@pytest.mark.parametrize("language", ["typescript", "java"])
def test_requests_do_not_wait_for_the_shared_thread_pool(work, connect, orders):
    """Each restart forces a new connection, and so a name lookup."""
    queue = orders()
    program = connect(f"localhost:{queue.server.port}", timeout=600)
    program.call("enqueue", queue="orders", job={"text": "good"})
    program.call("handle", text="occupy")
    queue.server.restart(kill=True)
    program.call("enqueue", queue="orders", job={"text": "good"})
    work(program, queue="orders").wait_for(lambda: queue.counts()["succeeded"] == 2)
    queue.client.close()
    queue.server.restart(kill=True)
    queue.enqueue("good")
    program.wait_for(lambda: queue.counts()["succeeded"] == 3)
