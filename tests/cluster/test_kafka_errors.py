"""Every error from Kafka reaches the server log, the metrics and the doctor, and the node recovers when the cause is gone."""
import itertools
import json
import re
import subprocess

import pytest
from lib import kafka as kafka_module
from lib.client import Client
from lib.cluster import LOST, Cluster, wait_until
from lib.kafka import Kafka
from lib.kafka_admin import AUTHORIZER, Topic
from lib.rabbitmq import CACHE
from lib.server import run

topics = itertools.count(1)

# Like a managed service, refuses some settings for topics named "managed...".
POLICY = """
public class Policy implements org.apache.kafka.server.policy.CreateTopicPolicy {
    public void validate(RequestMetadata request) {
        if (request.topic().startsWith("managed") && request.configs().containsKey("unclean.leader.election.enable"))
            throw new org.apache.kafka.common.errors.PolicyViolationException("this setting is managed by the service");
    }
    public void configure(java.util.Map<String, ?> settings) {}
    public void close() {}
}
"""


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    """One broker with ACLs and a policy for new topics."""
    directory, policy = tmp_path_factory.mktemp("broker"), tmp_path_factory.mktemp("policy")
    settings = {**AUTHORIZER, "create.topic.policy.class.name": "Policy"}
    kafka = Kafka(directory, CACHE / "nixie", 1, settings)
    jars = kafka_module.classpath(kafka.brokers[1].home)
    (policy / "Policy.java").write_text(POLICY)
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", jars, policy / "Policy.java"], check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(kafka_module, "classpath", lambda _: f"{jars}:{policy}")
        with kafka:
            yield kafka


@pytest.fixture
def single(broker, tmp_path):
    """A running cluster of one node."""
    cluster = Cluster(tmp_path, broker, f"errors{next(topics)}", nodes=1)
    cluster.init("--segment-bytes", "4M")
    yield cluster.start()
    cluster.stop()


def get(node, path):
    client = Client(node)
    try:
        return client.raw("GET", path, b"", {}).body.decode()
    except LOST:
        return ""
    finally:
        client.close()


def is_failing(node, kind, value=1):
    return re.search(rf'^nixie_cluster_kafka_failing{{kind="{kind}"}} {value}$', get(node, "/metrics"), re.MULTILINE)


def assert_reported(node, kind, text):
    wait_until(lambda: re.search(f"WARN kafka: .*{re.escape(text)}", node.stderr()), f"the log says {text}")
    wait_until(lambda: is_failing(node, kind), f"the metrics show a {kind} error")
    wait_until(lambda: json.dumps(text)[1:-1] in get(node, "/doctor"), f"the doctor says {text}")


@pytest.mark.parametrize(("operation", "kind", "text"), [
    ("Write", "produce", "Topic authorization failed"),
    ("Read", "consume", "Topic authorization failed"),
    ("DescribeConfigs", "topic", "cannot read the topic's settings")])
def test_revoked_permission(single, operation, kind, text):
    topic = Topic(single.kafka, single.topic)
    topic.deny(operation)
    assert_reported(single.nodes[0], kind, text)
    topic.allow(operation)
    single.wait_for_answer()


def test_refused_trim_is_retried(single):
    node, topic = single.nodes[0], Topic(single.kafka, single.topic)
    topic.deny("Delete")
    client = Client(node)
    for _ in range(40):
        client.queue("large").enqueue("x" * 900_000)
    assert client.raw("DELETE", "/queues/large?discard=true", b"", {}).status < 300
    assert_reported(node, "trim", "cannot delete old records")
    assert topic.first_offset() == 0
    topic.allow("Delete")
    wait_until(lambda: topic.first_offset() > 0 and is_failing(node, "trim", 0), "the topic is trimmed")


@pytest.mark.parametrize(("name", "unsafe", "safe"), [("retention.ms", 604800000, -1), ("max.message.bytes", 262144, 2000000)])
def test_changed_topic_setting(single, name, unsafe, safe):
    node, topic = single.nodes[0], Topic(single.kafka, single.topic)
    topic.set_config(name, unsafe)
    assert_reported(node, "topic", f"the topic has {name}={unsafe}")
    single.wait_for_answer()
    topic.set_config(name, safe)
    wait_until(lambda: is_failing(node, "topic", 0), "the error is resolved")


def test_deleted_topic_stops_the_node_and_keeps_its_log(single):
    node, topic = single.nodes[0], Topic(single.kafka, single.topic)
    offset = topic.produce(b"marker")
    single.wait_for_answer()
    topic.delete_records(before=offset)
    assert_reported(node, "retention", "Kafka deleted live records")
    single.kafka.delete_topic(single.topic)
    assert node.wait(60) == 1
    assert "the retention error is resolved" not in node.stderr()
    assert f"there is no topic {single.topic}" in node.stderr()
    assert any(b"are you there?" in segment.read_bytes() for segment in node.data.glob("segment-*"))


def test_deleted_live_records_are_reported_until_compaction_replaces_them(single):
    node, topic = single.nodes[0], Topic(single.kafka, single.topic)
    offset = topic.produce(b"marker")
    single.wait_for_answer()
    assert is_failing(node, "retention", 0)
    topic.delete_records(before=offset)
    assert_reported(node, "retention", "Kafka deleted live records")
    client = Client(node)
    for _ in range(40):
        client.queue("large").enqueue("x" * 900_000)
    assert client.raw("DELETE", "/queues/large?discard=true", b"", {}).status < 300
    wait_until(lambda: topic.first_offset() > offset and is_failing(node, "retention", 0), "the topic is complete again")


def test_damaged_record(single):
    Client(single.nodes[0]).queue("work").enqueue("NEEDLE")
    with next((single.kafka.brokers[1].data / f"{single.topic}-0").glob("*.log")).open("r+b") as log:
        log.seek(log.read().index(b"NEEDLE"))
        log.write(b"O")
    with single.new_node("b") as node:
        wait_until(lambda: re.search("WARN kafka: .*CRC", node.stderr()), "the new node logs the damage")


def test_stopped_broker(single):
    single.kafka.stop()
    try:
        assert_reported(single.nodes[0], "connection", "Kafka does not answer")
    finally:
        single.kafka.start()
    single.wait_for_answer()


def test_single_replica(single):
    assert_reported(single.nodes[0], "replication", "1 of 1 replicas")


def test_init_omits_settings_that_the_service_refuses(broker, tmp_path):
    assert "1 of 1 replicas" in Cluster(tmp_path, broker, "managed", nodes=0).init().stderr


def test_init_refuses_a_small_record_limit(broker, tmp_path):
    broker.make_topic("small", retention_ms=-1, max_message_bytes=262144)
    assert "max.message.bytes=262144" in Cluster(tmp_path, broker, "small", nodes=0).init(expect=1).stderr


def test_documented_permissions_are_sufficient(broker, tmp_path):
    cluster = Cluster(tmp_path, broker, "restricted", nodes=1)
    for operation in "Create", "Read", "Write", "Delete", "DescribeConfigs":
        Topic(broker, cluster.topic).grant(operation)
    broker.make_topic("after-the-grants")  # the broker applies metadata changes in order, so the ACLs are now in force
    cluster.init()
    with cluster.nodes[0] as node:
        cluster.wait_for_answer()
        assert "authorization" not in node.stderr()


def test_init_counts_a_stopped_broker(new_cluster, kafka):
    kafka.brokers[3].kill()
    wait_until(lambda: kafka.brokers[1].living() == {1, 2}, "Kafka notices the stopped broker")
    assert "of 3 replicas are in sync, with min.insync.replicas=2" in new_cluster(nodes=0).init().stderr


def check(tmp_path, content):
    (tmp_path / "properties").write_bytes(content)
    return run("serve", "--check", "--data", tmp_path / "data", "--cluster", "kafka://127.0.0.1:1/t", "--node", "a",
               "--kafka-properties", tmp_path / "properties")


@pytest.mark.parametrize(("content", "cause"), [
    (b'sasl.jaas.config=PlainLoginModule required password="hunter2";', "JAAS"),
    (b"ssl.truststore.location=store.jks", "TrustStore"),
    (b"security.protocol=SSL\nssl.ca.location=/dev/null/ca.pem", "ssl.ca.location"),
    (b"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN", "sasl.username"),
    (b"# comment\racks=1\r", "acks"),
    (b"sasl.password: hunter2", "name=value"),
    ("client.id=a".encode("utf-16"), "line 1 is not UTF-8")])
def test_check_refuses_unusable_properties(tmp_path, content, cause):
    done = check(tmp_path, content)
    assert done.returncode == 2 and cause in done.stderr and "hunter2" not in done.stderr, done


def test_check_accepts_properties_saved_on_windows(tmp_path):
    done = check(tmp_path, "client.id = a\r\n\r\n".encode("utf-8-sig"))
    assert done.returncode == 0, done
