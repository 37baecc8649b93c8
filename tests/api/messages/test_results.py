"""A success stores a result, which lasts as long as its message."""
import json

import pytest

from lib.client import T0, Client, at
from lib.full_disk import Backlog
from lib.observe import eventually
from lib.storage import SMALL, compact_past

RESULT_MAX = 64 * 1024


def result_of(message):
    return {name: message[name] for name in ("result", "result_omitted") if name in message}


def held(queue, uid="a", **fields):
    queue.enqueue(uid=uid, **fields)
    return queue.claim()


@pytest.mark.parametrize("fields", [{}, {"result": ""}, {"result": '{"url": "é\\n"}'}, {"result": "x" * RESULT_MAX},
                                    {"result_omitted": "too_large"}], ids=["none", "empty", "json", "largest", "omitted"])
@pytest.mark.parametrize("has_failed", [False, True])
def test_it_is_read_by_uid_and_by_id(queue, fields, has_failed):
    message = held(queue)
    if has_failed:
        queue.fail(message, retry_after_seconds=0)
        message = queue.claim()
    queue.succeed(message, **fields)
    assert result_of(queue.by_uid("a")) == result_of(queue.read(message)) == fields
    assert result_of(queue.client.get(f"/messages/{message['id']}").json) == fields
    assert result_of(queue.list(status="succeeded")[0]) == {}
    assert queue.attempts(message)[-1]["event"] == "succeeded"


def test_a_larger_one_changes_nothing(queue):
    message = held(queue)
    before = queue.read(message)
    assert "64 KiB" in queue.succeed(message, result="é" * (RESULT_MAX // 2) + "x", expect=413)["detail"]
    assert queue.read(message) == before
    queue.succeed(message, result_omitted="too_large")


def test_a_batch_refuses_only_the_item_with_a_larger_one(queue):
    messages = [held(queue, uid) for uid in "abc"]
    items = [{"id": m["id"], "lease": m["lease"], "action": "succeed", "result": result}
             for m, result in zip(messages, ["first", "x" * (RESULT_MAX + 1), "third"], strict=True)]
    assert [item.get("error", {}).get("status") for item in queue.settle(items)["results"]] == [None, 413, None]
    assert [(m["status"], m.get("result")) for m in map(queue.by_uid, "abc")] == [
        ("succeeded", "first"), ("processing", None), ("succeeded", "third")]


@pytest.mark.parametrize("fields", [{"result": {"url": "x"}}, {"result_omitted": "lost"}, {"result": "x", "result_omitted": "too_large"}])
def test_invalid_members(queue, fields):
    queue.succeed(held(queue), expect=422, **fields)


def test_a_stale_worker_stores_none(queue):
    stale = held(queue)
    queue.release(stale)
    current = queue.claim()
    queue.succeed(stale, result="stale", expect=409)
    queue.succeed(current)
    assert result_of(queue.by_uid("a")) == {}


def test_a_success_that_waits_for_its_predecessor_keeps_its_result(queue):
    queue.put(order="batch", rewind=True, backoff={"kind": "fixed", "base_seconds": 0})
    queue.batch([{"payload": "x", "key": "k", "uid": uid} for uid in "ab"])
    first, second = queue.claim_many(2)
    queue.succeed(second, result="rewound")
    assert (queue.by_uid("b")["outcome"], result_of(queue.by_uid("b"))) == (None, {})
    queue.fail(first)
    first, second = queue.claim_many(2)
    queue.succeed(second, result="second")
    queue.succeed(first, result="first")
    assert [queue.by_uid(uid)["result"] for uid in "ab"] == ["first", "second"]
    assert [line["event"] for line in queue.attempts(second)][-2:] == ["claimed", "succeeded"]


def test_a_full_disk_accepts_the_success_and_reports_the_omission(start):
    server = start(*SMALL, "--data-max-bytes", "2M", "--durability", "none", test_clock=False)
    queue = Client(server).queue("reports")
    messages = [held(queue, str(n)) for n in range(40)]
    Backlog(server).fill()
    for message in messages:
        queue.succeed(message, result="x" * RESULT_MAX)
        found = queue.by_uid(message["headers"]["nixie-uid"], expect=(200, 404))  # a full disk removes succeeded messages early
        if found.get("result_omitted") == "disk_full":
            return
    pytest.fail("every result found room")


def test_it_goes_with_its_message(queue):
    queue.put(retention={"succeeded_seconds": 60})
    queue.succeed(held(queue), result="done")
    assert queue.by_uid("a", now=at(59))["result"] == "done"
    queue.by_uid("a", now=at(61), expect=404)


@pytest.mark.parametrize("mask, shown", [(["result"], {"result_omitted": "masked"}), (["payload", "header.*", "error"], {"result": "secret"})])
def test_only_the_mask_result_hides_it(queue, mask, shown):
    queue.put(mask=mask)
    message = held(queue)
    replies = [queue.succeed(message, result="secret"), queue.attempts(message), queue.list(status="succeeded")]
    assert "secret" not in json.dumps(replies)
    assert result_of(queue.by_uid("a")) == result_of(queue.read(message)) == shown


def test_uids_and_results_survive_a_kill_compaction_and_a_checkpoint(start):
    server = start(*SMALL, "--succeeded-max-percent", "90")
    queue = Client(server, T0).queue("q")
    queue.succeed(held(queue, "large", payload="p" * 60000), result="x" * RESULT_MAX)
    queue.succeed(held(queue, "omitted"), result_omitted="too_large")
    queue.dead(uid="dead")
    queue.batch([{"payload": "p" * 5000, "uid": "shared", "delay_seconds": 3600}] * 20)

    def read_all():
        return [Client(server, T0).queue("q").by_uid(uid) for uid in ("large", "omitted", "dead", "shared")]

    expected = read_all()
    server.restart(kill=True)
    assert read_all() == expected
    compact_past(server, 2)
    assert read_all() == expected
    for _ in range(200):
        Client(server, T0).queue("filler").batch([{"payload": "f" * 5000}] * 4)
    eventually((server.data / "checkpoint").exists)
    server.restart(kill=True)
    assert "and a checkpoint" in server.stderr() and read_all() == expected
