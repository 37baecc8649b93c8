"""Crashes, outages, damaged data and access control. These tests share a broker of their own, which they may disrupt."""
import os
import re
import subprocess
import time

import pytest

from lib.alerting import Timeline, bodies, server_pager
from lib.cluster import Cluster
from lib.kafka import free_ports
from lib.kafka_admin import AUTHORIZER, ClusterResource, Group, Topic
from lib.kafka_client import KafkaClient, single_broker, unique
from lib.kafka_source import KafkaSource, eventually, pointer, spring, value_of
from lib.webhooks import Endpoint

PASSWORD = "correct-horse-battery"


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """A broker with ACLs, fast compaction, and a second listener that requires a client certificate and a password."""
    directory = tmp_path_factory.mktemp("kafka")
    key, certificate, store = (directory / name for name in ("key", "certificate", "store"))
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=broker",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    store.write_text(key.read_text() + certificate.read_text())
    security = "org.apache.kafka.common.security"
    cluster = single_broker(directory, {
        **AUTHORIZER, "log.cleaner.backoff.ms": 200, "auto.create.topics.enable": "true", "broker.session.timeout.ms": 6000,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512", "listener.name.secure.ssl.client.auth": "required",
        "listener.name.secure.plain.sasl.jaas.config": f'{security}.plain.PlainLoginModule required user_nixie="{PASSWORD}";',
        "listener.name.secure.scram-sha-512.sasl.jaas.config": f"{security}.scram.ScramLoginModule required;",
        "ssl.keystore.type": "PEM", "ssl.keystore.location": store, "ssl.truststore.type": "PEM", "ssl.truststore.location": certificate})
    client = KafkaClient(cluster.bootstrap)
    client.cluster, client.broker, client.directory = cluster, cluster.brokers[1], directory
    text = client.broker.properties.read_text()
    client.secure_port = next(port for port in free_ports(3) if f":{port}" not in text)
    client.broker.properties.write_text(re.sub(r"(?m)^listeners=.*", rf"\g<0>,SECURE://127.0.0.1:{client.secure_port}", text))
    with cluster:
        yield client


@pytest.fixture
def server(start):
    return start(test_clock=False)


def numbered(first, count, topic="t"):
    return [{"value": b"%d" % i, "partition": i % 3, "headers": [("__connect.errors.topic", topic)]} for i in range(first, first + count)]


def assert_each_once(source, count, status="dead"):
    source.wait_status(state="running", lag=0)
    assert sorted(int(value_of(message)) for message in source.messages(status, count)) == list(range(count))


@pytest.mark.parametrize("kind, status", [("dead", "dead"), ("live", "pending")])
def test_killing_the_server_neither_loses_nor_repeats_records(own, server, kind, status):
    topic, group = own.create_topic(partitions=3), unique()
    source = KafkaSource(server, own, group=group, **{kind: [topic]}).add()
    for first in range(0, 3000, 600):
        own.produce(topic, numbered(first, 600))
        if first % 1200 == 0:
            eventually(source.counts, lambda counts, first=first: counts[status] > first)
        server.kill()
        own.commit(group, topic, 0)  # as if no commit had reached the broker
        server.start()
    assert_each_once(source, 3000, status)


def test_failover_neither_loses_nor_repeats_records(own, tmp_path):
    dlt = own.create_topic(partitions=3)
    cluster = Cluster(tmp_path, own, unique(), nodes=2)
    cluster.init()
    try:
        leader = cluster.start().wait_for_leader()
        source = KafkaSource(leader, own, dead=[dlt])
        eventually(lambda: source.request("PUT", source.path, source.definition), lambda reply: reply.status < 300)
        own.produce(dlt, numbered(0, 300))
        source.letters(300)
        own.produce(dlt, numbered(300, 600))
        leader = cluster.leader()
        leader.kill()
        own.produce(dlt, numbered(900, 100))
        source.server = cluster.wait_for_leader(other_than=leader)
        cluster.wait_for_answer()
        assert_each_once(source, 1000)
    finally:
        cluster.stop()


def test_full_server_stops_reading(own, start):
    dlt = own.create_topic(partitions=3)
    own.produce(dlt, numbered(0, 20000))
    server = start("--memory-max", "4M", test_clock=False)
    source = KafkaSource(server, own, dead=[dlt]).add()
    source.wait_status(state="full")
    assert sum(own.committed(f"nixie.{source.name}", dlt, p) or 0 for p in range(3)) <= source.counts()["dead"] < 20000
    server.stop()
    source.server = start(data=server.data, test_clock=False)
    eventually(lambda: sum(own.committed(f"nixie.{source.name}", dlt, p) or 0 for p in range(3)) == 20000)
    assert source.counts()["dead"] == 20000


@pytest.mark.parametrize("deleted, lost", [(2, 0), (5, 3)])
def test_records_that_retention_deleted_unread_are_counted(own, server, deleted, lost):
    dlt = own.create_topic()
    own.produce(dlt, ["0", "1"])
    source = KafkaSource(server, own, dead=[dlt], allow=[dlt]).add()
    source.letters(2)
    server.stop()
    own.produce(dlt, ["2", "3", "4", "5", pointer(dlt, 0)])
    Topic(own.cluster, dlt).delete_records(deleted)
    server.start()
    assert source.values(7 - lost) == [b"%d" % i for i in (0, 1, *range(deleted, 6))] + [None]
    source.wait_status(lag=0, lost=lost, warning="deleted" if lost else None)


def test_lost_records_and_an_unreadable_topic_page(own, start):
    with Endpoint(200) as endpoint:
        line = Timeline(start(*server_pager(endpoint)))
        dlt, hidden = own.create_topic(), own.create_topic()
        Topic(own.cluster, hidden).grant("Describe")
        own.create_topic()  # the ACLs are now in force
        own.produce(dlt, ["0"])
        source = KafkaSource(line.server, own, dead=[dlt, hidden]).add()
        source.letters(1)
        line.server.stop()
        own.produce(dlt, ["1", "2"])
        Topic(own.cluster, dlt).delete_records(2)
        line = Timeline(line.server.start())
        source.wait_status(state="running", lost=1, warning=f"cannot read topic {hidden}")
        line.wait(0, 300, 1500, 60)
        line.await_delivery()
        assert [(body["problem"], body["state"]) for body in bodies(endpoint)] == [
            ("source_loss", "failing"), ("source", "failing"), ("source_loss", "healthy")]


def test_compaction_of_the_last_record_read_causes_no_repeats(own, server):
    dlt = own.create_topic(cleanup_policy="compact", segment_ms=1, min_cleanable_dirty_ratio=0)
    own.produce(dlt, [{"key": "a", "value": "kept"}, {"key": "b", "value": "replaced"}])
    source = KafkaSource(server, own, dead=[dlt]).add()
    source.letters(2)
    server.stop()
    for key in "bc":
        own.produce(dlt, [{"key": key, "value": key}])
    eventually(lambda: len(own.records(dlt)) == 3)
    server.start()
    assert source.values(4) == [b"kept", b"replaced", b"b", b"c"]


def test_corrupt_batch_becomes_a_dead_letter(own, server):
    dlt = own.create_topic()
    for value in ("before", "damaged", "after", "damaged"):
        own.produce(dlt, [value])
    with next((own.broker.data / f"{dlt}-0").glob("*.log")).open("r+b") as segment:
        os.pwrite(segment.fileno(), segment.read().replace(b"damaged", b"DAMAGED"), 0)
    source = KafkaSource(server, own, dead=[dlt]).add()
    source.letters(4)
    server.restart()
    own.produce(dlt, ["last"])
    assert [m.get("error_class") or m["payload"] for m in source.letters(5)] == [
        "before", "UnreadableRecord", "after", "UnreadableRecord", "last"]
    own.delete_topic(dlt)


def test_missing_permissions_are_reported_and_no_topic_is_created(own, server):
    topic, dlt = own.create_topic(), own.create_topic()
    own.produce(topic, ["original"])
    own.produce(dlt, [{"value": "copy", "headers": spring(name)} for name in (topic, topic + "-absent")])
    Topic(own.cluster, topic).grant("Describe")
    Topic(own.cluster, dlt).grant("Describe")
    own.create_topic()  # the broker applies metadata changes in order, so the ACLs are now in force
    source = KafkaSource(server, own, dead=[dlt], allow=[topic + "*"]).add()
    source.wait_status(warning=f"cannot read topic {dlt}", lag=None)
    Topic(own.cluster, dlt).grant("Read")
    assert source.values(2) == [b"copy"] * 2
    source.wait_job(source.redrive(), state="done")
    assert "authorization failed" in source.refusal(source.letters(2)[0])
    assert topic + "-absent" not in own.topics()


def test_connection_test_names_each_missing_permission_and_writes_nothing(own, server):
    stem = unique()
    hidden, unreadable, unwritable, healthy = (own.create_topic(f"{stem}-{name}") for name in ("a-dlt", "b-dlt", "c", "d"))
    Topic(own.cluster, hidden).grant("Create")
    Topic(own.cluster, unreadable).deny("Read")
    Topic(own.cluster, unwritable).grant("Read")
    group = Group(own.cluster, unique())
    group.deny("Read")
    own.create_topic()  # the ACLs are now in force
    source = KafkaSource(server, own, dead=[hidden, unreadable], allow=[unwritable, healthy], group=group.name)
    assert sorted(re.findall(r"lacks the (\w+) permission for the \w+ ([\w-]+)", source.probe().body.decode())) == sorted(
        [("Read", hidden), ("Read", unreadable), ("Write", unwritable), ("Read", group.name)])
    assert own.end_offset(healthy) == 0
    KafkaSource(server, own, dead=[hidden]).add().wait_status(warning=f"{hidden}: the user lacks the Read permission", lag=None)


def test_unreadable_settings_do_not_block_a_send(own, server):
    topic, dlt = own.create_topic(cleanup_policy="compact"), own.create_topic()
    own.produce(dlt, [{"key": "k", "value": "v", "headers": spring(topic)}])
    Topic(own.cluster, topic).deny("DescribeConfigs")
    own.create_topic()  # the ACLs are now in force
    source = KafkaSource(server, own, dead=[dlt], allow=[topic]).add()
    source.letters(1)
    assert any("sent even if it is compacted" in text for text in source.warnings())
    source.redrive()
    source.wait_status(sent=1)


@pytest.mark.parametrize("is_everywhere", [False, True])
def test_missing_write_permission_is_planned_refused_and_recovered_from(own, server, is_everywhere):
    """A user who may write to no topic at all is refused a producer id."""
    topic, dlt = own.create_topic(), own.create_topic()
    own.produce(dlt, [{"value": "v", "headers": spring(topic)}])
    source = KafkaSource(server, own, dead=[dlt], allow=[topic]).add()
    source.letters(1)
    denials = [(Topic(own.cluster, topic), "Write")]
    if is_everywhere:
        denials = [(Topic(own.cluster, "*"), "Write"), (ClusterResource(own.cluster, "kafka-cluster"), "IdempotentWrite")]
    try:
        for resource, operation in denials:
            resource.deny(operation)
        own.create_topic()  # the ACLs are now in force
        assert any("lacks the Write permission" in w["message"] and w.get("missing") for w in source.redrive(dry_run=True)["warnings"])
        assert "lacks the Write permission" in source.wait_job(source.redrive(), skipped_by={"refused": 1})["refusal"]
    finally:
        for resource, operation in denials:
            resource.allow(operation)
            resource.revoke("All")
    own.create_topic()
    source.redrive()
    source.wait_status(sent=1)


def test_group_that_cannot_be_described_gives_no_evidence(own, server):
    topic, dlt, group = own.create_topic(), own.create_topic(), unique()
    own.commit(group, topic, 1)
    Group(own.cluster, group).deny("Describe")
    own.create_topic()  # the ACLs are now in force
    own.produce(dlt, [{"value": "v", "headers": spring(topic, n, group=group)} for n in (100, 101)])
    source = KafkaSource(server, own, dead=[dlt], allow=[topic], observe_seconds=1).add()
    source.letters(2)
    assert "lacks the Describe permission" in source.wait_job(source.redrive(sample=1), state="stopped")["stop_reason"]


@pytest.fixture
def secure(own, start):
    """A source for the secure listener, not yet added."""
    (own.directory / "password").write_text(PASSWORD + "\n")
    topic = own.create_topic()
    options = {"user": "nixie", "password": "password", "tls-ca": "certificate", "tls-cert": "certificate", "tls-key": "key"}
    return KafkaSource(start("--secrets-dir", own.directory, "--log-level", "debug", test_clock=False), own, options,
                       url=f"kafka+ssl://127.0.0.1:{own.secure_port}", dead=[topic], allow=[topic])


def test_tls_verifies_the_host_name_and_the_issuer(secure):
    url = secure.definition["url"]
    assert secure.probe().status == 200
    secure.definition["url"] = url.replace("127.0.0.1", "localhost")
    assert b"certificate verify failed" in secure.probe().body
    secure.definition["url"] = url
    del secure.definition["options"]["tls-ca"]
    assert b"certificate verify failed" in secure.probe().body


def test_missing_sasl_options_are_named(secure):
    del secure.definition["options"]["user"], secure.definition["options"]["password"]
    assert b"set the options user and password" in secure.probe().body


def test_client_certificate_is_sent_with_its_intermediate(own, secure):
    for name, issuer in (("intermediate", ("certificate", "key")), ("client", ("intermediate", "intermediate.key"))):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}", "-out", name,
                        "-keyout", f"{name}.key", "-CA", issuer[0], "-CAkey", issuer[1]], cwd=own.directory, check=True, capture_output=True)
    (own.directory / "chain").write_text((own.directory / "client").read_text() + (own.directory / "intermediate").read_text())
    secure.definition["options"].update({"tls-cert": "chain", "tls-key": "client.key"})
    assert secure.probe().status == 200


def test_scram_error_names_the_library_version_that_is_needed(secure):
    secure.definition["options"]["sasl-mechanism"] = "SCRAM-SHA-512"
    is_old = subprocess.run(["pkg-config", "--atleast-version=2.6.1", "rdkafka"]).returncode != 0
    error = secure.probe().body
    assert b"invalid credentials" in error and (b"2.6.1" in error) == is_old


def test_changed_password_is_used_and_never_disclosed(own, secure):
    own.produce(secure.definition["dead"][0], ["v"])
    (own.directory / "password").write_text(PASSWORD + "-expired")
    status = secure.add().wait_status(error="Invalid username or password")
    (own.directory / "password").write_text(PASSWORD)
    secure.letters(1)
    assert PASSWORD not in str(status) + str(secure.call("GET", secure.path)) + secure.server.stderr()
    secure.server.stop()
    assert not any(PASSWORD.encode() in file.read_bytes() for file in secure.server.data.rglob("*") if file.is_file())


def test_hung_broker_delays_nothing_else_and_its_crash_loses_nothing(own, kafka, server):
    topic, dlt, healthy = own.create_topic(), own.create_topic(partitions=3), kafka.create_topic()
    own.produce(dlt, numbered(1000, 30, topic))
    source = KafkaSource(server, own, dead=[dlt], allow=[topic]).add()
    source.letters(30)
    own.produce(dlt, numbered(0, 300))
    own.broker.pause()
    try:
        source.redrive()
        kafka.produce(healthy, ["v"])
        KafkaSource(server, kafka, dead=[healthy]).add().letters(1)
        server.restart()
        own.broker.kill()
        assert source.wait_status(state="failing")["sent"] == 0
    finally:
        own.broker.kill()
        own.cluster.start()
    source.wait_status(sent=30)
    own.produce(dlt, numbered(300, 300))
    assert_each_once(source, 600)
    assert sorted(int(record.value()) for record in own.records(topic)) == list(range(1000, 1030))


def test_topic_of_a_pattern_is_reported_while_kafka_hides_it(own, server):
    dlt = own.create_topic()
    own.produce(dlt, ["first"])
    source = KafkaSource(server, own, dead=[dlt + "*"]).add()
    source.letters(1)
    Topic(own.cluster, dlt).deny("All")
    source.wait_status(state="failing", warning=f"{dlt}: the user lacks the Read permission", lag=None)
    Topic(own.cluster, dlt).allow("All")
    source.wait_status(state="running", warning=None, lag=0)


def test_sample_has_no_evidence_once_unread_dead_letters_are_deleted(own, server):
    topic, dlt, group = own.create_topic(), own.create_topic(), unique()
    own.commit(group, topic, 1)
    own.produce(dlt, [{"value": str(n), "headers": spring(topic, 100 + n, group=group)} for n in range(2)])
    source = KafkaSource(server, own, dead=[dlt], allow=[topic], observe_seconds=3600).add()
    source.letters(2)
    job = source.redrive(sample=1)
    source.wait_status(sent=1, unsent=0)
    server.stop()
    own.produce(dlt, ["second failure"])
    Topic(own.cluster, dlt).delete_records(3)
    server.start()
    source.wait_job(job, waiting_for="the broker deleted unread records, which may have been second failures")


def test_commit_past_a_deleted_sample_is_no_evidence(own, server):
    topic, dlt, group = own.create_topic(), own.create_topic(), unique("g")
    own.commit(group, topic, 0)
    own.produce(dlt, [{"value": b"%d" % n, "headers": spring(topic, 100 + n, group=group)} for n in range(2)])
    source = KafkaSource(server, own, dead=[dlt], allow=[topic], observe_seconds=3600).add()
    source.letters(2)
    job = source.redrive(sample=1)
    source.wait_status(sent=1, unsent=0)
    Topic(own.cluster, topic).delete_records(1)
    own.commit(group, topic, 1)
    eventually(lambda: "may have been deleted unread" in str(source.call("GET", f"/redrives/{job['id']}")["waiting_for"]))


def test_a_commit_after_the_retention_time_is_no_evidence_after_a_restart(own, server):
    topic, dlt, group = own.create_topic(retention_ms=1), own.create_topic(), unique("g")
    own.produce(dlt, [{"value": "v", "headers": spring(topic, 100, group=group)}])
    source = KafkaSource(server, own, dead=[dlt], allow=[topic], observe_seconds=3600).add()
    source.letters(1)
    job = source.redrive()
    source.wait_status(sent=1, unsent=0)
    server.stop()
    own.produce(topic, [{"value": "live", "timestamp": int(time.time() + 3000) * 1000}])  # which retention keeps
    Topic(own.cluster, topic).delete_records(1)
    own.commit(group, topic, 2)
    server.start()
    eventually(lambda: "may have been deleted unread" in str(source.wait_job(job)["waiting_for"]))
