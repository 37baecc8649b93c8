"""A lease outlasts an upgrade, and a failover between nodes of any two releases."""
# ruff: noqa: F811
import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.client import Client
from lib.cluster import wait_until
from lib.server import Server

from .cluster_data import flags, program, topic, wait_until_leading  # noqa: F401
from .conftest import RELEASES, Released

pytestmark = pytest.mark.parametrize("release", RELEASES[-1:], indirect=True)


def claim(server):
    queue = Client(server).queue("orders")
    queue.enqueue()
    return queue.claim(lease_seconds=3600)


def succeed(server, message):
    Client(server).queue("orders").succeed(message["id"], lease=message["lease"])


def test_an_upgrade(program, tmp_path):
    with Released(program, tmp_path / "data") as old:
        message = claim(old)
    with Server(tmp_path / "data") as new:
        succeed(new, message)


@pytest.mark.parametrize("kinds", [("old", "new"), ("new", "old"), ("new", "new")], ids=" to ".join)
def test_a_failover(program, topic, tmp_path, kinds):
    def node(name, kind):
        arguments = tmp_path / name, *flags(topic, name)
        return Released(program, *arguments) if kind == "old" else Server(*arguments)

    with node("a", kinds[0]) as leader:
        wait_until_leading(leader)
        with node("b", kinds[1]) as standby:
            wait_until(lambda: Client(leader).get("/cluster").json["count"] == 2, "the standby has joined")
            messages = [claim(leader)]
            if "old" not in kinds:
                wait_until(lambda: messages.append(claim(leader)) or "." in messages[-1]["lease"], "leases name the log")
            leader.kill()
            wait_until_leading(standby)
            for message in messages:
                succeed(standby, message)
