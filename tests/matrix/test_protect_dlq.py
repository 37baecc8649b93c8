"""`protect` leaves the letters of a DLQ alone: its consumers see the same deliveries as without it."""
import contextlib

import pytest

from lib.server import Server
from matrix import places
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Node, numbers

LETTERS = 14  # enough failures in a row to slow a worker


def fail(worker, queue, delivery):
    worker.fail(queue, delivery)


def reject(worker, _queue, delivery):
    worker.channel.basic_reject(delivery.receipt, requeue=False)
    worker.wait_until_processed()


def dead_letter(_worker, _queue, delivery):
    delivery.receipt.dead_letter("Invalid")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """A server without `default.protect`, and one with it."""
    with contextlib.ExitStack() as stack:
        nodes = []
        for flags in [], ["--default.protect=true"]:
            server = Server(tmp_path_factory.mktemp("dlq") / "data", "--durability", "none", "--idle-timeout", "3600", *flags,
                            amqp="127.0.0.1:0")
            nodes.append(Node(stack.enter_context(server)))
            stack.callback(nodes[-1].disconnect)
        yield nodes


def consume_letters(node, consumer, create, settle, **policy):
    """Fails all letters for some rounds, and then acknowledges them. Returns what the consumer and an operator saw."""
    source = f"letters-{next(numbers)}"
    dlq = f"{source}/$DeadLetterQueue" if create is places.in_place else f"{source}-dlq"
    path = f"/queues/{source if create is places.in_place else dlq}"
    create(node, source, dlq)
    node.call("PATCH", path, {"backoff": {"kind": "fixed", "base_seconds": 0}, **policy})
    node.call("POST", f"/queues/{source}/messages", [{"payload": str(n)} for n in range(LETTERS)])
    for m in node.call("POST", f"/queues/{source}/claim", {"count": LETTERS})["messages"]:
        node.call("POST", f"/queues/{source}/messages/{m['id']}/fail", {"lease": m["lease"], "permanent": True})

    worker, seen = node.adapter(consumer), []
    for is_last in False, False, False, False, True:
        deliveries = list(iter(lambda: worker.receive(dlq), None))
        for delivery in deliveries:
            worker.ack(dlq, delivery) if is_last else settle(worker, dlq, delivery)
        view = node.call("GET", path)
        seen.append(([delivery.body for delivery in deliveries], view["counts"], view["dead_letters"], view.get("slowdown")))
        node.advance(20)
    assert len(seen[0][0]) == LETTERS
    return seen


@pytest.mark.parametrize("policy", [{}, {"protect": True}], ids=["default", "explicit"])
@pytest.mark.parametrize("consumer, create, settle", [
    (Http, places.dead_target, fail), (Amqp, places.exchange, fail), (Amqp, places.exchange, reject), (Sqs, places.redrive_policy, fail),
    (PubSub, places.dead_letter_topic, fail), (ServiceBus, places.in_place, fail), (ServiceBus, places.dead_target, fail),
    (ServiceBus, places.dead_target, dead_letter)])
def test_a_consumer_of_letters_notices_no_difference(nodes, consumer, create, settle, policy):
    plain, protected = nodes
    assert consume_letters(protected, consumer, create, settle, **policy) == consume_letters(plain, consumer, create, settle)
