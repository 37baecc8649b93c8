"""The topic and the node's directory of each release's cluster open whole. Needs Kafka."""
import pytest

from lib.alerting import bodies
from lib.clocked_cluster import ClockedCluster
from lib.cluster import wait_until
from lib.kafka_admin import Topic
from lib.kafka_client import KafkaClient
from lib.server import WITHOUT_OBJECTIVES, Server, run

from . import protocol_data
from .archives import unpack
from .causes import regrouped_queues
from .checkpoints import compact_all
from .cluster_data import KINDS, flags, state, wait_until_leading
from .special_data import pager_flags
from .storage import differences
from .stored_data import NOW, SINCE_0_2
from .topics import load_topic


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("commit", SINCE_0_2)
def test_topic_and_node_directory(commit, kind, broker, tmp_path):
    answers = unpack(f"cluster/{commit}", tmp_path, kind, f"{kind} topic")[kind]
    expected = protocol_data.expected_today(commit, answers["state"]) if kind == "trimmed" else answers["state"]

    def check(topic, node, data, then=lambda server: None):
        with Server(data, *flags(broker, topic, node), "--payload-max", "64K", "--outbound", "off", *WITHOUT_OBJECTIVES,
                    amqp="127.0.0.1:0") as server:
            wait_until_leading(server)
            actual = state(commit, server, kind, answers["project"])
            assert "\n".join(differences(regrouped_queues(commit, expected, actual), actual)) == ""
            then(server)
        assert not list(data.glob("aside-*")) and run("log", "check", data).returncode == 0

    def rewrite_topic(server):
        released_end = KafkaClient(broker.bootstrap).end_offset(topic)
        compact_all(server, NOW)
        wait_until(lambda: Topic(broker, topic).first_offset() >= released_end or compact_all(server, NOW), "the topic is trimmed")

    check(load_topic(broker, tmp_path / f"{kind} topic"), "new", tmp_path / "from the topic")
    topic = load_topic(broker, tmp_path / f"{kind} topic")
    check(topic, "old", tmp_path / kind, then=rewrite_topic)
    check(topic, "new", tmp_path / "from the compacted topic")


def test_the_page_for_a_missing_node_stays_open_until_it_is_removed(broker, tmp_path):
    """Release 0.10 stored no members."""
    answers = unpack("special/missing_node", tmp_path)
    with ClockedCluster(broker, tmp_path, load_topic(broker, tmp_path / "topic")) as site:
        site.seconds = answers["seconds"]
        site.start("a", "b", flags=pager_flags(site.pager))
        site.await_members(a="up", b="up", c="away")
        site.wait(1, 61, 61)
        assert site.events() == []
        assert site.cli("cluster", "remove", "c", "--yes").returncode == 0
        site.wait(1, 61)
        assert [(body["event_action"], body["dedup_key"]) for body in bodies(site.pager)] == [("resolve", answers["page"]["dedup_key"])]
