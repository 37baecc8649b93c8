"""The worker. The output of programs/ledger.mjs is a ledger outside the server. Leases expire only when a test moves the clock."""
import collections
import json
import signal

import pytest

from lib.client import T0, at, seconds
from lib.http_proxy import reserved_port
from lib.observe import eventually

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


@pytest.fixture
def worker(node):
    return lambda q, **options: node("ledger.mjs", json.dumps({"server": q.url, **options}))


@pytest.fixture
def gate(tmp_path):
    """Jobs with this path run until the file exists."""
    return tmp_path / "gate"


@pytest.fixture
def standby():
    """An address that refuses connections until a server listens on it."""
    with reserved_port() as port:
        yield f"127.0.0.1:{port}"


def job(q, gate, **fields):
    return q.enqueue(json.dumps({"gate": str(gate), **fields}))["id"]


def frozen(orders, **policy):
    q = orders(test_clock=True)
    q.put(now=T0, **policy)
    return q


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


def test_a_job_that_outlasts_the_queues_lease_runs_once(orders, worker, gate):
    q = frozen(orders, lease_seconds=2)
    id = job(q, gate)
    w = worker(q, concurrency=2)
    w.wait_for(lambda: w.lines("start"))
    for now in (1, 2, 3):
        w.wait_for(lambda now=now: seconds(q.read(id, now=at(now))["lease_expires_at"]) == now + 2)
    gate.touch()
    w.wait_for(lambda: is_drained(q))
    assert (q.read(id)["status"], q.read(id)["deliveries"], w.lines("start")) == ("succeeded", 1, [f"start {id}"])


def test_a_lost_lease_aborts_the_signal(orders, worker, gate):
    q = frozen(orders, max_retries=1)
    id = job(q, gate, cancellable=True)
    w = worker(q, leaseSeconds=3600)
    w.wait_for(lambda: w.lines("start"))
    assert q.read(id, now=at(3601))["reason"] == "lease_expired"
    w.process.terminate()  # causes an extension at once
    assert f"aborted {id}" in w.finish() and not w.lines("done")


def test_an_unreachable_server_aborts_the_signal_and_does_not_block_the_shutdown(orders, worker, gate):
    q = frozen(orders, lease_seconds=1)
    id = job(q, gate, cancellable=True)
    w = worker(q, retrySeconds=0.1)
    w.wait_for(lambda: w.lines("start"))
    q.server.kill()
    w.wait_for(lambda: w.lines(f"aborted {id}"))
    w.process.terminate()
    assert "stopped" in w.finish()


def test_outcomes_survive_a_kill_and_move_to_the_second_address(orders, worker, gate, standby):
    q = orders()
    ids = [job(q, gate) for _ in range(10)]
    w = worker(q, concurrency=3, server=[q.url, standby])
    w.wait_for(lambda: len(w.lines("start")) == 3)
    assert q.counts()["processing"] == 3
    q.client.close()
    q.server.kill()
    gate.touch()
    w.wait_for(lambda: len(w.lines("done")) == 3 and w.lines("nixie: "))
    q.server.http = standby
    q.server.start()
    w.wait_for(lambda: is_drained(q))
    assert sorted(w.lines("start")) == sorted(f"start {id}" for id in ids)
    assert [(m["status"], m["deliveries"]) for m in q.all()] == [("succeeded", 1)] * 10


def test_a_kill_under_load_loses_and_duplicates_no_message(orders, worker, node, gate):
    q = orders()
    q.put(lease_seconds=2, max_retries=250, backoff=NO_BACKOFF)
    w = worker(q, concurrency=8)
    producer = node(NIXIE_SERVER=q.url, GATE=gate, code="""
        import { existsSync } from 'node:fs';
        const client = new nixie.Client({ retrySeconds: 1000 });
        const produce = async () => { while (!existsSync(process.env.GATE)) console.log(await client.enqueue('orders', {})); };
        await Promise.all([produce(), produce()]);
    """)
    w.wait_for(lambda: len(w.lines("done")) > 30)
    q.client.close()
    q.server.restart(kill=True)
    gate.touch()
    sent = sorted(map(int, producer.finish()))
    w.wait_for(lambda: is_drained(q))
    runs = collections.Counter(int(line.split()[1]) for line in w.lines("done"))
    assert sorted(runs) == sent and q.info()["conservation"]["accepted"] == len(sent)
    assert all(m["status"] == "succeeded" and runs[m["id"]] <= m["deliveries"] for m in q.all())


def announce_shutdown(q, w, id):
    """Sends SIGTERM, and waits for the extension that it causes."""
    w.wait_for(lambda: w.lines("start"))
    q.read(id, now=at(1))
    w.process.terminate()
    w.wait_for(lambda: q.read(id)["lease_expires_at"] == at(3601))


def test_sigterm_finishes_the_running_job_and_starts_no_other(orders, worker, gate):
    q = frozen(orders, lease_seconds=3600)
    id = job(q, gate)
    w = worker(q, concurrency=2)
    announce_shutdown(q, w, id)
    late = job(q, gate)
    gate.touch()
    assert w.finish() == [f"start {id}", f"done {id}", "stopped"]
    assert [(m["id"], m["status"], m["retry_count"]) for m in q.all()] == [(id, "succeeded", 0), (late, "pending", 0)]


def test_a_kill_during_the_shutdown_is_no_failure(orders, worker, gate):
    q = frozen(orders, lease_seconds=3600)
    id = job(q, gate)
    w = worker(q)
    announce_shutdown(q, w, id)
    w.process.kill()
    m = q.read(id, now=at(4000))
    assert (m["status"], m["retry_count"]) == ("pending", 0)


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
