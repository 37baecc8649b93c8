"""Google's Python SDK stops reading its stream at 1,000 messages, until it has finished 200 of them."""
import collections
import pathlib
import threading
import time

import pytest

from lib import sdk
from lib.client import Client
from lib.pubsub import Client as PubsubClient

pytestmark = pytest.mark.heavy

PROGRAMS = pathlib.Path(__file__).resolve().parent / "clients/python"
TOPIC, DEAD_TOPIC, SUBSCRIPTION = "projects/shop/topics/jobs", "projects/shop/topics/dead", "projects/shop/subscriptions/jobs"
JOBS, POISON, ATTEMPTS = 1500, 1050, 5
DEADLINE_SECONDS = 10


class Service(sdk.Mock):
    """Answers 100 calls, so that the server refills the paused stream. Further calls wait until it is `fast`."""

    def __init__(self):
        super().__init__()
        self.attempts, self.prompt_answers, self.fast = collections.defaultdict(list), threading.Semaphore(100), threading.Event()

    def answer(self, _path, query):
        self.attempts[int(query["job"])].append(int(query["attempt"]))
        if not self.prompt_answers.acquire(blocking=False):
            self.fast.wait()
        return int(query["job"]) != POISON


def publish_backlog(server, count):
    with PubsubClient(server) as rpc:
        for topic in TOPIC, DEAD_TOPIC:
            rpc.call("CreateTopic", name=topic)
        rpc.call("CreateSubscription", name=SUBSCRIPTION, topic=TOPIC,
                 dead_letter_policy={"dead_letter_topic": DEAD_TOPIC, "max_delivery_attempts": ATTEMPTS})
        for first in range(0, count, 500):
            rpc.call("Publish", topic=TOPIC, messages=[{"data": str(job).encode()} for job in range(first, first + 500)])


def test_a_backlog_uses_no_attempts_and_poison_still_dies(start, tmp_path):
    server = start(test_clock=False)
    publish_backlog(server, JOBS)
    queue = Client(server).queue("//shop/jobs")
    with Service() as service:
        command = [*sdk.python(PROGRAMS, program="slow_subscriber.py"), SUBSCRIPTION, f"http://{service.address}", DEADLINE_SECONDS]
        variables = {"PUBSUB_EMULATOR_HOST": f"127.0.0.1:{server.port}", "NO_GCE_CHECK": "true", "GCE_METADATA_HOST": service.address,
                     "GCE_METADATA_IP": service.address}
        with sdk.running(command, tmp_path, variables) as worker:
            worker.until(lambda: queue.counts()["succeeded"] == 100, queue.counts)
            time.sleep(2.5 * DEADLINE_SECONDS)  # the SDK needs real time
            service.fast.set()
            worker.until(lambda: (queue.counts()["succeeded"], queue.counts()["dead"]) == (JOBS - 1, 1), queue.counts)
    assert service.attempts.pop(POISON) == [*range(1, ATTEMPTS + 1)]
    assert service.attempts == {job: [1] for job in range(JOBS) if job != POISON}
