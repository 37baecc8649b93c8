"""GET /groups/{key} lists the lines at which a cause's messages failed."""
import json
from typing import Any

from lib.access import administrator, grant
from lib.client import Client, Queue, at


def trace(line: int, function: str = "render") -> str:
    return f"TypeError: null\n    at {function} (/app/bill.js:{line}:9)\n"


def fail(queue: Queue, details: list[str], version: str = "1.0", payload: str = "x", permanent: bool = True, **failure: Any) -> list[int]:
    queue.batch([{"payload": payload}] * len(details))
    ids = [m["id"] for m in queue.claim_many(len(details), worker_version=version)]
    queue.settle([{"id": id, "action": "fail", "permanent": permanent, "error_class": "TypeError", "error": "null", "detail": detail, **failure}
                  for id, detail in zip(ids, details, strict=True)])
    return ids


def cause(client: Client, queue: Queue) -> dict[str, Any]:
    [listed] = queue.groups(retrying="yes")
    assert "lines" not in listed
    return client.group(listed["key"])


def counts(group: dict[str, Any]) -> list[tuple[int, int]]:
    return [(line["line"], line["count"]) for line in group["lines"]]


def test_several_lines_are_listed_while_their_letters_exist(client: Client, queue: Queue) -> None:
    fail(queue, [trace(17)] * 2)
    assert not {"lines", "examined"} & set(cause(client, queue))
    first, second = fail(queue, [trace(17), trace(58)], version="1.1")
    group = cause(client, queue)
    assert group["examined"] == 4 and group["lines"] == [
        {"culprit": "render (bill.js)", "line": 58, "count": 1, "newest_id": second, "versions": ["1.1"]},
        {"culprit": "render (bill.js)", "line": 17, "count": 3, "newest_id": first, "versions": ["1.1", "1.0"]}]
    assert "lines" not in client.change_group(group["key"], owner="ann")
    queue.discard(second)
    assert "lines" not in cause(client, queue)


def test_the_newest_and_the_oldest_letters_are_examined(client: Client, queue: Queue) -> None:
    fail(queue, [trace(1)] * 100 + [trace(2)] * 99)
    assert counts(cause(client, queue)) == [(2, 99), (1, 100)]
    fail(queue, [trace(3)])
    assert counts(cause(client, queue)) == [(3, 1), (2, 99), (1, 100)]
    fail(queue, [trace(3)] * 98)
    group = cause(client, queue)
    assert (group["examined"], counts(group)) == (200, [(3, 99), (2, 1), (1, 100)])


def test_retrying_messages_stand_in_for_letters(client: Client, queue: Queue) -> None:
    fail(queue, [trace(17), trace(58)], permanent=False, retry_after_seconds=3600)
    group = cause(client, queue)
    assert group["count"] == 0 and sorted((x["line"], x["versions"]) for x in group["lines"]) == [(17, ["1.0"]), (58, ["1.0"])]


def test_letters_in_a_dead_letter_queue_count(client: Client, queue: Queue) -> None:
    fail(queue, [trace(17)])
    client.queue(queue.name + ".dlq").put()
    queue.put(dead_target={"queue": queue.name + ".dlq"})
    fail(queue, [trace(58)])
    assert counts(cause(client, queue)) == [(58, 1), (17, 1)]


def test_application_frames_choose_the_line(client: Client, queue: Queue) -> None:
    queue.put(application_frames=["!util.js"])
    fail(queue, [trace(line).replace("\n", "\n    at retry (/app/util.js:3:1)\n", 1) for line in (17, 58)])
    assert counts(cause(client, queue)) == [(58, 1), (17, 1)]


def test_a_fingerprint_may_join_several_functions(client: Client, queue: Queue) -> None:
    fail(queue, ["no trace", trace(17), trace(17, "send")], fingerprint="billing")
    group = cause(client, queue)
    assert group["examined"] == 3 and [line["culprit"] for line in group["lines"]] == ["send (bill.js)", "render (bill.js)"]


def test_a_later_mask_hides_a_value_in_a_frame(client: Client, queue: Queue) -> None:
    fail(queue, [trace(17), trace(58, "hunter2secret")], payload=json.dumps({"password": "hunter2secret"}), fingerprint="billing")
    assert "hunter2secret" in str(cause(client, queue))
    queue.put(mask=["payload.password"])
    assert "hunter2secret" not in str(cause(client, queue))


def test_only_those_who_may_read_the_letters_get_their_lines(start: Any) -> None:
    admin = administrator(start, now=at(0))
    queue = admin.queue("q")
    fail(queue, [trace(1)])
    admin.queue("dlq").put()
    queue.put(dead_target={"queue": "dlq"})
    fail(queue, [trace(17), trace(58)])
    key = cause(admin, queue)["key"]
    assert "lines" not in grant(admin, "monitor").group(key)
    assert len(grant(admin, "read", queues=["q"]).group(key)["lines"]) == 3
    assert counts(grant(admin, "read", queues=["dlq"]).group(key)) == [(58, 1), (17, 1)]
