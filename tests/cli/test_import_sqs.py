"""Moving from Amazon SQS by the command line, and by what docs/protocols/sqs.md says."""
import json
import re
import subprocess
import sys

import pytest
from clitools import Cli

from lib.server import ROOT, environment
from lib.sqs import connect

ARN = "arn:aws:sqs:eu-west-1:123456789012:"
TOLD = {"ApproximateNumberOfMessages": "3", "ApproximateNumberOfMessagesDelayed": "0", "ApproximateNumberOfMessagesNotVisible": "1",
        "CreatedTimestamp": "1700000000", "LastModifiedTimestamp": "1700000001", "SqsManagedSseEnabled": "true"}
DEFAULTS = {"VisibilityTimeout": "30", "MaximumMessageSize": "1048576", "MessageRetentionPeriod": "345600", "DelaySeconds": "0",
            "ReceiveMessageWaitTimeSeconds": "0"}


def redrive(name, receives=5):
    return json.dumps({"deadLetterTargetArn": ARN + name, "maxReceiveCount": receives})


def printed(name, **attributes):
    """As the AWS CLI prints it."""
    return json.dumps({"Attributes": {"QueueArn": ARN + name, **TOLD, **DEFAULTS, **attributes}}, indent=4) + "\n"


@pytest.fixture
def sqs(own_server):
    return own_server.cli


@pytest.fixture
def folder(tmp_path):
    """folder(name=text): a folder with these files."""
    def make(**files):
        for name, text in files.items():
            (tmp_path / "queues").mkdir(exist_ok=True)
            (tmp_path / "queues" / f"{name}.json").write_text(text)
        return tmp_path / "queues"
    return make


def policies(cli):
    """Of all queues, by name."""
    return {q["queue"]: q["policy"] for q in cli.ok("queues")}


def why(report):
    return {item["what"]: item["why"] for item in report["not_carried"]}


def test_a_queue_is_as_create_queue_makes_it(sqs, own_server, folder):
    """Its dead-letter queue is found in whatever order the files come."""
    others = {"VisibilityTimeout": "120", "DelaySeconds": "7", "MessageRetentionPeriod": "86400", "MaximumMessageSize": "2048",
              "ReceiveMessageWaitTimeSeconds": "20"}
    allow = json.dumps({"redrivePermission": "byQueue", "sourceQueueArns": [ARN + "a", ARN + "b"]})
    files = folder(a=printed("a", RedrivePolicy=redrive("m"), **others), m=printed("m", RedrivePolicy=redrive("z", 2)), z=printed("z"),
                   k=printed("k", RedriveAllowPolicy=allow))
    dry = sqs.ok("import-sqs", files, "--dry-run")[0]
    assert dry == {"dry_run": True, "queues": {"made": 4, "there": 0}, "not_carried_count": 0, "not_carried": []}
    assert sqs.ok("queues") == []
    assert sqs.ok("import-sqs", files)[0]["queues"] == {"made": 4, "there": 0}
    boto = connect(own_server)
    boto.create_queue(QueueName="b", Attributes={**others, "RedrivePolicy": redrive("m")})
    boto.create_queue(QueueName="l", Attributes={"RedriveAllowPolicy": allow})
    made = policies(sqs)
    assert made["a"] == made["b"] and made["k"] == made["l"] and made["m"]["dead_target"]["queue"] == "z"
    told = [boto.get_queue_attributes(QueueUrl=q, AttributeNames=["All"])["Attributes"] for q in "ab"]
    for name in ("QueueArn", "CreatedTimestamp", "LastModifiedTimestamp"):
        assert told[0].pop(name) and told[1].pop(name)
    assert told[0] == told[1] and told[0]["MaximumMessageSize"] == "2048"


def test_fifo_queues(sqs, own_server, folder):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"}
    files = folder(a=printed("a.fifo", RedrivePolicy=redrive("dead.fifo"), **fifo), dead=printed("dead.fifo", **fifo))
    assert sqs.ok("import-sqs", files)[0]["queues"]["made"] == 2
    client = connect(own_server)
    url = client.get_queue_url(QueueName="a.fifo")["QueueUrl"]
    got = client.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
    assert {k: got[k] for k in fifo} == fifo and "dead.fifo" in got["RedrivePolicy"]


def test_a_second_import_changes_nothing(sqs, own_server, folder):
    files = folder(a=printed("a", RedrivePolicy=redrive("b"), Policy='{"Version":"2012-10-17"}'), b=printed("b"))
    sqs.partly("import-sqs", files)
    connect(own_server).set_queue_attributes(QueueUrl="b", Attributes={"VisibilityTimeout": "77"})
    before, audit = policies(sqs), sqs.ok("audit")
    for options in ([], ["--dry-run"]):
        again = sqs.partly("import-sqs", files, *options)[0]
        assert again["queues"] == {"made": 0, "there": 1}
        assert "different value for attribute VisibilityTimeout" in why(again)["queue 'b'"]
    assert policies(sqs) == before and sqs.ok("audit") == audit


def test_what_was_made_here_is_exported_and_imported(sqs, own_server, start, folder):
    other = connect(start(test_clock=False))
    other.create_queue(QueueName="dead", Attributes={"MessageRetentionPeriod": "1209600"})
    other.create_queue(QueueName="orders", Attributes={"RedrivePolicy": redrive("dead"), "VisibilityTimeout": "0"})
    files = folder(**{q: json.dumps(other.get_queue_attributes(QueueUrl=q, AttributeNames=["All"])) for q in ("dead", "orders")})
    assert sqs.ok("import-sqs", files)[0]["queues"]["made"] == 2
    here = connect(own_server)
    for q in ("dead", "orders"):
        exported, imported = (c.get_queue_attributes(QueueUrl=q, AttributeNames=["All"])["Attributes"] for c in (other, here))
        for name in ("CreatedTimestamp", "LastModifiedTimestamp"):
            del exported[name], imported[name]
        assert exported == imported


def test_what_cannot_be_carried(sqs, folder):
    files = folder(
        kms=printed("kms", KmsMasterKeyId="alias/aws/sqs", KmsDataKeyReusePeriodSeconds="300"), open=printed("open", Policy="{}"),
        new=printed("new", Sparkle="\x1b[31m"), lost=printed("lost", RedrivePolicy=redrive("gone")), wrong=printed("wrong", DelaySeconds="x"),
        twin=printed("twin"), twin2=printed("twin").replace("eu-west-1", "us-east-1"), again=printed("twin"),
        self=printed("self", RedrivePolicy=redrive("self")),
        ring1=printed("ring1", RedrivePolicy=redrive("ring2")), ring2=printed("ring2", RedrivePolicy=redrive("ring1")))
    dry = sqs.partly("import-sqs", files, "--dry-run")[0]
    done = sqs.run("import-sqs", files)
    report = json.loads(done.stdout)
    assert done.returncode == 3 and why(dry) == why(report) and dry["queues"] == report["queues"] == {"made": 4, "there": 0}
    assert set(policies(sqs)) == {"kms", "open", "new", "twin"}
    back = "its dead letters would come back to it"
    assert why(report) == {
        "KmsMasterKeyId of queue 'kms'": "Nixie has no Key Management Service and does not encrypt",
        "Policy of queue 'open'": "is kept and returned, but does not decide who may use the queue",
        "Sparkle of queue 'new'": "Nixie does not know this attribute",
        "queue 'lost'": "Dead letter target does not exist.",
        "queue 'wrong'": "Invalid value for the parameter DelaySeconds.",
        "queue 'twin'": f"{ARN.replace('eu-west-1', 'us-east-1')}twin has the same name as {ARN}twin",
        "queue 'self'": back, "queue 'ring1'": back, "queue 'ring2'": back}
    assert "  Sparkle of queue 'new': Nixie does not know this attribute" in sqs.table("import-sqs", files, code=3)


YAML = f"Attributes:\n  DelaySeconds: '0'\n  QueueArn: {ARN}%s\n  RedrivePolicy: '%s'\n"


@pytest.mark.parametrize("text", [
    printed("a") + printed("b"),
    json.dumps([json.loads(printed("a")), json.loads(printed("b"))["Attributes"]]),
    YAML % ("a", redrive("b")) + YAML % ("b", ""),
    "---\n" + YAML % ("a", "") + "---\n" + YAML % ("b", ""),
    "".join("- " + (YAML % (q, "")).replace("\n", "\n  ").rstrip() + "\n" for q in "ab"),
], ids=["loop", "list", "yaml-loop", "yaml-documents", "yaml-stream"])
@pytest.mark.parametrize("encode", [
    lambda s: s.encode(), lambda s: b"\xef\xbb\xbf" + s.replace("\n", "\r\n").encode()], ids=["plain", "windows"])
def test_as_people_save_it(sqs, text, encode):
    assert sqs.ok("import-sqs", "-", stdin=encode(text))[0]["queues"] == {"made": 2, "there": 0}
    assert set(policies(sqs)) == {"a", "b"}


@pytest.mark.parametrize("text, said", [
    ("", "is empty"), ("ATTRIBUTES\t0\t0\n", "--output text"), ("-------\n|  GetQueueAttributes  |\n", "--output table"),
    ('{"QueueUrls": []}', ":1: has no attributes"), ('{"Attributes": {"DelaySeconds": "0"}}', "has no QueueArn"),
    (printed("a") + "{", ":17: "), (printed("a") + "[1]", "has no attributes"), ("nothing", "has no attributes"), ("{]", ":1: ")])
def test_other_files_are_named_and_nothing_is_made(sqs, folder, text, said):
    files = folder(a=printed("first"), b=text)
    message = sqs.fails(1, "import-sqs", files)
    assert "b.json" in message and said in message and sqs.ok("queues") == []


def test_files_that_are_none(sqs, tmp_path):
    assert "No such file" in sqs.fails(1, "import-sqs", tmp_path / "none")
    (tmp_path / "empty").mkdir()
    (tmp_path / "empty" / ".hidden").write_text("{")
    assert "has no files" in sqs.fails(1, "import-sqs", tmp_path / "empty")


def test_a_server_with_a_token(start, folder, tmp_path):
    (tmp_path / "token").write_text("secret\n")
    server = start("--token-file", tmp_path / "token", test_clock=False)
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    files = folder(a=printed("a"))
    assert "a: " in cli.fails(6, "import-sqs", files)
    assert cli.ok("import-sqs", files, env={"NIXIE_TOKEN": "secret"})[0]["queues"]["made"] == 1
    keys = {"AWS_ACCESS_KEY_ID": "of-amazon", "AWS_SECRET_ACCESS_KEY": "x"}  # still there from the export
    assert cli.ok("import-sqs", files, env={"NIXIE_TOKEN": "secret", **keys})[0]["queues"]["there"] == 1


def test_a_server_with_access_keys(start, folder, tmp_path):
    server = start("--sqs-key", "KEY:a-secret", test_clock=False)
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    files = folder(a=printed("a", Policy='{"Id": "\u00e9"}', RedrivePolicy=redrive("b")), b=printed("b"))
    assert "must be signed" in cli.fails(6, "import-sqs", files)
    wrong = {"AWS_ACCESS_KEY_ID": "KEY", "AWS_SECRET_ACCESS_KEY": "other"}
    assert "Check your AWS Secret Access Key" in cli.fails(6, "import-sqs", files, env=wrong)
    for token in ({}, {"NIXIE_TOKEN": "a-token"}):
        key = {"AWS_ACCESS_KEY_ID": "KEY", "AWS_SECRET_ACCESS_KEY": "a-secret", **token}
        assert cli.partly("import-sqs", files, env=key)[0]["queues"] == {"made": 0 if token else 2, "there": 2 if token else 0}


def test_a_server_without_sqs(fake):
    other = fake(lambda method, path, body: (404, {"title": "no such route", "status": 404}))
    assert "no such route" in other.cli.fails(4, "import-sqs", "-", stdin=printed("a").encode())


def test_moving_there_and_back(own_server, start, tmp_path):
    """The page's program, between two servers: one of them is the old broker. A letter that died comes back, too."""
    page = (ROOT / "docs/protocols/sqs.md").read_text()
    (tmp_path / "move.py").write_text(re.search(r"```python\n(.*?)```", page, re.S)[1])
    old = start(test_clock=False)
    there, here = connect(old), connect(own_server)
    for client in (there, here):
        client.create_queue(QueueName="dead")
    here.create_queue(QueueName="orders", Attributes={"RedrivePolicy": redrive("dead", 1)})
    attribute = {"n": {"DataType": "Number.int", "StringValue": "1"}}
    url = there.get_queue_url(QueueName="dead")["QueueUrl"]  # one that a program has in its settings
    here.send_message(QueueUrl=url, MessageBody="new")
    for i in range(12):
        there.send_message(QueueUrl="dead", MessageBody=f"old {i}", MessageAttributes=attribute)
    here.send_message(QueueUrl="orders", MessageBody="poison")
    receipt = here.receive_message(QueueUrl="orders")["Messages"][0]["ReceiptHandle"]
    here.change_message_visibility(QueueUrl="orders", ReceiptHandle=receipt, VisibilityTimeout=0)

    def move(*clients, into=()):
        env = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_DEFAULT_REGION": "eu-west-1"}
        command = [sys.executable, tmp_path / "move.py", *(c.meta.endpoint_url for c in clients), "dead", *into]
        subprocess.run(command, env=environment(env), check=True, timeout=60)

    def waiting(client, queue="dead"):
        return int(client.get_queue_attributes(QueueUrl=queue, AttributeNames=["All"])["Attributes"]["ApproximateNumberOfMessages"])

    move(there, here)
    assert (waiting(there), waiting(here)) == (0, 14)
    move(here, there)
    assert (waiting(there), waiting(here)) == (14, 0)
    move(there, here, into=["orders"])
    assert (waiting(there), waiting(here), waiting(here, "orders")) == (0, 0, 14)
    bodies = set()
    while messages := here.receive_message(QueueUrl="orders", MaxNumberOfMessages=10, MessageAttributeNames=["All"]).get("Messages"):
        bodies |= {m["Body"] for m in messages}
        assert all(m["Body"] in ("new", "poison") or m["MessageAttributes"] == attribute for m in messages)
    assert bodies == {"new", "poison", *(f"old {i}" for i in range(12))}
