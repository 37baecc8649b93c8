"""Runs the cluster nodes of a release, and reads their state."""
import subprocess
import uuid

import pytest

from lib.client import at
from lib.cluster import wait_until
from lib.kafka_admin import Topic

from .storage import Plain, picture


@pytest.fixture
def program(release):
    return release / "build/nixie"


@pytest.fixture
def topic(program, broker):  # noqa: F811
    topic = Topic(broker, uuid.uuid4().hex)
    topic.url = f"kafka://{broker.bootstrap}/{topic.name}"
    subprocess.run([program, "cluster", "init", topic.url, "--segment-bytes", "4M"], check=True)
    return topic


def flags(topic, name):
    return "--cluster", topic.url, "--node", name


def wait_until_leading(server):
    wait_until(lambda: "leads, epoch" in server.stderr(), "the node leads")


def snapshot(server):
    result = picture(Plain(server, now=at(120)))
    for queue in result["queues"].values():
        queue.pop("no_worker_since", None)  # measured from the start of the server
        queue.pop("health", None)  # its evidence is not stored
    return result
