"""SQS queues, backups and the statistics history of a release open whole with the current program."""
import subprocess
import types

import pytest

from lib.client import at
from lib.server import Server, environment, run
from lib.sqs import Raw

from .conftest import Released, releases_since
from .sqs_data import ARN, ATTRIBUTES, SOURCES, STATISTICS, fill_over_sqs, receive, send, snapshot
from .storage import Plain, differences, fill_over_amqp, fill_over_http

pytestmark = pytest.mark.parametrize("release", releases_since("5a42c74"), indirect=True)


@pytest.fixture
def program(release):
    return release / "build/nixie"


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

    Moves, backlog updates, causes without a fingerprint and SQS attributes of an HTTP queue are left out: a single server writes them in
    newer formats.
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
        sqs("CreateQueue", QueueName="mails")
        sqs("SetQueueAttributes", QueueUrl="mails", Attributes={"MessageRetentionPeriod": "86400"})
    subprocess.run([program, "log", "check", server.data], env=environment(), check=True)
