"""Requests of producers and workers are accepted as common JSON libraries write them."""
import pytest

from lib.client import at


@pytest.mark.parametrize("padding", [0, 200_000], ids=["small", "large"])
@pytest.mark.parametrize("text, recorded", [(rb"Zoe \ud83d", "Zoe \ufffd"), (rb"caf\udce9.txt", "caf\ufffd.txt"),
                                            (b"\xc3\xa9 caf\xe9", "\xe9 caf\ufffd")])
def test_broken_characters_in_a_failure_are_replaced(queue, text, recorded, padding):
    queue.batch([{"payload": "x"}] * 2)
    a, b = queue.claim_many(2)
    fields = b'"error": "%s", "detail": "%s"' % (text, b"x" * padding + text)
    post = queue.client.post
    assert post(f"{queue.path}/messages/{a['id']}/fail", data=b"{%s}" % fields).status == 200
    assert post(f"{queue.path}/settle", data=b'{"items": [{"id": %d, "action": "fail", %s}]}' % (b["id"], fields)).status == 200
    assert queue.read(a)["last_error"] == queue.read(b)["last_error"] == recorded
    assert post(f"{queue.path}/messages", data=b'{"payload": "%s"}' % text).status == 400, "a payload is never altered"


def test_null_means_absent(queue):
    def post(path, nulls, **fields):
        return queue.client.post(queue.path + path, {**dict.fromkeys(nulls.split()), **fields})

    optional = "payload_base64 max_retries priority delay_seconds ttl_seconds key headers idempotency_key"
    assert post("/messages", optional, payload="x").status == 201
    m = post("/claim", "count lease_seconds wait_seconds worker worker_version").json["message"]
    assert post("/settle", "claim", items=[{"id": None, "action": "succeed"}]).error() == ("items[0].id", "required")
    assert post("/settle", "claim", items=[{"id": m["id"], "action": None}]).error() == ("items[0].action", "required")
    assert post(f"/messages/{m['id']}/fail", "error error_class detail fingerprint permanent retry_after_seconds").json["retry_count"] == 1


def test_floating_point_numbers(queue):
    queue.enqueue(delay_seconds=2.0, max_retries=5.0)
    assert queue.claim(now=at(1)) is None
    m = queue.claim(now=at(2), lease_seconds=60.0)
    assert (m["max_retries"], m["lease_expires_at"]) == (5, at(62))
    queue.fail(m, now=at(2), retry_after_seconds=1.0)
    assert queue.claim(now=at(2)) is None and queue.claim(now=at(3))
