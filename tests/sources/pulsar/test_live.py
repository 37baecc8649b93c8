"""Consuming a live topic."""
import time

from lib.pulsar_source import DLQ
from lib.pulsar_wire import batch, entry
from lib.source_client import wait_for


def test_the_backlog_is_bounded_and_a_batch_resumes_after_a_crash(namespace, source):
    namespace.publish("orders", batch([b"%d" % i for i in range(30)]))
    source.add(live=["orders"], group="ship", backlog=10)
    wait_for(lambda: source.count("pending") >= 10 and source.status()["lag"] == 1)
    assert source.count("pending") == 10
    source.server.restart(kill=True)
    done = []
    while len(done) < 30:
        messages = source.claim()
        source.settle(messages)
        done += messages
    source.wait_acknowledged("orders", "ship")
    assert [m["payload"] for m in done] == [str(i) for i in range(30)] and source.count("pending") == 0
    assert done[29]["source"]["offset"].endswith(":0:-1:29") and done[29]["source"]["consumer"] == "ship"


def test_a_full_backlog_does_not_stop_the_collection_of_dead_letters(namespace, source):
    namespace.publish("orders", *[entry(bytes(500_000))] * 20)
    source.add(live=["orders"], group="ship", backlog=1)
    source.wait_acknowledged("orders", "ship", left=19)
    wait_for(lambda: source.status()["lag"] in (19, 20))
    namespace.publish(DLQ, entry(b"a"))
    assert source.payloads(1) == [b"a"] and source.count("pending") == 1


def test_a_message_that_crashes_its_worker_becomes_a_dead_letter(namespace, source):
    source.call("PUT", "/queues/orders", {"max_retries": 1})
    namespace.publish("orders", entry(b"poison"))
    source.add(live=["orders"], group="ship")
    source.claim(lease_seconds=1)
    assert source.payloads(1) == [b"poison"]


def test_key_order_and_delayed_delivery(namespace, source):
    namespace.publish("orders", entry(b"later", deliver_at=int(time.time() + 3600) * 1000), entry(b"a1", key="a"), entry(b"a2", key="a"),
                      entry(b"b1", ordering_key="b"), entry(b"b2", ordering_key="b"))
    source.add(live=["orders"], group="ship")
    wait_for(lambda: source.count("pending") == 5)
    assert [m["payload"] for m in source.claim()] == ["a1", "b1"]


def test_a_live_pattern_does_not_give_dead_letters_to_workers(namespace, source):
    namespace.publish("orders-ship-DLQ", entry(b"dead"))
    namespace.publish("orders", entry(b"live"))
    source.add(live=["orders*"], dead=["*-DLQ"])
    assert source.payloads(1) == [b"dead"]
    assert [m["payload"] for m in source.claim()] == ["live"]
