"""The worker. The output of programs/ledger.mjs is a ledger outside the server. Leases expire only when a test moves the clock."""
import json
import signal

import pytest
from lib.observe import eventually

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


@pytest.fixture
def worker(node):
    return lambda q, **options: node("ledger.mjs", json.dumps({"server": q.url, **options}))


@pytest.fixture
def gate(tmp_path):
    """Jobs with this path run until the file exists."""
    return tmp_path / "gate"


def job(q, gate, **fields):
    return q.enqueue(json.dumps({"gate": str(gate), **fields}))["id"]


def is_drained(q):
    counts = q.counts()
    return counts["pending"] + counts["processing"] == 0


def test_the_guides_worker(orders, node):
    q = orders()
    q.put(max_retries=2, backoff=NO_BACKOFF)
    good, failing, invalid = (q.enqueue(payload) for payload in ('{"order": 1}', '{"order": 100}', '{"ord'))
    w = node("worker.js", NIXIE_SERVER=q.url, NIXIE_WORKER="shop-1")
    w.wait_for(lambda: is_drained(q))
    w.process.terminate()
    assert "handled 1" in w.finish()
    assert (q.read(good)["status"], q.read(invalid)["reason"], q.read(failing)["deliveries"]) == ("succeeded", "permanent", 2)
    death = q.read(failing)["death"]
    group = q.client.group(death["group"])
    assert (group["title"], group["culprit"]) == ("PaymentTimeout: no answer for order 100", "charge (orders.js)")
    assert (death["worker"], death["worker_version"]) == ("shop-1", "1.4.2")


def test_the_example_worker(orders, node):
    q = orders()
    q.put(max_retries=1)
    sent = [q.enqueue(payload) for payload in ('{"to": "Ada", "text": "é"}', '{"to": "A', "{}")]
    w = node("example.mjs", q.url, "orders")
    w.wait_for(lambda: is_drained(q))
    assert [q.read(m).get("reason") for m in sent] == [None, "permanent", "max_retries"]
    assert w.lines("to ") == ["to Ada: é"]


def test_commonjs_recognizes_a_permanent_error_of_the_other_build(orders, node):
    q = orders()
    m = q.enqueue("x")
    node("commonjs.cjs", NIXIE_SERVER=q.url).wait_for(lambda: q.read(m).get("reason") == "permanent")


def test_anything_thrown_becomes_a_cause(orders, worker):
    root = ("RangeError: disk full", "inner (ledger.mjs)")
    expected = {  # the error class, the start of the title, and the culprit if it is checked
        "chain": ("Error", *root), "deep": ("Error", *root), "cycle": ("Error", *root), "huge": ("Error", *root),
        "aggregate": ("AggregateError", *root), "quoting": ("RangeError", *root), "secret": ("RangeError", *root),
        "marked": ("RangeError", *root), "subclass": ("BadOrder", "BadOrder: no such order"),
        "realm": ("RangeError", "RangeError: other realm"), "timeout": ("TimeoutError", "TimeoutError: too slow"),
        "unprintable": ("Error", "Error: a"), "empty": ("Error", "Error"), "string": ("NonError", "NonError: just text"),
        "object": ("NonError", "NonError: "), "undefined": ("NonError", "NonError: undefined"), "proxy": ("NonError", "NonError: "),
    }
    q = orders()
    q.put(max_retries=1)
    sent = {name: q.enqueue(json.dumps({"throws": name})) for name in expected}
    worker(q, concurrency=4).wait_for(lambda: is_drained(q))
    for name, (error_class, title, *culprit) in expected.items():
        m = q.read(sent[name])
        group = q.client.group(m["death"]["group"])
        assert m["error_class"] == error_class and group["title"].startswith(title), (name, m, group)
        assert culprit in ([], [group.get("culprit")]), (name, m, group)
        assert m["reason"] == ("permanent" if name in ("marked", "subclass") else "max_retries"), name
    assert "Suppressed: TypeError: second" in q.read(sent["aggregate"])["detail"]
    assert "authorization" not in q.read(sent["secret"])["detail"]


def test_binary_payloads_arrive_unchanged(orders, worker):
    q = orders()
    q.enqueue(None, payload_base64="AP/+", headers={"echo": True}, key="a")
    q.enqueue("\ufeffé", headers={"echo": True}, key="b")
    q.enqueue("\ufeff{}")
    w = worker(q)
    w.wait_for(lambda: q.counts()["succeeded"] == 3)
    assert w.lines("bytes") == ["bytes 00fffe a", "bytes efbbbfc3a9 b"]


@pytest.mark.parametrize("options", [{"graceSeconds": 0.1, "stopAfterStart": True}, {}], ids=["grace period", "second signal"])
def test_an_unfinished_job_is_released(orders, worker, gate, options):
    q = orders()
    id = job(q, gate)
    w = worker(q, **options)
    if not options:
        w.wait_for(lambda: w.lines("start"))
        eventually(lambda: w.process.send_signal(signal.SIGINT) or w.lines("aborted"))  # wait_for fails if the worker exits
    w.process.wait(60)
    assert w.lines()[:2] == [f"start {id}", f"aborted {id}"]
    eventually(lambda: q.read(id)["status"] == "pending")  # the worker waits only two seconds for the response
    assert q.read(id)["retry_count"] == 0


@pytest.mark.parametrize("middleware, status", [
    ("(message, next) => { next(message); }", "dead"),
    ("async (message, next) => { await next().catch(() => {}); }", "succeeded"),
    ("async (message, next) => { next(); await new Promise(setImmediate); }", "dead"),
    ("async (message, next) => { try { await next(); } catch {} }", "succeeded"),
], ids=["not awaited", "caught", "failed unnoticed", "awaited and caught"])
def test_a_middleware_hides_only_the_errors_that_it_catches(node, orders, middleware, status):
    q = orders()
    message = q.enqueue(max_retries=1)
    node(code=f"await nixie.work('orders', () => {{ throw new Error('no'); }}, {{ middleware: {middleware} }});", NIXIE_SERVER=q.url)
    eventually(lambda: is_drained(q))
    assert q.read(message)["status"] == status


def test_a_returned_generator_is_no_success(node, orders):
    q = orders()
    message = q.enqueue()
    node(code="await nixie.work('orders', () => (async function* () {})());", NIXIE_SERVER=q.url)
    eventually(lambda: is_drained(q))
    assert q.read(message)["reason"] == "permanent"
