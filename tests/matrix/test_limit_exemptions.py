"""Deliveries that use no attempt of max_retries still count against a delivery limit, unless they never started. A queue without a limit
gets none."""
import collections
import contextlib
import itertools

import pytest

from lib.server import Server, run
from lib.webhooks import Endpoint, eventually
from matrix import adapters, workers
from matrix.cell import Node
from matrix.delivery_limits import max_deliveries, max_delivery_attempts, max_receive_count, x_delivery_limit

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("limits") / "data", "--durability", "none", "--push-allow", "127.0.0.1", "--idle-timeout", "3600",
                amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


@pytest.fixture
def queue():
    return f"exempt-{next(numbers)}"


def send(node, queue, *payloads):
    node.call("POST", f"/queues/{queue}/messages", [{"payload": payload} for payload in payloads])


def dead(node, queue):
    return [letter["payload"] for letter in node.call("GET", f"/dead?queue={queue}&limit=1000")["letters"]]


def claim(node, queue, **options):
    return node.call("POST", f"/queues/{queue}/claim", {"count": 100, "worker": "w", **options})["messages"]


def settle(node, queue, message, action):
    node.call("POST", f"/queues/{queue}/messages/{message['id']}/{action}", {"lease": message["lease"]})


@pytest.mark.parametrize("action", ["release", "fail"])
@pytest.mark.parametrize("declare", [max_deliveries, x_delivery_limit, max_receive_count, max_delivery_attempts])
def test_a_release_counts_whether_by_a_worker_or_a_rule(node, queue, declare, action):
    declare(node, queue, 3)
    node.call("PATCH", f"/queues/{queue}", {"rules": [{"error": "*", "action": "release", "delay_seconds": 0}]})
    send(node, queue, "a")
    for _ in range(3):
        settle(node, queue, claim(node, queue)[0], action)
    assert claim(node, queue) == [] and dead(node, queue) == ["a"]


def release_unstarted(message):
    return {"id": message["id"], "lease": message["lease"], "action": "release", "unstarted": True}


@pytest.mark.parametrize("declare", [max_deliveries, x_delivery_limit, max_receive_count, max_delivery_attempts])
def test_an_unstarted_delivery_counts_against_no_limit(node, queue, declare):
    declare(node, queue, 2)
    send(node, queue, "a")
    for _ in range(2):
        for _ in range(3):
            [message] = claim(node, queue)
            node.call("POST", f"/queues/{queue}/messages/{message['id']}/release", {"lease": message["lease"], "unstarted": True})
            node.call("POST", f"/queues/{queue}/settle", {"items": [release_unstarted(claim(node, queue)[0])]})
        [message] = claim(node, queue)
        node.call("POST", f"/queues/{queue}/messages/{message['id']}/release", {"lease": message["lease"], "unstarted": False})
    assert claim(node, queue) == [] and dead(node, queue) == ["a"]


def test_an_unstarted_release_keeps_its_delay_and_survives_a_restart(node, queue):
    max_deliveries(node, queue, 1)
    send(node, queue, "a")
    node.call("POST", f"/queues/{queue}/settle", {"items": [release_unstarted(claim(node, queue)[0]) | {"delay_seconds": 30}]})
    node.restart()
    assert claim(node, queue) == []
    node.advance(30)
    assert [message["payload"] for message in claim(node, queue)] == ["a"]


def test_a_repeated_unstarted_release_adds_no_delivery(node, queue):
    max_deliveries(node, queue, 1)
    send(node, queue, "a")
    item = release_unstarted(claim(node, queue)[0])
    results = node.call("POST", f"/queues/{queue}/settle", {"items": [item, item]})["results"]
    assert ["error" in result for result in results] == [False, True]
    settle(node, queue, claim(node, queue)[0], "release")
    assert claim(node, queue) == [] and dead(node, queue) == ["a"]


@pytest.mark.parametrize("first_action", ["release", "fail"])
def test_a_rewind_does_not_count_the_unstarted_messages_of_its_request(node, queue, first_action):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": 3, "order": "batch", "rewind": True, "backoff": NO_BACKOFF})
    node.call("POST", f"/queues/{queue}/messages", [{"payload": payload, "key": "k"} for payload in "abc"])
    first, *rest = claim(node, queue)
    items = [{"id": first["id"], "lease": first["lease"], "action": first_action}, *map(release_unstarted, rest)]
    results = node.call("POST", f"/queues/{queue}/settle", {"items": items})["results"]
    assert [result.get("status") for result in results] == ["pending"] * 3
    runs = collections.Counter()
    while batch := claim(node, queue, count=1):
        runs[batch[0]["payload"]] += 1
        settle(node, queue, batch[0], "release")
    assert runs == {"a": 2, "b": 3, "c": 3}


def test_a_closed_breaker_adds_no_delivery(node, queue):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": 4, "max_retries": 3, "breaker": {}, "backoff": {"kind": "fixed", "base_seconds": 4}})
    deliveries = collections.Counter()
    for step in range(120):
        send(node, queue, *([f"bad-{step}"] if step < 60 else []), f"good-{step}", f"good-too-{step}")
        for message in claim(node, queue):
            deliveries[message["payload"]] += 1
            settle(node, queue, message, "fail" if message["payload"].startswith("bad") else "succeed")
        node.advance(2)
    assert node.call("GET", f"/queues/{queue}")["breaker"] is None
    assert max(deliveries.values()) == 4 and len(dead(node, queue)) == 60


def test_a_throttled_call_counts(node, queue):
    with Endpoint(429) as endpoint:
        node.call("PUT", f"/queues/{queue}", {"push": {"url": endpoint.url}, "breaker": None, "max_deliveries": 3, "backoff": NO_BACKOFF})
        send(node, queue, "a")
        eventually(lambda: node.advance(1) or dead(node, queue))
        assert len(endpoint.received) == 3


def test_a_call_that_a_crash_interrupts_counts(node, queue):
    with Endpoint() as endpoint:
        node.call("PUT", f"/queues/{queue}", {"push": {"url": endpoint.url}, "breaker": None, "max_deliveries": 1})
        send(node, queue, "a")
        endpoint.take()
        node.restart()
        eventually(lambda: dead(node, queue) or len(endpoint.received) > 1)
        assert len(endpoint.received) == 1


def sqs_queue(node, queue):
    node.adapter(adapters.Sqs).call("CreateQueue", QueueName=queue)
    return queue


def sqs_dlq(node, queue):
    max_receive_count(node, queue, 1)
    send(node, queue, "dead")
    settle(node, queue, claim(node, queue)[0], "fail")
    return f"{queue}-dlq"


def subscription(node, queue):
    max_delivery_attempts(node, queue, 5)
    node.call("PATCH", f"/queues/{queue}-dlq", {"backoff": NO_BACKOFF})
    return f"{queue}-dlq"


@pytest.mark.parametrize("create", [sqs_queue, sqs_dlq, subscription])
def test_a_queue_without_a_limit_keeps_its_messages(node, queue, create):
    name = create(node, queue)
    if create is not sqs_dlq:
        send(node, name, "a")
    for _ in range(260):
        settle(node, name, claim(node, name)[0], "fail")
    assert [m["deliveries"] >= 261 for m in claim(node, name)] == [True]
    settings = {s["name"]: s["value"] for s in node.call("GET", f"/queues/{name}/effective")["settings"]}
    assert settings["max_attempts"] is None
    advice = [f["fix"] for f in node.call("GET", f"/doctor?queue={name}")["findings"]]
    assert not [fix for fix in advice if "max_retries" in fix or "max_deliveries" in fix]


@pytest.mark.parametrize("create, limit", [(lambda node, queue: queue, 250), (sqs_queue, 20)])
def test_a_declared_max_retries_holds(node, queue, create, limit):
    node.call("PUT", f"/queues/{create(node, queue)}", {"max_retries": limit, "backoff": NO_BACKOFF})
    send(node, queue, "a")
    for _ in range(limit):
        settle(node, queue, claim(node, queue)[0], "fail")
    assert dead(node, queue) == ["a"]


def test_the_doctor_advises_the_limit_that_was_declared(node, queue):
    max_receive_count(node, queue, 500)
    advice = [f["fix"] for f in node.call("GET", f"/doctor?queue={queue}")["findings"] if f["code"] == "D03"]
    assert [fix.split(" only if ")[0] for fix in advice] == ["lower max_deliveries"]


def test_expired_locks_of_a_live_receiver_do_not_end_one_by_one(node, queue):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": 3, "max_retries": 100, "lease_seconds": 15, "backoff": NO_BACKOFF})
    send(node, queue, *map(str, range(10)))
    worker = workers.ServiceBus(node, queue)
    try:
        for _ in range(5):
            worker.receive(10)
            node.advance(15)
        assert len(dead(node, queue)) == 10
    finally:
        worker.close()


def test_a_channel_that_times_out_counts_its_deliveries(node, queue):
    """The acknowledgement timeout follows the real clock."""
    channel = node.adapter(adapters.Amqp).channel
    channel.queue_declare(queue, durable=True, arguments={"x-delivery-limit": 0, "x-consumer-timeout": 1000})
    send(node, queue, "a", "b")
    with contextlib.closing(workers.Amqp091(node, queue)):
        eventually(lambda: sorted(dead(node, queue)) == ["a", "b"])


@pytest.mark.parametrize("limit, seconds_max", [(2, 80), (3, 0)])
def test_a_killed_deployment_delays_its_messages_only_briefly(node, queue, limit, seconds_max):
    node.call("PUT", f"/queues/{queue}", {"max_deliveries": limit, "lease_seconds": 30, "backoff": NO_BACKOFF})
    send(node, queue, *map(str, range(60)))
    assert len(claim(node, queue)) == 60
    node.advance(30)
    delivered = 0
    for _ in range(0, seconds_max + 1, 20):
        running = []
        while batch := claim(node, queue, worker="next"):
            running += batch
        node.advance(20)
        for message in running:
            settle(node, queue, message, "succeed")
        delivered += len(running)
    assert delivered == 60


def test_the_plan_has_the_limit_of_an_sqs_queue(node, queue):
    max_receive_count(node, queue, 4)
    limited, unlimited = (run("plan", "--queue", name, "--server", f"{node.server.host}:{node.server.port}").stderr
                          for name in (queue, f"{queue}-dlq"))
    assert ": 4 attempts" in limited and "no attempt limit" not in limited and "no attempt limit" in unlimited
