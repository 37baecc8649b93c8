"""A minority of messages that fail or hang does not stop the delivery to a working endpoint."""
import pytest

from lib.client import T0, Client, at
from lib.webhooks import Endpoint, eventually


@pytest.fixture
def endpoint(start):
    """It closes before the server stops, which would wait for unanswered calls."""
    with Endpoint() as e:
        yield e


@pytest.fixture
def queue(start):
    return Client(start("--push-allow", "127.0.0.1"), now=T0, timeout=90).queue("orders")


def answer(endpoint, queue, *statuses):
    for status in statuses:
        endpoint.take().respond(status)
    eventually(lambda: queue.counts()["processing"] == 0)


def move_clock(queue, seconds):
    queue.client.now = at(seconds)
    queue.counts()


@pytest.mark.parametrize(("retry_at", "opens"), [(10, False), (100, True)])
def test_failed_retries_open_the_breaker_only_without_a_recent_success(queue, endpoint, retry_at, opens):
    queue.put(push={"url": endpoint.url, "timeout_seconds": 600}, breaker={"min_outcomes": 4})
    for second, statuses in enumerate([[200] * 5, [500] * 4, [200]]):
        move_clock(queue, second)
        queue.batch([{"payload": "x"}] * len(statuses))
        answer(endpoint, queue, *statuses)
    move_clock(queue, retry_at)
    eventually(lambda: queue.counts()["processing"] == 4)
    answer(endpoint, queue, *[500] * 4)
    assert bool(queue.client.get(queue.path).json["breaker"]) == opens


def test_a_slow_message_does_not_reduce_the_concurrency(queue, endpoint):
    queue.put(push={"url": endpoint.url, "timeout_seconds": 3}, max_retries=1)
    queue.enqueue("slow")
    endpoint.take()
    queue.put(push={"url": endpoint.url, "timeout_seconds": 600})
    queue.enqueue("quick")
    answer(endpoint, queue, 200)
    queue.batch([{"payload": "x"}] * 5)
    eventually(lambda: queue.counts()["processing"] == 5)


def test_new_messages_overtake_retries_after_one_has_timed_out(queue, endpoint):
    queue.put(push={"url": endpoint.url, "timeout_seconds": 1}, max_processing=1)
    queue.batch([{"payload": "slow"}] * 3)
    answer(endpoint, queue, 504, 504, 504)
    queue.client.post(queue.path + "/pause", {})
    move_clock(queue, 10)
    queue.enqueue("new")
    queue.client.post(queue.path + "/resume", {})
    assert [endpoint.take().body for _ in range(2)] == [b"slow", b"new"]
