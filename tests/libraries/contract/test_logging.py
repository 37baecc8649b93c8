"""A final failure is logged as an error, with its exception."""
import re

import pytest

from lib.faulty_proxy import FaultyProxy

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


def errors_of(worker):
    """Returns the text from each error to the next."""
    return re.split("ERROR|SEVERE", worker.output.read_text())[1:]


def only_error_of(worker):
    worker.wait_for(lambda: errors_of(worker))  # java.util.logging ends at SIGTERM
    worker.stop()
    [error] = errors_of(worker)
    return error


@pytest.mark.parametrize("payload, policy, expected", [
    ("fail", {"max_retries": 3}, "card declined.*charge|charge.*card declined"),
    ("permanent", {}, "card declined"),
    ("fail", {"max_retries": 9, "max_deliveries": 2}, "card declined"),
    ("watch", {"max_retries": 1, "max_attempt_seconds": 1}, "exceeded the time limit"),
], ids=["last attempt", "permanent", "delivery limit", "time limit"])
def test_a_death_is_one_error(work, queue, payload, policy, expected):
    queue.put(backoff=NO_BACKOFF, **policy)
    queue.enqueue(payload)
    worker = work()
    worker.wait_for(lambda: queue.counts()["dead"])
    error = only_error_of(worker)
    assert re.search(expected, error, re.DOTALL)


def test_an_excused_last_attempt_is_no_error(work, queue):
    queue.put(max_retries=1, max_deliveries=5, rules=[{"action": "release", "delay_seconds": 60}])
    message = queue.enqueue("fail")
    worker = work()
    worker.wait_for(lambda: worker.events() and queue.read(message)["status"] == "pending")
    worker.stop()
    assert errors_of(worker) == [] and "card declined" in worker.output.read_text()


def test_a_death_whose_reply_is_lost_is_an_error(work, connect, server, queue):
    def intercept(exchange):
        reply = exchange.forward()
        exchange.reply(*(faults.pop() if faults and exchange.path.endswith("/settle") else reply))

    queue.enqueue("permanent")
    with FaultyProxy(server.port) as proxy:
        proxy.intercept, faults = intercept, [(502, b"")]
        worker = work(connect(proxy.address))
        worker.wait_for(lambda: queue.counts()["dead"])
        error = only_error_of(worker)
    assert "card declined" in error
