"""Messages of Amazon SQS: sent, received, deleted, hidden; in both forms of its protocol, on the test clock."""
import base64
import hashlib
import threading

import pytest

from lib.client import at
from lib.sqs import Failure, Raw


def md5(text):
    return hashlib.md5(text.encode()).hexdigest()


def refused(raw, code, action, **members):
    with pytest.raises(Failure) as e:
        raw(action, **members)
    assert e.value.code == code
    return e.value


@pytest.fixture
def url(raw, name):
    return raw("CreateQueue", QueueName=name)["QueueUrl"]


@pytest.fixture
def pass_time(client):
    """Lets so many seconds go by."""
    client.passed = 0

    def go(seconds):
        client.passed += seconds
        client.now = at(client.passed)
        client.get("/queues")
    return go


def receive(raw, url, **members):
    return raw("ReceiveMessage", QueueUrl=url, **members).get("Messages", [])


def counts(raw, url):
    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "ApproximateNumberOfMessagesDelayed"]
    got = raw("GetQueueAttributes", QueueUrl=url, AttributeNames=names)["Attributes"]
    return [int(got[n]) for n in names]


def test_a_message_there_and_back(raw, url):
    body = "a <b>&amp; \"c\"\r\n\t é \U0001f600"
    sent = raw("SendMessage", QueueUrl=url, MessageBody=body)
    assert sent["MD5OfMessageBody"] == md5(body) and len(sent["MessageId"]) == 36 and "MD5OfMessageAttributes" not in sent
    (m,) = receive(raw, url)
    assert m == {"MessageId": sent["MessageId"], "Body": body, "MD5OfBody": md5(body), "ReceiptHandle": m["ReceiptHandle"]}
    assert counts(raw, url) == [0, 1, 0]
    assert receive(raw, url) == []
    raw("DeleteMessage", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])
    raw("DeleteMessage", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])
    assert counts(raw, url) == [0, 0, 0]


@pytest.mark.parametrize("attributes, expected", [
    ({"Hello": ("String", "World")}, "7db7fb1ba7f41366a8ea5eb18220b26d"),
    ({"test-key-alt": ("String", "test-value-alt"), "test-key": ("String", "test-value")}, "2256c3b617e2b4b3ae4f2d455dcf54d0"),
    ({"UserId": ("Number.bigint", "1234567890123456789012")}, "797ab158d73dcb5242dedc4412c8e855"),
])
def test_md5_of_attributes(raw, url, attributes, expected):
    given = {name: {"DataType": kind, "StringValue": value} for name, (kind, value) in attributes.items()}
    assert raw("SendMessage", QueueUrl=url, MessageBody="a", MessageAttributes=given)["MD5OfMessageAttributes"] == expected
    (m,) = receive(raw, url, MessageAttributeNames=["All"])
    assert (m["MessageAttributes"], m["MD5OfMessageAttributes"]) == (given, expected)


def test_attributes_are_headers(raw, url, name, client):
    """Whoever takes the message over HTTP sees values, and SQS sees what others give."""
    attributes = {"word": {"DataType": "String", "StringValue": "é"}, "n": {"DataType": "Number", "StringValue": "-42"},
                  "odd": {"DataType": "Number.price", "StringValue": "1.50"},
                  "b": {"DataType": "Binary", "BinaryValue": base64.b64encode(b"\x00\xff").decode()}}
    trace = {"AWSTraceHeader": {"DataType": "String", "StringValue": "some-trace-id"}}
    sent = raw("SendMessage", QueueUrl=url, MessageBody="a", MessageAttributes=attributes, MessageSystemAttributes=trace,
               MessageGroupId="tenant")
    assert sent["MD5OfMessageSystemAttributes"] == "fdce4f2818803f2f73becc09a54792c0"
    m = client.post(f"/queues/{name}/claim", {}).json["message"]
    assert m["key"] == "tenant"
    assert m["headers"] == {"word": "é", "n": -42, "odd": "1.50", "b": {"base64": "AP8="}, "AWS.DataTypes": {"odd": "Number.price"},
                            "AWS.TraceHeader": "some-trace-id"}
    client.post(f"/queues/{name}/messages/{m['id']}/release", {"lease": m["lease"]})
    (m,) = receive(raw, url, MessageAttributeNames=["All"], MessageSystemAttributeNames=["All"])
    assert m["MessageAttributes"] == attributes
    assert (m["Attributes"]["AWSTraceHeader"], m["Attributes"]["MessageGroupId"]) == ("some-trace-id", "tenant")
    client.post(f"/queues/{name}/messages", {"payload": "b", "headers": {"x": 1.5, "list": [1], "none": None, "yes": True}})
    (m,) = receive(raw, url, MessageAttributeNames=["All"])
    assert m["MessageAttributes"] == {"x": {"DataType": "Number", "StringValue": "1.5"}, "list": {"DataType": "String", "StringValue": "[1]"},
                                      "yes": {"DataType": "String", "StringValue": "true"}}


def test_attributes_that_are_asked_for(raw, url):
    given = {n: {"DataType": "String", "StringValue": n} for n in ("a", "foo.x", "foo.y")}
    raw("SendMessage", QueueUrl=url, MessageBody="a", MessageAttributes=given)
    for names, expected in ((["a"], {"a"}), (["foo.*", "b"], {"foo.x", "foo.y"}), ([".*"], set(given)), (["none"], set()), ([], set())):
        (m,) = receive(raw, url, MessageAttributeNames=names, VisibilityTimeout=0)
        assert set(m.get("MessageAttributes", {})) == expected
        assert ("MD5OfMessageAttributes" in m) == bool(expected)


def test_bytes_are_handed_out_in_base64(raw, url, name, client):
    client.post(f"/queues/{name}/messages", {"payload_base64": "AP8="})
    (m,) = receive(raw, url)
    assert (m["Body"], m["MD5OfBody"]) == ("AP8=", md5("AP8="))


@pytest.mark.parametrize("code, members", [
    ("MissingParameter", {}), ("MissingParameter", {"MessageBody": ""}), ("InvalidMessageContents", {"MessageBody": "\x01"}),
    ("InvalidMessageContents", {"MessageBody": "\uffff"}), ("InvalidParameterValue", {"MessageBody": "a", "DelaySeconds": 901}),
    ("InvalidParameterValue", {"MessageBody": "a", "MessageGroupId": "é"}), ("InvalidParameterValue", {"MessageBody": "a" * 1048577}),
    ("InvalidParameterValue", {"MessageBody": "a", "MessageDeduplicationId": "a"}),
    *(("InvalidParameterValue", {"MessageBody": "a", "MessageAttributes": {n: {"DataType": t, "StringValue": v}}}) for n, t, v in (
        ("a", "Text", "a"), ("a", "", "a"), ("a", "String", ""), ("a", "Number", "x"), ("AWS.a", "String", "a"), (".a", "String", "a"),
        ("a..b", "String", "a"), ("a b", "String", "a"))),
    ("InvalidParameterValue", {"MessageBody": "a", "MessageAttributes": {str(i): {"DataType": "String", "StringValue": "a"} for i in range(11)}}),
])
def test_bad_messages(raw, url, code, members):
    refused(raw, code, "SendMessage", QueueUrl=url, **members)
    assert counts(raw, url) == [0, 0, 0]


def test_largest_message(raw, url):
    raw("SendMessage", QueueUrl=url, MessageBody="a" * 1048576)
    assert len(receive(raw, url)[0]["Body"]) == 1048576
    raw("SetQueueAttributes", QueueUrl=url, Attributes={"MaximumMessageSize": "1024"})
    refused(raw, "InvalidParameterValue", "SendMessage", QueueUrl=url, MessageBody="a" * 1025)


def test_visibility(raw, url, pass_time):
    raw("SendMessage", QueueUrl=url, MessageBody="a")
    names = ["ApproximateReceiveCount", "ApproximateFirstReceiveTimestamp", "SentTimestamp"]
    (first,) = receive(raw, url, VisibilityTimeout=10, AttributeNames=names)
    pass_time(9)
    assert receive(raw, url) == []
    raw("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=first["ReceiptHandle"], VisibilityTimeout=5)
    pass_time(4)
    assert receive(raw, url) == []
    pass_time(2)
    (again,) = receive(raw, url, AttributeNames=names)
    assert again["ReceiptHandle"] != first["ReceiptHandle"]
    assert [first["Attributes"][names[0]], again["Attributes"][names[0]]] == ["1", "2"]
    assert again["Attributes"][names[1]] == first["Attributes"][names[1]] == first["Attributes"]["SentTimestamp"]
    # An old handle speaks for whoever has the message.
    raw("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=first["ReceiptHandle"], VisibilityTimeout=0)
    assert counts(raw, url) == [1, 0, 0]
    # A late one hides it again.
    raw("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=first["ReceiptHandle"], VisibilityTimeout=5)
    assert counts(raw, url) == [0, 1, 0]


@pytest.mark.parametrize("is_received_again", [False, True])
def test_late_delete(raw, url, name, pass_time, client, is_received_again):
    raw("SendMessage", QueueUrl=url, MessageBody="a")
    (m,) = receive(raw, url)
    pass_time(31)
    if is_received_again:
        assert len(receive(raw, url)) == 1
    raw("DeleteMessage", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])
    assert counts(raw, url) == [0, 0, 0]
    assert client.get(f"/queues/{name}").json["counts"]["succeeded"] == 1
    refused(raw, "InvalidParameterValue", "ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=5)


def test_handles(raw, url, name, pass_time):
    other = raw("CreateQueue", QueueName=name + "-other")["QueueUrl"]
    raw("SendMessage", QueueUrl=url, MessageBody="a")
    handle = receive(raw, url, VisibilityTimeout=43200)[0]["ReceiptHandle"]
    for bad in ("garbage", "1-1-1-1", handle + "1", handle[:-2], "-" * 50):
        refused(raw, "ReceiptHandleIsInvalid", "DeleteMessage", QueueUrl=url, ReceiptHandle=bad)
    refused(raw, "ReceiptHandleIsInvalid", "DeleteMessage", QueueUrl=other, ReceiptHandle=handle)
    refused(raw, "MissingParameter", "DeleteMessage", QueueUrl=url)
    pass_time(10)
    e = refused(raw, "InvalidParameterValue", "ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=handle, VisibilityTimeout=43195)
    assert "beyond the limit [43200 seconds]" in e.message


def test_delay(raw, url, pass_time):
    raw("SetQueueAttributes", QueueUrl=url, Attributes={"DelaySeconds": "10"})
    raw("SendMessage", QueueUrl=url, MessageBody="later")
    raw("SendMessage", QueueUrl=url, MessageBody="now", DelaySeconds=0)
    assert counts(raw, url) == [1, 0, 1]
    assert [m["Body"] for m in receive(raw, url, MaxNumberOfMessages=10)] == ["now"]
    pass_time(11)
    assert [m["Body"] for m in receive(raw, url, MaxNumberOfMessages=10)] == ["later"]


def test_purge_takes_all(raw, url):
    for delay in (0, 0, 5):
        raw("SendMessage", QueueUrl=url, MessageBody="a", DelaySeconds=delay)
    (m,) = receive(raw, url)
    assert counts(raw, url) == [1, 1, 1]
    raw("PurgeQueue", QueueUrl=url)
    assert counts(raw, url) == [0, 0, 0]
    raw("DeleteMessage", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])


def test_batches(raw, url):
    entries = [{"Id": "a", "MessageBody": "1"}, {"Id": "b", "MessageBody": "\x01"}, {"Id": "c", "MessageBody": "3", "DelaySeconds": 0}]
    sent = raw("SendMessageBatch", QueueUrl=url, Entries=entries)
    assert [(m["Id"], m["MD5OfMessageBody"]) for m in sent["Successful"]] == [("a", md5("1")), ("c", md5("3"))]
    (bad,) = sent["Failed"]
    assert (bad["Id"], bad["SenderFault"], bad["Code"]) == ("b", True, "InvalidMessageContents")
    got = receive(raw, url, MaxNumberOfMessages=10)
    assert [m["MessageId"] for m in got] == [m["MessageId"] for m in sent["Successful"]]
    changed = raw("ChangeMessageVisibilityBatch", QueueUrl=url, Entries=[
        {"Id": "x", "ReceiptHandle": got[0]["ReceiptHandle"], "VisibilityTimeout": 0}, {"Id": "y", "ReceiptHandle": "?", "VisibilityTimeout": 0}])
    assert changed["Successful"] == [{"Id": "x"}] and changed["Failed"][0]["Code"] == "ReceiptHandleIsInvalid"
    assert counts(raw, url) == [1, 1, 0]
    deleted = raw("DeleteMessageBatch", QueueUrl=url, Entries=[{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(got)])
    assert deleted == {"Successful": [{"Id": "0"}, {"Id": "1"}]}
    assert counts(raw, url) == [0, 0, 0]


def test_bad_batches(raw, url):
    space = "AWS.SimpleQueueService."
    for code, entries in (("EmptyBatchRequest", []), ("TooManyEntriesInBatchRequest", [{"Id": str(i), "MessageBody": "a"} for i in range(11)]),
                          ("InvalidBatchEntryId", [{"Id": "a b", "MessageBody": "a"}]),
                          ("BatchEntryIdsNotDistinct", [{"Id": "a", "MessageBody": "a"}] * 2),
                          ("BatchRequestTooLong", [{"Id": str(i), "MessageBody": "a" * 600000} for i in range(2)])):
        refused(raw, space + code, "SendMessageBatch", QueueUrl=url, Entries=entries)
    assert counts(raw, url) == [0, 0, 0]


def test_bad_receives(raw, url):
    for members in ({"MaxNumberOfMessages": 11}, {"MaxNumberOfMessages": 0}, {"WaitTimeSeconds": 21}, {"VisibilityTimeout": 43201}):
        refused(raw, "InvalidParameterValue", "ReceiveMessage", QueueUrl=url, **members)


def test_long_poll(raw, url, server):
    """It gets what is sent while it waits."""
    other, got = Raw(server, raw.binding), []
    t = threading.Thread(target=lambda: got.extend(receive(other, url, WaitTimeSeconds=20, AttributeNames=["All"])))
    t.start()
    while t.is_alive() and not waits(server, url):
        pass
    raw("SendMessage", QueueUrl=url, MessageBody="a")
    t.join(15)
    assert [m["Body"] for m in got] == ["a"] and got[0]["Attributes"]["ApproximateReceiveCount"] == "1"
    other.close()


def waits(server, url):
    from lib.client import Client
    c = Client(server)
    workers = c.get(f"/workers?queue={url.rsplit('/', 1)[1]}").json["workers"]
    c.close()
    return any(w["state"] == "waiting" for w in workers)


def test_dead_letters(raw, url, name, client, pass_time):
    """Received so often as allowed, a message moves when its visibility ends, and stays itself."""
    import json
    dead = raw("CreateQueue", QueueName=name + "-dead")["QueueUrl"]
    policy = {"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:000000000000:{name}-dead", "maxReceiveCount": "2"}
    raw("SetQueueAttributes", QueueUrl=url, Attributes={"RedrivePolicy": json.dumps(policy)})
    got = raw("GetQueueAttributes", QueueUrl=url, AttributeNames=["RedrivePolicy"])["Attributes"]["RedrivePolicy"]
    assert json.loads(got) == {**policy, "maxReceiveCount": 2}
    assert raw("ListDeadLetterSourceQueues", QueueUrl=dead) == {"queueUrls": [url]}
    attributes = {"a": {"DataType": "String", "StringValue": "b"}}
    sent = raw("SendMessage", QueueUrl=url, MessageBody="poison", MessageAttributes=attributes)
    for _ in range(2):
        assert len(receive(raw, url)) == 1
        assert counts(raw, dead) == [0, 0, 0]
        pass_time(31)
    assert (counts(raw, url), counts(raw, dead)) == ([0, 0, 0], [1, 0, 0])
    (m,) = receive(raw, dead, AttributeNames=["All"], MessageAttributeNames=["All"])
    assert (m["MessageId"], m["Body"], m["MessageAttributes"]) == (sent["MessageId"], "poison", attributes)
    assert m["Attributes"]["DeadLetterQueueSourceArn"] == f"arn:aws:sqs:us-east-1:000000000000:{name}"
    assert m["Attributes"]["ApproximateReceiveCount"] == "3"
    # Given back at its last receive, it moves at once.
    raw("SendMessage", QueueUrl=url, MessageBody="given back")
    for _ in range(2):
        raw("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=receive(raw, url)[0]["ReceiptHandle"], VisibilityTimeout=0)
    assert (counts(raw, url), counts(raw, dead)) == ([0, 0, 0], [1, 1, 0])
    raw("SetQueueAttributes", QueueUrl=url, Attributes={"RedrivePolicy": ""})
    assert "RedrivePolicy" not in raw("GetQueueAttributes", QueueUrl=url, AttributeNames=["All"])["Attributes"]


@pytest.mark.parametrize("policy, words", [
    ("[]", "not a valid JSON map"), ("{", "not a valid JSON map"), ("{}", "mandatory attribute: maxReceiveCount"),
    ('{"maxReceiveCount": 1}', "mandatory attribute: deadLetterTargetArn"),
    ('{"maxReceiveCount": 1, "deadLetterTargetArn": "dummy"}', "fully qualified ARN"),
    ('{"maxReceiveCount": 1001, "deadLetterTargetArn": "arn:aws:sqs:a:1:b"}', "from 1 to 1000"),
    ('{"maxReceiveCount": "x", "deadLetterTargetArn": "arn:aws:sqs:a:1:b"}', "from 1 to 1000"),
    ('{"maxReceiveCount": 1, "deadLetterTargetArn": "arn:aws:sqs:a:1:nobody"}', "Dead letter target does not exist."),
    ('{"maxReceiveCount": 1, "deadLetterTargetArn": "arn:aws:sqs:a:1:b", "more": 1}', "Only following attributes"),
])
def test_bad_redrive_policies(raw, url, policy, words):
    assert words in refused(raw, "InvalidParameterValue", "SetQueueAttributes", QueueUrl=url, Attributes={"RedrivePolicy": policy}).message


def test_redrive_allow_policy(raw, url, name):
    import json
    arn = f"arn:aws:sqs:us-east-1:000000000000:{name}"
    source = raw("CreateQueue", QueueName=name + "-source")["QueueUrl"]
    wanted = {"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 1})}
    for allow, is_good in (({"redrivePermission": "denyAll"}, False), ({"redrivePermission": "byQueue", "sourceQueueArns": [arn]}, False),
                           ({"redrivePermission": "byQueue", "sourceQueueArns": [arn + "-source"]}, True), ({"redrivePermission": "allowAll"}, True)):
        raw("SetQueueAttributes", QueueUrl=url, Attributes={"RedriveAllowPolicy": json.dumps(allow)})
        got = raw("GetQueueAttributes", QueueUrl=url, AttributeNames=["All"])["Attributes"].get("RedriveAllowPolicy")
        assert (json.loads(got) if got else {"redrivePermission": "allowAll"}) == allow
        if is_good:
            raw("SetQueueAttributes", QueueUrl=source, Attributes=wanted)
        else:
            refused(raw, "InvalidParameterValue", "SetQueueAttributes", QueueUrl=source, Attributes=wanted)
    for bad in ('{"redrivePermission": "x"}', '{"redrivePermission": "byQueue"}', '{"redrivePermission": "denyAll", "sourceQueueArns": ["a"]}', "[]"):
        refused(raw, "InvalidParameterValue", "SetQueueAttributes", QueueUrl=url, Attributes={"RedriveAllowPolicy": bad})


def test_restart(start, name):
    """What was deleted late, purged or received so far is so after the server was killed."""
    server = start()
    raw = Raw(server, "json")
    for queue in (name, name + "-purged"):
        raw("CreateQueue", QueueName=queue, Attributes={"VisibilityTimeout": "0"})
        for body in "ab":
            raw("SendMessage", QueueUrl=queue, MessageBody=body)
        raw("ReceiveMessage", QueueUrl=queue, VisibilityTimeout=60)
    late = receive(raw, name)[0]["ReceiptHandle"]
    raw("DeleteMessage", QueueUrl=name, ReceiptHandle=late)
    raw("PurgeQueue", QueueUrl=name + "-purged")
    server.kill()
    server.start()
    raw = Raw(server, "json")
    assert (counts(raw, name), counts(raw, name + "-purged")) == ([0, 1, 0], [0, 0, 0])
    raw.close()


def test_a_duplicate_with_another_body_leaves_the_digest_of_the_first(raw, name):
    url = raw("CreateQueue", QueueName=name + ".fifo", Attributes={"FifoQueue": "true"})["QueueUrl"]
    for body in ("first", "second"):
        sent = raw("SendMessage", QueueUrl=url, MessageBody=body, MessageGroupId="g", MessageDeduplicationId="d")
        assert sent["MD5OfMessageBody"] == md5(body)
    (m,) = receive(raw, url)
    assert (m["Body"], m["MD5OfBody"]) == ("first", md5("first"))


@pytest.mark.parametrize(("character", "is_valid"), [("\x01", False), ("\uffff", False), ("\ufffd", True), ("\t", True)])
def test_characters_are_checked_at_every_position(raw, url, character, is_valid):
    for start in range(0, 40, 10):
        entries = [{"Id": f"m{i}", "MessageBody": "a" * i + character + "\n" * (39 - i)} for i in range(start, start + 10)]
        reply = raw("SendMessageBatch", QueueUrl=url, Entries=entries)
        assert len(reply["Successful" if is_valid else "Failed"]) == 10


def test_a_changed_size_limit_applies_to_the_next_message(raw, url):
    for _ in range(2):
        raw("SendMessage", QueueUrl=url, MessageBody="x" * 2000)
        raw("SetQueueAttributes", QueueUrl=url, Attributes={"MaximumMessageSize": "1024"})
        refused(raw, "InvalidParameterValue", "SendMessage", QueueUrl=url, MessageBody="x" * 2000)
        raw("SetQueueAttributes", QueueUrl=url, Attributes={"MaximumMessageSize": "4096"})
