"""No failure of Nixie, the broker or the network loses a message or stores it twice."""
import pytest

from lib import pulsar_wire as wire
from lib.cluster import Cluster
from lib.kafka_client import shared_broker, unique
from lib.pulsar_source import DLQ, SUBSCRIPTION, Source
from lib.pulsar_wire import batch, entry
from lib.source_client import wait_for


def publish_numbers(namespace, first, count):
    values = [b"%d" % i for i in range(first, first + count)]
    namespace.publish(DLQ, *(batch(values[at:at + 70]) for at in range(0, count, 70)))
    return values


def test_a_new_leader_drops_the_messages_whose_acknowledgements_were_lost(namespace, proxy, tmp_path):
    proxy.drop(wire.ACK)
    values = publish_numbers(namespace, 0, 200)
    with shared_broker() as kafka:
        cluster = Cluster(tmp_path, kafka, unique(), nodes=2)
        cluster.init()
        try:
            source = Source(cluster.start().leader(), namespace)
            wait_for(lambda: source.put(url=proxy.url).status < 300)
            source.letters(200)
            leader = cluster.leader()
            leader.kill()
            source.server = cluster.wait_for_leader(other_than=leader)
            cluster.wait_for_answer()
            assert namespace.backlog(DLQ, SUBSCRIPTION) == 3
            del proxy.rules[wire.ACK]
            proxy.disconnect()
            values += publish_numbers(namespace, 200, 10)
            source.wait_acknowledged()
            assert source.payloads(210) == values
        finally:
            cluster.stop()


def test_nixie_is_killed_as_it_acknowledges(namespace, proxy, source):
    values = publish_numbers(namespace, 0, 3000)
    source.add(url=proxy.url)
    for _ in range(3):
        process = source.server.process
        proxy.rules[wire.ACK] = lambda body, _, process=process: process.kill() or wire.frame(wire.ACK, body)
        values += publish_numbers(namespace, len(values), 500)
        source.server.wait(180)
        source.server.start()
    del proxy.rules[wire.ACK]
    proxy.disconnect()
    source.wait_acknowledged()
    assert source.payloads(len(values)) == values


def test_the_broker_is_killed(pulsar, namespace, source):
    values = publish_numbers(namespace, 0, 2000)
    source.add()
    wait_for(lambda: source.count("dead"))
    pulsar.kill()
    try:
        wait_for(lambda: source.status()["state"] == "failing")
    finally:
        pulsar.start()
    values += publish_numbers(namespace, len(values), 10)
    source.wait_acknowledged()
    assert source.payloads(len(values)) == values


def test_the_topic_is_unloaded_or_recreated(namespace, source):
    namespace.publish(DLQ, entry(b"a"))
    source.add()
    source.letters(1)
    namespace.admin("PUT", f"{DLQ}/unload")
    namespace.publish(DLQ, entry(b"b"))
    source.letters(2)
    namespace.admin("DELETE", f"{DLQ}?force=true")
    namespace.publish(DLQ, entry(b"c"))
    assert source.payloads(3) == [b"a", b"b", b"c"]


def test_a_rebuilt_cluster_may_reuse_entry_ids(namespace, proxy, source):
    proxy.drop(wire.ACK)
    proxy.rules[wire.MESSAGE] = lambda body, data: wire.frame(wire.MESSAGE, {**body, 2: {1: 0, 2: 0}}, data)
    namespace.publish(DLQ, entry(b"old", publish_time=1), entry(b"new", publish_time=2))
    source.add(url=proxy.url)
    assert source.payloads(2) == [b"old", b"new"]


@pytest.mark.parametrize("ledger, publish_time", [(5, 1000), (4, 2000)])
def test_another_cluster_may_have_older_messages_with_lower_ids(namespace, proxy, source, ledger, publish_time):
    ids = {True: {1: 5, 2: 7}, False: {1: ledger, 2: 0}}
    proxy.drop(wire.ACK)
    proxy.rules[wire.MESSAGE] = lambda body, data: wire.frame(wire.MESSAGE, {**body, 2: ids[b"first" in data]}, data)
    namespace.publish(DLQ, entry(b"first", publish_time=2000), entry(b"other", publish_time=publish_time))
    source.add(url=proxy.url)
    assert source.payloads(2) == [b"first", b"other"]


def test_only_the_position_of_a_deleted_topic_is_removed(namespace, proxy, source):
    proxy.drop(wire.ACK)
    proxy.rules[wire.MESSAGE] = lambda body, data: wire.frame(wire.MESSAGE, {**body, 2: {1: 0, 2: int(b"next" in data)}}, data)
    for topic in DLQ, "kept-DLQ":
        namespace.publish(topic, entry(b"old", publish_time=1))
    source.add(url=proxy.url)
    source.letters(2)
    source.server.stop()
    namespace.admin("DELETE", f"{DLQ}?force=true")
    namespace.publish("kept-DLQ", entry(b"next", publish_time=2))
    source.server.start()
    source.letters(3)
    source.server.stop()
    namespace.publish(DLQ, entry(b"same id and time", publish_time=1))
    source.server.start()
    assert source.payloads(4) == [b"old", b"old", b"next", b"same id and time"]


def test_a_full_server_leaves_messages_in_the_broker(namespace, source, start):
    source.server = start("--memory-max", "4M", test_clock=False)
    source.add()
    wait_for(lambda: source.status()["state"] == "running")
    while source.request("POST", "/queues/filler/messages", [{"payload": "x"}] * 1000).status == 201:
        pass
    values = publish_numbers(namespace, 0, 140)
    wait_for(lambda: source.status()["state"] == "full" and source.status()["lag"] == 2)
    assert source.count("dead") == 0
    source.server.flags = []
    source.server.restart()
    assert source.payloads(140) == values


def test_a_hung_broker_delays_neither_other_sources_nor_shutdown(namespace, proxy, source):
    proxy.drop(wire.CONNECTED)
    source.call("PUT", "/sources/hung?probe=false", {"url": proxy.url, "dead": ["*"]})
    wait_for(lambda: proxy.seen[wire.CONNECT])
    namespace.publish(DLQ, entry(b"a"))
    source.add()
    source.letters(1)
    source.server.stop()
