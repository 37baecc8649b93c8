"""With `protect`, Spring Cloud AWS resumes a FIFO queue after an outage no later with its default batches than with single receives.

Spring runs in lockstep with the test clock. A relay holds each of its receives until the test forwards it as a short poll. A listener
receives again only after it has handled its previous messages, so the result does not depend on the machine's speed. The SDK may keep
a connection or close it, which the server takes for the loss of a worker, so the relay does both.
"""
import contextlib
import json
import pathlib
import queue
import random

import pytest

from lib import java, sdk
from lib.client import Client, at
from lib.kafka import JAVA
from lib.python_library import AWS
from lib.sqs import Raw

pytestmark = pytest.mark.heavy

QUEUES = BATCHES, SINGLES = "batches.fifo", "singles.fifo"
GROUPS = 10
OUTAGE_START = 30
RESUME_SECONDS_MAX = 900


class Shop(sdk.Mock):
    """Processes orders with GET, and relays SQS requests with POST."""

    def __init__(self, nixie, outage_end, keeps_alive):
        super().__init__()
        self.RequestHandlerClass = RelayHandler
        self.nixie, self.outage_end, self.keeps_alive, self.now = nixie, outage_end, keeps_alive, 0
        self.receives = {name: queue.Queue() for name in QUEUES}
        self.results = {name: queue.Queue() for name in QUEUES}
        self.resumed_after = {}  # by queue: the seconds from the end of the outage to the next success

    def answer(self, path, _query):
        if self.now >= self.outage_end:
            self.resumed_after.setdefault(path[1:], self.now - self.outage_end)
        return not OUTAGE_START <= self.now < self.outage_end

    def relay(self, action, request):
        if action == "ReceiveMessage":
            name = request["QueueUrl"].rpartition("/")[2]
            self.receives[name].put(request)
            return self.results[name].get()
        with contextlib.closing(Raw(self.nixie, "json")) as sqs:
            return sqs(action, **request)

    def forward_receives(self, sqs, name):
        """Returns when the queue has nothing more to deliver at this time, or has resumed."""
        while name not in self.resumed_after:
            request = self.receives[name].get(timeout=180)
            result = sqs("ReceiveMessage", **{**request, "WaitTimeSeconds": 0})
            if not self.keeps_alive:
                sqs.close()
            self.results[name].put(result)
            if not result.get("Messages"):
                return


class RelayHandler(sdk.MockHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps(self.server.relay(self.headers["X-Amz-Target"].partition(".")[2], request)).encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)


def create_queue(sqs, name):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    sqs("CreateQueue", QueueName=f"dead-{name}", Attributes=fifo)
    policy = {"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:000000000000:dead-{name}", "maxReceiveCount": 3}
    sqs("CreateQueue", QueueName=name, Attributes={**fifo, "RedrivePolicy": json.dumps(policy)})


@pytest.fixture(scope="module")
def classpath(tmp_path_factory):
    sdk.need("mvn")
    return java.compile_folder(pathlib.Path(__file__).resolve().parent / "clients/spring", tmp_path_factory.mktemp("spring"))


@pytest.mark.parametrize("outage_seconds, keeps_alive", [(90, True), (180, True), (180, False)])
def test_batches_resume_no_later_than_single_receives(outage_seconds, keeps_alive, classpath, start, tmp_path):
    server = start("--default.protect=true")
    nixie, sqs, groups = Client(server, now=at(0)), Raw(server, "json"), random.Random(1)
    nixie.get("/queues")
    for name in QUEUES:
        create_queue(sqs, name)
    sqs.close()  # it would be idle while Spring starts

    with Shop(server, OUTAGE_START + outage_seconds, keeps_alive) as shop:
        command = [*JAVA, "-cp", classpath, "fifo.FifoWorker", f"http://{shop.address}"]
        with sdk.running(command, tmp_path, {**AWS, "AWS_REGION": "us-east-1"}) as worker:
            worker.until(lambda: all(receives.qsize() for receives in shop.receives.values()), lambda: "the listeners did not start")
            while len(shop.resumed_after) < len(QUEUES):
                assert shop.now < shop.outage_end + RESUME_SECONDS_MAX, f"only these have resumed: {shop.resumed_after}"
                shop.now += 1
                nixie.get("/queues", now=at(shop.now))
                group = f"customer-{groups.randrange(GROUPS)}"
                for name in QUEUES:
                    shop.forward_receives(sqs, name)  # a long poll gets the messages that became due before the next one arrives
                    sqs("SendMessage", QueueUrl=name, MessageBody=str(shop.now), MessageGroupId=group)
                    shop.forward_receives(sqs, name)

    print(f"seconds from the end of the outage to the next success: {shop.resumed_after}")
    assert shop.resumed_after[BATCHES] <= shop.resumed_after[SINGLES]
