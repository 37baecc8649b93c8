"""Large bodies are read, and long texts made, on a thread of their own: what that must not change for anybody."""
import json

import pytest

from lib.raw import Raw, request
from lib.server import NIXIE

MB = 1024 * 1024


def enqueue(queue, body, *headers):
    return request("POST", f"/queues/{queue}/messages", body, "Content-Type: application/json", *headers)


def batch(count, payload):
    return json.dumps([{"payload": f"{i} {payload}", "headers": {"n": i}} for i in range(count)]).encode()


def payloads(raw, queue, limit=1000):
    d = raw.send(request("GET", f"/queues/{queue}/messages?limit={limit}")).reply().json
    return [m["payload"] for m in d["messages"]]


@pytest.mark.parametrize("is_chunked", [False, True])
def test_requests_sent_behind_it_are_answered_in_order(server, queue, is_chunked):
    body = batch(500, "x" * 4000)
    first = enqueue(queue.name, body)
    if is_chunked:
        head = first[:first.index(b"\r\n\r\n")].replace(b"Content-Length: %d" % len(body), b"Transfer-Encoding: chunked")
        first = head + b"\r\n\r\n%x\r\n" % len(body) + body + b"\r\n0\r\n\r\n"
    with Raw(server) as raw:
        raw.send(first + request("GET", f"/queues/{queue.name}") + enqueue(queue.name, b'{"payload":"last"}') + first)
        assert raw.reply().json["count"] == 500
        assert raw.reply().json["counts"]["pending"] == 500
        assert raw.reply().json["payload"] == "last"
        assert raw.reply().json["count"] == 500
        got = payloads(raw, queue.name)
        assert got[:2] == ["0 " + "x" * 4000, "1 " + "x" * 4000] and got[500] == "last"


def test_what_is_wrong_in_it_is_told(server, queue):
    with Raw(server) as raw:
        reply = raw.send(enqueue(queue.name, b'{"payload": "' + b"x" * MB)).reply()
        assert (reply.status, reply.json["title"]) == (400, "malformed JSON") and "end of the string" in reply.json["detail"]
        reply = raw.send(enqueue(queue.name, batch(300, "x" * 1000).replace(b'"n": 7}', b'"n": 7}, "prioritty": 1'))).reply()
        assert (reply.status, reply.json["errors"][0]["field"]) == (422, "[7].prioritty")
        reply = raw.send(enqueue(queue.name, batch(2, "x" * (MB + 1)))).reply()
        assert reply.status == 413 and "payload" in reply.json["detail"]
        assert raw.send(request("GET", f"/queues/{queue.name}")).reply().status == 404


def test_an_idempotency_key_holds_for_it(server, queue):
    with Raw(server) as raw:
        one = enqueue(queue.name, json.dumps({"payload": "x" * MB}).encode(), "Idempotency-Key: once")
        first, second = raw.send(one + one).reply(), raw.reply()
        assert (first.status, second.status) == (201, 200) and first.json["id"] == second.json["id"]
        broken = enqueue(queue.name, b"[" * MB, "Idempotency-Key: once")
        assert raw.send(broken).reply().json["id"] == first.json["id"]


def test_a_client_that_goes_takes_nothing_along(server, queue):
    with Raw(server) as raw:
        raw.send(enqueue(queue.name, batch(900, "x" * 9000))).send(request("GET", "/metrics"))
    with Raw(server) as raw:
        assert raw.send(request("GET", "/healthz")).reply().status == 200


def test_a_body_of_nothing_but_commas(start):
    s = start()
    bodies = [b'{"payload":"x","headers":[' + b"0," * 7000000 + b"0]}", b"[" + b"{}," * 4000000 + b"{}]",
              batch(1000, "").replace(b'"n": ', b'"n": [' + b"0," * 7000 + b'0], "m": ')]
    with Raw(s) as raw:
        for body in bodies:
            assert len(body) < 16 * MB
            reply = raw.send(enqueue("q", body)).reply()
            assert (reply.status, reply.json["title"]) == (413, "too large") and "JSON values" in reply.json["detail"]
    most = next(int(line.split()[1]) for line in open(f"/proc/{s.process.pid}/status") if line.startswith("VmHWM"))
    assert "asan" in NIXIE or "tsan" in NIXIE or most < 100 * 1024, f"{most} KiB of memory for a body of 14 MB"


def test_commas_in_texts_are_no_values(server, queue):
    text = ',:\\"' * 1500000
    with Raw(server) as raw:
        body = json.dumps([{"payload": text[:900000]} for _ in range(4)]).encode()
        assert raw.send(enqueue(queue.name, body)).reply().json["count"] == 4
        assert payloads(raw, queue.name, 1) == [text[:900000]]
