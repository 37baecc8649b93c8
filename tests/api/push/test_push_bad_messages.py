"""Messages that fail or hang do not stop the delivery to a working endpoint."""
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
    answer(endpoint, queue, 500, 500, 500)
    queue.client.post(queue.path + "/pause", {})
    move_clock(queue, 10)
    queue.enqueue("new")
    queue.client.post(queue.path + "/resume", {})
    assert [endpoint.take().body for _ in range(2)] == [b"slow", b"new"]


def may_deliver(queue):
    view = queue.client.get(queue.path).json
    return (view["breaker"] or {}).get("state") != "open" and view["counts"]["ready"] + view["counts"]["processing"] > 0


def await_outcome(queue, message_id):
    eventually(lambda: queue.client.get(f"{queue.path}/messages/{message_id}").json["status"] != "processing")


def run_rounds(endpoint, queue, count, is_accepted):
    """A round lasts until the breaker opens. Returns the accepted payloads."""
    queue.put(push={"url": endpoint.url, "timeout_seconds": 600}, max_processing=1, breaker={"min_outcomes": 4})
    ids = queue.batch([{"payload": str(n)} for n in range(count)])["ids"]
    accepted = []
    for round_number in range(5):
        move_clock(queue, 31 * round_number)
        while may_deliver(queue):
            call = endpoint.take()
            n = int(call.body)
            if is_accepted(round_number, n):
                accepted.append(n)
            call.respond(200 if n in accepted else 500)
            await_outcome(queue, ids[n])
    return accepted


def test_newer_messages_pass_a_long_run_of_bad_ones(queue, endpoint):
    assert sorted(run_rounds(endpoint, queue, 220, lambda _, n: n >= 200)) == list(range(200, 220))


def test_the_backlog_of_an_outage_stays_in_order(queue, endpoint):
    accepted = run_rounds(endpoint, queue, 30, lambda round_number, _: round_number >= 2)
    assert [n for n in accepted if 10 <= n < 20] == list(range(10, 20))
