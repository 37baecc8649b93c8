"""FIFO queues of Amazon SQS: their order, what is a duplicate there, what handles are good for; in both forms of the protocol."""
import hashlib
import threading

import pytest

from lib.client import at
from lib.sqs import Failure, Raw

FIFO = {"FifoQueue": "true"}
CONTENT = {**FIFO, "ContentBasedDeduplication": "true"}
DEFAULTS = {"FifoQueue": "true", "ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"}
ARN = "arn:aws:sqs:eu-west-1:000000000000:"


def refused(raw, code, text, action, **members):
    with pytest.raises(Failure) as e:
        raw(action, **members)
    assert (e.value.code, e.value.message) == (code, text)


def make(raw, name, **attributes):
    return raw("CreateQueue", QueueName=name + ".fifo", Attributes={**CONTENT, **attributes})["QueueUrl"]


@pytest.fixture
def url(raw, name):
    return make(raw, name)


@pytest.fixture
def pass_time(client):
    """Lets so many seconds go by."""
    client.passed = 0

    def go(seconds):
        client.passed += seconds
        client.now = at(client.passed)
        client.get("/queues")
    return go


def send(raw, url, body, group=None, **members):
    """Its group is the letters that its body begins with."""
    return raw("SendMessage", QueueUrl=url, MessageBody=body, MessageGroupId=group or body.rstrip("0123456789"), **members)


def fill(raw, url, bodies):
    return [send(raw, url, body) for body in bodies.split()]


def receive(raw, url, most=10, **members):
    return raw("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=most, **members).get("Messages", [])


def bodies(messages):
    return " ".join(m["Body"] for m in messages)


def delete(raw, url, *messages):
    for m in messages:
        raw("DeleteMessage", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])


def hide(raw, url, m, seconds):
    raw("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=seconds)


def attributes(raw, url, *names):
    return raw("GetQueueAttributes", QueueUrl=url, AttributeNames=list(names) or ["All"]).get("Attributes", {})


def counts(raw, url):
    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "ApproximateNumberOfMessagesDelayed"]
    got = attributes(raw, url, *names)
    return [int(got[n]) for n in names]


# -- queues -------------------------------------------------------------------------------------------------------------------


def test_attributes_and_their_defaults(raw, name):
    url = raw("CreateQueue", QueueName=name + ".fifo", Attributes={"FifoQueue": "True"})["QueueUrl"]
    assert url.endswith(f"/{name}.fifo")
    assert {k: v for k, v in attributes(raw, url).items() if k in DEFAULTS} == DEFAULTS
    changes = {"ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
    raw("SetQueueAttributes", QueueUrl=url, Attributes=changes)
    assert attributes(raw, url, *DEFAULTS) == {**DEFAULTS, **changes}
    assert raw("CreateQueue", QueueName=name + ".fifo", Attributes={**FIFO, **changes})["QueueUrl"] == url
    refused(raw, "QueueAlreadyExists", "A queue already exists with the same name and a different value for attribute DeduplicationScope",
            "CreateQueue", QueueName=name + ".fifo", Attributes={**FIFO, "DeduplicationScope": "queue"})


def test_a_standard_queue_has_none_of_them(raw, name):
    url = raw("CreateQueue", QueueName=name)["QueueUrl"]
    assert attributes(raw, url, *DEFAULTS) == {}
    for attribute in ("FifoQueue", "ContentBasedDeduplication"):
        refused(raw, "InvalidAttributeName", f"Unknown Attribute {attribute}.", "SetQueueAttributes", QueueUrl=url, Attributes={attribute: "false"})
    for attribute, value in (("DeduplicationScope", "queue"), ("FifoThroughputLimit", "perQueue")):
        refused(raw, "InvalidAttributeName", f"You can specify the {attribute} only when FifoQueue is set to true.",
                "SetQueueAttributes", QueueUrl=url, Attributes={attribute: value})


PLAIN = "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"
SUFFIXED = ("The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be "
            "1 to 80 in length")


@pytest.mark.parametrize("queue, attributes, text", [
    ("a", FIFO, SUFFIXED), ("a.b.fifo", FIFO, SUFFIXED), (".fifo", FIFO, SUFFIXED), ("a" * 76 + ".fifo", FIFO, SUFFIXED),
    ("a.fifo", {}, PLAIN), ("a.fifo", {"FifoQueue": "false"}, PLAIN), ("a.FIFO", {}, PLAIN)])
def test_names(raw, queue, attributes, text):
    refused(raw, "InvalidParameterValue", text, "CreateQueue", QueueName=queue, Attributes=attributes)
    if attributes == FIFO and queue.startswith("aa"):
        raw("CreateQueue", QueueName=queue[1:], Attributes=attributes)


@pytest.mark.parametrize("change, text", [
    ({"FifoQueue": "false"}, "Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not supported."),
    ({"FifoQueue": "yes"}, "Invalid value for the parameter FifoQueue."),
    ({"ContentBasedDeduplication": "1"}, "Invalid value for the parameter ContentBasedDeduplication."),
    ({"DeduplicationScope": "group"}, "Invalid value for the parameter DeduplicationScope."),
    ({"FifoThroughputLimit": "perqueue"}, "Invalid value for the parameter FifoThroughputLimit."),
    ({"FifoThroughputLimit": "perMessageGroupId"},
     "The perMessageGroupId value is allowed only when the value for DeduplicationScope is messageGroup")])
def test_bad_changes_change_nothing(raw, url, change, text):
    before = attributes(raw, url)
    refused(raw, "InvalidAttributeValue", text, "SetQueueAttributes", QueueUrl=url, Attributes={"DelaySeconds": "7", **change})
    assert attributes(raw, url) == before


def test_dead_letter_queues_are_of_the_same_type(raw, name, url):
    standard = raw("CreateQueue", QueueName=name)["QueueUrl"]
    for source, target in ((url, name), (standard, name + ".fifo")):
        policy = f'{{"deadLetterTargetArn": "{ARN}{target}", "maxReceiveCount": 1}}'
        refused(raw, "InvalidParameterValue", f"Value {policy} for parameter RedrivePolicy is invalid. Reason: Dead-letter queue must be same "
                "type of queue as the source..", "SetQueueAttributes", QueueUrl=source, Attributes={"RedrivePolicy": policy})


# -- sending ------------------------------------------------------------------------------------------------------------------


def test_what_a_message_needs(raw, name):
    url = make(raw, name, ContentBasedDeduplication="false")
    entry = {"Id": "a", "MessageBody": "x"}
    good = {"Id": "b", "MessageBody": "y", "MessageGroupId": "g", "MessageDeduplicationId": "1"}
    group = ("MissingParameter", "The request must contain the parameter MessageGroupId.")
    neither = ("InvalidParameterValue", "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided "
               "explicitly")
    for (code, text), members in ((group, {}), (group, {"MessageDeduplicationId": "1"}), (neither, {"MessageGroupId": "g"})):
        refused(raw, code, text, "SendMessage", QueueUrl=url, MessageBody="x", **members)
        refused(raw, code, text, "SendMessageBatch", QueueUrl=url, Entries=[good, {**entry, **members}])
    assert counts(raw, url) == [0, 0, 0]
    raw("SendMessage", QueueUrl=url, MessageBody="x", MessageGroupId="g", MessageDeduplicationId="1")
    assert counts(raw, url) == [1, 0, 0]


@pytest.mark.parametrize("field", ["MessageGroupId", "MessageDeduplicationId"])
def test_ids_are_punctuation_and_such(raw, url, field):
    given = {"MessageGroupId": "g", "MessageDeduplicationId": "d"}
    for bad in ("a b", "é", "a" * 129):
        refused(raw, "InvalidParameterValue", f"Value {bad} for parameter {field} is invalid. Reason: {field} can only include alphanumeric "
                "and punctuation characters. 1 to 128 in length.", "SendMessage", QueueUrl=url, MessageBody="x", **{**given, field: bad})
    good = "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~" + "a" * 96
    raw("SendMessage", QueueUrl=url, MessageBody="x", **{**given, field: good})
    (m,) = receive(raw, url, MessageSystemAttributeNames=["All"])
    assert {k: m["Attributes"][k] for k in given} == {**given, field: good}


def test_no_delay_for_one_message_but_for_the_queue(raw, name, pass_time):
    url = make(raw, name, DelaySeconds="10")
    refused(raw, "InvalidParameterValue", "Value 5 for parameter DelaySeconds is invalid. Reason: The request include parameter that is not "
            "valid for this queue type.", "SendMessage", QueueUrl=url, MessageBody="x", MessageGroupId="g", DelaySeconds=5)
    for body in ("a1", "a2"):
        send(raw, url, body, DelaySeconds=0)
    assert receive(raw, url) == [] and counts(raw, url) == [0, 0, 2]
    pass_time(10)
    assert counts(raw, url) == [2, 0, 0] and bodies(receive(raw, url)) == "a1 a2"


def test_sequence_numbers_grow(raw, url):
    sent = fill(raw, url, "a1 b1 a2")
    entries = [{"Id": str(i), "MessageBody": f"c{i}", "MessageGroupId": "c"} for i in range(3)]
    sent += raw("SendMessageBatch", QueueUrl=url, Entries=entries)["Successful"]
    numbers = [m["SequenceNumber"] for m in sent]
    assert numbers == sorted(set(numbers)) and {len(n) for n in numbers} == {20}
    got = receive(raw, url, MessageSystemAttributeNames=["SequenceNumber"])
    assert {m["MessageId"]: m["Attributes"]["SequenceNumber"] for m in got} == {m["MessageId"]: m["SequenceNumber"] for m in sent}


# -- duplicates -----------------------------------------------------------------------------------------------------------------


def same(a, b):
    return (a["MessageId"], a["SequenceNumber"]) == (b["MessageId"], b["SequenceNumber"])


def test_duplicates_by_id(raw, url, pass_time):
    first = send(raw, url, "a1", MessageDeduplicationId="x")
    (m,) = receive(raw, url)
    delete(raw, url, m)
    pass_time(299)
    again = send(raw, url, "other", group="b", MessageDeduplicationId="x")
    assert same(first, again) and again["MD5OfMessageBody"] == hashlib.md5(b"other").hexdigest()
    assert receive(raw, url) == []
    pass_time(1)
    assert not same(first, send(raw, url, "a1", MessageDeduplicationId="x"))
    assert bodies(receive(raw, url)) == "a1"


def test_a_cancellation_does_not_free_the_id(raw, url, client):
    first = send(raw, url, "a1", MessageDeduplicationId="x")
    name = url.rpartition("/")[2]
    [message] = client.queue(name).all()
    assert client.delete(f"/queues/{name}/messages/{message['id']}").status == 200
    assert same(first, send(raw, url, "a1", MessageDeduplicationId="x")) and receive(raw, url) == []


def test_duplicates_by_content(raw, url):
    first = send(raw, url, "a1")
    attribute = {"n": {"DataType": "Number", "StringValue": "1"}}
    assert same(first, send(raw, url, "a1", MessageAttributes=attribute))
    key = hashlib.sha256(b"a1").hexdigest()
    assert same(first, send(raw, url, "more", MessageDeduplicationId=key))
    assert not same(first, send(raw, url, "a1", MessageDeduplicationId="own"))
    got = receive(raw, url, MessageSystemAttributeNames=["MessageDeduplicationId"])
    assert [m["Attributes"]["MessageDeduplicationId"] for m in got] == [key, "own"]


def test_duplicates_in_one_batch(raw, url):
    entries = [{"Id": str(i), "MessageBody": "same", "MessageGroupId": "g"} for i in range(3)]
    sent = raw("SendMessageBatch", QueueUrl=url, Entries=entries)["Successful"]
    assert len(sent) == 3 and same(sent[0], sent[1]) and same(sent[0], sent[2])
    assert counts(raw, url) == [1, 0, 0]


def test_duplicates_by_group(raw, name):
    url = make(raw, name, DeduplicationScope="messageGroup")
    first = send(raw, url, "x", group="a")
    assert same(first, send(raw, url, "x", group="a")) and not same(first, send(raw, url, "x", group="b"))
    assert bodies(receive(raw, url)) == "x x"


def test_a_purge_forgets_duplicates(raw, url, pass_time):
    first, held, _ = fill(raw, url, "a1 b1 c1")
    got = receive(raw, url, 2)
    delete(raw, url, got[0])
    raw("PurgeQueue", QueueUrl=url)
    assert counts(raw, url) == [0, 0, 0]
    assert not same(first, send(raw, url, "a1")) and not same(held, send(raw, url, "b1"))
    assert bodies(receive(raw, url)) == "a1 b1"


# -- order ----------------------------------------------------------------------------------------------------------------------


def test_groups_are_filled_one_after_the_other_and_take_turns(raw, url):
    fill(raw, url, "a1 b1 b2 c1 a2")
    assert bodies(receive(raw, url, 3, VisibilityTimeout=0)) == "a1 a2 b1"
    assert bodies(receive(raw, url, 10, VisibilityTimeout=0)) == "c1 a1 a2 b1 b2"


def test_a_group_waits_until_all_that_was_received_is_deleted(raw, url):
    fill(raw, url, "a1 a2 a3 a4 b1")
    a1, a2 = receive(raw, url, 2)
    assert bodies(receive(raw, url)) == "b1"
    send(raw, url, "a5")
    delete(raw, url, a1)
    assert receive(raw, url) == []
    delete(raw, url, a2)
    assert bodies(receive(raw, url)) == "a3 a4 a5"


def test_order_holds_after_a_timeout(raw, url, pass_time):
    fill(raw, url, "a1 a2 a3")
    assert bodies(receive(raw, url, VisibilityTimeout=5)) == "a1 a2 a3"
    pass_time(5)
    assert bodies(receive(raw, url)) == "a1 a2 a3"


def test_what_was_made_visible_goes_alone(raw, url):
    fill(raw, url, "a1 a2 a3")
    a1, a2 = receive(raw, url, 2)
    hide(raw, url, a1, 0)
    assert bodies(receive(raw, url, VisibilityTimeout=0)) == "a1"
    hide(raw, url, a2, 40)
    assert bodies(receive(raw, url, VisibilityTimeout=0)) == "a1"


def test_visibility_that_was_extended_keeps_the_rest_waiting(raw, url, pass_time):
    fill(raw, url, "a1 a2 a3")
    _, a2 = receive(raw, url, 2, VisibilityTimeout=10)
    hide(raw, url, a2, 60)
    pass_time(10)
    assert bodies(receive(raw, url)) == "a1"


def test_counts_are_of_messages(raw, url, pass_time):
    fill(raw, url, "a1 a2 b1 b2 c1 c2")
    assert counts(raw, url) == [6, 0, 0]
    assert len(receive(raw, url, 2, VisibilityTimeout=5)) == 2 and counts(raw, url) == [4, 2, 0]
    pass_time(5)
    assert counts(raw, url) == [6, 0, 0]


def test_a_delete_wakes_who_waits_for_the_group(raw, name, url, server, client):
    fill(raw, url, "a1 a2")
    (a1,) = receive(raw, url, 1)
    other, got = Raw(server, raw.binding), []
    waiting = threading.Thread(target=lambda: got.extend(receive(other, url, WaitTimeSeconds=20)))
    waiting.start()
    while client.queue(name + ".fifo").info()["consumers"] == 0:
        pass
    delete(raw, url, a1)
    waiting.join(10)
    other.close()
    assert bodies(got) == "a2"


# -- receipts -------------------------------------------------------------------------------------------------------------------


def test_only_the_newest_receipt_deletes_and_only_in_time(raw, url, pass_time):
    fill(raw, url, "a1")
    (old,) = receive(raw, url, VisibilityTimeout=5)
    pass_time(5)
    expired = f"Value {old['ReceiptHandle']} for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired."
    refused(raw, "InvalidParameterValue", expired, "DeleteMessage", QueueUrl=url, ReceiptHandle=old["ReceiptHandle"])
    (new,) = receive(raw, url, VisibilityTimeout=5)
    refused(raw, "InvalidParameterValue", expired, "DeleteMessage", QueueUrl=url, ReceiptHandle=old["ReceiptHandle"])
    hide(raw, url, new, 20)
    pass_time(10)
    delete(raw, url, new, new)
    assert counts(raw, url) == [0, 0, 0]


def test_an_old_receipt_changes_nothing(raw, url, pass_time):
    fill(raw, url, "a1")
    (old,) = receive(raw, url, VisibilityTimeout=5)
    pass_time(5)
    with pytest.raises(Failure, match="MessageNotInflight"):
        hide(raw, url, old, 10)
    assert len(receive(raw, url)) == 1
    with pytest.raises(Failure, match="not available for visibility timeout change"):
        hide(raw, url, old, 0)
    assert receive(raw, url) == []


def test_a_receive_that_is_repeated_gets_the_same(raw, url, pass_time):
    fill(raw, url, "a1 a2 b1 b2")
    attempt = {"ReceiveRequestAttemptId": "one"}
    first = receive(raw, url, 3, VisibilityTimeout=10, **attempt)
    pass_time(8)
    assert receive(raw, url, 3, VisibilityTimeout=10, **attempt) == first and bodies(first) == "a1 a2 b1"
    pass_time(8)
    assert receive(raw, url) == []
    delete(raw, url, first[2])
    assert bodies(receive(raw, url, **attempt)) == "b2"
    hide(raw, url, first[0], 0)
    assert bodies(receive(raw, url, ReceiveRequestAttemptId="two")) == "a1"
    with pytest.raises(Failure, match="ReceiveRequestAttemptId can only include"):
        receive(raw, url, ReceiveRequestAttemptId="a b")


# -- dead letters -----------------------------------------------------------------------------------------------------------------


def test_a_dead_letter_lets_its_group_go_on(raw, name, pass_time):
    dead = make(raw, name + "-dead")
    policy = f'{{"deadLetterTargetArn": "{ARN}{name}-dead.fifo", "maxReceiveCount": 2}}'
    url = make(raw, name, RedrivePolicy=policy, VisibilityTimeout="5")
    a1, _ = fill(raw, url, "a1 a2")
    for _ in range(2):
        assert bodies(receive(raw, url, 1)) == "a1"
        pass_time(5)
    assert bodies(receive(raw, url)) == "a2"
    send(raw, url, "b1")
    assert bodies(receive(raw, url)) == "b1"
    (m,) = receive(raw, dead, MessageSystemAttributeNames=["All"])
    told = m["Attributes"]
    assert (m["MessageId"], m["Body"], told["MessageGroupId"]) == (a1["MessageId"], "a1", "a")
    assert told["MessageDeduplicationId"] == a1["MessageId"] and told["DeadLetterQueueSourceArn"] == ARN.replace("eu-west", "us-east") + name + ".fifo"
    assert same(a1, send(raw, url, "a1"))


def test_a_task_moves_between_queues_of_the_same_type(raw, name):
    make(raw, name + "-dead")
    make(raw, name, RedrivePolicy=f'{{"deadLetterTargetArn": "{ARN}{name}-dead.fifo", "maxReceiveCount": 1}}')
    raw("CreateQueue", QueueName=name)
    refused(raw, "InvalidParameterValue", "The source queue and destination queue must be of the same queue type.",
            "StartMessageMoveTask", SourceArn=f"{ARN}{name}-dead.fifo", DestinationArn=ARN + name)


# -- beside other protocols -------------------------------------------------------------------------------------------------------


def test_over_http_it_is_a_queue_that_goes_in_batches(raw, name, url, client):
    queue = client.queue(name + ".fifo")
    assert queue.info()["policy"]["order"] == "batch"
    send(raw, url, "a1")
    queue.enqueue("a2", key="a")
    queue.enqueue("without a group")
    got = receive(raw, url, MessageSystemAttributeNames=["MessageGroupId"])
    assert [(m["Body"], m.get("Attributes")) for m in got] == [
        ("a1", {"MessageGroupId": "a"}), ("a2", {"MessageGroupId": "a"}), ("without a group", None)]


def test_a_fifo_queue_keeps_its_order(client, url, name):
    reply = client.patch(f"/queues/{name}.fifo", {"order": "park"})
    assert reply.status == 422 and "FIFO" in reply.json["errors"][0]["message"]
