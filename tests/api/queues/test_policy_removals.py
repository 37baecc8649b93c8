"""A policy change counts the stored messages that it removes, and letters can be restored for a day."""
from typing import Any

import pytest

from lib.client import T0, Client, at
from lib.guards import World, fill, ids
from lib.observe import eventually
from lib.storage import SMALL

DAY = 86400
MISTAKE = {"retention": {"dead_seconds": 14}}
CORRECTION = {"retention": {"dead_seconds": 14 * DAY}}


def finish(queue, count: int, action: str = "fail") -> list[int]:
    fill(queue, count)
    finished = []
    while claimed := queue.claim_many(100):
        queue.settle([{"id": m["id"], "lease": m["lease"], "action": action} | ({"permanent": True} if action == "fail" else {})
                      for m in claimed])
        finished += ids(claimed)
    return finished


def summary(reply) -> list[tuple[str, int, int, bool]]:
    assert reply.status == 200, reply
    return [(r["kind"], r["at_once"], r["within_day"], r["restorable"]) for r in reply.json.get("removals", [])]


def preview(queue, patch: dict[str, Any]) -> list[tuple[str, int, int, bool]]:
    return summary(queue.client.patch(queue.path + "?dry_run=true&removals=true", patch))


def change(queue, patch: dict[str, Any]) -> None:
    assert queue.client.patch(queue.path, patch).status == 200


def restore(queue) -> int:
    return queue.client.post(queue.path + "/undiscard", {}).json["undiscarded"]


def last_result(world, action: str) -> str:
    return world.client.get(f"/audit?action={action}&order=newest&limit=1").json["entries"][0]["result"]


def pattern(queue, definition: dict[str, Any]) -> dict[str, Any]:
    return {"pattern": f"^{queue.name}$", "definition": definition}


def preview_pattern(queue, definition: dict[str, Any]) -> list[tuple[str, int, int, bool]]:
    return summary(queue.client.post("/definitions?dry_run=true", {"policies": [{"name": queue.name, **pattern(queue, definition)}]}))


@pytest.fixture
def declared(world):
    return world.queue(protocols={"amqp": {"arguments": {}}})


@pytest.mark.parametrize("retention_of", ["queue", "dlq", "owner"])
def test_letters_outlive_a_mistyped_retention_and_a_crash(world, retention_of):
    dlq = world.queue(max_retries=3)
    orders = dlq if retention_of == "queue" else world.queue(dead_target={"queue": dlq.name})
    changed, mistake = (orders, MISTAKE | {"expire_moved": True}) if retention_of == "owner" else (dlq, MISTAKE)
    by_hand, *letters = finish(orders, 4)
    orders.discard(by_hand)
    world.wait(600)
    letters += finish(orders, 2)
    assert preview(changed, CORRECTION) == [] and preview(changed, mistake) == [("dead", 3, 2, True)]
    change(changed, mistake)
    assert last_result(world, "queue_changed").endswith("; removes 5 stored messages within a day")
    world.restart()
    world.wait(60)
    assert orders.letters() == [] and dlq.info()["expired_total"] == 5
    world.wait(DAY - 100)
    change(changed, CORRECTION)
    assert restore(world.queue(max_retries=3)) == 0 and restore(orders) == 5
    assert sorted(ids(orders.letters())) == letters


def test_letters_that_are_restored_under_the_mistake_stay_restorable(world):
    orders = world.queue(max_retries=3)
    finish(orders, 1200)
    change(orders, MISTAKE)
    for _ in range(3):
        world.wait(20)
        assert orders.counts()["discarded"] == 1200
        world.wait(DAY - 1)
        assert restore(orders) == 1200


def test_a_snooze_keeps_the_protection(start):
    server = start("--alerts-private")
    world = World(server)
    orders = world.queue(alerts=[{"kind": "breaker_opened", "url": f"http://127.0.0.1:{server.port}/never-called"}])
    finish(orders, 1)
    change(orders, MISTAKE)
    assert world.client.post(orders.path + "/alerts/snooze", {"seconds": 600}).status == 200
    world.restart()
    world.wait(20)
    assert restore(orders) == 1


def test_later_letters_expire_for_good_and_the_undo_ends_after_a_day(world):
    orders = world.queue(max_retries=3)
    [stored] = finish(orders, 1)
    change(orders, MISTAKE)
    [later] = finish(orders, 1)
    world.wait(14)
    orders.read(later, expect=404)
    assert orders.read(stored)["status"] == "discarded"
    world.wait(DAY)
    orders.read(stored, expect=404)


def test_a_letter_with_more_than_a_day_left_expires_for_good(world):
    orders = world.queue(max_retries=3)
    [letter] = finish(orders, 1)
    change(orders, CORRECTION)
    world.wait(14 * DAY)
    orders.read(letter, expect=404)


@pytest.mark.parametrize(("retention", "at_once", "later"), [({"succeeded_max": 1}, 4, 0), ({"succeeded_seconds": 14}, 3, 2),
                                                             ({"succeeded_max": 1, "succeeded_seconds": 14}, 4, 1)])
def test_succeeded_messages_are_counted(world, retention, at_once, later):
    orders = world.queue(max_retries=3)
    finish(orders, 3, "succeed")
    world.wait(600)
    finish(orders, 2, "succeed")
    assert preview(orders, {"owner": "ann"}) == []
    assert preview(orders, {"retention": retention}) == [("succeeded", at_once, later, False)]
    change(orders, {"retention": retention})
    assert orders.counts()["succeeded"] == 5 - at_once


@pytest.mark.parametrize("holds_letters", [False, True])
@pytest.mark.parametrize("limit", [{"max-length": 2}, {"max-length-bytes": 25}])
def test_the_surplus_over_a_new_length_limit_is_restorable(world, declared, limit, holds_letters):
    orders = world.queue(dead_target={"queue": declared.name}) if holds_letters else declared
    messages = [orders.enqueue("x" * 10)["id"] for _ in range(7)]
    if holds_letters:
        finish(orders, 0)
    assert preview_pattern(declared, limit) == [("overflow", 5, 0, True)]
    world.client.put(f"/policies/{declared.name}", pattern(declared, limit))
    assert last_result(world, "policy_changed") == f"{declared.name}; removes 5 stored messages"
    world.restart()
    declared.enqueue("x" * 10)
    declared.read(messages[5], expect=404)  # a routine drop
    world.client.delete(f"/policies/{declared.name}")
    assert restore(orders) == 5 and sorted(ids(orders.letters()))[:5] == messages[:5]


def test_stored_messages_that_a_new_limit_drops_later_are_restorable(world, declared):
    stored = fill(declared, 8)
    held = declared.claim_many(5)
    world.client.put(f"/policies/{declared.name}", pattern(declared, {"max-length": 2}))
    for message in held:
        declared.release(message)
    for _ in range(5):
        declared.enqueue()
    world.client.delete(f"/policies/{declared.name}")
    assert restore(declared) == 8 and sorted(ids(declared.letters())) == stored


def test_letters_that_are_restored_into_a_full_dlq_stay_restorable(world, declared):
    orders = world.queue(dead_target={"queue": declared.name})
    finish(orders, 7)
    world.client.put(f"/policies/{declared.name}", pattern(declared, {"max-length": 2}))
    assert [restore(orders), restore(orders)] == [5, 5]


@pytest.mark.parametrize("definition", [{"max-length": 1, "overflow": "reject-publish"}, {"max-length": 1, "dead-letter-exchange": "none"},
                                        {"message-ttl": 14}, {"max-length": 3}])
def test_a_harmless_pattern_reports_nothing(world, declared, definition):
    fill(declared, 3)
    assert preview_pattern(declared, definition) == []
    world.client.put(f"/policies/{declared.name}", pattern(declared, definition))
    world.wait(60)
    assert declared.info()["conservation"]["discarded_total"] == 0


def test_an_idle_expiry_is_counted(declared):
    fill(declared, 3)
    assert preview_pattern(declared, {"expires": 14}) == [("idle", 0, 3, False)]


def test_the_declaration_of_an_existing_queue_is_a_policy_change(world):
    orders = world.queue(max_retries=3)
    fill(orders, 3)
    declaration = {"protocols": {"amqp": {"arguments": {"x-max-length": 1}}}}
    assert preview(orders, declaration) == [("overflow", 2, 0, True)]
    change(orders, declaration)
    assert last_result(world, "queue_changed") == "declared; removes 2 stored messages" and restore(orders) == 2


def test_a_shorter_topic_retention_is_counted(world):
    world.client.get("/queues")
    topic = "/v1/projects/shop/topics/retaining"
    assert world.client.put(topic, {"messageRetentionDuration": "86400s"}).status == 200
    assert world.client.post(topic + ":publish", {"messages": [{"data": "eA=="}] * 3}).status == 200
    world.wait(700)
    world.client.get("/queues")  # Pub/Sub requests do not set the clock
    update = {"topic": {"messageRetentionDuration": "600s"}, "updateMask": "messageRetentionDuration"}
    assert world.client.patch(topic, update).status == 200
    entries = world.client.get("/audit?action=queue_changed&order=newest&limit=2").json["entries"]
    assert any(entry["result"].endswith("; removes 3 stored messages") for entry in entries), entries


def test_a_shorter_retention_empties_a_full_disk(start):
    client = Client(start(*SMALL, "--data-max-bytes", str(4 << 20)), now=T0)
    orders = client.queue("orders")

    def accepts() -> bool:
        return client.post(orders.path + "/messages", {"payload": "x" * 20_000}).status == 201

    while accepts():
        pass
    stored = len(finish(orders, 0))
    client.now = at(600)
    change(orders, MISTAKE)
    assert stored > 50 and orders.counts()["dead"] == 0
    for _ in range(stored // 2):
        eventually(accepts)
