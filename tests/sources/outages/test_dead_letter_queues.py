"""Every connector tells the backlog of a dead-letter queue from new deaths, and fails when a queue that it has read is gone."""
import time

import pytest

from lib.client import FORM, Client
from lib.collector import Collector
from lib.kafka_client import unique
from lib.observe import eventually
from lib.source_client import await_catch_up
from sources.outages.adapters import ADAPTERS

pytestmark = pytest.mark.parametrize("connector", ADAPTERS)


def test_only_the_backlog_of_a_queue_is_old(app, start, tmp_path, connector):
    """The server's clock is 20 minutes ahead, so that no letter is recent."""
    def deaths_with(letters):
        eventually(lambda: len(nixie.letters()) == letters)
        return nixie.call("GET", "/queues/orders")["objectives"]["dead_last_hour"]
    nixie = Collector(lambda *flags, **_: start(*flags), tmp_path, app, "--default.objectives.dead_per_hour=100")
    now = time.strftime(FORM, time.gmtime(time.time() + 20 * 60))
    Client(nixie.server).get("/queues", now=now)
    nixie.add()
    assert deaths_with(2) == 0
    await_catch_up(nixie.server)

    added = app.create_dlq(unique("added"))
    app.park(added, ["c", "d"])
    nixie.add(dead=[app.dlq, added])
    app.dead_letter(["e"])
    assert deaths_with(5) == 1
    assert [m["died_at"] < now for m in nixie.letters() if m["payload"] == "c"] == [connector != "rabbitmq"]  # it has no time
    await_catch_up(nixie.server, 2)

    nixie.call("POST", "/sources/orders/pause")
    nixie.server.stop()
    app.park(added, ["f"])
    Client(nixie.server.start()).get("/queues", now=now)
    before = deaths_with(5)
    nixie.add(dead=[app.dlq, added], observe_seconds=60)
    nixie.call("POST", "/sources/orders/resume")
    assert deaths_with(6) == before + 1


def test_a_source_fails_while_a_queue_that_it_has_read_is_missing(app, nixie):
    name = unique("lost")
    dlq = app.create_dlq(name)
    app.park(dlq, ["c"])
    nixie.collect(3, dead=[app.dlq, dlq])
    await_catch_up(nixie.server)
    app.delete_dlq(dlq)
    eventually(lambda: name in str(nixie.status()["error"]), 120)
    nixie.server.restart()
    app.dead_letter(["d"])
    eventually(lambda: "d" in [m["payload"] for m in nixie.letters()] and name in str(nixie.status()["error"]), 120)
    assert nixie.status()["state"] == "failing"
    app.create_dlq(name)
    nixie.wait(state="running")
    app.delete_dlq(dlq)
    nixie.wait(state="failing")
    nixie.add(dead=[app.dlq])
    nixie.wait(state="running")
