"""A muted cause triggers no alerts."""
import contextlib

import pytest

from lib.alert_receiver import Receiver, alert, connect, kill, told
from lib.client import at


@pytest.mark.parametrize("kind, settings", [("dead_letter", {"after_seconds": 0}), ("regressed_group", {})])
def test_a_muted_cause_is_counted_but_not_reported(start, kind, settings):
    with contextlib.closing(Receiver()) as receiver, contextlib.closing(connect(start("--alerts-private"))) as client:
        queue = client.queue("orders")
        muted, other = (kill(queue, error_class=name)["death"]["group"] for name in ("Muted", "Other"))
        client.change_group(muted, muted=True, state="resolved")
        queue.discard(queue.letters(f"group:{other}")[0])
        client.change_group(other, state="resolved")
        queue.put(now=at(1), alerts=[alert(receiver, kind, **settings)])
        kill(queue, at(2), error_class="Muted")
        for second in (3, 30):
            client.get("/queues", now=at(second))
        assert client.get("/queues/nixie.alerts").status == 404 and client.group(muted)["count"] == 2
        kill(queue, at(40), error_class="Other")
        client.get("/queues", now=at(60))
        assert [cause["key"] for cause in told(receiver, 1)["causes"]] == [other]
