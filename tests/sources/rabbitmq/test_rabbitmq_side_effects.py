"""A redrive, a return or a copy must not put messages into other queues, or lose them silently."""
import time

from lib.collector import numbered
from lib.observe import eventually


def test_a_queue_that_dead_letters_its_overflow_gets_one_attempt(nixie, broker):
    """Large live messages fill it, which only the statistics would show."""
    overflow = broker.declare(broker.work + "-overflow")
    full = broker.declare(broker.work + "-full", overflow, max_length_bytes=1000, overflow="reject-publish-dlx")
    broker.put(full, ["x" * 1000])
    broker.put(broker.dlq, numbered(3))
    nixie.collect(3)
    nixie.redrive(topic=full)
    assert all("left a copy" in letter["refusal"] for letter in nixie.refused_letters(3))
    eventually(lambda: broker.depth(overflow) == 3)


def test_a_source_recovers_when_the_rejected_letters_of_a_paused_job_have_died_again(nixie, broker):
    del broker.options["management-url"]  # so that the letter is retried
    overflow = broker.declare(broker.work + "-overflow")
    full = broker.declare(broker.work + "-full", overflow, max_length=0, overflow="reject-publish-dlx")
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    job = nixie.redrive(topic=full)
    nixie.wait(state="failing")
    nixie.call("PATCH", f"/redrives/{job['id']}", {"state": "paused"})
    (_, properties, body), = broker.receive(overflow, 1)
    broker.put(broker.dlq, [body], headers=properties.headers)
    nixie.wait(collected=2, unsent=0, state="running")


def test_a_new_queue_that_has_the_key_as_its_name_gets_no_copy(nixie, broker):
    key = broker.work + "-later"
    broker.channel.queue_bind(broker.work, "amq.direct", key)
    broker.put(key, ["a", "b"], "amq.direct")
    broker.fail(2)
    first, _ = nixie.collect(2)
    nixie.call("POST", "/redrives", {"queue": "orders", "filter": f"id:{first['id']}"})
    nixie.wait(sent=1)
    broker.declare(key)
    time.sleep(1)  # the documented time for which Nixie remembers the names
    nixie.redrive()
    nixie.wait(sent=2)
    assert broker.depth(key) == 0 and sorted(broker.take(broker.work, 2)) == ["a", "b"]


def test_a_copy_loses_the_bindings_that_its_queue_has_lost(nixie, broker):
    copy = f"nixie.copy.orders.{broker.dlq}"

    def bindings():
        return sorted(b["arguments"]["n"] for b in broker.server.manage(f"queues/%2F/{copy}/bindings", "GET") if b["source"])

    for n in 1, 2:
        broker.channel.queue_bind(broker.dlq, "amq.headers", "", {"queue": broker.work, "n": n})
    broker.permit_exchanges()
    broker.queues.append(copy)
    nixie.add(copy=True)
    nixie.wait(state="running")
    assert bindings() == [1, 2]
    broker.channel.queue_unbind(broker.dlq, "amq.headers", "", {"queue": broker.work, "n": 1})
    nixie.server.restart()
    eventually(lambda: bindings() == [2], 120)
