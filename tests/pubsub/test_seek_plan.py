"""The plan of a seek to a snapshot, over HTTP and with the command line."""
import json

from lib.server import run
from pubsub.data_plane import drain, snapshot_of, texts


def test_the_plan_of_a_seek_to_a_snapshot(bench):
    topic = bench.topic()
    behind, ahead = topic.subscribe(), topic.subscribe()
    topic.publish("old")
    drain(ahead)
    snapshot = "//shop/snapshot:" + snapshot_of(ahead).rpartition("/")[2]
    topic.publish("new")
    behind.ack(behind.pull()[1])
    queue = "//shop/" + behind.name.rpartition("/")[2]

    def seek(*flags):
        server = bench.api.server
        return json.loads(run("seek", queue, "--snapshot", snapshot, *flags, "--json", "--server", f"{server.host}:{server.port}").stdout)

    plan = seek("--discard", "--dry-run")
    assert (plan["discarded"], plan["restored"], plan["retention_reaches"]) == (1, 1, True)
    assert seek("--dry-run")["discarded"] == 0
    assert seek("--discard", "--yes") == {"discarded": 1, "restored": 1}
    assert texts(drain(behind)) == ["new"]
