"""HTTP, SQS and AMQP share one memory budget for request bodies."""
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib import sqs
from lib.amqp_raw import AmqpRaw, content_header, message, method, publish
from lib.client import Client
from lib.observe import eventually, findings, metric, reload
from lib.raw import Raw, request

PAYLOAD = "x" * 400_000
SMALL, LARGE = (json.dumps([{"payload": PAYLOAD}] * n).encode() for n in (1, 6))
PATH = "/queues/q/messages"
USED, WAITING = "nixie_body_budget_used_bytes", "nixie_body_budget_waiting"


@pytest.fixture
def server(start, tmp_path):
    """With a budget of 1 MiB, so that one body of this file exhausts its class."""
    (tmp_path / "conf").write_text("request-timeout = 10m\n")
    return start("--config", tmp_path / "conf", "--memory-max", "4M", amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def client(server):
    c = Client(server)
    c.queue("q").put()
    yield c
    eventually(lambda: metric(c, USED) == metric(c, WAITING) == 0)
    c.close()


def stalled_upload(server, body):
    return Raw(server, timeout=60).send(request("POST", PATH, body)[:40_000])


def send_http(server):
    with Raw(server, timeout=60) as raw:
        assert raw.send(request("POST", PATH, SMALL)).reply().status == 201


def send_chunked(server):
    with Raw(server, timeout=60) as raw:
        raw.send(request("POST", PATH, None, "Transfer-Encoding: chunked") + b"%x\r\n%s\r\n0\r\n\r\n" % (len(SMALL), SMALL))
        assert raw.reply().status == 201


def send_sqs(server):
    call = sqs.Raw(server, "json")
    call("SendMessage", QueueUrl=call("GetQueueUrl", QueueName="q")["QueueUrl"], MessageBody=PAYLOAD)
    call.close()


def send_amqp(server):
    session = AmqpRaw(server, timeout=60).login().channel()
    session.send(method(1, 85, 10, b"\1"), message(1, "q", PAYLOAD.encode())).method(60, 80)
    session.s.close()


def send_transaction(server):
    session = AmqpRaw(server, timeout=60).login().channel()
    session.send(method(1, 90, 10)).method(90, 11)
    session.send(message(1, "q", bytes(100_000)) * 10, method(1, 90, 20)).method(90, 21)
    session.s.close()


def test_every_protocol_waits_for_the_budget_and_then_completes(server, client):
    senders = [send_http, send_chunked, send_sqs, send_amqp, send_transaction] * 4
    with ThreadPoolExecutor(len(senders)) as pool:
        with stalled_upload(server, SMALL), stalled_upload(server, LARGE):
            eventually(lambda: metric(client, USED) > len(SMALL + LARGE))
            results = [pool.submit(send, server) for send in senders]
            eventually(lambda: metric(client, WAITING) == len(senders))
            assert metric(client, USED) < len(SMALL + LARGE) + 1000 and "D41" in findings(client)
        for result in results:
            result.result()
    assert client.queue("q").counts()["pending"] == 4 * 14


def test_stalled_uploads_delay_neither_consumers_nor_smaller_requests(server, client):
    queue = client.queue("q")
    with stalled_upload(server, LARGE), stalled_upload(server, LARGE):
        eventually(lambda: metric(client, WAITING) == 1)
        send_http(server)
        with stalled_upload(server, SMALL), stalled_upload(server, SMALL):
            eventually(lambda: metric(client, WAITING) == 2)
            queue.enqueue("tiny")
            first, second = queue.claim_many(2)
            queue.fail(first, detail=PAYLOAD)
            queue.settle([{"id": second["id"], "action": "fail", "detail": PAYLOAD}])


def test_a_request_that_waits_too_long_gets_503(server, client, tmp_path):
    with stalled_upload(server, LARGE):
        eventually(lambda: metric(client, USED) > 0)
        (tmp_path / "conf").write_text("request-timeout = 1\n")
        reload(server)
        with stalled_upload(server, LARGE) as waiting:
            reply = waiting.reply()
            assert (reply.status, reply.headers.get("Retry-After")) == (503, "1")


def test_a_stalled_amqp_publisher_is_closed_when_others_wait(server, client, tmp_path):
    (tmp_path / "conf").write_text("request-timeout = 1\n")
    reload(server)
    stalled = AmqpRaw(server, timeout=60).login().channel().send(publish(1, key="q"), content_header(1, len(PAYLOAD)))
    eventually(lambda: metric(client, USED) > 0)
    send_amqp(server)
    stalled.closed_with(506)
