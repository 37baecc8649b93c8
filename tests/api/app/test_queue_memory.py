"""What `memory-max` charges for queues."""
import pathlib
import re

import pytest

from lib.client import Client
from lib.observe import eventually

QUEUES = 500
ALERT = {"kind": "unhealthy", "url": "http://127.0.0.1:1/"}
FLAGS = "--durability", "none", "--alerts-private", "--push-allow", "127.0.0.1"


def unused(queue):
    pass


def success(queue):
    queue.enqueue(idempotency_key="order-1")
    queue.succeed(queue.claim(worker="web-1:1", worker_version="1.0"))


def letter(queue, causes=1):
    queue.batch([{"payload": "x", "key": f"customer-{i}"} for i in range(causes)])
    queue.settle([{"id": m["id"], "action": "fail", "permanent": True, "fingerprint": f"cause-{m['id']}"}
                  for m in queue.claim_many(causes, worker="web-1:1")])


def charged(client):
    return client.get("/server").json["memory_bytes"]


def resident(server):
    return 1024 * int(re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1])


def fill(client, numbers, policy, use):
    for i in numbers:
        queue = client.queue(f"tenant-{i}")
        queue.put(**policy)
        use(queue)


@pytest.mark.parametrize(("policy", "use"), [
    pytest.param({}, unused, id="plain"),
    pytest.param({}, success, id="used"),
    pytest.param({"push": {"url": "http://127.0.0.1:1/"}}, unused, id="webhook"),
    pytest.param({"breaker": {}, "objectives": {"finish_seconds": 60}, "mask": ["payload.card"]}, success, id="breaker"),
    pytest.param({"protect": True, "alerts": [ALERT]}, letter, id="alert"),
    pytest.param({"schedules": [{"name": f"report-{i}", "cron": "0 3 29 2 *", "payload": "x"} for i in range(20)]}, unused, id="schedules"),
    pytest.param({}, lambda queue: letter(queue, 10), id="causes"),
])
def test_the_charge_is_within_a_factor_of_two(start, policy, use):
    server = start(*FLAGS, test_clock=False)
    client = Client(server)
    fill(client, range(QUEUES), policy, use)  # also fills the server's buffers
    charged_before, resident_before = charged(client), resident(server)
    fill(client, range(QUEUES, 2 * QUEUES), policy, use)
    charge, taken = (charged(client) - charged_before) // QUEUES, (resident(server) - resident_before) // QUEUES
    print(f"a queue is charged {charge} bytes, and takes {taken}")
    assert charge < 2 * taken
    # A sanitizer pads allocations, and keeps freed ones.
    is_sanitized = re.search(rb"__[at]san_init", pathlib.Path(f"/proc/{server.process.pid}/exe").read_bytes())
    assert taken < 2 * charge or is_sanitized


def test_a_server_above_its_limit_starts_and_recovers(start):
    server = start(*FLAGS, "--memory-max", "4M", test_clock=False)
    client = Client(server)
    client.queue("jobs").enqueue("stored")
    fill(client, range(QUEUES), {"alerts": [ALERT]}, unused)
    server.restart()
    client = Client(server)
    jobs = client.queue("jobs")
    assert jobs.claim()["payload"] == "stored"
    jobs.enqueue(expect=507)
    [advice] = [finding["fix"] for finding in client.get("/doctor").json["findings"] if finding["code"] == "D40"]
    assert "delete unused queues" in advice and "backlog" not in advice
    for i in range(QUEUES):
        client.queue(f"tenant-{i}").delete()
    jobs.enqueue()


def test_causes_alone_cannot_fill_the_memory(start):
    queue = Client(start(*FLAGS, "--memory-max", "4M", test_clock=False)).queue("jobs")
    for _ in range(3):
        letter(queue, 1000)
    assert queue.info()["groups"] == 3000
    queue.enqueue()


def test_eviction_takes_the_successes_of_all_queues_before_any_discard(start):
    server = start(*FLAGS, test_clock=False)
    client = Client(server)
    undoable = client.queue("undoable")
    letter(undoable)
    [dead] = undoable.letters()
    undoable.discard(dead["id"])
    for i in range(14):
        queue = client.queue(f"tenant-{i}")
        queue.batch([{"payload": "x"}] * 1000)
        queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(1000)])
    client.queue("tenant-3").delete()
    server.flags += ["--memory-max", "4M"]
    client = Client(server.restart())
    eventually(lambda: charged(client) <= 0.7 * (3 << 20))
    client.queue("undoable").undiscard(dead["id"])


@pytest.mark.parametrize("share", [0.96, 1.1])
def test_the_charge_for_queues_evicts_no_discard(start, share):
    server = start(*FLAGS, test_clock=False)
    client = Client(server)
    undoable = client.queue("undoable")
    letter(undoable)
    [dead] = undoable.letters()
    undoable.discard(dead["id"])
    undoable.enqueue()
    undoable.succeed(undoable.claim())
    fill(client, range(3 * QUEUES), {}, unused)
    capacity = charged(client) / share
    server.flags += ["--memory-max", str(round(capacity / 0.75))]
    undoable = Client(server.restart()).queue("undoable")
    eventually(lambda: undoable.counts()["succeeded"] == 0)
    undoable.undiscard(dead["id"])
