"""What `nixie serve` is told of Amazon SQS: the URL, account and region that clients see, and how much may be in flight."""
import signal
import time
import urllib.request
import xml.etree.ElementTree

import boto3
import pytest

from lib.server import run
from lib.sqs import Raw, connect

OURS = ("--sqs-url", "https://queues.example.com:8443/", "--sqs-account", "123456789012", "--sqs-region", "eu-central-1")


def arn_of(sqs, url):
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]


def test_url_account_and_region(start):
    sqs = connect(start(*OURS, test_clock=False))
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    assert url == "https://queues.example.com:8443/123456789012/orders"
    assert sqs.get_queue_url(QueueName="orders")["QueueUrl"] == url and sqs.list_queues()["QueueUrls"] == [url]
    assert arn_of(sqs, url) == "arn:aws:sqs:eu-central-1:123456789012:orders"
    sqs.send_message(QueueUrl=url, MessageBody="a")
    (m,) = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=5, AttributeNames=["SenderId"])["Messages"]
    assert m["Attributes"]["SenderId"] == "123456789012"


def test_without_settings_the_client_says_them(start):
    """The name by which it asked, and the region of its credentials."""
    server = start(test_clock=False)
    sqs = connect(server)
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    assert url == f"http://127.0.0.1:{server.port}/000000000000/orders"
    assert arn_of(sqs, url) == "arn:aws:sqs:eu-west-1:000000000000:orders"


def test_they_change_while_it_runs(start, tmp_path):
    conf = tmp_path / "nixie.conf"
    conf.write_text("")
    server = start("--config", conf)
    raw = Raw(server, "json")
    raw("CreateQueue", QueueName="orders")
    conf.write_text("sqs-url = http://a.example\nsqs-account = 111111111111\n")
    server.process.send_signal(signal.SIGHUP)
    while "reloaded settings" not in server.stderr():
        assert server.is_running()
        time.sleep(0.01)
    assert raw("GetQueueUrl", QueueName="orders")["QueueUrl"] == "http://a.example/111111111111/orders"
    raw.close()


@pytest.mark.parametrize("name, bad", [
    ("url", ["example.com", "ftp://example.com", "http://", "https://example.com/a", "http://a?b", "http://a b", "http://user@a", "http://é"]),
    ("account", ["", "1", "1234567890123", "12345678901a"]),
    ("region", ["", "EU-west-1", "a b", "a" * 33]),
    ("inflight-max", ["0", "-1", "x", ""]),
])
def test_values_that_are_none(name, bad):
    for value in bad:
        done = run("serve", "--check", f"--sqs-{name}={value}")
        assert done.returncode == 2 and f"--sqs-{name}" in done.stderr and "must be" in done.stderr, value


# -- in flight ------------------------------------------------------------------------------------------------------------


def test_in_flight(start):
    """A short poll is told so, a long one gets nothing; what is deleted makes room."""
    server = start("--sqs-inflight-max", "3", test_clock=False)
    sqs = connect(server)
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    for i in range(5):
        sqs.send_message(QueueUrl=url, MessageBody=str(i))
    held = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10)["Messages"]
    assert [m["Body"] for m in held] == ["0", "1", "2"]
    with pytest.raises(sqs.exceptions.OverLimit) as e:
        sqs.receive_message(QueueUrl=url)
    assert e.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403
    assert "Messages" not in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1)
    sqs.delete_message(QueueUrl=url, ReceiptHandle=held[0]["ReceiptHandle"])
    assert [m["Body"] for m in sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10)["Messages"]] == ["3"]
    # Another queue has its own.
    other = sqs.create_queue(QueueName="other")["QueueUrl"]
    assert "Messages" not in sqs.receive_message(QueueUrl=other)


def test_in_flight_by_default():
    assert "# sqs-inflight-max = 120000\n" in run("serve", "--check").stdout


# -- who am I? ------------------------------------------------------------------------------------------------------------

STS = "{https://sts.amazonaws.com/doc/2011-06-15/}"


def identity(xml_text):
    root = xml.etree.ElementTree.fromstring(xml_text)
    assert root.tag == f"{STS}GetCallerIdentityResponse" and root.find(f"{STS}ResponseMetadata/{STS}RequestId").text
    return {e.tag.removeprefix(STS): e.text for e in root.find(f"{STS}GetCallerIdentityResult")}


def test_who_am_i(start):
    """Scripts ask the Security Token Service at the same endpoint: with a form, or by a URL that was signed before."""
    server = start("--sqs-key", "KEY:secret", "--sqs-account", "123456789012", test_clock=False)
    session = boto3.session.Session(aws_access_key_id="KEY", aws_secret_access_key="secret", region_name="eu-west-1")
    sts = session.client("sts", endpoint_url=f"http://127.0.0.1:{server.port}")
    expected = {"UserId": "guest", "Account": "123456789012", "Arn": "arn:aws:iam::123456789012:user/guest"}
    got = sts.get_caller_identity()
    assert {k: got[k] for k in expected} == expected
    with urllib.request.urlopen(sts.generate_presigned_url("get_caller_identity", HttpMethod="GET")) as reply:
        assert reply.headers["Content-Type"] == "text/xml" and identity(reply.read()) == expected


def test_who_am_i_without_keys(server):
    raw = Raw(server, "query")
    status, body = raw.send("", "Action=GetCallerIdentity&Version=2011-06-15", {"Content-Type": "application/x-www-form-urlencoded"})
    assert status == 200
    assert identity(body) == {"UserId": "000000000000", "Account": "000000000000", "Arn": "arn:aws:iam::000000000000:root"}
    raw.close()
