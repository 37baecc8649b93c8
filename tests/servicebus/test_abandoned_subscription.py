"""A subscription with AutoDeleteOnIdle whose instance is gone."""
import pytest

from lib.pager import Pager

ADVICE = "; AutoDeleteOnIdle deletes only an empty queue, so if they are gone for good, run `nixie queues jobs --delete --discard`"


@pytest.mark.parametrize(("settings", "advice"), [({"auto_delete_idle_seconds": 300}, ADVICE), ({}, "")], ids=["with", "without"])
def test_its_page_names_the_setting_and_the_command(start, settings, advice):
    site = Pager(start, protocols={"servicebus": settings}, objectives={"finish_seconds": 3600})
    site.send()
    site.wait(3700)
    site.wait(5)
    [page] = site.documents()
    assert page["incident"]["next_step"] == "start the queue's workers" + advice
