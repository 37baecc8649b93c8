"""Named tokens as AWS_SESSION_TOKEN: every operation against every role."""
import concurrent.futures
import json
import re

import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant, revoke
from lib.client import Client
from lib.full_disk import eventually
from lib.server import Server
from lib.sqs import Failure, Raw
from lib.sqs_operations import OPERATIONS, assert_denied, prepare

REQUIRED = {
    "inspect": "Get.*|ListQueues|ListQueueTags|ListDeadLetterSourceQueues",
    "monitor": "ListMessageMoveTasks",
    "declare": "CreateQueue",
    "produce": "SendMessage.*",
    "consume": "ReceiveMessage|DeleteMessage.*|ChangeMessageVisibility.*",
    "operate": "PurgeQueue|.*MessageMoveTask",
    "admin": ".*Permission|DeleteQueue|SetQueueAttributes|TagQueue|UntagQueue",
}


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    flags = "--token", SERVER_TOKEN, "--sqs-key", "unused:secret"
    with Server(tmp_path_factory.mktemp("tokens") / "data", *flags, test_clock=False) as server:
        client = Client(server, token=SERVER_TOKEN)
        client.queue("own").put()
        yield client


def sqs(client, binding="json"):
    return Raw(client.server, binding, **{"X-Amz-Security-Token": client.token})


@pytest.mark.parametrize("operation", OPERATIONS)
def test_an_operation_admits_exactly_its_roles(admin, name, operation):
    (access,) = (access for access, pattern in REQUIRED.items() if re.fullmatch(pattern, operation))
    owner, stranger = sqs(grant(admin, "admin")), sqs(grant(admin, "admin", queues=["own"]))
    for role in [*ROLES, "report"]:
        members = prepare(admin.server, owner, f"{name}-{role}", OPERATIONS[operation][1], admin.token)
        client = sqs(grant(admin, role, queues=["own", f"{name}-*"]))
        if members:
            assert_denied(stranger, operation, **members)
        else:
            assert name not in json.dumps(stranger(operation))
        if role in ALLOWED[access]:
            assert "Failed" not in client(operation, **members)
        elif members or role != "report":
            assert_denied(client, operation, **members)
        else:
            assert name not in json.dumps(client(operation))


@pytest.mark.parametrize("binding", ["json", "query"])
def test_revocation_ends_a_long_poll(admin, name, binding):
    client, queue = grant(admin, "consume"), admin.queue(name)
    queue.put()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        poll = pool.submit(sqs(client, binding), "ReceiveMessage", QueueUrl=name, WaitTimeSeconds=20)
        eventually(lambda: queue.info()["consumers"])
        revoke(admin, client)
        assert queue.info()["consumers"] == 0
        with pytest.raises(Failure, match="InvalidClientTokenId"):
            poll.result()
