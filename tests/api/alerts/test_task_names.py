"""A trace that begins with the name of a task."""
import pytest

from lib.on_call import DIE, FAIL, MINUTE, OnCall

TRACE = "Traceback (most recent call last):\n  File \"/app/rates.py\", line 3, in find\n    return RATES[name]\nKeyError: 'rate'\n"


def of_task(outcome, name):
    return {**outcome, "detail": f"nixie-task {name}\n{TRACE}"}


@pytest.mark.parametrize("outcome", [FAIL, DIE])
@pytest.mark.parametrize("mask", [None, ["error"]])
def test_each_task_has_its_own_cause(start, outcome, mask):
    site = OnCall(start, mask=mask)
    site.process([of_task(outcome, f"shop.tasks.step_{n}") for n in (1, 2, 2)])
    titles = sorted(cause["title"] for cause in site.client.get("/groups?retrying=true").json["groups"])
    assert [title.partition("KeyError")[0] for title in titles] == ["[task shop.tasks.step_1] ", "[task shop.tasks.step_2] "]


def test_one_error_in_several_tasks_pages_once(start):
    site = OnCall(start)
    for name in "charge", "refund":
        for _ in range(4):
            site.process([of_task(DIE, f"shop.tasks.{name}")] * 20)
            site.wait(MINUTE)
    assert site.pages() == ["trigger"] and site.reason().endswith("[task shop.tasks.refund] KeyError: rate")
