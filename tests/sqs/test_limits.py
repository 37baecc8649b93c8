"""What each operation refuses, in Amazon's words, on a queue "q" in both forms: a row a limit."""
import http.client
import json

import pytest

from lib.sqs import Failure, Raw

PARAMETER, MISSING, NAME, VALUE = "InvalidParameterValue", "MissingParameter", "InvalidAttributeName", "InvalidAttributeValue"
TEXT = {"DataType": "String", "StringValue": "a"}
CHARACTERS = "can only include alphanumeric and punctuation characters. 1 to 128 in length."
KEYS, VALUES = (f"Tag {what} characters in length." for what in ("keys must be between 1 and 128", "values must be between 0 and 256"))


def invalid(value, name, reason):
    return f"Value {value} for parameter {name} is invalid. Reason: {reason}"


def missing(name):
    return f"The request must contain the parameter {name}."


def attribute(problem, **value):
    return "SendMessage", {"MessageBody": "a", "MessageAttributes": {"n": value}}, PARAMETER, problem


NO_VALUE = "Message (user) attribute 'n' must contain a non-empty value of type '{}'."

REFUSED = [
    ("CreateQueue", {"QueueName": "a", "Attributes": {"QueueArn": "a"}}, NAME, "Unknown Attribute QueueArn."),
    ("CreateQueue", {"QueueName": "a", "tags": {str(i): "" for i in range(51)}}, PARAMETER, "Too many tags added for queue a."),
    ("SetQueueAttributes", {"Attributes": {"Policy": "a"}}, VALUE, "Invalid value for the parameter Policy."),
    ("SetQueueAttributes", {"Attributes": {"Policy": json.dumps({"a": "a" * 8192})}}, VALUE, "Invalid value for the parameter Policy."),
    ("SetQueueAttributes", {"Attributes": {"ApproximateNumberOfMessages": "1"}}, NAME, "Unknown Attribute ApproximateNumberOfMessages."),
    ("SetQueueAttributes", {"Attributes": {"MaximumMessageSize": "1023"}}, VALUE, "Invalid value for the parameter MaximumMessageSize."),
    ("SetQueueAttributes", {"Attributes": {"MaximumMessageSize": "1048577"}}, VALUE, "Invalid value for the parameter MaximumMessageSize."),
    ("SetQueueAttributes", {"Attributes": {"MessageRetentionPeriod": "59"}}, VALUE, "Invalid value for the parameter MessageRetentionPeriod."),
    ("SetQueueAttributes", {"Attributes": {"MessageRetentionPeriod": "1209601"}}, VALUE, "Invalid value for the parameter MessageRetentionPeriod."),
    ("SetQueueAttributes", {"Attributes": {"ReceiveMessageWaitTimeSeconds": "21"}}, VALUE,
     "Invalid value for the parameter ReceiveMessageWaitTimeSeconds."),
    ("SetQueueAttributes", {"Attributes": {"VisibilityTimeout": "43201"}}, VALUE, "Invalid value for the parameter VisibilityTimeout."),
    ("ListDeadLetterSourceQueues", {"MaxResults": 0}, PARAMETER, "Reason: MaxResults must be an integer between 1 and 1000."),
    ("ListDeadLetterSourceQueues", {"NextToken": "a"}, PARAMETER, "Invalid or expired next token."),
    ("SendMessage", {}, MISSING, missing("MessageBody")),
    ("SendMessage", {"MessageBody": ""}, MISSING, missing("MessageBody")),
    ("SendMessage", {"MessageBody": "a", "DelaySeconds": -1}, PARAMETER, invalid(-1, "DelaySeconds", "DelaySeconds must be >= 0 and <= 900.")),
    ("SendMessage", {"MessageBody": "a", "MessageDeduplicationId": "a"}, PARAMETER,
     "Reason: The request include parameter that is not valid for this queue type."),
    ("SendMessage", {"MessageBody": "a", "MessageGroupId": "a b"}, PARAMETER, invalid("a b", "MessageGroupId", f"MessageGroupId {CHARACTERS}")),
    ("SendMessage", {"MessageBody": "a", "MessageGroupId": "a" * 129}, PARAMETER, f"MessageGroupId {CHARACTERS}"),
    ("SendMessage", {"MessageBody": "a", "MessageAttributes": {str(i): TEXT for i in range(11)}}, PARAMETER,
     "Number of message attributes [11] exceeds the allowed maximum [10]."),
    ("SendMessage", {"MessageBody": "a", "MessageSystemAttributes": {"a": TEXT}}, PARAMETER, "Message system attribute name 'a' is invalid."),
    ("SendMessage", {"MessageBody": "a", "MessageSystemAttributes": {"AWSTraceHeader": {"DataType": "Number", "StringValue": "1"}}}, PARAMETER,
     "The type of message (system) attribute 'AWSTraceHeader' is invalid."),
    attribute(NO_VALUE.format("String"), DataType="String"),
    attribute(NO_VALUE.format("Binary"), DataType="Binary", StringValue="a"),
    *(attribute("Can't cast the value of message (user) attribute 'n' to a number.", DataType="Number", StringValue=number)
      for number in ("a", "1" * 39, "1e127", "100e125", "0.1e-128", "1e", "e1", ".", "1.2.3", "1e1.5", "+", "1e99999999999", " 1")),
    attribute("The type of message (user) attribute 'n' is invalid. You must use only the following supported type prefixes: "
              "Binary, Number, String.", DataType="Text", StringValue="a"),
    ("SendMessageBatch", {"Entries": [{"MessageBody": "a"}]}, MISSING, missing("SendMessageBatchRequestEntry.1.Id")),
    ("SendMessageBatch", {"Entries": [{"Id": i, "MessageBody": "a" * 524289} for i in "ab"]}, "AWS.SimpleQueueService.BatchRequestTooLong",
     "Batch requests cannot be longer than 1048576 bytes. You have sent 1048578 bytes."),
    ("ReceiveMessage", {"MaxNumberOfMessages": 0}, PARAMETER, invalid(0, "MaxNumberOfMessages", "Must be between 1 and 10, if provided.")),
    ("ReceiveMessage", {"WaitTimeSeconds": 21}, PARAMETER, invalid(21, "WaitTimeSeconds", "Must be >= 0 and <= 20, if provided.")),
    ("ReceiveMessage", {"VisibilityTimeout": 43201}, PARAMETER, invalid(43201, "VisibilityTimeout", "Must be >= 0 and <= 43200, if provided.")),
    ("DeleteMessage", {}, MISSING, missing("ReceiptHandle")),
    ("DeleteMessage", {"ReceiptHandle": "a"}, "ReceiptHandleIsInvalid", 'The input receipt handle "a" is not a valid receipt handle.'),
    ("DeleteMessageBatch", {}, "AWS.SimpleQueueService.EmptyBatchRequest", "There should be at least one DeleteMessageBatchRequestEntry in the request."),
    ("ChangeMessageVisibility", {"ReceiptHandle": "a"}, MISSING, missing("VisibilityTimeout")),
    ("ChangeMessageVisibility", {"ReceiptHandle": "a", "VisibilityTimeout": 43201}, PARAMETER,
     invalid(43201, "VisibilityTimeout", "Must be between 0 and 43200.")),
    ("TagQueue", {}, MISSING, missing("Tags")),
    ("TagQueue", {"Tags": {"": "a"}}, PARAMETER, KEYS),
    ("TagQueue", {"Tags": {"a" * 129: "a"}}, PARAMETER, KEYS),
    ("TagQueue", {"Tags": {"a": "a" * 257}}, PARAMETER, VALUES),
    ("UntagQueue", {}, PARAMETER, KEYS),
]


@pytest.fixture
def url(raw, name):
    return raw("CreateQueue", QueueName=name)["QueueUrl"]


@pytest.mark.parametrize("action, members, code, text", REFUSED, ids=[f"{row[0]}-{i}" for i, row in enumerate(REFUSED)])
def test_refused(raw, url, action, members, code, text):
    with pytest.raises(Failure) as e:
        raw(action, **({} if action == "CreateQueue" else {"QueueUrl": url}), **members)
    assert e.value.code == code and text in e.value.message and e.value.status == 400


@pytest.mark.parametrize("number", ["0", "-1", "+1.5", ".5", "5.", "1" * 38, "1E+126", "-1e-128", "0.001e129", "0e999", "000" + "1" * 35])
def test_numbers(raw, url, number):
    raw("SendMessage", QueueUrl=url, MessageBody="a", MessageAttributes={"n": {"DataType": "Number", "StringValue": number}})
    (m,) = raw("ReceiveMessage", QueueUrl=url, MessageAttributeNames=["All"])["Messages"]
    assert m["MessageAttributes"]["n"] == {"DataType": "Number", "StringValue": number}


# -- the protocol itself --------------------------------------------------------------------------------------------------


@pytest.fixture
def queue(server, name):
    raw = Raw(server, "json")
    raw("CreateQueue", QueueName=name)
    yield name
    raw.close()


def ask(server, method, path, body=None, **headers):
    connection = http.client.HTTPConnection(server.host, server.port, timeout=30)
    connection.request(method, path, body, headers)
    reply = connection.getresponse()
    status, text = reply.status, reply.read().decode()
    connection.close()
    return status, text


def in_json(server, action, members, path="/"):
    return ask(server, "POST", path, json.dumps(members), **{"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"})


def test_json(server, queue):
    """The queue may be that of the path; what nobody knows, or is null, is as if it were not there; without a result there is no body."""
    assert in_json(server, "SendMessage", {"MessageBody": "a", "New": {"a": [1]}, "DelaySeconds": None}, f"/000000000000/{queue}")[0] == 200
    assert in_json(server, "SetQueueAttributes", {"QueueUrl": queue, "Attributes": {"DelaySeconds": 1}}) == (200, "")


@pytest.mark.parametrize("action, members, text", [
    ("GetQueueAttributes", {"QueueUrl": {}}, "Start of structure or map found where not expected."),
    ("SetQueueAttributes", {"Attributes": []}, "Start of structure or map found where not expected."),
    ("ReceiveMessage", {"MaxNumberOfMessages": "a"}, "STRING_VALUE can not be converted to an Integer"),
    *((action, {name: value}, f"{name} is not a list.") for action, name in (
        ("GetQueueAttributes", "AttributeNames"), ("ReceiveMessage", "AttributeNames"), ("ReceiveMessage", "MessageSystemAttributeNames"),
        ("ReceiveMessage", "MessageAttributeNames"), ("UntagQueue", "TagKeys"), ("AddPermission", "Actions"), ("AddPermission", "AWSAccountIds"),
        ("SendMessageBatch", "Entries")) for value in ("All", {"a": "b"}, 1)),
])
def test_json_of_the_wrong_kind(server, queue, action, members, text):
    status, body = in_json(server, action, {"QueueUrl": queue} | members)
    assert (status, json.loads(body)) == (400, {"__type": "com.amazon.coral.service#SerializationException", "message": text})


MEMBERS = {
    "AddPermission": ["Label", "AWSAccountIds", "Actions"],
    "CancelMessageMoveTask": ["TaskHandle"],
    "ChangeMessageVisibility": ["ReceiptHandle", "VisibilityTimeout"],
    "ChangeMessageVisibilityBatch": ["Entries"],
    "CreateQueue": ["QueueName", "Attributes", "tags", "Tags", "DryRun"],
    "DeleteMessage": ["ReceiptHandle"],
    "DeleteMessageBatch": ["Entries"],
    "GetQueueAttributes": ["AttributeNames"],
    "GetQueueUrl": ["QueueName"],
    "ListDeadLetterSourceQueues": ["MaxResults", "NextToken"],
    "ListMessageMoveTasks": ["SourceArn", "MaxResults"],
    "ListQueues": ["QueueNamePrefix", "MaxResults", "NextToken"],
    "ReceiveMessage": ["AttributeNames", "MessageSystemAttributeNames", "MessageAttributeNames", "MaxNumberOfMessages", "VisibilityTimeout",
                       "WaitTimeSeconds", "ReceiveRequestAttemptId"],
    "RemovePermission": ["Label"],
    "SendMessage": ["MessageBody", "DelaySeconds", "MessageAttributes", "MessageSystemAttributes", "MessageDeduplicationId", "MessageGroupId"],
    "SendMessageBatch": ["Entries"],
    "SetQueueAttributes": ["Attributes"],
    "StartMessageMoveTask": ["SourceArn", "DestinationArn", "MaxNumberOfMessagesPerSecond"],
    "TagQueue": ["Tags"],
    "UntagQueue": ["TagKeys"],
}
ATTRIBUTES = ["All", "Policy", "RedrivePolicy", "RedriveAllowPolicy", "DelaySeconds", "FifoQueue", "SqsManagedSseEnabled", "KmsMasterKeyId"]


def kinds(depth=2):
    """Values of every kind, and lists and maps of them."""
    yield from (None, True, 0, -1, 1.5, 10**30, "", "a")
    if depth > 0:
        yield from ([], {})
        for inner in kinds(depth - 1):
            yield from ([inner], {"a": inner}, {"Id": "a", "MessageBody": "a", "ReceiptHandle": inner})


@pytest.mark.parametrize("action", MEMBERS)
def test_members_of_every_kind(server, queue, action):
    """A value of another kind than its member's is an error of the request, whatever it is."""
    raw = Raw(server, "json")
    raw("SendMessage", QueueUrl=queue, MessageBody="a", MessageAttributes={"a": TEXT})
    asked = [{name: value} for name in MEMBERS[action] for value in kinds()]
    if "Attributes" in MEMBERS[action]:
        asked += [{"Attributes": {name: value}} for name in ATTRIBUTES for value in (*kinds(1), *map(json.dumps, kinds()))]
    if action == "SendMessage":
        asked += [{"MessageBody": "a", name: value} for name in MEMBERS[action][1:] for value in kinds()]
        asked += [{"MessageBody": "a", name: {"AWSTraceHeader": value, "b": {"DataType": value, "StringValue": value, "BinaryValue": value}}}
                  for name in ("MessageAttributes", "MessageSystemAttributes") for value in kinds(1)]
    needed = {"CreateQueue": {"QueueName": queue + "-2"}, "AddPermission": {"Label": "a", "AWSAccountIds": ["1" * 12], "Actions": ["SendMessage"]},
              "ReceiveMessage": {"VisibilityTimeout": 0}}.get(action, {})
    for members in asked:
        status, _ = in_json(server, action, {"QueueUrl": queue} | needed | members)
        assert status in (200, 400, 403, 404), members
    raw.close()


def test_queue_urls_as_endpoints(server, queue):
    """As old SDKs ask, scripts, and a browser."""
    path = f"/000000000000/{queue}"
    assert ask(server, "GET", path) == (404, "<UnknownOperationException/>\n")
    status, text = ask(server, "GET", f"{path}?Action=Nothing")
    assert status == 400 and "<Code>InvalidAction</Code><Message>The action Nothing is not valid for this endpoint.</Message>" in text
    for asked in (path, "/000000000000/nobody"):  # a QueueUrl goes before the path
        status, text = ask(server, "GET", f"{asked}?Action=GetQueueAttributes&AttributeName.1=QueueArn&QueueUrl={queue}")
        assert status == 200 and f":{queue}</Value>" in text
    status, text = ask(server, "GET", "/000000000000/nobody?Action=GetQueueAttributes")
    assert status == 400 and "The specified queue does not exist for this wsdl version." in text


def test_line_ends_in_xml(server, queue):
    """A parser of XML makes a line feed of a bare carriage return."""
    assert ask(server, "GET", f"/?Action=SendMessage&QueueUrl={queue}&MessageBody=a%0D%0Ab")[0] == 200
    assert "<Body>a&#xD;\nb</Body>" in ask(server, "GET", f"/?Action=ReceiveMessage&QueueUrl={queue}")[1]
