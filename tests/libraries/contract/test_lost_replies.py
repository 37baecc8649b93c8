"""The reply to a claim is lost. The server's clock stands still, so no lease expires, and a second delivery would exceed the limit."""
import threading
import time

import pytest

from lib.client import at
from lib.faulty_proxy import FaultyProxy

each_route = pytest.mark.parametrize("route", ["claim", "settle"])
FAULTS = {
    "closed": lambda _exchange, _reply: None,
    "truncated": lambda exchange, reply: exchange.reply(*reply, missing_bytes=10),
    "502": lambda exchange, _reply: exchange.reply(502, b""),
}


@pytest.fixture
def queue(orders):
    queue = orders(test_clock=True)
    queue.client.now = at(0)
    queue.put(max_retries=1, max_deliveries=1)
    return queue


class LossyProxy(FaultyProxy):
    def __init__(self, upstream):
        super().__init__(upstream)
        self.intercept, self.faults, self.lost = self.relay_or_lose, {}, threading.Event()
        self.may_reclaim = lambda: True

    def lose_reply(self, route, fault):
        """Applies the fault to the route's next reply with messages."""
        self.lost.clear()
        self.faults[f"/queues/orders/{route}"] = fault

    def relay_or_lose(self, exchange):
        if "Nixie-Reclaim" in exchange.headers and not self.may_reclaim():
            return exchange.reply(503, b"")
        reply = exchange.forward()
        if b'"lease"' in reply[1] and (fault := self.faults.pop(exchange.path, None)):
            self.lost.set()
            return fault(exchange, reply)
        return exchange.reply(*reply)


@pytest.fixture
def proxy(queue):
    with LossyProxy(queue.server.port) as proxy:
        yield proxy


def assert_each_job_ran_once(worker, queue):
    worker.wait_for(lambda: all(m["status"] == "succeeded" for m in queue.all()))
    assert sorted((event["id"], event["attempt"]) for event in worker.events()) == [(m["id"], 1) for m in queue.all()]


@each_route
def test_the_jobs_run_and_the_concurrency_stays(work, connect, queue, proxy, route):
    worker = work(connect(proxy.address, timeout=60), concurrency=3)
    for fault in FAULTS.values():
        proxy.lose_reply(route, fault)
        while not proxy.lost.is_set():  # the other route can take a whole batch
            queue.batch([{"payload": "good"}] * 6)
            assert_each_job_ran_once(worker, queue)
    finished = len(worker.events())
    queue.batch([{"payload": "gate never"}] * 10)
    worker.wait_for(lambda: len(worker.events()) >= finished + 3)
    assert queue.counts()["processing"] == 3


@each_route
@pytest.mark.parametrize("has_head", [False, True], ids=["no reply", "half a reply"])
def test_a_black_hole(work, connect, queue, proxy, route, has_head):
    def swallow(exchange, reply):
        proxy.forget_connections()
        if has_head:
            exchange.reply(*reply, missing_bytes=10)
        exchange.hang()

    proxy.lose_reply(route, swallow)
    queue.batch([{"payload": "good"}] * 20)
    assert_each_job_ran_once(work(connect(proxy.address, timeout=2), concurrency=3), queue)
    assert proxy.generation == 1


@each_route
def test_across_a_kill_of_the_server(work, connect, queue, proxy, route):
    def relay_with_time(exchange):
        """A restarted test clock stands in 1970. A lease granted then would expire at the test's next request."""
        exchange.headers["X-Now"] = at(0)
        proxy.relay_or_lose(exchange)

    proxy.intercept = relay_with_time
    restarted = threading.Event()
    proxy.lose_reply(route, FAULTS["502"])
    proxy.may_reclaim = restarted.is_set
    queue.batch([{"payload": "good"}] * 10)
    worker = work(connect(proxy.address, timeout=60), concurrency=3)
    worker.wait_for(proxy.lost.is_set)
    queue.client.close()
    queue.server.restart(kill=True)
    restarted.set()
    assert_each_job_ran_once(worker, queue)


@pytest.mark.parametrize("language, route", [
    ("typescript", "claim"),  # its outcomes carry no claim beside a running job
    *((name, route) for name in ("python", "django", "go", "java") for route in ("claim", "settle"))])
def test_a_stopping_worker_releases_the_messages(work, connect, queue, proxy, route):
    """The extension of a running job shows that the shutdown has begun, and that a pending reclaim does not hold it up."""
    def is_stopping():
        return signalled.is_set() and announced.wait(120)

    signalled, announced = threading.Event(), threading.Event()
    queue.put(max_deliveries=2)
    running = queue.enqueue("gate gate")
    worker = work(connect(proxy.address), concurrency=2, lease=3600)
    worker.wait_for(worker.events)
    proxy.lose_reply(route, FAULTS["502"])
    proxy.may_reclaim = is_stopping
    queue.batch([{"payload": "good"}] * 2)
    worker.wait_for(proxy.lost.is_set)
    queue.client.now = at(1)
    queue.counts()
    signalled.set()
    worker.process.terminate()
    worker.wait_for(lambda: queue.read(running)["lease_expires_at"] == at(3601))
    announced.set()
    worker.open_gate()
    assert worker.answer() == {"result": None}
    assert [(m["status"], m["retry_count"]) for m in queue.all() if m.get("deliveries") and m["status"] != "succeeded"] == [("pending", 0)]


def test_an_idle_worker_stops_while_the_server_is_down(work, connect, queue):
    queue.enqueue("good")
    worker = work(connect(queue.url, retry=600))
    assert_each_job_ran_once(worker, queue)
    worker.wait_for(lambda: queue.client.get("/workers").json["workers"][0]["state"] == "waiting")
    queue.server.kill()
    worker.wait_for(lambda: "retrying" in worker.output.read_text())
    worker.stop()


def test_a_reply_that_takes_longer_than_the_timeout_arrives(work, connect, queue, proxy):
    def trickle(exchange):
        status, body = exchange.forward()
        if b'"lease"' not in body:
            return exchange.reply(status, body)
        if "Nixie-Reclaim" not in exchange.headers:
            return exchange.reply(502, b"")
        exchange.reply(status, body + b" " * 15, missing_bytes=15)
        for _ in range(15):
            time.sleep(0.2)
            exchange.wfile.write(b" ")

    proxy.intercept = trickle
    queue.enqueue("good")
    assert_each_job_ran_once(work(connect(proxy.address, timeout=2)), queue)
