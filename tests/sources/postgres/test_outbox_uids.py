"""A row's uid addresses its message, also if the row becomes a dead letter of the source."""
import pytest


def test_the_member_and_the_header(shop):
    shop.database.insert({"payload": "member", "uid": "a"})
    shop.database.insert({"payload": "header", "headers": {"nixie-uid": "b"}})
    shop.database.wait_until_empty()
    assert [shop.queue().by_uid(uid)["payload"] for uid in "ab"] == ["member", "header"]


def test_a_row_that_its_queue_may_not_take_is_dead_there(shop):
    shop.queue("forbidden").put()
    letter = shop.letter({"payload": "x", "uid": "a"}, queue="forbidden")
    found = shop.queue("forbidden").by_uid("a")
    assert (found["id"], found["outcome"]) == (letter["id"], "dead")


@pytest.mark.parametrize("members", [{"uid": "a"}, {"headers": {"nixie-uid": "a"}}])
def test_an_invalid_row_hides_the_success_of_an_earlier_job_with_its_uid(shop, members):
    shop.database.insert({"payload": "first", "uid": "a"})
    shop.database.wait_until_empty()
    shop.queue().succeed(shop.queue().claim())
    letter = shop.letter({"payload": "second", "colour": "red", **members})
    found = shop.queue().by_uid("a")
    assert (found["id"], found["outcome"]) == (letter["id"], "dead")
    shop.redrive(patch=[{"op": "remove", "path": "payload.colour"}])
    assert shop.queue().by_uid("a")["payload"] == "second"
