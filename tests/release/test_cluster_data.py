"""A cluster's topic and node directory, written by a release, open whole with the current program."""
# ruff: noqa: F811
import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.client import Client, at
from lib.cluster import wait_until
from lib.failover import check_failover
from lib.server import Server, run
from lib.sqs import Raw

from .cluster_data import flags, program, snapshot, topic, wait_until_leading  # noqa: F401
from .conftest import RELEASES, Released, releases_since
from .storage import Plain, differences, fill_over_amqp, fill_over_http


@pytest.mark.parametrize("release", releases_since("5a42c74"), indirect=True)
@pytest.mark.parametrize("is_trimmed", [False, True], ids=["whole", "trimmed"])
def test_topic_and_node_directory_open_whole(program, topic, tmp_path, is_trimmed):
    with Released(program, tmp_path / "old", *flags(topic, "old"), amqp="127.0.0.1:0") as old:
        wait_until_leading(old)
        client = Plain(old, now=at(0))
        fill_over_http(client)
        fill_over_amqp(old.amqp_port)
        if is_trimmed:
            for _ in range(40):
                client.enqueue("large", "x" * 900_000)
            client.ask("DELETE", "/queues/large?discard=true")
            wait_until(lambda: topic.first_offset() > 0, "the topic is trimmed")
        expected = snapshot(old)
        old.kill()
    for name in "old", "empty":
        with Server(tmp_path / name, *flags(topic, name), amqp="127.0.0.1:0") as node:
            wait_until_leading(node)
            assert list(differences(expected, snapshot(node))) == []
        assert not list(node.data.glob("aside-*"))
        assert run("log", "check", node.data).returncode == 0


@pytest.mark.parametrize("release", ["5a42c74", "d9e4408e"], indirect=True)  # the releases with an older record format
def test_new_records_wait_until_every_node_is_upgraded(release, program, topic, broker, tmp_path):  # noqa: F811
    needs_newer_format = {
        "5a42c74": ("token", "create", "grafana", "--role", "monitor"),
        "d9e4408e": ("source", "add", "orders", f"kafka://{broker.bootstrap}", "--dead", "orders-dlt", "--max", "5", "--yes"),
    }[release.name]
    access = ("--token", "secret")
    with Server(tmp_path / "a", *flags(topic, "a"), *access, test_clock=False) as leader:
        def nixie(*words):
            return run(*words, "--server", f"127.0.0.1:{leader.port}", *access)

        def write_new_record():
            return nixie(*needs_newer_format)

        wait_until_leading(leader)
        with Released(program, tmp_path / "b", *flags(topic, "b"), *access, test_clock=False) as old:
            wait_until(lambda: '"b"' in nixie("cluster").stdout, "the old node has joined")
            assert "upgrade incomplete" in write_new_record().stderr
            wait_until((old.data / "replica").exists, "the old node writes a checkpoint")
            assert old.is_running()
        assert "upgrade incomplete" in write_new_record().stderr
        with Server(tmp_path / "b", *flags(topic, "b"), *access, test_clock=False):
            wait_until(lambda: write_new_record().returncode == 0, "the record is written")


@pytest.mark.parametrize("release", ["5a42c74", "d9e4408e"], indirect=True)  # the releases before record format 4
def test_an_old_node_reads_sqs_attributes_of_an_http_queue(program, topic, tmp_path):
    """A single server stores them with a list of declared members, which needs record format 4."""
    with Server(tmp_path / "a", *flags(topic, "a"), test_clock=False) as leader:
        wait_until_leading(leader)
        client = Client(leader)
        with Released(program, tmp_path / "b", *flags(topic, "b"), test_clock=False) as old:
            wait_until(lambda: client.get("/cluster").json["count"] == 2, "the old node has joined")
            client.queue("orders").put(max_retries=1)
            Raw(leader, "json")("SetQueueAttributes", QueueUrl="orders", Attributes={"MessageRetentionPeriod": "86400"})
            leader.kill()
            wait_until_leading(old)
            reply = Raw(old, "json")("GetQueueAttributes", QueueUrl="orders", AttributeNames=["MessageRetentionPeriod"])
            assert reply["Attributes"] == {"MessageRetentionPeriod": "86400"}


@pytest.mark.parametrize("release", ["651b0673"], indirect=True)  # the last release without uids
def test_uids_and_results_wait_until_every_node_is_upgraded(program, topic, tmp_path):
    with Server(tmp_path / "a", *flags(topic, "a"), test_clock=False) as leader:
        wait_until_leading(leader)
        queue = Client(leader).queue("reports")
        with Released(program, tmp_path / "b", *flags(topic, "b"), test_clock=False) as old:
            wait_until(lambda: queue.client.get("/cluster").json["count"] == 2, "the old node has joined")
            queue.enqueue(uid="early")
            held = queue.claim()
            assert queue.by_uid("early", expect=409)["title"] == queue.succeed(held, result="x", expect=409)["title"] == "upgrade incomplete"
            queue.succeed(held)
            wait_until((old.data / "replica").exists, "the old node writes a checkpoint")
            assert old.is_running()
        with Server(tmp_path / "b", *flags(topic, "b"), test_clock=False):
            wait_until(lambda: queue.client.get(queue.path + "/uids/late").status == 404, "the upgrade is complete")
            queue.enqueue(uid="late")
            queue.succeed(queue.claim(), result="x")
            assert queue.by_uid("late")["result"] == "x"


@pytest.mark.parametrize("release", RELEASES[-1:], indirect=True)
def test_the_newest_release_takes_over_from_an_upgraded_leader(program, topic, tmp_path):
    with Server(tmp_path / "a", *flags(topic, "a"), amqp="127.0.0.1:0") as leader:
        wait_until_leading(leader)
        client = Plain(leader, now=at(0))
        with Released(program, tmp_path / "b", *flags(topic, "b"), amqp="127.0.0.1:0") as old:
            wait_until(lambda: client.ask("GET", "/cluster")["count"] == 2, "the old node has joined")
            fill_over_http(client)
            fill_over_amqp(leader.amqp_port)
            expected = snapshot(leader)
            leader.kill()
            wait_until_leading(old)
            actual = snapshot(old)
            assert actual.keys() == expected.keys() and list(differences(actual, expected)) == []


@pytest.mark.parametrize("release", ["22a81d51"], indirect=True)  # the last release that resigns without a reason
def test_a_rolling_upgrade_raises_no_failover_alert(program, topic, tmp_path):
    with Released(program, tmp_path / "a", *flags(topic, "a"), test_clock=False) as old:
        wait_until_leading(old)
        with Server(tmp_path / "b", *flags(topic, "b"), "--election-timeout", "5m", test_clock=False) as new:
            wait_until(lambda: "hands over" in old.stderr() or Client(old).post("/cluster/lead", {"node": "b"}).status == 202,
                       "the old node hands over")
            wait_until_leading(new)
            check_failover(new, "resigned", alerts=False)
