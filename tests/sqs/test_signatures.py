"""Access keys: who signs with one is let in as its user, and nobody else is; boto3 as Debian has it signs."""
import contextlib
import datetime
import http.client
import importlib
import json
import signal
import time
import urllib.error
import urllib.request
from unittest import mock

import botocore.auth
import botocore.compat
import pytest
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from lib.client import Client
from lib.server import has_amqp, run
from lib.sqs import connect as connect_as_nobody

KEY, SECRET = "KEY-1", "the/secret+of=1"
# Where AWS's library in C is there (AWS CLI brings it), botocore lets it sign.
SIGNERS = [botocore.auth, *([importlib.import_module("botocore.crt.auth")] if botocore.compat.HAS_CRT else [])]


def connect(server, key=KEY, secret=SECRET):
    import boto3
    session = boto3.session.Session(aws_access_key_id=key, aws_secret_access_key=secret, region_name="eu-west-1")
    return session.client("sqs", endpoint_url=f"http://127.0.0.1:{server.port}")


def refusal(call, **arguments):
    """Code, status and text of the error."""
    with pytest.raises(ClientError) as e:
        call(**arguments)
    error = e.value.response
    return error["Error"]["Code"], error["ResponseMetadata"]["HTTPStatusCode"], error["Error"]["Message"]


@contextlib.contextmanager
def clock_off(**by):
    """The client's clock is wrong."""
    class Clock(datetime.datetime):
        @classmethod
        def utcnow(cls):
            return datetime.datetime.utcnow() + datetime.timedelta(**by)

    with contextlib.ExitStack() as stack:
        for signer in SIGNERS:
            stack.enter_context(mock.patch.object(signer, "datetime", mock.Mock(datetime=Clock, timezone=datetime.timezone)))
        yield


@contextlib.contextmanager
def on_the_way(client, change):
    """change(request) is what a proxy does to signed requests."""
    def hook(request, **_):
        change(request)
    client.meta.events.register("before-send.sqs", hook)
    yield
    client.meta.events.unregister("before-send.sqs", hook)


@pytest.fixture
def server(start):
    return start("--sqs-key", f"{KEY}:{SECRET}", "--sqs-key", "KEY-2:other", test_clock=False)


@pytest.fixture
def boto(server):
    return connect(server)


def test_a_worker_signs(server, boto):
    url = boto.create_queue(QueueName="orders")["QueueUrl"]
    boto.send_message(QueueUrl=url, MessageBody="é & <a>\n" * 1000)
    (m,) = boto.receive_message(QueueUrl=url, WaitTimeSeconds=1)["Messages"]
    assert m["Body"] == "é & <a>\n" * 1000
    assert connect(server, "KEY-2", "other").list_queues()["QueueUrls"] == [url]
    boto.delete_queue(QueueUrl=url)
    assert [e["actor"] for e in Client(server).get("/audit").json["entries"]][:1] == ["guest"]


def test_who_is_refused(server, boto):
    code, status, text = refusal(connect(server, secret="wrong").list_queues)
    assert (code, status) == ("SignatureDoesNotMatch", 403)
    assert "The Canonical String for this request should have been\n'POST\n/\n\n" in text
    assert refusal(connect(server, "KEY-3").list_queues)[:2] == ("InvalidClientTokenId", 403)
    assert refusal(connect(server, "KEY-2").list_queues)[:2] == ("SignatureDoesNotMatch", 403)
    # One line each in the log, without what was signed.
    lines = [line for line in server.stderr().splitlines() if "does not match" in line]
    assert len(lines) == 1 and "POST" not in lines[0] and SECRET not in server.stderr()


def test_a_clock_that_is_off(boto):
    for minutes in (-14, 14):
        with clock_off(minutes=minutes):
            boto.list_queues()
    for minutes, text in ((-16, "Signature expired"), (16, "Signature not yet current")):
        with clock_off(minutes=minutes):
            code, status, said = refusal(boto.list_queues)
        assert (code, status) == ("RequestExpired", 400) and text in said


def cut(name):
    def change(request):
        del request.headers[name]
    return change


def half(request):
    request.headers["Authorization"] = request.headers["Authorization"].partition(b", Signature")[0]


def other_body(request):
    request.body = request.body.replace("ListQueues", "PurgeQueue")


def other_type(request):
    request.headers["Content-Type"] = "application/x-www-form-urlencoded"


def other_host(request):
    request.headers["Host"] = "localhost:1"


@pytest.mark.parametrize("change, code, status", [
    (cut("Authorization"), "MissingAuthenticationToken", 403),
    (half, "IncompleteSignature", 400),
    (cut("X-Amz-Date"), "IncompleteSignature", 400),
    (other_type, "SignatureDoesNotMatch", 403),
    (other_body, "SignatureDoesNotMatch", 403),
    (other_host, "SignatureDoesNotMatch", 403),
], ids=["unsigned", "half", "no date", "type", "body", "host"])
def test_changed_on_the_way(boto, change, code, status):
    with on_the_way(boto, change):
        assert refusal(boto.list_queues)[:2] == (code, status)


def test_a_proxy_that_adds_headers(boto):
    def change(request):
        request.headers.update({"X-Forwarded-For": "10.0.0.1", "X-Forwarded-Proto": "https", "Via": "1.1 proxy",
                                "X-Amzn-Trace-Id": "Root=1-5759e988-bd862e3fe1be46a994272793", "User-Agent": "proxy"})
    with on_the_way(boto, change):
        assert boto.create_queue(QueueName="orders")["QueueUrl"].startswith("https://")


def get(url):
    """Opens a URL as a browser or curl does; returns status and body."""
    try:
        with urllib.request.urlopen(url) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def test_presigned_urls(boto):
    queue = boto.create_queue(QueueName="orders")["QueueUrl"]
    arguments = {"Params": {"QueueUrl": queue, "MessageBody": "a b+c&é/~"}, "HttpMethod": "GET"}
    url = boto.generate_presigned_url("send_message", ExpiresIn=60, **arguments)
    assert get(url)[0] == 200
    assert boto.receive_message(QueueUrl=queue)["Messages"][0]["Body"] == "a b+c&é/~"
    status, text = get(url.replace("MessageBody=a", "MessageBody=b"))
    assert status == 403 and "<Code>SignatureDoesNotMatch</Code>" in text
    with clock_off(hours=-2):
        late = boto.generate_presigned_url("send_message", ExpiresIn=60, **arguments)
        in_time = boto.generate_presigned_url("send_message", ExpiresIn=3 * 3600, **arguments)
    status, text = get(late)
    assert status == 400 and "<Code>RequestExpired</Code>" in text
    assert get(in_time)[0] == 200


def test_a_presigned_url_has_its_region(boto):
    queue = boto.create_queue(QueueName="orders")["QueueUrl"]
    url = boto.generate_presigned_url("get_queue_attributes", {"QueueUrl": queue, "AttributeNames": ["QueueArn"]}, HttpMethod="GET")
    assert "<Value>arn:aws:sqs:eu-west-1:000000000000:orders</Value>" in get(url)[1]


def test_json_is_signed_with_its_operation(server):
    """As newer SDKs send it."""
    def sign(**more):
        headers = {"X-Amz-Target": "AmazonSQS.ListQueues", "Content-Type": "application/x-amz-json-1.0", **more}
        request = AWSRequest("POST", f"http://{server.host}:{server.port}/", headers, b"{}")
        botocore.auth.SigV4Auth(Credentials(KEY, SECRET), "sqs", "eu-west-1").add_auth(request)
        return dict(request.headers.items())

    def ask(headers, body=b"{}"):
        c = http.client.HTTPConnection(server.host, server.port)
        c.request("POST", "/", body, headers)
        reply = c.getresponse()
        return reply.status, reply.headers["x-amzn-query-error"], json.loads(reply.read())
    headers = sign()
    assert ask(headers) == (200, None, {})
    refused = (403, "SignatureDoesNotMatch;Sender")
    assert ask({**headers, "X-Amz-Target": "AmazonSQS.CreateQueue"})[:2] == refused
    assert ask(headers, b"{ }")[:2] == refused
    # A client may say that it has not signed the body, which nobody else can say for it.
    unsigned = {"X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD"}
    assert ask(sign(**unsigned), b"{ }") == (200, None, {})
    assert ask({**headers, **unsigned})[:2] == refused
    status, error, said = ask({"X-Amz-Target": "AmazonSQS.ListQueues"})
    assert (status, error) == (403, "MissingAuthenticationToken;Sender")
    assert said["__type"] == "com.amazon.coral.service#MissingAuthenticationToken"


def test_a_body_nobody_waits_for(server):
    """Who asks first is told before the body comes."""
    with server.connect() as s:
        s.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-www-form-urlencoded\r\n"
                  b"Expect: 100-continue\r\nContent-Length: 1000000\r\n\r\n")
        assert s.recv(1000).startswith(b"HTTP/1.1 403 ")


# -- one identity, one set of rights --------------------------------------------------------------------------------------


def test_rights(start):
    if not has_amqp():
        pytest.skip("the program was built without AMQP, whose users they are")
    server = start("--amqp-user", "boss:1", "--amqp-user", "worker:2", "--amqp-permission", "worker / ^$ ^out ^orders$",
                   "--sqs-key", "B:1:boss", "--sqs-key", "W:2:worker", test_clock=False)
    boss, worker = connect(server, "B", "1"), connect(server, "W", "2")
    orders, out, secret = (boss.create_queue(QueueName=q)["QueueUrl"] for q in ("orders", "out", "secret"))
    assert worker.list_queues()["QueueUrls"] == [orders, out]
    boss.send_message(QueueUrl=orders, MessageBody="a")
    (m,) = worker.receive_message(QueueUrl=orders)["Messages"]
    worker.delete_message(QueueUrl=orders, ReceiptHandle=m["ReceiptHandle"])
    worker.send_message(QueueUrl=out, MessageBody="a")
    for call, arguments in [
        (worker.send_message, {"QueueUrl": orders, "MessageBody": "a"}),
        (worker.receive_message, {"QueueUrl": out}),
        (worker.purge_queue, {"QueueUrl": out}),
        (worker.get_queue_attributes, {"QueueUrl": secret, "AttributeNames": ["All"]}),
        (worker.get_queue_url, {"QueueName": "secret"}),
        (worker.create_queue, {"QueueName": "new"}),
        (worker.delete_queue, {"QueueUrl": orders}),
        (worker.set_queue_attributes, {"QueueUrl": orders, "Attributes": {"DelaySeconds": "1"}}),
    ]:
        assert refusal(call, **arguments)[:2] == ("AccessDenied", 403)
    assert worker.get_queue_url(QueueName="orders")["QueueUrl"] == orders


# -- the setting ----------------------------------------------------------------------------------------------------------


def test_keys_are_shown_without_their_secrets():
    done = run("serve", "--check", "--sqs-key", f"{KEY}:{SECRET}:guest")
    assert done.returncode == 0 and f"sqs-key = {KEY}:(hidden)  # --sqs-key\n" in done.stdout and SECRET not in done.stdout


@pytest.mark.parametrize("given, said", [
    (["secret"], "--sqs-key: must be KEY:SECRET or KEY:SECRET:USER"),
    (["k:"], "must be KEY:SECRET"),
    ([":secret"], "must be KEY:SECRET"),
    (["a/b:secret"], "must be KEY:SECRET"),
    (["k:secret:"], "must be KEY:SECRET"),
    (["k:secret:nobody"], "--sqs-key k:...: there is no user 'nobody'"),
    (["k:secret", "k:secret2"], "--sqs-key k:...: is given twice"),
])
def test_keys_that_are_none(given, said):
    done = run("serve", "--check", *(word for key in given for word in ("--sqs-key", key)))
    assert done.returncode == 2 and said in done.stderr and "secret" not in done.stderr.replace("SECRET", "")


def test_keys_change_while_it_runs(start, tmp_path):
    conf = tmp_path / "nixie.conf"
    conf.write_text("idle-timeout = 30\n")
    server = start("--config", conf, test_clock=False)
    nobody = connect_as_nobody(server)
    nobody.list_queues()

    def reload(text):
        conf.write_text(text)
        before = len(server.stderr())
        server.process.send_signal(signal.SIGHUP)
        while "reloaded settings" not in server.stderr()[before:]:
            assert server.is_running()
            time.sleep(0.01)
    reload("sqs-key = KEY-1:one\nsqs-key = KEY-2:two\n")
    assert refusal(nobody.list_queues)[:2] == ("InvalidClientTokenId", 403)
    one, two = connect(server, "KEY-1", "one"), connect(server, "KEY-2", "two")
    one.list_queues()
    two.list_queues()
    reload("sqs-key = KEY-1:new\n")
    assert refusal(one.list_queues)[0] == "SignatureDoesNotMatch" and refusal(two.list_queues)[0] == "InvalidClientTokenId"
    connect(server, "KEY-1", "new").list_queues()
    reload("")
    nobody.list_queues()


def test_options_go_before_the_file(start, tmp_path):
    conf = tmp_path / "nixie.conf"
    conf.write_text("sqs-key = KEY-1:file\nsqs-key = KEY-2:file\n")
    server = start("--config", conf, "--sqs-key", "KEY-1:option", test_clock=False)
    connect(server, "KEY-1", "option").list_queues()
    assert refusal(connect(server, "KEY-2", "file").list_queues)[0] == "InvalidClientTokenId"


def test_nixies_own_api_asks_for_no_signature(server):
    told = Client(server).get("/config")
    assert told.status == 200 and SECRET not in str(told.json) and f"{KEY}:(hidden)" in str(told.json)
