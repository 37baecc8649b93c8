"""Runs the cluster nodes of any release, and reads their state.

The archives stored/cluster/COMMIT.tar.xz have a cluster of each of the KINDS:

    KIND/          the directory of its node, after a crash
    KIND topic/    its topic
    answers.json   the result of `state`, and its argument
"""
from lib.cluster import wait_until

from .causes import await_regroup
from .storage import Plain, picture
from .stored_data import NOW, queue_answers

KINDS = ["whole", "trimmed"]


def url(broker, topic):
    return f"kafka://{broker.bootstrap}/{topic}"


def flags(broker, topic, node):
    return "--cluster", url(broker, topic), "--node", node


def wait_until_leading(server):
    wait_until(lambda: "leads, epoch" in server.stderr(), "the node leads")


def state(commit, server, kind, project):
    """A trimmed cluster has the release's whole workload, and the other only its part over HTTP and AMQP."""
    await_regroup(Plain(server, now=NOW))
    result = queue_answers(commit, server, project) if kind == "trimmed" else picture(Plain(server, now=NOW))
    for queue in result["queues"].values():
        queue.pop("no_worker_since", None)  # measured from the start of the server
        queue.pop("health", None)  # its evidence is not stored
        queue.get("objectives", {}).pop("dead_share_last_hour", None)  # from the node's history file, which the topic lacks
    return result
