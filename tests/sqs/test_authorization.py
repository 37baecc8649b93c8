"""Every operation is authorized on each queue that it reads or writes."""
import concurrent.futures
import re
import signal
import time

import pika
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from lib.client import Client
from lib.server import ROOT, Server
from lib.sqs import Failure, Raw
from lib.sqs_operations import OPERATIONS, arn, assert_denied, dead_letter, prepare, redrive_policy

# Each user has every right on queues named own*, and the rights of its name on queues named sqs*.
USERS = ["none", "configure", "write", "read", "configure-write", "configure-read", "write-read"]
RIGHTS = ["configure", "write", "read"]


class Signed(Raw):
    """Signs requests with any members, including those that an SDK would not send."""

    def __init__(self, server, user, binding="json"):
        super().__init__(server, binding)
        self.url = f"http://{server.host}:{server.port}"
        self.signer = SigV4Auth(Credentials(user, "secret"), "sqs", "us-east-1")

    def send(self, action, body, headers, path="/"):
        request = AWSRequest("POST", self.url + path, headers, body.encode())
        self.signer.add_auth(request)
        try:
            return super().send(action, body, dict(request.headers), path)
        finally:
            self.close()


def wait_for(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def state(admin, queue):
    return admin("GetQueueAttributes", QueueUrl=queue, AttributeNames=["All"])["Attributes"] | admin("ListQueueTags", QueueUrl=queue)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    flags = [flag for user in ["admin", *USERS] for flag in ("--amqp-user", f"{user}:x", "--sqs-key", f"{user}:secret:{user}")]
    for user in USERS:
        flags += ["--amqp-permission", f"{user} / " + " ".join("^(own|sqs)" if right in user else "^own" for right in RIGHTS)]
    with Server(tmp_path_factory.mktemp("authorization") / "data", *flags, test_clock=False, amqp="127.0.0.1:0") as s:
        Signed(s, "admin")("CreateQueue", QueueName="own")
        yield s


@pytest.fixture
def admin(server):
    return Signed(server, "admin")


def test_the_table_has_every_operation():
    assert set(re.findall(r'\{\s*"(\w+)",', (ROOT / "src/protocols/sqs/operations.c").read_text())) == set(OPERATIONS)


@pytest.mark.parametrize("action", OPERATIONS)
def test_an_operation_needs_exactly_its_right(server, admin, name, action):
    right, template = OPERATIONS[action]
    members = prepare(server, admin, name, template)
    denied = {None: [], "any": ["none"]}.get(right) if right not in RIGHTS else [user for user in USERS if right not in user]
    before = state(admin, name)
    for user in denied:
        for binding in ("json", "query"):
            for unused in ({}, {"QueueName": "own"}, {"QueueUrl": "own"}, {"SourceArn": arn("own")}):
                assert_denied(Signed(server, user, binding), action, **{**unused, **members})
    assert state(admin, name) == before
    for user in {None: ["none"], "any": RIGHTS}.get(right, [right]):
        assert "Failed" not in Signed(server, user)(action, **members)
    if right is not None:  # the error does not reveal whether the queue exists
        if action != "DeleteQueue":
            admin("DeleteQueue", QueueUrl=name)
        assert_denied(Signed(server, "none"), action, **members)


def test_lists_omit_forbidden_queues(server, admin, name):
    user, dead = Signed(server, "none"), f"own-{name}-dead"
    dead_letter(admin, name, dead)
    dead_letter(admin, f"own-{name}", dead)
    assert all("/own" in url for url in user("ListQueues")["QueueUrls"])
    assert user("ListDeadLetterSourceQueues", QueueUrl=dead, MaxResults=1) == {"queueUrls": [f"{user.url}/000000000000/own-{name}"]}


@pytest.mark.parametrize("action, member", [("CreateQueue", "QueueName"), ("SetQueueAttributes", "QueueUrl")])
def test_a_redrive_policy_reads_its_queue_and_writes_its_target(server, admin, name, action, member):
    admin("CreateQueue", QueueName=f"{name}-dead")
    if action == "SetQueueAttributes":
        admin("CreateQueue", QueueName=name)
    for user, target in (("configure-write", "own"), ("configure-read", f"{name}-dead"), ("configure-read", "missing")):
        assert_denied(Signed(server, user), action, **{member: name}, Attributes=redrive_policy(target))
    Signed(server, "configure-read")(action, **{member: name}, Attributes=redrive_policy("own"))


@pytest.mark.parametrize("path", ["policy", "removed policy", "chain"])
def test_a_move_task_writes_the_origin_of_every_letter(server, admin, name, path):
    """The forbidden letters come after more permitted ones than one step checks."""
    own, dead = f"own-{name}", f"own-{name}-dead"
    dead_letter(admin, own, dead, batches=25)
    dead_letter(admin, name, own if path == "chain" else dead)
    if path == "chain":
        admin("ReceiveMessage", QueueUrl=own, MaxNumberOfMessages=10, VisibilityTimeout=0)
    if path == "removed policy":
        admin("SetQueueAttributes", QueueUrl=name, Attributes={"RedrivePolicy": ""})
    for destination in ({}, {"DestinationArn": arn(name)}):
        assert_denied(Signed(server, "configure-read"), "StartMessageMoveTask", SourceArn=arn(dead), **destination)
    assert state(admin, dead)["ApproximateNumberOfMessages"] == "260"
    Signed(server, "write")("StartMessageMoveTask", SourceArn=arn(dead))
    wait_for(lambda: [state(admin, q)["ApproximateNumberOfMessages"] for q in (own, name)] == ["250", "10"])


def test_a_receipt_handle_reaches_no_other_queue(server, admin, name):
    user, own, dead = Signed(server, "none"), f"own-{name}", f"{name}-dead"
    own_suffix = dead_letter(admin, own, dead)[0].rpartition("-")[2]
    of_letter = dead_letter(admin, name, dead)[0]
    admin("SendMessage", QueueUrl=name, MessageBody="a")
    in_flight = admin("ReceiveMessage", QueueUrl=name, VisibilityTimeout=3600)["Messages"][0]["ReceiptHandle"]
    before = state(admin, name), state(admin, dead)
    for handle in (of_letter, in_flight):
        with pytest.raises(Failure, match="ReceiptHandleIsInvalid"):
            user("DeleteMessage", QueueUrl=own, ReceiptHandle=handle)
        relabeled = f"{handle.rpartition('-')[0]}-{own_suffix}"
        user("DeleteMessage", QueueUrl=own, ReceiptHandle=relabeled)
        with pytest.raises(Failure, match="does not exist"):
            user("ChangeMessageVisibility", QueueUrl=own, ReceiptHandle=relabeled, VisibilityTimeout=0)
    assert (state(admin, name), state(admin, dead)) == before


def test_an_exclusive_queue_only_accepts_messages(server, admin, name):
    with pika.BlockingConnection(pika.URLParameters(f"amqp://admin:x@127.0.0.1:{server.amqp_port}")) as connection:
        channel = connection.channel()
        channel.queue_declare(name, exclusive=True)
        admin("SendMessage", QueueUrl=name, MessageBody="reply")
        for action in ("ReceiveMessage", "PurgeQueue", "DeleteQueue"):
            assert_denied(admin, action, QueueUrl=name)
        assert channel.basic_get(name)[2] == b"reply"


@pytest.mark.parametrize("after, error", [
    ("sqs-key = shop:secret:shop", None),
    ("", "InvalidClientTokenId"),
    ("sqs-key = shop:rotated:shop", "InvalidClientTokenId"),
    ("sqs-key = shop:secret:shop\namqp-permission = shop / .* .* ^$", "AccessDenied"),
])
def test_a_long_poll_follows_a_reload(start, tmp_path, after, error):
    config, common = tmp_path / "nixie.conf", "amqp-user = admin:x\namqp-user = shop:x\nsqs-key = admin:secret:admin\n"
    config.touch(0o600)
    config.write_text(common + "sqs-key = shop:secret:shop\n")
    server = start("--config", config, test_clock=False, amqp="127.0.0.1:0")
    admin, client = Signed(server, "admin"), Client(server)
    admin("CreateQueue", QueueName="q")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        poll = pool.submit(Signed(server, "shop"), "ReceiveMessage", QueueUrl="q", WaitTimeSeconds=20)
        wait_for(lambda: client.get("/workers").json["workers"])
        config.write_text(f"{common}{after}\n")
        server.process.send_signal(signal.SIGHUP)
        wait_for(lambda: "reloaded settings" in server.stderr())
        admin("SendMessage", QueueUrl="q", MessageBody="a")
        assert (poll.exception() and poll.exception().code) == error
    assert state(admin, "q")["ApproximateNumberOfMessages"] == ("1" if error else "0")
