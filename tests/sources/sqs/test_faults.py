"""Replies of Amazon SQS that the test servers never give by themselves, and invalid definitions."""
import calendar
import itertools
import pathlib
import re
import ssl
import threading
import time

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import pytest

from lib.collector import Collector, certificate, numbered
from lib.observe import eventually
from lib.sqs_broker import KEY, SECRET, SqsProxy, credentials, error, only_for


def failed(entries):
    return [{"Id": entry["Id"], "Code": "InternalError", "SenderFault": False} for entry in entries]


def strings(**values):
    return {name: {"DataType": "String", "StringValue": value} for name, value in values.items()}


def test_a_failed_deletion_creates_no_second_letter(nixie, broker, proxy):
    proxy.hooks["DeleteMessageBatch"] = lambda body, _: (200, {"Failed": failed(body["Entries"])})
    broker.put(broker.dlq, numbered(5))
    nixie.collect(5)
    eventually(lambda: "did not delete" in str(nixie.status()["warning"]))
    nixie.server.kill()
    proxy.hooks.clear()
    nixie.server.start()
    nixie.assert_collected(numbered(5))


def test_empty_replies_and_repeats_after_deletion(nixie, broker, proxy):
    message = {"MessageId": "m", "ReceiptHandle": "r", "Body": "repeated"}
    replies = [{}, {"Messages": [message, message]}, {"Messages": []}, {"Messages": [message]}]
    proxy.hooks["ReceiveMessage"] = lambda body, forward: (200, replies.pop(0)) if replies else forward(body)
    broker.put(broker.dlq, ["last"])
    nixie.add()
    nixie.assert_collected(["repeated", "last"])


@pytest.mark.parametrize("damage", [{"Body": "changed"}, {"MessageAttributes": {"a": {"DataType": "Binary", "BinaryValue": "?"}}}])
def test_an_unreadable_message_becomes_a_dead_letter(nixie, broker, proxy, damage):
    def receive(body, forward):
        return 200, {"Messages": [m | damage if m["Body"] == "bad" else m for m in forward(body)[1].get("Messages", [])]}
    proxy.hooks["ReceiveMessage"] = receive
    broker.put(broker.work, ["bad", "good"])
    letter, = nixie.collect(1, live=[broker.work])
    assert letter["error_class"] == "UnreadableRecord" and "MessageId" in letter["payload"]
    assert [m["payload"] for m in nixie.work(1)] == ["good"]


def test_a_failed_entry_and_a_lost_reply_keep_a_fifo_group_intact(nixie, fifo, proxy):
    def fail_first(body, forward):
        first, *rest = body["Entries"]
        return 200, {**(forward({**body, "Entries": rest})[1] if rest else {}), "Failed": failed([first])}

    def lose_reply(body, forward):
        forward(body)
        return 503, {}

    faults = [fail_first, lose_reply]
    proxy.hooks["SendMessageBatch"] = lambda body, forward: faults.pop(0)(body, forward) if faults else forward(body)
    fifo.put(fifo.dlq, numbered(4), MessageGroupId="g")
    nixie.collect(4, dead=[fifo.dlq])
    nixie.redrive(topic=fifo.work)
    nixie.wait(sent=4)
    assert [m["Body"] for m in fifo.poll(fifo.work)] == numbered(4)


def test_the_mark_is_omitted_at_the_size_limit(nixie, broker):
    small = broker.declare(broker.work + "-small", MaximumMessageSize="1024")
    broker.put(broker.dlq, ["x" * 1025, "y" * 1024, "z"])
    nixie.collect(3)
    nixie.redrive(topic=small)
    assert sorted(broker.take(small, 2)) == ["y" * 1024, "z"]
    assert "1024" in nixie.refused_letters()[0]["refusal"]


def test_a_forbidden_queue_does_not_stop_the_others(nixie, broker, proxy):
    denied = 403, {"__type": "com.amazon.coral.service#AccessDeniedException", "Message": "not authorized"}
    proxy.hooks["ReceiveMessage"] = lambda body, forward: denied if body["QueueUrl"].endswith("work") else forward(body)
    broker.put(broker.dlq, numbered(25))
    assert "may be a work queue" in str(nixie.add(dead=[broker.work, broker.dlq]))
    nixie.wait(collected=25, state="running")
    eventually(lambda: "not authorized" in str(nixie.status()["warning"]))


def test_a_denied_lookup_does_not_stop_the_other_queues(nixie, broker, proxy):
    proxy.hooks["GetQueueUrl"] = only_for("secret-dlq", error(403, "AccessDenied"))
    broker.put(broker.dlq, ["a"])
    assert "AccessDenied" in nixie.refusal(dead=["secret-dlq"])
    assert "secret-dlq" in str(nixie.add(dead=["secret-dlq", broker.dlq])["notes"])
    nixie.wait(collected=1, state="running")
    eventually(lambda: "secret-dlq" in str(nixie.status()["warning"]))


def test_no_observation_period_ends_while_a_dead_letter_queue_is_unreadable(nixie, broker, fifo, proxy):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, dead=[broker.dlq, fifo.dlq], observe_seconds=1)
    proxy.hooks["ReceiveMessage"] = only_for(broker.dlq, error(400, "KmsAccessDenied"))
    broker.put(broker.dlq, ["ends the long poll"])
    eventually(lambda: "KmsAccessDenied" in str(nixie.status()["warning"]), 60)
    nixie.redrive(topic=broker.work)
    eventually(lambda: nixie.status()["sent"] > 0)
    time.sleep(3)
    assert nixie.call("GET", "/queues/orders")["counts"]["processing"] == nixie.status()["sent"]


def test_occasional_failures_do_not_restart_the_reader(nixie, broker, proxy):
    calls = itertools.count()
    proxy.hooks["ReceiveMessage"] = lambda body, forward: error(500, "InternalError") if next(calls) in (0, 3, 9) else forward(body)
    broker.put(broker.dlq, numbered(200))
    nixie.collect(200)
    assert "InternalError" not in str(nixie.status()["error"]) + nixie.server.stderr()


class Overlap:
    """A hook that adds latency, and records the highest number of concurrent requests."""

    def __init__(self):
        self.lock, self.now, self.peak = threading.Lock(), 0, 0

    def __call__(self, body, forward):
        with self.lock:
            self.now += 1
            self.peak = max(self.peak, self.now)
        time.sleep(0.1)
        with self.lock:
            self.now -= 1
        return forward(body)


@pytest.mark.parametrize("kind", ["broker", "fifo"])
def test_requests_are_concurrent_and_groups_stay_in_order(request, nixie, proxy, kind):
    queues = request.getfixturevalue(kind)
    proxy.hooks.update({action: Overlap() for action in ("ReceiveMessage", "DeleteMessageBatch", "SendMessageBatch")})
    groups = {f"g{i}": [f"g{i} {n}" for n in range(3)] for i in range(100)}
    for group, bodies in groups.items():
        queues.put(queues.dlq, bodies, MessageGroupId=group)
    nixie.collect(300, dead=[queues.dlq])
    nixie.redrive(topic=queues.work)
    nixie.wait(sent=300)
    assert all(hook.peak > 1 for hook in proxy.hooks.values())
    arrived = queues.consume(queues.work, 300)
    for group, bodies in groups.items():
        own = [m["Body"] for m in arrived if m["Attributes"]["MessageGroupId"] == group]
        assert (own if kind == "fifo" else sorted(own)) == bodies


def test_large_messages_after_small_ones_need_little_memory(nixie, broker):
    def peak_mib():
        return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{nixie.server.process.pid}/status").read_text())[1]) / 1024

    broker.put(broker.dlq, numbered(400))  # they open the window
    for _ in range(70):
        broker.put(broker.dlq, ["x" * 2**20])
    before = peak_mib()
    nixie.add(options={"visibility-timeout": "600"})
    nixie.wait(collected=470)
    is_sanitized = re.search(rb"__[at]san_init", pathlib.Path(f"/proc/{nixie.server.process.pid}/exe").read_bytes())
    assert peak_mib() - before < 64 or is_sanitized


def test_a_paused_source_gives_back_what_its_last_poll_received(nixie, broker, proxy):
    polling, paused = threading.Event(), threading.Event()
    proxy.hooks["ReceiveMessage"] = lambda body, forward: polling.set() or paused.wait(120) and forward(body)
    nixie.add(options={"visibility-timeout": "3600"})
    assert polling.wait(120)
    nixie.call("POST", "/sources/orders/pause")
    broker.put(broker.dlq, ["a"])
    nixie.wait(state="paused")
    counts = len(proxy.requests)
    paused.set()
    eventually(lambda: any("ChangeMessageVisibility" in r.headers["x-amz-target"] for r in proxy.requests[counts:]))
    assert broker.take(broker.dlq, 1) == ["a"]


def test_a_group_of_a_standard_queue_does_not_order_live_messages(nixie, broker):
    broker.put(broker.work, numbered(5), MessageGroupId="tenant", MessageAttributes=strings(a="b"))
    broker.put(broker.work, ["plain"], MessageGroupId="tenant")
    nixie.add(live=[broker.work])
    nixie.wait(consumed=6)
    messages = nixie.call("POST", "/queues/orders/claim", {"count": 10})["messages"]
    assert [m["headers"] for m in messages] == [{"a": "b", "AWS.MessageGroupId": "tenant"}] * 5 + [{"AWS.MessageGroupId": "tenant"}]


def test_the_connection_test_names_missing_permissions(nixie, broker, proxy):
    def warnings():
        report = nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(allow=[broker.work + "*"]))
        return [str(note) for note in report["notes"] if "sqs:" in str(note)]

    broker.put(broker.dlq, ["a"])
    proxy.hooks_see_probes = True
    assert warnings() == []
    for action in "ReceiveMessage", "DeleteMessageBatch", "SendMessageBatch":
        proxy.hooks = {action: lambda *_: error(403, "AccessDenied")}
        warning, = warnings()
        assert "sqs:" + action.removesuffix("Batch") in warning
    assert broker.was_never_delivered(broker.dlq) and broker.depth(broker.work) == 0


@pytest.mark.parametrize("offset", [-3600, 3600])
def test_signatures_follow_the_clock_of_the_server(nixie, broker, proxy, offset):
    def check_time(body, forward):
        signed_at = calendar.timegm(time.strptime(forward.__self__.headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
        return forward(body) if abs(signed_at - time.time() - offset) < 300 else error(403, "InvalidSignatureException")

    proxy.clock_offset = offset
    proxy.hooks.update(dict.fromkeys(("GetQueueUrl", "ReceiveMessage", "SendMessageBatch"), check_time))
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    nixie.redrive(topic=broker.work)
    assert broker.take(broker.work, 1) == ["a"]


def test_a_fifo_queue_on_small_segments_is_refused_without_a_connection_test(start, tmp_path, broker):
    nixie = Collector(start, tmp_path, broker, "--payload-max", "64K", "--segment-bytes", "2M")
    fifo = broker.declare(broker.dlq + ".fifo")
    for kind in "dead", "live":
        reply = nixie.request("PUT", "/sources/orders?probe=false", nixie.definition(**{kind: [fifo]}))
        assert reply.status == 422 and b"would block its group" in reply.body
    broker.put(broker.dlq, numbered(1))
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition(dead=[broker.dlq + "*"]))
    nixie.wait(collected=1)
    eventually(lambda: "would block its group" in str(nixie.status()["warning"]))


def test_small_segments_get_a_warning_and_no_fifo_queue(start, tmp_path, broker):
    for size, warns in ("2M", True), ("4M", False):
        nixie = Collector(start, tmp_path, broker, "--payload-max", "64K", "--segment-bytes", size)
        assert ("stays in SQS" in str(nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition()))) == warns
        if warns:
            assert "would block its group" in nixie.refusal(dead=[broker.declare(broker.dlq + ".fifo")])
    broker.put(broker.dlq, ["x" * 2**20])
    nixie.add()
    eventually(lambda: broker.depth(broker.dlq) == 0, 120)


def test_the_list_of_queues_is_read_page_by_page(nixie, broker, proxy):
    proxy.hooks["ListQueues"] = lambda body, forward: forward({**body, "MaxResults": 1})
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, dead=[broker.work + "*dlq"])


def test_error_attributes_give_the_cause(nixie, broker):
    for attributes in (strings(ErrorCode="200", ErrorMessage="timed out"), strings(ERROR_CODE="THROTTLING", ERROR_MESSAGE="slow down"),
                       strings(**{"x-error-class": "KeyError", "x-error": "sku"})):
        broker.put(broker.dlq, ["a"], MessageAttributes=attributes)
    assert [(m["error_class"], m["last_error"]) for m in nixie.collect(3)] == [
        ("200", "timed out"), ("THROTTLING", "slow down"), ("KeyError", "sku")]


def test_signatures_with_a_session_token_match_the_sdk(nixie, proxy):
    nixie.set_secret("aws", credentials(SessionToken="dummy/token+="))
    nixie.add(options={"region": "eu-north-1"})
    seen = proxy.requests[0]
    names = "content-type", "host", "x-amz-date", "x-amz-security-token", "x-amz-target"
    request = botocore.awsrequest.AWSRequest("POST", f"http://{seen.headers['host']}/", {n: seen.headers[n] for n in names}, seen.body)
    request.context["timestamp"] = seen.headers["x-amz-date"]
    signer = botocore.auth.SigV4Auth(botocore.credentials.Credentials(KEY, SECRET), "sqs", "eu-north-1")
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    assert seen.headers["x-amz-security-token"] == "dummy/token+="
    assert seen.headers["authorization"] == (
        f"AWS4-HMAC-SHA256 Credential={signer.scope(request)}, SignedHeaders={';'.join(names)}, Signature={signature}")


def test_an_error_does_not_reveal_the_session_token(nixie, proxy):
    proxy.hooks["GetQueueUrl"] = lambda *_: error(403, "InvalidSignatureException", "No match.\n\nx-amz-security-token:dummy-token")
    assert "No match" in nixie.refusal() and "dummy-token" not in nixie.refusal()


def test_tls_is_verified(nixie, start, tmp_path):
    cert, key = certificate(tmp_path, "server")
    port = start("--tls-cert", cert, "--tls-key", key).port
    nixie.set_secret("ca", cert.read_text())
    assert "certificate" in nixie.refusal(url=f"sqs://127.0.0.1:{port}")
    assert "name" in nixie.refusal(url=f"sqs://localhost:{port}", options={"tls-ca": "ca"})
    nixie.add(url=f"sqs://127.0.0.1:{port}", options={"tls-ca": "ca"})


def test_a_client_certificate(nixie, broker, tmp_path):
    server, client = certificate(tmp_path, "server"), certificate(tmp_path, "client")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=client[0])
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(*server)
    for name, path in ("ca", server[0]), ("cert", client[0]), ("key", client[1]):
        nixie.set_secret(name, path.read_text())
    broker.put(broker.dlq, ["a"])
    with SqsProxy(broker.server.port, tls) as proxy:
        nixie.refusal(url=proxy.url, options={"tls-ca": "ca"})
        nixie.collect(1, url=proxy.url, options={"tls-ca": "ca", "tls-cert": "cert", "tls-key": "key"})


def test_invalid_definitions(nixie, broker):
    assert "without a queue" in nixie.refusal(url=broker.url + "/000000000000/q")
    assert "region" in nixie.refusal(options={"region": "EU West"})
    assert "1 to 43200" in nixie.refusal(options={"visibility-timeout": "0"})
    assert "does not use TLS" in nixie.refusal(options={"tls-ca": "aws"})
    for secret in "KEY:SECRET", credentials(SessionToken="a\r\nb"):
        nixie.set_secret("aws", secret)
        assert "must be a JSON object" in nixie.refusal()
    broker.options = {}
    assert "must name a secret" in nixie.refusal()


def test_a_source_fails_while_a_queue_that_it_has_read_is_forbidden(nixie, broker, fifo, proxy):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, dead=[broker.dlq, fifo.dlq])
    proxy.hooks["ReceiveMessage"] = only_for(broker.dlq, error(403, "AccessDenied"))
    broker.put(broker.dlq, ["ends the long poll"])
    nixie.wait(state="failing")
    assert broker.dlq in nixie.status()["error"]
    del proxy.hooks["ReceiveMessage"]
    nixie.wait(state="running")
