"""Successes that end together share a settle request, and keep their own results."""
import json

import pytest
from lib.faulty_proxy import FaultyProxy

WORKER = """
const stop = new AbortController();
let left = Number(process.env.JOBS);
const handle = () => { if (--left === 0) stop.abort(); };
await nixie.work('orders', handle, { concurrency: left, signal: stop.signal, warn: console.log });
"""


def run_worker(node, q, jobs, respond):
    """Returns the warnings, and the number of successes in each request. `respond(exchange, items)` handles those requests."""
    sizes = []

    def intercept(exchange):
        if b'"succeed"' not in exchange.body:
            exchange.relay()
            return
        items = json.loads(exchange.body)["items"]
        sizes.append(len(items))
        respond(exchange, items)

    q.batch([{"payload": "x"}] * jobs)
    with FaultyProxy(int(q.url.rpartition(":")[2])) as proxy:
        proxy.intercept = intercept
        return node(code=WORKER, NIXIE_SERVER=proxy.address, JOBS=str(jobs)).finish(), sizes


def test_successes_share_requests_of_a_limited_size(orders, node):
    q = orders()
    warnings, sizes = run_worker(node, q, 103, lambda exchange, _: exchange.relay())
    assert (warnings, sorted(sizes), q.counts()["succeeded"]) == ([], [3, 100], 103)


@pytest.mark.parametrize("status", [403, 413, 502])
def test_the_items_of_a_failed_batch_are_sent_alone(orders, node, status):
    q = orders()
    warnings, sizes = run_worker(node, q, 3, lambda exchange, items: exchange.reply(status, b"no") if len(items) > 1 else exchange.relay())
    assert (sizes, q.counts()["succeeded"]) == ([3, 1, 1, 1], 3)
    assert bool(warnings) == (status == 502)


def test_a_refused_item_does_not_affect_the_others(orders, node):
    q, refused = orders(), []

    def respond(exchange, items):
        refused.append(items[1]["id"])
        exchange.body = exchange.body.replace(items[1]["lease"].encode(), items[0]["lease"].encode())
        exchange.relay()

    [warning], sizes = run_worker(node, q, 3, respond)
    assert f'message {refused[0]}: "succeed" was not confirmed' in warning
    assert (sizes, q.counts()["succeeded"]) == ([3], 2)
