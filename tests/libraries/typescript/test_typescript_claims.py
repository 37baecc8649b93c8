"""A request that frees all slots also claims for them. contract/test_lost_replies.py covers the loss of its reply."""
import json
import signal
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from lib.faulty_proxy import Exchange, FaultyProxy

WORKER = """
const stop = new AbortController();
const handle = (message) => {
  if (message.text() === 'stop') stop.abort();
  if (message.text() === 'signal') process.kill(process.pid, 'SIGTERM');
  if (message.text() === 'wait') return new Promise((resolve) => stop.signal.addEventListener('abort', resolve));
  if (message.text() === 'exit') process.exit(3);
  if (message.text() === 'fail') throw new nixie.PermanentError('declined');
};
process.on('SIGTERM', () => stop.abort());
const options = { signal: stop.signal, warn: () => {}, logError: console.log };
await nixie.work('orders', handle, { ...options, ...JSON.parse(process.env.OPTIONS) });
"""
BLOCK_ON_SIGUSR2 = """
process.on('SIGUSR2', () => setImmediate(() => {
  process.kill(process.pid, 'SIGTERM');
  console.log('blocked');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
}));
"""


class Run:
    """A worker behind a proxy, which records each request as its route and whether it claims."""

    def __init__(self, node: Any, queue: Any, proxy: FaultyProxy) -> None:
        self.node, self.queue, self.proxy = node, queue, proxy
        self.requests: list[tuple[str, bool]] = []
        self.respond: Callable[[Exchange], None] = Exchange.relay
        proxy.intercept = self.intercept

    def intercept(self, exchange: Exchange) -> None:
        self.requests.append((exchange.path.rpartition("/")[2], "Nixie-Claim" in exchange.headers))
        self.respond(exchange)

    def start(self, *payloads: str, **options: object) -> Any:
        self.queue.batch([{"payload": payload} for payload in payloads])
        return self.node(code=WORKER, NIXIE_SERVER=self.proxy.address, OPTIONS=json.dumps(options))

    def statuses(self) -> list[str]:
        return [message["status"] for message in sorted(self.queue.all(), key=lambda message: message["id"])]


@pytest.fixture
def run(node: Any, orders: Any) -> Iterator[Run]:
    queue = orders()
    with FaultyProxy(queue.server.port) as proxy:
        yield Run(node, queue, proxy)


def test_a_job_takes_one_request_and_a_stopping_worker_claims_nothing(run: Run) -> None:
    run.start("good", "fail", "stop", "good").finish()
    assert [request for request in run.requests if request[1]] == [("claim", True), ("settle", True), ("settle", True)]
    assert run.statuses() == ["succeeded", "dead", "succeeded", "pending"]


@pytest.mark.parametrize("concurrency", [1, 4])
def test_a_signal_during_a_synchronous_handler_prevents_the_claim(run: Run, concurrency: int) -> None:
    run.start("signal", *["good"] * concurrency, concurrency=concurrency).finish()
    assert [request for request in run.requests if request[1]] == [("claim", True)]
    assert run.statuses() == ["succeeded"] * concurrency + ["pending"]


def test_an_outcome_beside_a_running_handler_carries_no_claim(run: Run) -> None:
    run.start("wait", "signal", "good", concurrency=2).finish()
    assert [request for request in run.requests if request[1]] == [("claim", True)]
    assert run.statuses() == ["succeeded", "succeeded", "pending"]


def test_a_signal_that_arrives_with_a_response_prevents_the_claim(run: Run) -> None:
    def respond(exchange: Exchange) -> None:
        if run.requests == [("claim", True), ("settle", False)]:
            worker.process.send_signal(signal.SIGUSR2)
            worker.until(lambda: "blocked" in worker.output.read_text(), lambda: "the worker did not block")
        exchange.relay()

    run.respond = respond
    run.queue.batch([{"payload": payload} for payload in ("wait", "good", "good")])
    worker = run.node(code=BLOCK_ON_SIGUSR2 + WORKER, NIXIE_SERVER=run.proxy.address, OPTIONS='{"concurrency": 2}')
    worker.finish()
    assert [request for request in run.requests if request[1]] == [("claim", True)]
    assert run.statuses() == ["succeeded", "succeeded", "pending"]


def test_a_request_that_must_time_out_early_carries_no_claim(run: Run) -> None:
    run.start("good", "stop", leaseSeconds=30).finish()
    assert run.requests[:3] == [("claim", True), ("settle", False), ("claim", True)]


def test_a_final_failure_is_logged_before_the_next_handler_starts(run: Run) -> None:
    [line, *_] = run.start("fail", "exit").finish(code=3)
    assert "failed for the last time, and is dead" in line


def test_a_refused_claim_ends_the_worker_at_its_next_poll(run: Run) -> None:
    problem = {"type": "about:blank", "title": "forbidden", "status": 403, "detail": "the token was changed"}

    def refuse_later_claims(exchange: Exchange) -> None:
        if len(run.requests) == 1:
            exchange.relay()
        elif exchange.path.endswith("/claim"):
            exchange.reply(403, json.dumps(problem).encode())
        else:
            exchange.body = json.dumps({"items": json.loads(exchange.body)["items"]}).encode()
            exchange.headers.replace_header("Content-Length", str(len(exchange.body)))
            exchange.reply(200, json.dumps(json.loads(exchange.forward()[1]) | {"messages": [], "claim_error": problem}).encode())

    run.respond = refuse_later_claims
    assert "HTTP 403: the token was changed" in "\n".join(run.start("good", "good").finish(code=1))
    assert run.statuses() == ["succeeded", "pending"]
