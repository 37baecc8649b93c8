"""What a service needs beyond a handler: states, limits, middleware, a joint stop, recovery from errors, and `nixie try`."""
import json
import re
import subprocess
import threading
import time

import pytest

from lib import contract
from lib.client import at, tls_context
from lib.collector import certificate
from lib.observe import eventually, metric
from lib.reverse_proxy import Nginx
from lib.server import NIXIE, environment


def test_the_state_of_a_message(connect, client, queue):
    dead_letters = client.queue(f"{queue.name}.dead")
    dead_letters.put()
    queue.put(dead_target={"queue": dead_letters.name})
    succeeded, dead, retrying, running = (queue.enqueue()["id"] for _ in range(4))
    queue.claim_many(4)
    queue.succeed(succeeded)
    queue.fail(dead, error="no such order", permanent=True)
    queue.fail(retrying, error="timeout")
    program = connect()
    states = [program.call("state", id=id) for id in (succeeded, retrying, running, 2**50)]
    assert states == [[queue.name, "succeeded", 0, None], [queue.name, "pending", 1, "timeout"], [queue.name, "processing", 0, None], None]
    name, status, _, error = program.call("state", id=dead)
    assert (name, status, error) == (dead_letters.name, "dead", "no such order")


def test_a_message_has_its_attempt_limit(work, queue):
    queue.put(max_retries=5, backoff={"kind": "fixed", "base_seconds": 0})
    queue.enqueue("limits", max_retries=2)
    worker = work()
    worker.wait_for(lambda: queue.counts()["dead"])
    assert [(event["retry_count"], event["max_retries"]) for event in worker.events("limits")] == [(0, 2), (1, 2)]


def test_the_middleware_surrounds_the_handler_and_decides_the_outcome(work, queue):
    queue.put(max_retries=1)
    rejected, failed, good = (queue.enqueue(payload)["id"] for payload in ("reject", "fail", "good"))
    worker = work(middleware=True)
    worker.wait_for(lambda: queue.counts()["succeeded"])
    assert [(line["event"], line["id"], line.get("failed")) for line in worker.lines() if "event" in line] == [
        ("start", failed, None), ("middleware", failed, True), ("start", good, None), ("middleware", good, False)]
    assert (queue.read(rejected)["reason"], queue.read(rejected)["last_error"]) == ("permanent", "rejected by the middleware")
    assert "charge" in queue.client.group(queue.read(failed)["death"]["group"])["culprit"]


def test_several_workers_stop_together(connect, client, queue):
    queues = [queue, client.queue(f"{queue.name}.other")]
    running = [each.enqueue("gate gate") for each in queues]
    program = connect()
    program.send("work_together", queues=[each.name for each in queues])
    program.wait_for(lambda: len(program.events()) == 2)
    client.now = at(1)
    queue.counts()
    program.process.terminate()
    for each, message in zip(queues, running, strict=True):  # a worker extends its leases when its shutdown begins
        program.wait_for(lambda each=each, message=message: each.read(message)["lease_expires_at"] == at(3601))
        each.enqueue("good")
    program.open_gate()
    assert program.answer() == {"result": None} and len(program.events()) == 2
    assert [[message["status"] for message in each.all()] for each in queues] == [["succeeded", "pending"]] * 2


@pytest.mark.parametrize("language", ["python", "django", "go", "java"])  # TypeScript closes its side of the connection instead
def test_a_stop_ends_the_long_poll_of_an_idle_worker(work, connect, orders, tmp_path):
    def has_polled_long():
        queue.enqueue("good")
        return re.search(r'"wait_seconds": ?10', proxy.log())

    queue = orders()
    with Nginx(tmp_path, queue.server.port) as proxy:
        worker = work(connect(proxy.url), queue="orders")
        worker.wait_for(has_polled_long)
        worker.wait_for(lambda: not queue.counts()["pending"] and queue.client.get("/workers").json["workers"][0]["state"] == "waiting")
        worker.stop()
        eventually(lambda: "DELETE /nixie/queues/orders/polls" in proxy.log())


def mangle(change):
    def intercept(path, forward):
        status, body = forward()
        reply = json.loads(body)
        if reply.get("messages") and not mangled.is_set():
            mangled.set()
            reply["messages"] = change(reply["messages"])
        return status, json.dumps(reply).encode()

    mangled = threading.Event()
    return intercept, mangled


@pytest.mark.parametrize("change", [
    lambda messages: [None],
    lambda messages: [{"id": messages[0]["id"]}],
    lambda messages: [messages[0] | {"lease_expires_at": 7}],
    lambda messages: [messages[0] | {"payload": None, "payload_base64": "!", "max_attempt_seconds": "soon"}],
    lambda messages: messages * 3,
], ids=["null", "only an id", "a wrong time", "wrong types", "too many"])
def test_after_an_error_in_its_own_threads_a_worker_continues_or_ends_with_an_error(work, connect, queue, proxy, change):
    proxy.intercept, mangled = mangle(change)
    queue.enqueue("good")
    worker = work(connect(proxy.address))
    worker.wait_for(mangled.is_set)
    later = [queue.enqueue("good") for _ in range(4)]
    worker.wait_for(lambda: "error" in worker.lines()[-1] or all(queue.read(m)["status"] == "succeeded" for m in later))


def test_a_killed_worker_loses_its_job_before_the_lease_ends(work, connect, orders):
    queue = orders(test_clock=True)
    queue.put(now=at(0), lease_seconds=43200)
    message = queue.enqueue("gate never")
    worker = work(connect(queue.url), queue="orders")
    worker.wait_for(worker.events)
    worker.process.kill()
    for second in range(0, 3000, 15):
        if queue.read(message, now=at(second))["status"] != "processing":
            break
        time.sleep(0.2)
    assert (queue.read(message)["error_class"], queue.read(message)["retry_count"]) == ("connection_lost", 1)


def test_the_presence_connection_uses_tls_and_the_token_and_ends_with_the_worker(work, connect, orders, tmp_path):
    cert, key = certificate(tmp_path, "nixie")
    queue = orders("--tls-cert", cert, "--tls-key", key, token="the-token", tls=tls_context(cert))
    worker = work(connect(queue.url, token="the-token", cacert=str(cert)), queue="orders")
    worker.wait_for(lambda: metric(queue.client, "nixie_presence_connections") == 1)
    worker.stop()
    eventually(lambda: metric(queue.client, "nixie_presence_connections") == 0)


def test_under_nixie_try_a_configured_program_reaches_only_the_temporary_server(language, orders, tmp_path):
    queue = orders(token="the-real-token")
    letter, live = queue.dead("good"), queue.enqueue("live")
    requests = [{"call": "connect", "server": queue.url, "token": "the-real-token", "timeout": 120, "own_client": True},
                {"call": "enqueue", "queue": "emails", "job": {"text": "x"}},
                {"call": "report", "queue": "orders", "message_id": str(letter["id"]), "wait": 120},
                {"call": "work", "queue": "orders"}]
    if language != "go":
        del requests[0]["own_client"]
    (tmp_path / "requests").write_text("".join(json.dumps(request) + "\n" for request in requests))
    before = queue.client.get("/dead?attempts=yes").json
    done = subprocess.run([NIXIE, "try", "orders", "--server", queue.url, "--token", "the-real-token", "--wait", "120", "--", "sh", "-c",
                           'NIXIE_TOKEN_FILE=missing NIXIE_CACERT=missing exec "$@" <requests', "sh", *contract.COMMANDS[language]()],
                          cwd=tmp_path, env=environment({"PYTHONDONTWRITEBYTECODE": "1"}), capture_output=True, text=True, timeout=300)
    assert (done.returncode, json.loads(done.stdout)) == (0, {"id": letter["id"], "result": "fixed"}), done.stderr
    assert "in emails: pending" in done.stderr and '"event":"request"' not in done.stderr
    assert [each["queue"] for each in queue.client.get("/queues").json["queues"]] == ["orders"]
    assert queue.client.get("/dead?attempts=yes").json == before and "deliveries" not in queue.read(live)
