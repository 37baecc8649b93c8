"""The REST transport: paths, query parameters, the JSON mapping and errors."""
import base64
import gzip
import json
import socket
import struct

import pytest

from lib.client import T0
from lib.observe import eventually


@pytest.fixture
def topic(pubsub, project):
    assert pubsub.rest("PUT", f"{project}/topics/orders") == (200, {"name": f"{project}/topics/orders"})
    return f"{project}/topics/orders"


@pytest.fixture
def subscription(pubsub, project, topic):
    assert pubsub.rest("PUT", f"{project}/subscriptions/billing", {"topic": topic})[0] == 200
    return f"{project}/subscriptions/billing"


def pull(pubsub, subscription):
    status, reply = pubsub.rest("POST", f"{subscription}:pull", {"maxMessages": 100, "returnImmediately": True})
    assert status == 200, reply
    return reply.get("receivedMessages", [])


def test_a_cycle(pubsub, topic, subscription):
    attributes = {'a "quoted" key': "é\n\0", "empty": ""}
    status, published = pubsub.rest("POST", f"{topic}:publish", {"messages": [{"data": "aGk=", "attributes": attributes}]})
    [received] = pull(pubsub, subscription)
    assert status == 200 and received["message"] == {"data": "aGk=", "attributes": attributes, "messageId": published["messageIds"][0],
                                                     "publishTime": T0.replace(" ", "T") + "Z"}
    assert pubsub.rest("POST", f"{subscription}:acknowledge", {"ackIds": [received["ackId"]]}) == (200, {})
    assert pubsub.rest("POST", f"{subscription}:pull", {"maxMessages": 1, "returnImmediately": True}) == (200, {})


def test_all_spellings_are_read(pubsub, project, topic):
    body = {"topic": topic, "ack_deadline_seconds": "20", "filter": None, "state": 1, "name": "overridden by the path",
            "retryPolicy": {"minimum_backoff": "2.000s"}, "messageRetentionDuration": "700.000000000s",
            "deadLetterPolicy": {"deadLetterTopic": topic, "maxDeliveryAttempts": 7.0}}
    status, s = pubsub.rest("PUT", f"{project}/subscriptions/a%25b+c", b"\xef\xbb\xbf" + json.dumps(body).encode())
    assert status == 200, s
    assert (s["name"], s["ackDeadlineSeconds"], s["state"]) == (f"{project}/subscriptions/a%b+c", 20, "ACTIVE")
    assert (s["retryPolicy"]["minimumBackoff"], s["messageRetentionDuration"]) == ("2s", "700s")
    assert s["deadLetterPolicy"]["maxDeliveryAttempts"] == 7


def test_base64_may_be_url_safe_and_unpadded(pubsub, topic, subscription):
    pubsub.rest("POST", f"{topic}:publish", {"messages": [{"data": text} for text in ("+/8=", "-_8=", "-_8", "+/8")]})
    assert [r["message"]["data"] for r in pull(pubsub, subscription)] == ["+/8="] * 4


@pytest.mark.parametrize("compress", [False, True])
def test_a_request_of_ten_megabytes_passes_with_default_settings(pubsub, topic, subscription, compress):
    data = base64.b64encode(bytes(9_990_000)).decode()
    body = json.dumps({"messages": [{"data": data}]}).encode()
    reply = pubsub.rest("POST", f"{topic}:publish", gzip.compress(body, 1) if compress else body, {"Content-Encoding": "gzip"} if compress else {})
    assert reply[0] == 200, reply
    assert [r["message"]["data"] == data for r in pull(pubsub, subscription)] == [True]


def test_query_parameters(pubsub, project, topic, subscription):
    assert pubsub.rest("GET", f"{subscription}?%24alt=json%3Benum-encoding%3Dint")[1]["state"] == 1
    assert pubsub.rest("GET", f"{topic}/subscriptions?alt=json&prettyPrint=false") == (200, {"subscriptions": [subscription]})
    pubsub.rest("PUT", f"{project}/topics/second")
    first = pubsub.rest("GET", f"{project}/topics?pageSize=1")[1]
    second = pubsub.rest("GET", f"{project}/topics?page_size=1&pageToken={first['nextPageToken']}")[1]
    assert sorted(t["name"] for t in first["topics"] + second["topics"]) == [topic, f"{project}/topics/second"]


def test_an_update_mask_in_the_body_or_the_query(pubsub, subscription):
    change = {"subscription": {"ackDeadlineSeconds": 30, "labels": {"a": "b"}}}
    s = pubsub.rest("PATCH", f"{subscription}?updateMask=labels", change)[1]
    assert (s["ackDeadlineSeconds"], s["labels"]) == (10, {"a": "b"})
    s = pubsub.rest("POST", subscription, {**change, "updateMask": "labels,ackDeadlineSeconds"}, {"X-HTTP-Method-Override": "PATCH"})[1]
    assert s["ackDeadlineSeconds"] == 30


BAD_BODIES = {
    "unknown member": ({"mesages": []}, 'unknown field "mesages" in PublishRequest'),
    "not an array": ({"messages": {}}, "messages: expected an array"),
    "null element": ({"messages": [None]}, "messages: expected an object"),
    "base64": ({"messages": [{"data": "a*b="}]}, "data: expected base64"),
    "attribute": ({"messages": [{"attributes": {"n": 1}}]}, "values are strings"),
    "no such day": ({"messages": [{"publishTime": "2026-02-30T00:00:00Z"}]}, "RFC 3339"),
    "syntax": (b'{"messages": [', "invalid JSON at line 1"),
    "array": (b"[]", "not an object"),
    "UTF-16": ("{}".encode("utf-16"), "invalid JSON at line 1"),
    "too many values": ({"messages": [{}] * 130_000}, "more than 250000 values"),
}


@pytest.mark.parametrize("name", BAD_BODIES)
def test_a_bad_body(pubsub, topic, name):
    body, text = BAD_BODIES[name]
    status, reply = pubsub.rest("POST", f"{topic}:publish", body)
    assert (status, reply["error"]["code"], reply["error"]["status"]) == (400, 400, "INVALID_ARGUMENT")
    assert text in reply["error"]["message"]


@pytest.mark.parametrize("verb, path, status, name, text", [
    ("GET", "topics/missing", 404, "NOT_FOUND", "missing"),
    ("PUT", "topics/orders", 409, "ALREADY_EXISTS", "orders"),
    ("POST", "topics/orders:shout", 404, "NOT_FOUND", "no method for POST"),
    ("POST", "topics/orders:testIamPermissions", 501, "UNIMPLEMENTED", "IAM"),
    ("POST", "schemas", 501, "UNIMPLEMENTED", "schemas"),
    ("GET", "topics/a%zz", 400, "INVALID_ARGUMENT", "percent-escape"),
    ("GET", "topics/a%ff", 400, "INVALID_ARGUMENT", "UTF-8"),
    ("GET", "topics?pageSize=4294967296", 400, "INVALID_ARGUMENT", "32-bit"),
    ("GET", "topics?colour=red", 400, "INVALID_ARGUMENT", "colour"),
])
def test_errors(pubsub, project, topic, verb, path, status, name, text):
    found, reply = pubsub.rest(verb, f"{project}/{path}")
    assert (found, reply["error"]["code"], reply["error"]["status"]) == (status, status, name) and text in reply["error"]["message"]


def test_oversized_bodies_are_not_retryable(pubsub, topic):
    assert pubsub.rest("POST", f"{topic}:publish", b"", {"Content-Length": str(2**24 + 1)})[0] == 413
    reply = pubsub.rest("POST", f"{topic}:publish", gzip.compress(bytes(2**24 + 1), 1), {"Content-Encoding": "gzip"})[1]
    assert reply["error"]["status"] == "INVALID_ARGUMENT" and "exceeds the limit" in reply["error"]["message"]


def test_error_details(pubsub, project, topic):
    pubsub.rest("PUT", f"{project}/subscriptions/once", {"topic": topic, "enableExactlyOnceDelivery": True})
    pubsub.call("Publish", topic=topic, messages=[{"data": b"x"}])
    ack_id = pull(pubsub, f"{project}/subscriptions/once")[0]["ackId"]
    pubsub.rest("POST", f"{project}/subscriptions/once:modifyAckDeadline", {"ackIds": [ack_id]})
    reply = pubsub.rest("POST", f"{project}/subscriptions/once:acknowledge", {"ackIds": [ack_id]})[1]
    assert reply["error"]["details"] == [{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": "EXACTLY_ONCE_ACKID_FAILURE",
                                          "domain": "pubsub.googleapis.com", "metadata": {ack_id: "PERMANENT_FAILURE_INVALID_ACK_ID"}}]


def test_a_pull_whose_client_left_takes_nothing(server, client, pubsub, topic, subscription):
    def has_calls(count):
        return f"\nnixie_pubsub_calls {count}\n".encode() in client.raw("GET", "/metrics").body

    with server.connect() as s:
        s.sendall(f"POST /v1/{subscription}:pull HTTP/1.1\r\nHost: localhost\r\nContent-Length: 17\r\n\r\n".encode() + b'{"maxMessages":1}')
        eventually(lambda: has_calls(1))
    eventually(lambda: has_calls(0))
    pubsub.call("Publish", topic=topic, messages=[{"data": b"x"}])
    assert len(pull(pubsub, subscription)) == 1


@pytest.mark.parametrize("compress", [False, True])
def test_a_large_body_keeps_its_errors_and_its_url(pubsub, topic, compress):
    def post(url, text):
        body = b" " * 200_000 + text
        return pubsub.rest("POST", url, gzip.compress(body) if compress else body, {"Content-Encoding": "gzip"} if compress else {})

    valid = b'{"messages": [{"data": "eA=="}]}'
    assert "invalid JSON" in post(f"{topic}:publish", b"{]")[1]["error"]["message"]
    assert post(f"{topic}:publish?unknown=1", valid)[0] == 400
    assert post(f"{topic}-missing:publish", valid)[0] == 404
    assert len(post(f"{topic}:publish", valid)[1]["messageIds"]) == 1


def test_a_client_may_leave_while_its_body_is_decoded(server, pubsub, topic):
    body = gzip.compress(b" " * 8_000_000 + b"{]", 1)
    head = f"POST /v1/{topic}:publish HTTP/1.1\r\nHost: localhost\r\nContent-Encoding: gzip\r\nContent-Length: {len(body)}\r\n\r\n"
    with server.connect() as s:
        s.sendall(head.encode() + body)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    assert pubsub.rest("POST", f"{topic}:publish", body, {"Content-Encoding": "gzip"})[0] == 400
