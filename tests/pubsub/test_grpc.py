"""The gRPC transport: framing, compression, deadlines, flow control, credentials, TLS and shutdown."""
import gzip
import socket
import ssl
import struct

import pytest

from lib.access import grant, revoke
from lib.client import Client as Http
from lib.collector import certificate
from lib.observe import eventually
from lib.pubsub import Client, RpcError, encode, frame

TOPIC, SUBSCRIPTION = "projects/default/topics/orders", "projects/default/subscriptions/billing"


def subscribe(c, project="projects/default"):
    topic, subscription = f"{project}/topics/orders", f"{project}/subscriptions/billing"
    c.call("CreateTopic", name=topic)
    c.call("CreateSubscription", name=subscription, topic=topic)
    return topic, subscription


def open_stream(c, subscription=SUBSCRIPTION, **fields):
    stream = c.stream(subscription=subscription, stream_ack_deadline_seconds=600, **fields)
    c.ping()
    return stream


def pull(c, subscription):
    return [r["message"] for r in c.call("Pull", subscription=subscription, max_messages=100, return_immediately=True)["received_messages"]]


def failure(call):
    with pytest.raises(RpcError) as e:
        while call.receive() is not None:
            pass
    return e.value


def gauge(http, name):
    lines = http.raw("GET", "/metrics").body.decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(name + " "))


# -- framing ------------------------------------------------------------------------------------------------------------------

def test_a_message_may_be_split_at_any_byte(pubsub, project):
    call = pubsub.open("CreateTopic")
    for byte in frame(encode("Topic", {"name": f"{project}/topics/split"})):
        call.write(bytes([byte]))
    call.half_close()
    assert call.result()["name"] == f"{project}/topics/split"


def test_the_preface_may_arrive_in_pieces(server):
    with socket.create_connection((server.host, server.port), 30) as s:
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0":
            s.sendall(bytes([byte]))
        assert s.recv(9, socket.MSG_WAITALL)[3] == 4  # SETTINGS


@pytest.mark.parametrize("compress", [False, True])
def test_a_request_of_ten_megabytes_passes_with_default_settings(pubsub, project, compress):
    topic, subscription = subscribe(pubsub, project)
    data = bytes(range(250)) * 39_990
    call = pubsub.open("Publish", {"grpc-encoding": "gzip"})
    call.write(frame(encode("PublishRequest", {"topic": topic, "messages": [{"data": data}]}), compress), end=True)
    assert len(call.result()["message_ids"]) == 1
    assert [m["data"] == data for m in pull(pubsub, subscription)] == [True]


def test_texts_keep_nul_and_status_messages_keep_unicode(pubsub, project):
    topic, subscription = subscribe(pubsub, project)
    pubsub.call("Publish", topic=topic, messages=[{"attributes": {"k": "a\0é"}}])
    assert pull(pubsub, subscription)[0]["attributes"] == {"k": "a\0é"}
    assert "é%41" in pubsub.error("GetTopic", name=f"{project}/topics/é%41").message


def compressed(data):
    return struct.pack(">BI", 1, len(data)) + data


GZIP = {"grpc-encoding": "gzip"}
BAD_REQUESTS = {
    "no message": (b"", {}, "no request message"),
    "cut short": (frame(b"\n\5abcde")[:-1], {}, "in the middle of a message"),
    "unknown flag": (b"\2\0\0\0\0", {}, "unknown flags"),
    "not protobuf": (frame(b"\n\x7f"), {}, "not a valid protobuf message"),
    "not UTF-8": (frame(b"\n\1\xff"), {}, "topic is not valid UTF-8"),
    "too large": (struct.pack(">BI", 0, 2**24 + 1), {}, "the limit is 16777216"),
    "too many fields": (frame(b"\x12\0" * 1_000_000, True), GZIP, "more than 48 MiB"),
    "inflates too far": (frame(bytes(2**24 + 1), True), GZIP, "inflates to more than"),
    "damaged gzip": (compressed(gzip.compress(b"\n\1a")[:-3]), GZIP, "not valid gzip"),
    "undeclared gzip": (frame(b"", True), {}, "grpc-encoding is not gzip"),
    "timeout": (frame(b""), {"grpc-timeout": "5s"}, "grpc-timeout is malformed"),
    "metadata": (frame(b""), {"x-large": "x" * 33000}, "metadata exceeds 32768 bytes"),
}


@pytest.mark.parametrize("name", BAD_REQUESTS)
def test_a_bad_request_fails_alone(pubsub, project, name):
    data, headers, text = BAD_REQUESTS[name]
    call = pubsub.open("Publish", headers)
    connection = pubsub.socket
    call.write(data, end=True)
    error = failure(call)
    assert error.code == "INVALID_ARGUMENT" and text in error.message
    assert pubsub.call("ListTopics", parent=project)["topics"] == [] and pubsub.socket is connection


@pytest.mark.parametrize("path, headers, text", [
    ("/google.pubsub.v1.SchemaService/CreateSchema", {}, "schemas are not implemented"),
    ("/google.iam.v1.IAMPolicy/TestIamPermissions", {}, "Nixie tokens"),
    ("/grpc.health.v1.Health/Check", {}, "unknown method /grpc.health.v1.Health/Check"),
    ("ListTopics", {"grpc-encoding": "snappy"}, "gzip"),
    ("/queues", {":method": "GET", "content-type": None}, "use HTTP/1.1"),
])
def test_unimplemented(pubsub, path, headers, text):
    error = pubsub.error(path, headers=headers)
    assert error.code == "UNIMPLEMENTED" and text in error.message


def test_a_duration_out_of_range_is_refused(pubsub, project):
    error = pubsub.error("CreateTopic", name=f"{project}/topics/orders", message_retention_duration={"seconds": 2**62})
    assert error.code == "INVALID_ARGUMENT" and "message_retention_duration is out of range" in error.message


# -- long calls ---------------------------------------------------------------------------------------------------------------

def test_a_stream_ends_at_its_deadline(pubsub, project):
    _, subscription = subscribe(pubsub, project)
    assert failure(open_stream(pubsub, subscription, headers={"grpc-timeout": "50000u"})).code == "DEADLINE_EXCEEDED"


def test_acknowledgements_pass_beside_a_thousand_streams(pubsub, project):
    topic, subscription = subscribe(pubsub, project)
    streams = [pubsub.stream(subscription=subscription, stream_ack_deadline_seconds=600) for _ in range(1000)]
    pubsub.call("Publish", topic=topic, messages=[{"data": b"x"}])
    while not (served := [s for s in streams if s.has_response()]):
        pubsub.read()
    pubsub.call("Acknowledge", subscription=subscription, ack_ids=[served[0].receive()["received_messages"][0]["ack_id"]])


def test_a_slow_reader_leaves_the_backlog_to_others_and_then_continues(server, pubsub, project):
    topic, subscription = subscribe(pubsub, project)
    with Client(server, window=0) as slow:
        stream = open_stream(slow, subscription)
        for i in range(6):
            pubsub.call("Publish", topic=topic, messages=[{"data": bytes([i]) * 600_000}])
        taken = pubsub.call("Pull", subscription=subscription, max_messages=1)["received_messages"]
        assert taken[0]["message"]["data"][0] == 2
        slow.h2.increment_flow_control_window(2**24, stream.id)
        slow.flush()
        seen = []
        while len(seen) < 5:
            seen += [r["message"]["data"][0] for r in stream.receive()["received_messages"]]
        assert seen == [0, 1, 3, 4, 5]


def test_timeouts_end_stalled_requests_and_idle_connections_but_spare_streams(start):
    server = start("--request-timeout", 1, "--idle-timeout", 2, test_clock=False)
    with Client(server) as busy, Client(server) as idle:
        busy.rest("PUT", TOPIC)
        busy.rest("PUT", SUBSCRIPTION, {"topic": TOPIC})
        stream = open_stream(busy)
        idle.connect()
        stalled = busy.open("Publish")
        stalled.write(frame(bytes(100))[:50])
        assert "did not arrive in time" in failure(stalled).message
        while idle.socket:
            idle.read()
        assert idle.goaway.error_code == 0
        busy.call("Publish", topic=TOPIC, messages=[{"data": b"x"}])
        assert stream.receive()["received_messages"][0]["message"]["data"] == b"x"


def test_shutdown_sends_goaway_and_a_retryable_status(start):
    server = start(test_clock=False)
    with Client(server) as c:
        subscribe(c)
        stream = open_stream(c)
        server.terminate()
        assert failure(stream).message == "the server is shutting down" and stream.headers["grpc-status"] == "14"
        while c.socket:
            c.read()
        assert (c.goaway.error_code, c.goaway.last_stream_id) == (0, stream.id)
    server.stop()


# -- limits -------------------------------------------------------------------------------------------------------------------

def test_connections_and_calls_count_against_the_servers_limits(start):
    server = start("--connections-max", 2, "--inflight-max", 2, test_clock=False)
    with Client(server) as first, Client(server) as second:
        subscribe(first)
        streams = [open_stream(second) for _ in range(3)]
        assert failure(streams[2]).code == "UNAVAILABLE"
        assert first.call("GetTopic", name=TOPIC)["name"] == TOPIC
        with server.connect() as third:
            assert third.recv(12, socket.MSG_WAITALL) == b"HTTP/1.1 503"


def test_uploads_wait_for_the_body_budget_without_blocking_the_connection(start):
    server = start("--memory-max", "64M", test_clock=False)  # 10 MiB for large bodies
    with Client(server) as c:
        subscribe(c)
        request = frame(encode("PublishRequest", {"topic": TOPIC, "messages": [{"data": bytes(6_000_000)}]}))
        uploads = [c.open("Publish") for _ in range(3)]
        for upload in uploads:
            upload.write(request[:200_000])
        assert c.call("GetTopic", name=TOPIC)["name"] == TOPIC
        assert [c.h2.local_flow_control_window(u.id) > 2**20 for u in uploads] == [True, True, False]

        extra = [c.open("Publish") for _ in range(25)]
        for upload in extra:
            upload.write(request[:200_000])
        assert failure(extra[-1]).code == "RESOURCE_EXHAUSTED"
        for upload in extra:
            upload.cancel()

        uploads[0].cancel()
        uploads[2].write(request[200_000:], end=True)
        assert len(uploads[2].result()["message_ids"]) == 1


def test_unread_responses_are_limited(start):
    server = start(test_clock=False)
    with Client(server, window=0) as c, Client(server) as publisher:
        subscribe(publisher)
        request = frame(encode("PublishRequest", {"topic": TOPIC, "messages": [{"data": bytes(9_900_000)}]}), True)
        for _ in range(8):
            call = publisher.open("Publish", GZIP)
            call.write(request, end=True)
            call.result()
        pulls = [c.start("Pull", subscription=SUBSCRIPTION, max_messages=1) for _ in range(8)]
        assert failure(pulls[7]).code == "RESOURCE_EXHAUSTED"
        c.ping()
        assert not any(call.is_ended for call in pulls[:7])


# -- access -------------------------------------------------------------------------------------------------------------------

def test_the_host_and_origin_rules_apply(pubsub, project):
    for headers, text in (({":authority": "shop.example"}, "--http-names"), ({"origin": "https://shop.example"}, "cross-origin")):
        error = pubsub.error("ListTopics", parent=project, headers=headers)
        assert error.code == "PERMISSION_DENIED" and text in error.message


def test_tokens_over_tls(start, tmp_path):
    cert, key = certificate(tmp_path, "server", "DNS:localhost,IP:127.0.0.1")
    server = start("--token", "secret-of-the-server", "--tls-cert", cert, "--tls-key", key, test_clock=False)
    tls = ssl.create_default_context(cafile=cert)
    with Client(server, tls=tls) as c:
        error = c.error("ListTopics", parent="projects/default")
        assert c.socket.selected_alpn_protocol() == "h2"
        assert error.code == "UNAUTHENTICATED" and "PUBSUB_EMULATOR_HOST" in error.message
        assert c.rest("GET", TOPIC)[1]["error"]["status"] == "UNAUTHENTICATED"
        c.token = "wrong"
        assert c.error("ListTopics", parent="projects/default").code == "UNAUTHENTICATED"
        c.token = "secret-of-the-server"
        subscribe(c)
        assert c.rest("GET", TOPIC) == (200, {"name": TOPIC})
        c.call("Publish", topic=TOPIC, messages=[{"data": bytes(2_000_000)}])
        assert len(pull(c, SUBSCRIPTION)[0]["data"]) == 2_000_000


def test_revocation_ends_the_calls_of_that_token(start):
    server = start("--token", "secret-of-the-server", test_clock=False)
    http = Http(server, token="secret-of-the-server")
    worker = grant(http, "consume")
    with Client(server, token=http.token) as admin, Client(server, token=worker.token) as c:
        subscribe(admin)
        assert c.error("Publish", topic=TOPIC, messages=[{"data": b"x"}]).code == "PERMISSION_DENIED"
        calls = [c.start("Pull", subscription=SUBSCRIPTION, max_messages=1), open_stream(c)]
        other = open_stream(admin)
        revoke(http, worker)
        assert [failure(call).code for call in calls] == ["UNAUTHENTICATED"] * 2
        admin.call("Publish", topic=TOPIC, messages=[{"data": b"x"}])
        assert other.receive()["received_messages"]
    http.close()


# -- monitoring ---------------------------------------------------------------------------------------------------------------

def test_connections_and_streams_are_listed_and_counted(start):
    server = start(test_clock=False)
    http = Http(server)
    with Client(server) as c:
        subscribe(c)
        open_stream(c, client_id="worker-7", max_outstanding_messages=12)
        [connection] = http.raw("GET", "/api/connections").json
        assert (connection["protocol"], connection["client_properties"], connection["channels"]) == ("gRPC", {"product": "nixie-tests"}, 1)
        assert connection["peer_port"] == c.socket.getsockname()[1]
        [consumer] = http.raw("GET", "/api/consumers").json
        assert (consumer["queue"]["name"], consumer["consumer_tag"], consumer["prefetch_count"]) == ("billing", "worker-7", 12)
        assert http.raw("GET", "/api/queues/%2F/billing").json["consumers"] == 1
        assert [gauge(http, f"nixie_pubsub_{name}") for name in ("connections", "streams", "calls")] == [1, 1, 0]
    eventually(lambda: gauge(http, "nixie_pubsub_connections") + gauge(http, "nixie_pubsub_streams") == 0)
    http.close()
