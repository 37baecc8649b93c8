"""Enqueueing, cancellation, reports and the connection settings."""
import json
import re
import socket
import threading

import pytest

from lib.client import seconds, tls_context
from lib.collector import certificate
from lib.observe import eventually
from lib.sqs import Raw

X = {"text": "x"}


def test_payloads_fields_and_queue_names(connect, queue):
    program = connect()
    assert program.call("batch", queue=queue.name, jobs=[]) == []
    job = {"text": "é", "key": "k", "headers": {"a": [1]}, "priority": 9, "delay": 1.2, "ttl": 60, "max_retries": 7}
    first, _ = program.call("enqueue", queue=queue.name, job=job)
    rest = program.call("batch", queue=queue.name, jobs=[{"hex": "ff00"}, {"json": {"a": [1]}}, {"text": ""}])
    m = queue.read(first, now=None)
    created, available, expires = (seconds(m[name]) for name in ("created_at", "available_at", "expires_at"))
    assert (m["payload"], m["key"], m["headers"], m["priority"], m["max_retries"]) == ("é", "k", {"a": [1]}, 9, 7)
    assert (available - created, expires - created) == (2, 60)
    binary, document, empty = (queue.payload(id, now=None) for id, _ in rest)
    assert (binary, json.loads(document), empty) == (b"\xff\0", {"a": [1]}, b"")
    for name in "a/b ü?#%+", "a b+*ü?", "..", "-":
        id, _ = program.call("enqueue", queue=name, job=X)
        assert queue.client.get(f"/messages/{id}").json["queue"] == name


def test_duplicates_are_marked(connect, queue):
    program = connect()
    first, again = (program.call("enqueue", queue=queue.name, job=X | {"idempotency_key": "old"}) for _ in range(2))
    assert (first[1], again) == (False, [first[0], True])
    jobs = [X | {"idempotency_key": key} if key else X for key in ("new", "old", None, "new", "last")]
    assert [duplicate for _, duplicate in program.call("batch", queue=queue.name, jobs=jobs)] == [False, True, False, True, False]


def test_cancel(connect, queue):
    program = connect()
    running, waiting = (queue.enqueue()["id"] for _ in range(2))
    queue.claim()
    assert [program.call("cancel", queue=queue.name, id=id) for id in (running, waiting, 2**50)] == [False, True, False]
    assert [queue.read(id)["status"] for id in (running, waiting)] == ["processing", "discarded"]


def test_lost_replies_and_busy_servers_change_no_result(connect, proxy, queue):
    def intercept(_path, forward):
        reply = forward()
        return [reply, None, (503, b"<html>")][len(proxy.requests) % 3]

    proxy.intercept = intercept
    program = connect(proxy.address, retry=600)
    results = [program.call("enqueue", queue=queue.name, job=X), *program.call("batch", queue=queue.name, jobs=[X, X])]
    assert [[message["id"], False] for message in queue.all()] == results
    assert program.call("cancel", queue=queue.name, id=results[0][0])
    assert len(proxy.requests) == 9


@pytest.mark.parametrize("nodes, options, window", [(1, {}, 70), (3, {"retry": 600, "timeout": 20.1}, 691)])
def test_only_automatic_keys_name_a_window(launch, proxy, queue, nodes, options, window):
    program = launch()
    program.call("connect", server=",".join([proxy.address] * nodes), **options)
    program.call("batch", queue=queue.name, jobs=[X, X | {"idempotency_key": "own"}])
    automatic, own = (item["idempotency_key"] for item in json.loads(proxy.requests[0][2]))
    assert automatic.startswith(f"nixie-retry:{window}:") and own == "own"


@pytest.fixture
def stalling():
    """An address whose replies end after their head."""
    def serve():
        while True:
            try:
                connections.append(listener.accept()[0])
                connections[-1].recv(65536)
                connections[-1].sendall(b"HTTP/1.1 201 Created\r\nContent-Length: 100\r\n\r\n{")
            except OSError:
                return

    with socket.create_server(("127.0.0.1", 0)) as listener:
        connections = []
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)
    for connection in connections:
        connection.close()


def test_failover_passes_nodes_that_refuse_hang_or_stall(connect, server, queue, refusing, hanging, stalling):
    program = connect(f"{refusing}, {hanging}, {stalling}, http://127.0.0.1:{server.port}/", timeout=0.5, retry=600)
    assert [program.call("enqueue", queue=queue.name, job=X)[0]] == [message["id"] for message in queue.all()]


def test_refusals_name_their_cause(connect, queue, refusing):
    program = connect(retry=600)
    refusal = program.error("enqueue", queue=queue.name, job=X | {"priority": 10})
    assert (refusal["kind"], refusal["status"]) == ("refused", 422) and "priority" in refusal["error"]
    for size in 2**21, 17 * 2**20:
        assert program.error("enqueue", queue=queue.name, job={"text": "x" * size}).get("status") == 413
    queue.put(max_messages=1)
    queue.enqueue()
    full = connect(retry=0.01).error("enqueue", queue=queue.name, job=X)
    assert full["kind"] == "unavailable" and "429" in full["error"]
    assert connect(refusing, retry=0.01).error("enqueue", queue=queue.name, job=X)["kind"] == "unavailable"


def test_a_wrong_argument_is_named(launch, server, queue):
    program, address = launch(), f"127.0.0.1:{server.port}"
    for call, members, pattern in [
            ("connect", {"server": "amqp://127.0.0.1"}, "amqp://127.0.0.1"),
            ("connect", {"server": f"https://{address}", "cacert": "missing.pem"}, "missing.pem"),
            ("connect", {"server": address, "token": "a\nb"}, "token"),
            ("connect", {"server": address, "timeout": -1}, "timeout"),
            ("enqueue", {"queue": "", "job": X}, "queue name"),
            ("enqueue", {"queue": queue.name, "job": {}}, "payload"),
            ("enqueue", {"queue": queue.name, "job": X | {"delay": -1}}, "delay"),
            ("batch", {"queue": queue.name, "jobs": [X] * 1001}, "1000"),
            ("handle", {"text": "postpone -1"}, "delay"),
            ("handle", {"text": "postpone 40000000"}, "365 days"),
            ("work", {"queue": queue.name, "concurrency": -1}, "concurrency")]:
        if call != "connect":
            program.call("connect", server=address, timeout=120)
        answer = program.error(call, **members)
        assert answer["kind"] != "unavailable" and re.search(pattern, answer["error"], re.IGNORECASE), (call, pattern, answer)
    assert not queue.all()


@pytest.mark.parametrize("language", ["python", "go", "java"])  # TypeScript's releases accept them
def test_credentials_in_an_address_are_refused_and_not_quoted(launch):
    error = launch().error("connect", server="http://user:secret@127.0.0.1")["error"]
    assert "credentials" in error and "secret" not in error


def test_tls_and_a_rotated_token_file(launch, orders, tmp_path):
    cert, key = certificate(tmp_path, "nixie")
    queue = orders("--tls-cert", cert, "--tls-key", key, token="the-current-token", tls=tls_context(cert))
    token = tmp_path / "token"
    token.write_text("the-former-token")
    untrusting = launch(NIXIE_SERVER=queue.url)
    untrusting.call("connect", timeout=120, retry=600)
    assert "certificat" in untrusting.error("enqueue", queue="orders", job=X)["error"]
    assert "certificat" in untrusting.error("work", queue="orders")["error"]

    program = launch(NIXIE_SERVER=queue.url + "/", NIXIE_TOKEN_FILE=token, NIXIE_CACERT=cert)
    program.call("connect", timeout=120)
    assert program.error("enqueue", queue="orders", job=X)["status"] == 401
    token.write_bytes(b"\xef\xbb\xbfthe-current-token\r\n")
    program.call("enqueue", queue="orders", job=X)
    queue.client.close()
    queue.server.restart(kill=True)
    program.call("enqueue", queue="orders", job=X)
    program.send("work", queue="orders")
    program.wait_for(lambda: queue.counts()["succeeded"] == 2)


def test_a_report_gives_a_dead_letter_its_cause(connect, orders):
    queue = orders()
    sqs = Raw(queue.server, "json")
    sqs("CreateQueue", QueueName="orders-dlq")
    redrive = json.dumps({"deadLetterTargetArn": "arn:aws:sqs:eu-west-1:000000000000:orders-dlq", "maxReceiveCount": 1})
    url = sqs("CreateQueue", QueueName="orders", Attributes={"RedrivePolicy": redrive, "VisibilityTimeout": "3600"})["QueueUrl"]
    sqs("SendMessage", QueueUrl=url, MessageBody="x")
    [m] = sqs("ReceiveMessage", QueueUrl=url)["Messages"]
    program = connect(queue.url, env={"NIXIE_WORKER": "shop-1", "NIXIE_WORKER_VERSION": "1.4"})
    program.call("report", queue="orders", message_id=m["MessageId"], wait=120)
    program.process.kill()
    sqs("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
    eventually(queue.letters)
    sqs.close()
    death = queue.letters()[0]["death"]
    cause = queue.client.group(death["group"])
    assert cause["title"].endswith("PaymentError: card declined") and "charge" in cause["culprit"]
    assert (death["worker"], death["worker_version"]) == ("shop-1", "1.4")


def test_a_report_neither_fails_nor_waits_for_a_silent_server(connect, proxy, queue):
    answer = threading.Event()
    proxy.intercept = lambda _path, _forward: answer.wait() and (503, b"")
    program = connect(proxy.address, timeout=600, retry=600)
    try:
        program.call("report", queue=queue.name, message_id="a", wait=1.5)
        program.call("report", queue="", message_id="b", wait=1.5)
    finally:
        answer.set()
    program.wait_for(lambda: any(b"timestamp_ms" in body for _, _, body in proxy.requests))  # a late retry names its attempt


def test_a_handler_runs_without_a_server(launch):
    program = launch()
    program.call("handle", text="é")
    assert program.events() == [{"event": "start", "id": 1, "queue": "test", "attempt": 1, "key": None, "headers": {}, "hex": "c3a9"}]
    assert program.error("handle", text="fail")["error"] == "card declined"


def test_passed_on_headers_do_not_identify_the_new_message(connect, queue):
    own = {"tenant": "7", "nixie-due": "2027-01-05T01:30:00Z", "traceparent": f"00-{'1' * 32}-{'2' * 16}-01"}
    headers = own | {"nixie-uid": "parent", "nixie-schedule": "nightly", "nixie-redrive": "1.1.1", "x-nixie-idempotency-key": "k"}
    parent = queue.enqueue(headers=headers)["id"]
    producer, job = connect(), {"text": "child", "headers": headers}
    producer.call("enqueue", queue=queue.name, job=job)
    producer.call("batch", queue=queue.name, jobs=[job, job])
    assert [message["headers"] for message in queue.all()] == [headers, own, own, own]
    assert queue.client.get(f"/queues/{queue.name}/uids/parent").json["id"] == parent
