"""A send respects the length limit and the time to live of its queue, against RabbitMQ 4.2."""
import time

import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.server import run
from lib.storage import server_env

LIMITS = [{"max_length": 8}, {"max_length_bytes": 40}, {"max_length": 8, "queue_type": "quorum", "overflow": "reject-publish"}]


def cli(nixie, *words):
    return run(*words, env={**server_env(nixie.server), "NIXIE_OUTPUT": "table"}, timeout=180)


def await_wait(nixie, job, reason):
    eventually(lambda: reason in str(nixie.call("GET", f"/redrives/{job['id']}")["waiting_for"]), 120)


@pytest.mark.parametrize("limit", LIMITS, ids=str)
@pytest.mark.parametrize("members", [{}, {"sample": 2, "without_evidence": True}, None], ids=["job", "without_evidence", "ids"])
def test_letters_leave_room_for_live_messages(nixie, broker, limit, members):
    limited = broker.declare(broker.work + "-limited", **limit)
    broker.put(limited, ["live1", "live2", "live3"])
    broker.put(broker.dlq, numbered(20))
    letters = nixie.collect(20, observe_seconds=1)
    if members is None:
        for letter in letters:
            nixie.call("POST", f"/queues/orders/messages/{letter['id']}/replay", {"topic": limited})
    else:
        await_wait(nixie, nixie.redrive(topic=limited, **members), "kept for live messages")
    nixie.wait(sent=3)
    received, depths = [], []

    def work():
        time.sleep(0.1)
        depths.append(broker.depth(limited))
        received.extend(body.decode() for body in broker.consume(limited, depths[-1]))
        return len(received) >= 23
    eventually(work, 180)
    assert max(depths) == 6 and sorted(received) == [*numbered(20), "live1", "live2", "live3"]
    assert nixie.status()["errors"] == 0


def test_a_limit_in_a_policy_counts_too(nixie, broker):
    limited = broker.declare(broker.work + "-limited")
    broker.server.manage(f"policies/%2F/{limited}", pattern=f"^{limited}$", definition={"max-length": 4})
    broker.put(broker.dlq, numbered(5))
    nixie.collect(5)
    job = nixie.redrive(topic=limited)
    await_wait(nixie, job, "kept for live messages")
    nixie.call("PATCH", f"/redrives/{job['id']}", {"state": "cancelled"})
    eventually(lambda: len(nixie.letters()) == 3)
    assert broker.depth(limited) == 2


def test_without_the_management_api_a_letter_that_was_pushed_out_shows_the_limit(nixie, broker):
    del broker.options["management-url"]
    limited = broker.declare(broker.work + "-limited", broker.dlq, max_length=2)
    broker.put(limited, numbered(5))
    nixie.collect(3)
    await_wait(nixie, nixie.redrive(), "length limit")
    assert broker.consume(limited, 2) == [b"00003", b"00004"]
    nixie.wait(sent=1, collected=3)


def test_letters_wait_while_the_management_api_is_down(nixie, broker):
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition(options={"management-url": "http://127.0.0.1:1"}))
    await_wait(nixie, nixie.redrive(topic=broker.work), "the limits of the queue cannot be read")
    assert broker.depth(broker.work) == 0
    nixie.add()
    nixie.wait(sent=1)


def test_a_letter_above_the_limit_is_refused_and_the_others_go(nixie, broker):
    limited = broker.declare(broker.work + "-limited", max_length_bytes=100)
    broker.put(broker.dlq, ["a", "x" * 101, "b"])
    nixie.collect(3)
    nixie.redrive(topic=limited)
    assert "alone exceeds the length limit" in nixie.refused_letters()[0]["refusal"]
    assert broker.take(limited, 2) == ["a", "b"]


def test_a_return_keeps_what_does_not_fit(nixie, broker):
    broker.dlq = broker.declare(broker.work + "-limited", message_ttl=3600000, max_length=3)
    nixie.add()
    for number in range(5):
        broker.put(broker.dlq, [str(number)])
        nixie.wait(collected=number + 1)
    done = cli(nixie, "source", "return", "orders", "--yes")
    assert done.returncode == 3, done.stderr
    assert "after which RabbitMQ deletes" in done.stderr and "The letters that do not fit stay in Nixie" in done.stderr
    assert "has reached its length limit" in done.stdout
    assert broker.take(broker.dlq, 3) == ["0", "1", "2"] and [letter["payload"] for letter in nixie.letters()] == ["3", "4"]


@pytest.mark.parametrize("arguments, properties", [({"message_ttl": 2000}, {}), ({}, {"expiration": "2000"})], ids=["queue", "message"])
def test_no_letter_expires_behind_a_slow_consumer(nixie, broker, arguments, properties):
    """The consumer needs twice the time to live for all letters."""
    queue = broker.declare(broker.work + "-expiring", broker.dlq, **arguments)
    for body in numbered(20):
        broker.put(queue, [body], **properties)
        broker.fail(1, queue)
    nixie.collect(20)
    worker = broker.connection.channel()
    worker.basic_qos(prefetch_count=1)
    nixie.redrive()
    received = []
    for method, _, body in worker.consume(queue, inactivity_timeout=30):
        assert method, received
        received.append(body.decode())
        time.sleep(0.2)
        worker.basic_ack(method.delivery_tag)
        if len(received) == 20:
            break
    assert received == numbered(20) and nixie.status()["collected"] == 20


def test_a_wait_queue_is_not_paced(nixie, broker):
    wait = broker.declare(broker.work + "-wait", broker.work, message_ttl=60000)
    broker.channel.basic_consume(broker.work, lambda *_: None)
    broker.put(broker.dlq, numbered(5))
    nixie.collect(5)
    nixie.redrive(topic=wait)
    eventually(lambda: broker.depth(wait) == 5)


@pytest.mark.parametrize("words", [["ID"], ["ID", "--quiet"], ["ID", "--no-wait", "--quiet"], ["--all", "--yes", "--no-wait"],
                                   ["--all", "--yes", "--without-evidence"]], ids=" ".join)
def test_a_missing_queue_fails_a_command_that_asks_only_for_the_send(nixie, broker, words):
    broker.put(broker.dlq, ["a"])
    letter, = nixie.collect(1, observe_seconds=1)
    command = ["redrive", "orders", *(str(letter["id"]) if word == "ID" else word for word in words), "--topic"]
    assert cli(nixie, *command, broker.work + "-missing").returncode == 3
    eventually(lambda: nixie.refused_letters() and nixie.call("GET", "/redrives?state=running")["redrives"] == [])
    assert cli(nixie, *command, broker.work).returncode == 0
    assert broker.take(broker.work, 1) == ["a"]


def test_a_letter_named_by_id_that_finds_no_room_is_not_reported_as_sent(nixie, broker):
    limited = broker.declare(broker.work + "-limited", max_length=2)
    broker.put(limited, ["live"])
    broker.put(broker.dlq, ["a"])
    letter, = nixie.collect(1)
    done = cli(nixie, "redrive", "orders", str(letter["id"]), "--topic", limited, "--timeout", "2")
    assert done.returncode == 3 and "not sent yet" in done.stderr
    assert broker.consume(limited, 1) == [b"live"] and broker.take(limited, 1) == ["a"]
