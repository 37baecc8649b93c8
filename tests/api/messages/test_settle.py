"""POST /queues/{queue}/settle: many at once, and the next claim in the same call."""
import json
import socket
import struct
import time

import pytest

from lib.client import at, strict_json
from lib.observe import eventually
from lib.raw import Raw, request


def test_every_action(queue):
    queue.batch([{"payload": str(i), "max_retries": 1 if i == 2 else 5} for i in range(6)])
    a, b, c, d, e, f = queue.claim_many(6)
    items = [{"id": a["id"], "lease": a["lease"], "action": "succeed"},
             {"id": b["id"], "lease": b["lease"], "action": "fail", "error": "boom", "error_class": "Timeout", "detail": "D"},
             {"id": c["id"], "lease": c["lease"], "action": "fail", "error": "last"},
             {"id": d["id"], "lease": d["lease"], "action": "release", "delay_seconds": 7},
             {"id": e["id"], "lease": e["lease"], "action": "extend", "lease_seconds": 1000},
             {"id": f["id"], "lease": f["lease"], "action": "fail", "permanent": True}]
    reply = queue.settle(items, now=at(1))
    assert reply == {"results": [{"id": a["id"], "status": "succeeded"}, {"id": b["id"], "status": "pending"},
                                 {"id": c["id"], "status": "dead"}, {"id": d["id"], "status": "pending"},
                                 {"id": e["id"], "status": "processing"}, {"id": f["id"], "status": "dead"}]}
    seen = queue.read(b, now=at(1))
    assert (seen["last_error"], seen["error_class"], seen["detail"], seen["retry_after"]) == ("boom", "Timeout", "D", at(3))
    assert queue.read(c)["reason"] == "max_retries" and queue.read(f)["reason"] == "permanent"
    assert queue.read(d, now=at(1))["available_at"] == at(8)
    assert queue.read(e, now=at(1000))["status"] == "processing"


def test_a_failure_that_does_not_count_says_so(queue):
    queue.put(max_retries=3, rules=[{"error": "Busy", "action": "release", "delay_seconds": 30}])
    queue.batch([{"payload": "x"}] * 2)
    a, b = queue.claim_many(2)
    items = [{"id": a["id"], "lease": a["lease"], "action": "fail", "error_class": "Busy"},
             {"id": b["id"], "lease": b["lease"], "action": "fail", "error_class": "Other"}]
    assert queue.settle(items)["results"] == [{"id": a["id"], "status": "pending", "counted": False},
                                              {"id": b["id"], "status": "pending"}]


def test_one_error_does_not_stop_the_others(client, queue):
    queue.batch([{"payload": str(i)} for i in range(3)])
    a, b, c = queue.claim_many(3)
    queue.succeed(b)
    other = client.queue(queue.name + "-other").enqueue("x")
    items = [{"id": a["id"], "lease": "stale", "action": "succeed"}, {"id": b["id"], "lease": b["lease"], "action": "succeed"},
             {"id": 999999999, "action": "fail"}, {"id": other["id"], "action": "succeed"},
             {"id": c["id"], "lease": c["lease"], "action": "succeed"}]
    results = queue.settle(items)["results"]
    assert [r["id"] for r in results] == [i["id"] for i in items]
    assert [r.get("error", {}).get("status") for r in results] == [409, 409, 404, 404, None]
    for r in results[:4]:
        assert set(r) == {"id", "error"} and {"status", "title", "detail"} <= set(r["error"]), r
    assert results[4] == {"id": c["id"], "status": "succeeded"}
    assert queue.read(a)["status"] == "processing"


def test_items_are_settled_in_order(queue):
    queue.enqueue("x")
    m = queue.claim()
    twice = [{"id": m["id"], "lease": m["lease"], "action": "succeed"}, {"id": m["id"], "lease": m["lease"], "action": "fail"}]
    first, second = queue.settle(twice)["results"]
    assert first["status"] == "succeeded" and second["error"]["status"] == 409


def test_without_a_lease_it_acts_on_the_holder(queue):
    queue.enqueue("x")
    m = queue.claim()
    assert queue.settle([{"id": m["id"], "action": "succeed"}])["results"] == [{"id": m["id"], "status": "succeeded"}]


def test_one_round_trip_a_cycle(queue):
    queue.batch([{"payload": str(i)} for i in range(5)])
    messages, seen = queue.claim_many(2), []
    while messages:
        seen += [m["payload"] for m in messages]
        reply = queue.settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in messages], claim={"count": 2})
        assert all(r["status"] == "succeeded" for r in reply["results"])
        messages = reply["messages"]
    assert seen == ["0", "1", "2", "3", "4"]
    assert queue.counts()["succeeded"] == 5


def test_claim_takes_the_fields_of_a_claim(queue):
    queue.batch([{"payload": str(i)} for i in range(3)])
    (m,) = queue.settle([], claim={})["messages"]
    assert m["payload"] == "0" and m["lease_expires_at"] == at(300)
    (m,) = queue.settle([], claim={"lease_seconds": 5, "worker": "w", "worker_version": "1"})["messages"]
    assert m["payload"] == "1" and m["lease_expires_at"] == at(5)
    assert queue.attempts(m)[0]["worker"] == "w"
    assert "messages" not in queue.settle([])
    assert queue.settle([], claim={"count": 10})["messages"][0]["payload"] == "2"
    assert queue.settle([], claim={"count": 10})["messages"] == []


def test_the_claim_comes_after_the_items(queue):
    queue.enqueue("x")
    m = queue.claim()
    reply = queue.settle([{"id": m["id"], "lease": m["lease"], "action": "release"}], claim={})
    assert [x["id"] for x in reply["messages"]] == [m["id"]] and reply["messages"][0]["deliveries"] == 2


def test_settle_can_wait(live_queue):
    live_queue.enqueue("x")
    m = live_queue.claim()
    began = time.monotonic()
    reply = live_queue.settle([{"id": m["id"], "lease": m["lease"], "action": "fail", "retry_after_seconds": 1}],
                              claim={"wait_seconds": 20})
    assert [x["id"] for x in reply["messages"]] == [m["id"]]
    assert time.monotonic() - began < 4
    reply = live_queue.settle([{"id": m["id"], "action": "succeed"}], claim={"wait_seconds": 1})
    assert reply["messages"] == [] and reply["results"][0]["status"] == "succeeded"


def send(raw, queue, items, **claim):
    """Settles and claims; returns when the items are settled and the claim waits."""
    raw.send(request("POST", queue.path + "/settle", json.dumps({"items": items, "claim": {"wait_seconds": 20, **claim}}).encode()))
    wait_for_consumers(queue, 1)


def wait_for_consumers(queue, n):
    deadline = time.monotonic() + 15
    while queue.info()["consumers"] != n:
        assert time.monotonic() < deadline


def test_results_count_before_there_is_a_next_message(live, live_queue):
    """The client leaves while its claim waits: what it reported stands, and nothing is claimed for nobody."""
    done, failed = live_queue.enqueue("done"), live_queue.enqueue("failed")
    leases = [live_queue.claim()["lease"] for _ in range(2)]
    with Raw(live) as raw:
        send(raw, live_queue, [{"id": done["id"], "lease": leases[0], "action": "succeed"},
                               {"id": failed["id"], "lease": leases[1], "action": "fail", "error": "boom", "permanent": True}])
        assert [live_queue.read(m)["status"] for m in (done, failed)] == ["succeeded", "dead"]
    wait_for_consumers(live_queue, 0)
    assert "deliveries" not in live_queue.read(live_queue.enqueue("next"))


def test_a_lost_lease_does_not_cost_the_next_message(live, live_queue):
    lost = live_queue.enqueue("lost")
    old = live_queue.claim()["lease"]
    live_queue.settle([{"id": lost["id"], "action": "release"}])
    assert live_queue.claim()["id"] == lost["id"]  # somebody else has it now
    with Raw(live) as raw:
        send(raw, live_queue, [{"id": lost["id"], "lease": old, "action": "succeed"}])
        following = live_queue.enqueue("next")
        reply = strict_json(raw.reply().body)
    assert reply["results"][0]["error"]["status"] == 409
    assert [m["id"] for m in reply["messages"]] == [following["id"]]
    assert live_queue.read(lost)["status"] == "processing"


def test_ill_formed_requests_change_nothing(queue):
    queue.enqueue("x")
    m = queue.claim()
    good = {"id": m["id"], "lease": m["lease"], "action": "succeed"}
    cases = [({"items": [good, {"id": m["id"], "action": "explode"}]}, "[1].action"),
             ({"items": [good, {"id": m["id"]}]}, "[1].action"), ({"items": [good, {"action": "succeed"}]}, "[1].id"),
             ({"items": [good, {"id": "7", "action": "succeed"}]}, "[1].id"),
             ({"items": [good, {"id": m["id"], "action": "succeed", "nope": 1}]}, "[1].nope"),
             ({"items": [good, {"id": m["id"], "action": "fail", "permanent": "yes"}]}, "[1].permanent"),
             ({"items": [good, {"id": m["id"], "action": "extend", "lease_seconds": 0}]}, "[1].lease_seconds"),
             ({"items": [good, {"id": m["id"], "action": "release", "delay_seconds": -1}]}, "[1].delay_seconds"),
             ({"items": [good, {"id": m["id"], "action": "fail", "lease": 7}]}, "[1].lease"),
             ({"items": [good, 7]}, "[1]"), ({"items": 7}, "items"), ({"items": {}}, "items"), ({"items": [good] * 1001}, "items"),
             ({"items": [good], "claim": {"count": 0}}, "count"), ({"items": [good], "claim": {"count": 1001}}, "count"),
             ({"items": [good], "claim": {"wait_seconds": 21}}, "wait_seconds"), ({"items": [good], "claim": 7}, "claim"),
             ({"items": [good], "claim": {"nope": 1}}, "nope"), ({"items": [good], "nope": 1}, "nope")]
    for body, field in cases:
        reply = queue.client.post(queue.path + "/settle", body)
        assert reply.status == 422, (body, reply)
        assert reply.error()[0].endswith(field), (body, reply)
    assert queue.client.post(queue.path + "/settle", data=b'{"items": [').status == 400
    for body in ([], 7, "x"):
        assert queue.client.post(queue.path + "/settle", body).status == 422
    assert queue.read(m)["status"] == "processing"


def test_a_thousand_items(queue):
    ids = queue.batch([{"payload": str(i)} for i in range(1000)])["ids"]
    messages = queue.claim_many(1000)
    items = [{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in messages]
    reply = queue.settle(items, claim={})
    assert [r["id"] for r in reply["results"]] == ids and all(r["status"] == "succeeded" for r in reply["results"])
    assert reply["messages"] == []
    assert queue.counts() == {"pending": 0, "ready": 0, "processing": 0, "parked": 0, "dead": 0, "succeeded": 1000, "discarded": 0, "held": 0}


@pytest.mark.parametrize("policy,is_divided", [({}, True), ({"order": "batch", "rewind": True}, False)])
def test_others_are_served_within_a_large_request_unless_the_queue_rewinds(live, live_queue, policy, is_divided):
    """Only then can a waiting claim take the first item's message before the request's own claim does."""
    live_queue.put(**policy)
    live_queue.batch([{"payload": str(i)} for i in range(500)])
    first, *failing, last = live_queue.claim_many(500)
    trace = "java.lang.IllegalStateException: no rate\n" + "".join(f"\tat shop.Step{i}.run(Step{i}.java:{i})\n" for i in range(100))
    items = [{"id": first["id"], "action": "release"},
             *({"id": m["id"], "action": "fail", "permanent": True, "detail": trace} for m in failing),
             {"id": last["id"], "action": "release"}]
    with Raw(live) as waiter:
        send(waiter, live_queue, [], count=10)
        reply = live_queue.settle(items, claim={"count": 10})
    assert reply["results"] == [{"id": item["id"], "status": "dead" if "detail" in item else "pending"} for item in items]
    assert [m["id"] for m in reply["messages"]] == ([last["id"]] if is_divided else [first["id"], last["id"]])


def test_a_large_request_that_has_begun_outlasts_its_client(live, live_queue):
    live_queue.batch([{"payload": str(i)} for i in range(500)])
    items = [{"id": m["id"], "action": "fail", "permanent": True, "detail": "at Step.run\n" * 300} for m in live_queue.claim_many(500)]
    with Raw(live) as raw:
        raw.send(request("POST", live_queue.path + "/settle", json.dumps({"items": items}).encode()))
        deadline = time.monotonic() + 60
        while live_queue.counts()["dead"] == 0:  # without a pause, to reset it between two slices
            assert time.monotonic() < deadline
        raw.s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    eventually(lambda: live_queue.counts()["dead"] == 500)
