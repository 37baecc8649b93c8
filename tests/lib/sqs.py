"""Amazon SQS without a client of Amazon's: the same request in JSON 1.0, or as a form whose reply is XML."""
import base64
import functools
import http.client
import json
import os
import urllib.parse
import xml.etree.ElementTree

SPACE = "{http://queue.amazonaws.com/doc/2012-11-05/}"
# How lists and maps are called in a form, and in XML.
LISTS = {"AWSAccountIds": "AWSAccountId", "Actions": "ActionName", "AttributeNames": "AttributeName", "TagKeys": "TagKey",
         "MessageAttributeNames": "MessageAttributeName", "MessageSystemAttributeNames": "MessageSystemAttributeName"}
MAPS = {"Attributes": "Attribute", "MessageAttributes": "MessageAttribute", "Tags": "Tag", "tags": "Tag",
        "MessageSystemAttributes": "MessageSystemAttribute"}
MANY = {"Message": "Messages", "QueueUrl": "QueueUrls", "SendMessageBatchResultEntry": "Successful",
        "DeleteMessageBatchResultEntry": "Successful", "ChangeMessageVisibilityBatchResultEntry": "Successful",
        "BatchResultErrorEntry": "Failed"}
MAPPED = {"Attribute": "Attributes", "MessageAttribute": "MessageAttributes", "Tag": "Tags"}


os.environ["AWS_EC2_METADATA_DISABLED"] = "true"  # nobody is asked for credentials


@functools.cache
def shared_loader():
    """It caches the service models, which each session would otherwise parse again."""
    import botocore.loaders
    return botocore.loaders.create_loader()


def connect(server, service="sqs", key="key", secret="secret", botocore_session=None, **options):
    """A client of SQS as boto3 makes it, with credentials of nobody."""
    import boto3
    import botocore.session
    if botocore_session is None:
        botocore_session = botocore.session.get_session()
        botocore_session.register_component("data_loader", shared_loader())
    session = boto3.session.Session(aws_access_key_id=key, aws_secret_access_key=secret, region_name="eu-west-1",
                                    botocore_session=botocore_session, **options)
    return session.client(service, endpoint_url=f"http://127.0.0.1:{server.port}")


class Failure(Exception):
    def __init__(self, status, code, message):
        super().__init__(f"{status} {code}: {message}")
        self.status, self.code, self.message = status, code, message


def form_of(value, action, prefix=""):
    for name, v in value.items():
        if v == []:
            yield prefix + name, ""  # as botocore says it
        elif name in LISTS:
            yield from ((f"{prefix}{LISTS[name]}.{i}", x) for i, x in enumerate(v, 1))
        elif name in MAPS:
            key = "Key" if MAPS[name] == "Tag" else "Name"
            for i, (k, x) in enumerate(v.items(), 1):
                at = f"{prefix}{MAPS[name]}.{i}."
                yield at + key, k
                yield from form_of(x, action, at + "Value.") if isinstance(x, dict) else [(at + "Value", x)]
        elif name == "Entries":
            for i, x in enumerate(v, 1):
                yield from form_of(x, action, f"{action}RequestEntry.{i}.")
        else:
            yield prefix + name, v


def read_xml(element, action):
    """As the same result is in JSON."""
    result = {}
    for child in element:
        tag = child.tag.removeprefix(SPACE)
        if tag in MAPPED:
            key, value = child
            result.setdefault(MAPPED[tag], {})[key.text] = read_xml(value, action) if len(value) else value.text or ""
        elif tag in MANY and not (tag == "QueueUrl" and action in ("CreateQueue", "GetQueueUrl")):
            name = "queueUrls" if action == "ListDeadLetterSourceQueues" else MANY[tag]
            result.setdefault(name, []).append(read_xml(child, action) if len(child) else child.text)
        else:
            result[tag] = child.text or ""
    if "SenderFault" in result:
        result["SenderFault"] = result["SenderFault"] == "true"
    return result


class Raw:
    """raw("CreateQueue", QueueName="a") returns the result's members, or raises a Failure."""

    def __init__(self, server, binding, **headers):
        self.binding, self.headers = binding, headers
        self.connection = http.client.HTTPConnection(server.host, server.port, timeout=30)

    def close(self):
        self.connection.close()

    def send(self, action, body, headers, path="/"):
        self.connection.request("POST", path, body, {**headers, **self.headers})
        reply = self.connection.getresponse()
        self.reply = reply
        return reply.status, reply.read()

    def __call__(self, action, **members):
        return self.json(action, members) if self.binding == "json" else self.query(action, members)

    def json(self, action, members):
        status, body = self.send(action, json.dumps(members), {"X-Amz-Target": f"AmazonSQS.{action}",
                                                               "Content-Type": "application/x-amz-json-1.0"})
        result = json.loads(body) if body else {}
        assert self.reply.headers["x-amzn-RequestId"]
        if status != 200:
            code = self.reply.headers["x-amzn-query-error"].split(";")[0]
            raise Failure(status, code, result["message"])
        return result

    def query(self, action, members):
        members = {k: base64.b64encode(v) if isinstance(v, bytes) else v for k, v in members.items()}
        form = urllib.parse.urlencode([("Action", action), ("Version", "2012-11-05"), *form_of(members, action)])
        status, body = self.send(action, form, {"Content-Type": "application/x-www-form-urlencoded; charset=utf-8"})
        root = xml.etree.ElementTree.fromstring(body)
        if status != 200:
            error = root.find(SPACE + "Error")
            raise Failure(status, error.find(SPACE + "Code").text, error.find(SPACE + "Message").text)
        assert root.tag == f"{SPACE}{action}Response"
        assert root.find(f"{SPACE}ResponseMetadata/{SPACE}RequestId").text
        result = root.find(f"{SPACE}{action}Result")
        return {} if result is None else read_xml(result, action)
