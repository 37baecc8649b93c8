"""A server, packages and expectations for tests of the Python library's hooks."""
import contextlib
import json

import pytest

from lib import sdk, sqs
from lib.client import Client
from lib.python_library import causes
from lib.server import ROOT

# For a report that must precede a rejection or the end of its process, however busy the machine is.
PATIENT = "import nixie\nnixie.hooks._shared = nixie.Reporter(timeout=120)\n"


@pytest.fixture
def broker(start):
    server = start("--servicebus-key", "Root:secret", amqp="127.0.0.1:0", test_clock=False)
    server.url, server.amqp_url = f"http://127.0.0.1:{server.port}", f"amqp://guest:guest@127.0.0.1:{server.amqp_port}/"
    with contextlib.closing(Client(server, timeout=120)) as server.client:
        yield server


def packages(folder, variant=""):
    return sdk.python(ROOT / "tests" / folder, variant=variant)[1].removeprefix("PYTHONPATH=")


def expect(worker, queue, *expected, succeeded=1):
    worker.until(lambda: causes(queue) == sorted(expected) and queue.counts()["succeeded"] == succeeded,
                 lambda: f"{causes(queue)} {queue.counts()}")


def sqs_queue(broker, name):
    """A queue that dead-letters a message after one receive."""
    client = sqs.connect(broker)
    client.create_queue(QueueName="dlq")
    policy = {"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dlq", "maxReceiveCount": 1}
    return client, client.create_queue(QueueName=name, Attributes={"RedrivePolicy": json.dumps(policy), "VisibilityTimeout": "600"})["QueueUrl"]


def end_visibility(worker, queue, is_ready):
    """Stands in for the visibility timeout of the one failed message."""
    worker.until(lambda: is_ready() and queue.counts()["processing"] == 1, queue.counts)
    queue.extend(queue.list(status="processing")[0]["id"], lease_seconds=1)


@pytest.fixture(params=["system", "pinned"])
def celery_packages(request):
    return [packages("libraries/python/celery")] if request.param == "pinned" else []
