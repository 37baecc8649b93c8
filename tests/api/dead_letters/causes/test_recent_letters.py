"""GET /groups/{key}/differences with Nixie-Baseline: earlier compares a cause's recent letters with its earlier ones."""
import itertools
import json
from typing import Any

import pytest

from lib.access import administrator, grant
from lib.client import T0, Client, Queue, at

MINUTE, HOUR = 60, 3600
USUAL = ["EUR", "USD", "GBP"]
orders = itertools.count(900)


@pytest.fixture
def client(start: Any) -> Client:
    """The clock of its server moves by days."""
    return Client(start(), now=T0)


def settle(queue: Queue, seconds: int, currencies: list[str], action: str = "fail") -> None:
    """The order, the reference and the time change with time alone."""
    queue.client.now = at(seconds)
    payloads = [{"order": (n := next(orders)), "reference": f"r-{n}", "at": f"{at(seconds)}.{n}", "currency": c} for c in currencies]
    queue.batch([{"payload": json.dumps(payload)} for payload in payloads])
    outcome = {"action": action, "permanent": True} if action == "fail" else {"action": action}
    queue.settle([{"id": m["id"], **outcome} for m in queue.claim_many(len(currencies))])


def compare(queue: Queue, baseline: str = "earlier", client: Client | None = None) -> dict[str, Any]:
    [group] = queue.groups()
    reply = (client or queue.client).get(f"/groups/{group['key']}/differences", headers={"Nixie-Baseline": baseline})
    assert reply.status == 200, reply
    return reply.json


def filters(comparison: dict[str, Any]) -> list[str]:
    return [hint["filter"] for hint in comparison["hints"]]


def test_the_letters_since_a_pause_are_recent(queue: Queue) -> None:
    settle(queue, 0, USUAL * 30)
    settle(queue, 30 * MINUTE, ["CHF"] * 20)
    settle(queue, 59 * MINUTE, ["CHF"] * 20)
    found = compare(queue)
    assert (found["baseline"], found["letters"], found["others"], found["differences"]) == ("earlier", 40, 90, [])
    assert found["recent_since"] == at(30 * MINUTE) and filters(found) == ['payload.currency:"CHF"']
    assert found["hints"][0]["others"] == {"matching": 0, "compared": 90}


def test_a_few_later_letters_do_not_hide_a_burst(queue: Queue) -> None:
    settle(queue, 0, USUAL * 30)
    settle(queue, HOUR, ["CHF"] * 60)
    settle(queue, 5 * HOUR, ["EUR"] * 4)
    found = compare(queue)
    assert found["letters"] == 64 and filters(found) == ['payload.currency:"CHF"']


def test_without_a_pause_the_last_hour_is_recent(queue: Queue) -> None:
    for i in range(30):
        settle(queue, i * 10 * MINUTE, [USUAL[i % 3]])
    settle(queue, 5 * HOUR, ["CHF"] * 60)
    found = compare(queue)
    assert (found["letters"], found["others"]) == (65, 25) and filters(found) == ['payload.currency:"CHF"']


def test_a_pause_is_sought_for_one_day(queue: Queue) -> None:
    settle(queue, 0, USUAL)
    for i in range(75):
        settle(queue, HOUR + i * 20 * MINUTE, ["EUR"])
    assert compare(queue)["letters"] == 75
    for i in range(75, 80):
        settle(queue, HOUR + i * 20 * MINUTE, ["EUR"])
    assert compare(queue)["letters"] == 5


def test_time_alone_is_no_difference(queue: Queue) -> None:
    settle(queue, 0, USUAL * 30)
    settle(queue, 48 * HOUR, USUAL * 30)
    found = compare(queue)
    assert (found["letters"], found["others"], found["hints"]) == (90, 90, [])


@pytest.mark.parametrize("count", [1, 60])
def test_one_burst_has_no_earlier_letters(queue: Queue, count: int) -> None:
    settle(queue, 0, ["CHF"] * count)
    assert compare(queue) == {"letters": 0, "succeeded": 0, "others": 0, "baseline": "earlier", "differences": [], "hints": []}


def test_the_comparison_with_successes_is_separate(queue: Queue) -> None:
    settle(queue, 0, USUAL * 60)
    settle(queue, 1, USUAL * 60, "succeed")
    settle(queue, 40 * MINUTE, ["CHF"] * 10)
    usual = compare(queue, "auto")
    assert (usual["letters"], usual["succeeded"], usual["differences"]) == (190, 180, [])
    assert filters(compare(queue)) == ['payload.currency:"CHF"']
    path = f"/groups/{queue.groups()[0]['key']}/differences"
    assert queue.client.get(path).json == usual
    assert queue.client.get(path, headers={"Nixie-Baseline": "x"}).status == 422


def test_masks_apply_and_the_dead_letter_queue_gives_access(start: Any) -> None:
    admin = administrator(start, now=T0)
    admin.queue("dlq").put()
    queue = admin.queue("q")
    queue.put(dead_target={"queue": "dlq"})
    settle(queue, 0, USUAL * 30)
    settle(queue, HOUR, ["CHF"] * 20)
    assert filters(compare(queue, client=grant(admin, "read", queues=["dlq"]))) == ['payload.currency:"CHF"']
    queue.put(dead_target={"queue": "dlq"}, mask=["payload.currency"])
    assert "CHF" not in str(compare(queue))
