"""`protect` through every protocol: an outage costs only probes, and a bad message among healthy ones still dies."""
import pytest

from matrix import places
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Node, numbers

CASES = [(Http, places.in_place), (Amqp, places.exchange), (Sqs, places.redrive_policy), (PubSub, places.dead_letter_topic),
         (ServiceBus, places.in_place)]


def protected(node, create):
    queue = f"protect-{next(numbers)}"
    create(node, queue, queue + "-dlq")
    node.cli("queues", queue, "--set=protect=true")
    return queue


def send(node, queue, *payloads):
    node.call("POST", f"/queues/{queue}/messages", [{"payload": payload} for payload in payloads])


def work(worker, queue, is_success):
    """Returns the bodies of the deliveries."""
    bodies = []
    while delivery := worker.receive(queue):
        (worker.ack if is_success(delivery.body) else worker.fail)(queue, delivery)
        bodies.append(delivery.body)
    return bodies


@pytest.mark.parametrize("consumer, create", CASES)
def test_an_outage_keeps_the_last_deliveries(node, consumer, create):
    queue, worker = protected(node, create), node.adapter(consumer)
    send(node, queue, *map(str, range(14)))
    calls = []
    for _ in range(4):
        calls.append(len(work(worker, queue, lambda _: False)))
        node.advance(20)
    view = node.call("GET", f"/queues/{queue}")
    # A limit of two leaves no delivery for a probe, and the first two messages use theirs before a third one fails.
    assert calls[0] <= 16 and max(calls[1:]) == 0 and view["dead_letters"] <= 2 and view["slowdown"], calls
    node.advance(600)
    assert len(work(worker, queue, lambda _: True)) == 14 - view["dead_letters"]


@pytest.mark.parametrize("consumer, create", CASES)
def test_a_bad_message_dies(node, consumer, create):
    queue, worker = protected(node, create), node.adapter(consumer)
    send(node, queue, "bad")
    for _ in range(2 * places.DELIVERY_LIMIT):
        send(node, queue, "good")
        work(worker, queue, lambda body: body == "good")
        node.advance(30)
    assert node.call("GET", f"/queues/{queue}")["dead_letters"] == 1


def test_a_late_success_does_not_clear_the_worker_that_holds_the_message_now(node):
    queue, healthy, broken = protected(node, places.redrive_policy), node.adapter(Sqs), node.adapter(Http)
    send(node, queue, *map(str, range(14)))
    late = healthy.receive(queue)
    for _ in range(2):
        node.advance(40)
        while (delivery := broken.receive(queue)) and delivery.body != late.body:
            broken.fail(queue, delivery)
        work(broken, queue, lambda _: False)
    summary = node.call("GET", f"/queues/{queue}")["slowdown"]["summary"]
    healthy.ack(queue, late)
    assert node.call("GET", f"/queues/{queue}")["slowdown"]["summary"] == summary


@pytest.mark.parametrize("arguments, order", [({"x-single-active-consumer": True}, "001"), ({}, "01")])
def test_a_requeue_keeps_the_order_of_a_single_active_consumer(node, arguments, order):
    queue, channel = f"protect-{next(numbers)}", node.adapter(Amqp).channel.connection.channel()
    channel.queue_declare(queue, durable=True, arguments=arguments)
    node.cli("queues", queue, "--set=protect=true")
    send(node, queue, "0", "1")
    channel.basic_qos(prefetch_count=1)
    seen = ""
    for method, _, body in channel.consume(queue):
        (channel.basic_ack if seen else channel.basic_reject)(method.delivery_tag)
        seen += body.decode()
        if body == b"1":
            break
    channel.close()
    assert seen == order


def test_tasks_that_poll_by_republishing_do_not_slow_their_worker(node):
    queue, worker = protected(node, places.exchange), node.adapter(Amqp)
    for n in range(5):
        worker.send(queue, str(n))
    for _ in range(25):
        delivery = worker.receive(queue)
        worker.send(queue, delivery.body, headers={"retries": delivery.headers.get("retries", 0) + 1})
        worker.ack(queue, delivery)
        node.advance(2)
    assert "slowdown" not in node.call("GET", f"/queues/{queue}")


def retry_loop(node, *settings):
    """Returns a queue whose rejected messages come back after 10 s."""
    queue, channel = f"protect-{next(numbers)}", node.adapter(Amqp).channel
    for name, target, more in (queue, queue + "-wait", {}), (queue + "-wait", queue, {"x-message-ttl": 10000}):
        channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target, **more})
    node.cli("queues", queue, "--set=protect=true", *settings)
    return queue


def reject_bad(node, queue):
    """Returns how often each rejected message had been through the loop."""
    worker, rounds = node.adapter(Amqp), []
    while (delivery := worker.channel.basic_get(queue))[0]:
        method, properties, body = delivery
        if body == b"good":
            worker.channel.basic_ack(method.delivery_tag)
        else:
            rounds.append(max((death["count"] for death in (properties.headers or {}).get("x-death", [])), default=0))
            worker.channel.basic_reject(method.delivery_tag, requeue=False)
    return rounds


@pytest.mark.parametrize("settings, is_multiplied", [([], False), (["--set=retry_rejected=true"], True)])
@pytest.mark.parametrize("has_traffic", [True, False])
def test_a_retry_loop_keeps_its_own_count_and_delay(node, settings, is_multiplied, has_traffic):
    queue, rounds = retry_loop(node, *settings), []
    send(node, queue, "good", "bad")
    for _ in range(4):
        rounds += reject_bad(node, queue)
        if has_traffic:
            send(node, queue, "good")
        node.advance(11)
    assert (rounds != [0, 1, 2, 3]) == is_multiplied, rounds


def test_a_retry_loop_keeps_its_pace_in_an_outage(node):
    queue, rounds = retry_loop(node), []
    send(node, queue, "good", *["bad"] * 14)
    for _ in range(20):
        rounds += reject_bad(node, queue)
        node.advance(11)
    assert rounds == [count for count in range(20) for _ in range(14)] and "slowdown" not in node.call("GET", f"/queues/{queue}")


@pytest.mark.parametrize("do_others_succeed", [True, False])
def test_a_worker_that_alone_republishes_every_task_is_slowed(node, do_others_succeed):
    queue, suspect, other = protected(node, places.exchange), node.adapter(Amqp), node.adapter(Http)
    for n in range(16):
        send(node, queue, f"a{n}", f"b{n}")
        delivery = other.receive(queue)
        if not do_others_succeed:
            suspect.send(queue, delivery.body, headers={"retries": delivery.headers.get("retries", 0) + 1})
        other.ack(queue, delivery)
        if delivery := suspect.receive(queue):
            suspect.send(queue, delivery.body, headers={"retries": delivery.headers.get("retries", 0) + 1})
            suspect.ack(queue, delivery)
        node.advance(2)
    assert ("slowdown" in node.call("GET", f"/queues/{queue}")) == do_others_succeed


@pytest.mark.parametrize("flags, policy, status", [
    ([], {}, "dead"), ([], {"retry_rejected": True}, "pending"), (["--default.retry_rejected=true"], {}, "pending"),
    (["--default.retry_rejected=true", "--default.final_rejections=true"], {}, "pending"),
    (["--default.retry_rejected=true"], {"retry_rejected": False}, "dead")], ids=str)
def test_retry_rejected_means_the_same_as_a_server_default(start, flags, policy, status):
    own = Node(start("--default.protect=true", *flags, amqp="127.0.0.1:0"))
    own.call("PUT", "/queues/orders", policy)
    own.call("POST", "/queues/orders/messages", {"payload": "bad"})
    assert reject_bad(own, "orders") == [0]
    assert [message["status"] for message in own.call("GET", "/queues/orders/messages")["messages"]] == [status]
    own.disconnect()
