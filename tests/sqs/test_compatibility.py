"""Requests and replies that particular clients and provisioning tools depend on."""
import json

import pytest

from lib.client import Client
from lib.server import run
from lib.sqs import Failure, Raw
from lib.sqs_queue import Queue

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
FOREIGN = "arn:aws:sqs:eu-north-1:111122223333:"
ATTRIBUTES = {"type": {"DataType": "String", "StringValue": "order"}}


@pytest.fixture
def queue(raw, client, name):
    return Queue(raw, client, name)


@pytest.fixture
def dead(raw, client, name):
    return Queue(raw, client, f"{name}-dead")


def test_a_star_selects_all_message_attributes(queue):
    queue.send("a", MessageAttributes=ATTRIBUTES)
    assert queue.receive(MessageAttributeNames=["*"])[0]["MessageAttributes"] == ATTRIBUTES


def test_an_empty_list_does_not_hide_the_deprecated_attribute_names(queue):
    queue.send("a")
    (m,) = queue.receive(AttributeNames=["ApproximateReceiveCount"], MessageSystemAttributeNames=[])
    assert m["Attributes"] == {"ApproximateReceiveCount": "1"}


@pytest.mark.parametrize("prefix", ["000000000000", "queue"])
def test_unnumbered_query_members_on_a_queue_path(raw, queue, prefix):
    def post(form):
        status, body = raw.send(None, form, FORM, f"/{prefix}/{queue.name}")
        assert status == 200
        return body

    post("Action=SetQueueAttributes&Attribute.Name=VisibilityTimeout&Attribute.Value=5")
    assert b"<Name>VisibilityTimeout</Name><Value>5</Value>" in post("Action=GetQueueAttributes&AttributeName=All")
    post("Action=TagQueue&Tag.Key=a&Tag.Value=1&Tag.2.Key=b&Tag.2.Value=2")
    post("Action=UntagQueue&TagKey=b")
    assert queue("ListQueueTags") == {"Tags": {"a": "1"}}


@pytest.mark.parametrize("policy", [{"redrivePermission": "allowAll"}, {"redrivePermission": "denyAll"},
                                    {"redrivePermission": "byQueue", "sourceQueueArns": [FOREIGN + "a"]}])
def test_an_allow_policy_reads_back_until_it_is_replaced(client, queue, policy):
    queue.set(RedriveAllowPolicy=json.dumps(policy))
    assert json.loads(queue.get("All")["RedriveAllowPolicy"]) == policy
    client.queue(queue.name).put(allow_from=[queue.name])
    assert json.loads(queue.get("All")["RedriveAllowPolicy"])["sourceQueueArns"] == [queue.arn]
    queue.set(RedriveAllowPolicy="")
    assert "RedriveAllowPolicy" not in queue.get("All")


def test_a_redrive_policy_keeps_the_account_of_its_arn(raw, client, queue, dead):
    policy = {"deadLetterTargetArn": FOREIGN + dead.name, "maxReceiveCount": 2}
    queue.set(RedrivePolicy=json.dumps(policy))
    assert json.loads(queue.get("All")["RedrivePolicy"]) == policy
    Queue(raw, client, queue.name, RedrivePolicy=json.dumps({**policy, "deadLetterTargetArn": dead.arn}))


def test_a_cycle_of_redrive_policies_is_refused(queue, dead):
    queue.dies_into(dead, 1)
    with pytest.raises(Failure, match="can not form a cycle"):
        dead.dies_into(queue, 1)


def test_create_queue_ignores_the_spacing_of_a_policy(raw, client, name):
    for indent in (None, 2):
        Queue(raw, client, name, Policy=json.dumps({"Id": "a b"}, indent=indent))
    with pytest.raises(Failure, match="QueueAlreadyExists"):
        Queue(raw, client, name, Policy='{"Id": "ab"}')


def test_a_recreated_queue_has_no_move_tasks(raw, client, queue, dead):
    queue.dies_into(dead, 1)
    for _ in range(2):
        assert raw.json("ListMessageMoveTasks", {"SourceArn": dead.arn})["Results"] == []
        raw("StartMessageMoveTask", SourceArn=dead.arn)
        assert len(raw.json("ListMessageMoveTasks", {"SourceArn": dead.arn})["Results"]) == 1
        dead("DeleteQueue")
        Queue(raw, client, dead.name)


def test_a_binary_body_is_marked(client, queue):
    client.queue(queue.name).enqueue(None, payload_base64="AP8=")
    queue.send("AP8=")
    assert [(m["Body"], m.get("MessageAttributes")) for m in queue.receive()] == [
        ("AP8=", {"Nixie.BodyEncoding": {"DataType": "String", "StringValue": "base64"}}), ("AP8=", None)]


def test_a_kms_key_needs_the_setting(start, raw, queue):
    kms = {"KmsMasterKeyId": "alias/aws/sqs", "KmsDataKeyReusePeriodSeconds": "600"}
    with pytest.raises(Failure, match="sqs-ignore-kms"):
        queue.set(**kms)
    server = start("--sqs-ignore-kms")
    accepted = Queue(Raw(server, raw.binding), Client(server), "q", **kms)
    assert accepted.get(*kms) == kms
    accepted.set(KmsMasterKeyId="")
    assert accepted.get(*kms) == {}


def test_the_cli_accepts_a_message_id(server, queue):
    def show(message_id):
        return run("show", queue.name, message_id, env={"NIXIE_SERVER": f"http://{server.host}:{server.port}"})

    (message_id,) = queue.send("the body")
    assert "the body" in show(message_id).stdout
    for wrong in ("5fea7756-0ea4-451a-a703-a558b933e274", message_id[:-1], message_id[:-1] + "g", message_id[:-12] + "0" * 12):
        assert show(wrong).returncode == 2
