"""SQS queues, backups and the statistics history of a release open whole with the current program."""
import json
import subprocess
import types

import pytest

from lib.client import at
from lib.server import Server, environment, run
from lib.sqs import Raw

from .conftest import Released, releases_since
from .test_storage import Plain, differences, fill_over_amqp, fill_over_http, picture

ARN = "arn:aws:sqs:us-east-1:000000000000:"
FIFO = {"FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup"}
ATTRIBUTES = {"text": {"DataType": "String", "StringValue": "é"}, "bytes": {"DataType": "Binary", "BinaryValue": "AP8="},
              "price": {"DataType": "Number.eur", "StringValue": "1.50"}}
SOURCES = {"orders": {}, "orders.fifo": FIFO}
STATISTICS = ["/stats?from=10m", "/stats?from=10m&queue=orders", "/stats?from=10m&queue=jobs"]

pytestmark = pytest.mark.parametrize("release", releases_since("5a42c74"), indirect=True)


@pytest.fixture
def program(release):
    return release / "build/nixie"


def send(sqs, queue, body, **members):
    return sqs("SendMessage", QueueUrl=queue, MessageBody=body, MessageGroupId="g", MessageAttributes=ATTRIBUTES, **members)["MessageId"]


def receive(sqs, queue, **members):
    return sqs("ReceiveMessage", QueueUrl=queue, AttributeNames=["All"], MessageAttributeNames=["All"], **members).get("Messages", [])


def fill_over_sqs(sqs, queue, kind):
    """Leaves two dead letters, one message in flight and two waiting. Returns the receipts and the ids by body."""
    sqs("CreateQueue", QueueName=f"dead-{queue}", Attributes={
        **kind, "RedriveAllowPolicy": json.dumps({"redrivePermission": "byQueue", "sourceQueueArns": [ARN + queue]})})
    sqs("CreateQueue", QueueName=queue, tags={"team": "shop", "empty": ""}, Attributes={
        **kind, "VisibilityTimeout": "3600", "MaximumMessageSize": "2048", "MessageRetentionPeriod": "7200",
        "ReceiveMessageWaitTimeSeconds": "1", "SqsManagedSseEnabled": "true", "Policy": '{"Version": "2012-10-17"}',
        "RedrivePolicy": json.dumps({"deadLetterTargetArn": f"{ARN}dead-{queue}", "maxReceiveCount": 1})})
    ids = {body: send(sqs, queue, body) for body in ("failed", "slow", "in flight", "first", "second")}
    messages = receive(sqs, queue, MaxNumberOfMessages=2, VisibilityTimeout=0) + receive(sqs, queue)
    return {m["Body"]: m["ReceiptHandle"] for m in messages}, ids


def snapshot(client, sqs):
    queues = [url.rpartition("/")[2] for url in sqs("ListQueues")["QueueUrls"]]
    result = picture(client)
    result["audit"] = {entry["number"]: entry for entry in result.pop("/audit?limit=1000")["entries"]}  # a restore adds an entry
    for queue in result["queues"].values():
        queue.pop("no_worker_since", None)  # measured from the start of the server
    for queue in queues:
        result[queue] = sqs("GetQueueAttributes", QueueUrl=queue, AttributeNames=["All"]) | sqs("ListQueueTags", QueueUrl=queue)
    return result


@pytest.fixture
def old(program, tmp_path):
    """A running server of the release, with data from all three protocols."""
    with Released(program, tmp_path / "data", amqp="127.0.0.1:0") as server:
        client, sqs = Plain(server, now=at(0)), Raw(server, "json")
        fill_over_http(client)
        fill_over_amqp(server.amqp_port)
        sent = {queue: fill_over_sqs(sqs, queue, kind) for queue, kind in SOURCES.items()}
        client.now = at(120)
        client.ask("GET", "/queues")
        expected = snapshot(client, sqs)
        for queue in expected["queues"].values():
            queue.pop("health", None)  # its evidence is not stored
        yield types.SimpleNamespace(server=server, client=client, sent=sent, snapshot=expected)


def assert_opens_whole(data, old):
    with Server(data, amqp="127.0.0.1:0") as server:
        client, sqs = Plain(server, now=old.client.now), Raw(server, "json")
        client.ask("GET", "/queues")
        assert list(differences(old.snapshot, snapshot(client, sqs))) == []
        assert send(sqs, "orders.fifo", "first") == old.sent["orders.fifo"][1]["first"], "duplicates are still recognized"
        assert receive(sqs, "orders.fifo", WaitTimeSeconds=0) == [], "the message in flight still blocks its group"
        for queue, (receipts, _) in old.sent.items():
            sqs("ChangeMessageVisibility", QueueUrl=queue, ReceiptHandle=receipts["in flight"], VisibilityTimeout=60)
            for body in ("in flight", "slow"):
                sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=receipts[body])
            sqs("SetQueueAttributes", QueueUrl=queue, Attributes={"MessageRetentionPeriod": "86400"})
        client.now = at(10000)  # past the original retention
        client.ask("GET", "/queues")
        for queue, (_, ids) in old.sent.items():
            messages = receive(sqs, queue, MaxNumberOfMessages=10)
            for m in messages:
                sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=m["ReceiptHandle"])
            sqs("StartMessageMoveTask", SourceArn=f"{ARN}dead-{queue}")
            messages += receive(sqs, queue, MaxNumberOfMessages=10, WaitTimeSeconds=20)
            assert [(m["Body"], m["MessageId"], m["MessageAttributes"], m["Attributes"]["MessageGroupId"]) for m in messages] == [
                (body, ids[body], ATTRIBUTES, "g") for body in ("first", "second", "failed")]


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_data_directory(old, end):
    getattr(old.server, end)()
    assert_opens_whole(old.server.data, old)


@pytest.mark.parametrize("form", ["folder", "tar"])
def test_a_backup(program, old, tmp_path, form):
    backup = tmp_path / "backup"
    command = [program, "backup", backup if form == "folder" else "-", "--server", f"127.0.0.1:{old.server.port}"]
    output = subprocess.check_output(command, env=environment())
    if form == "tar":
        backup.mkdir()
        subprocess.run(["tar", "-x", "-C", backup], input=output, check=True)
    done = run("restore", backup, tmp_path / "restored")
    assert done.returncode == 0, done
    assert_opens_whole(tmp_path / "restored", old)


def test_the_history_file(old):
    before = [old.client.ask("GET", path) for path in STATISTICS]
    assert all(sum(series["deaths"]) > 0 for series in before)
    old.server.stop()
    with Server(old.server.data) as server:
        client = Plain(server, now=old.client.now)
        assert list(differences(before, [client.ask("GET", path) for path in STATISTICS])) == []


def test_the_release_reads_the_records_of_newer_sqs_operations(program, tmp_path):
    """Its nodes replicate them during a rolling upgrade.

    Moves, backlog updates and causes without a fingerprint are left out: a single server writes them in newer formats.
    """
    with Server(tmp_path / "data") as server:
        client, sqs = Plain(server, now=at(0)), Raw(server, "json")
        client.ask("PUT", "/queues/orders", {"max_retries": 1})
        for _ in range(2):
            sqs("SendMessage", QueueUrl="orders", MessageBody="x")
        late = receive(sqs, "orders", VisibilityTimeout=1)[0]["ReceiptHandle"]
        client.ask("POST", "/queues/orders/errors", {"receipt": late, "error": "slow", "fingerprint": "slow"})
        client.now = at(120)
        assert client.ask("GET", "/queues/orders")["counts"]["dead"] == 1
        sqs("DeleteMessage", QueueUrl="orders", ReceiptHandle=late)
        sqs("PurgeQueue", QueueUrl="orders")
        sqs("SetQueueAttributes", QueueUrl="orders", Attributes={"MessageRetentionPeriod": "86400"})
    subprocess.run([program, "log", "check", server.data], env=environment(), check=True)
