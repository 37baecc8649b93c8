"""Incident 14: the server's machine is lost while a backup follows it. The worker of the Python library keeps running throughout."""
import contextlib
import shutil
import time

import pytest

from incidents.adapters import python_library
from incidents.drill import Drill
from incidents.ledger import OK, healthy
from lib import runbook
from lib.follower import Follower
from lib.http_proxy import reserved_port
from lib.storage import restore

LOSS_MAX_MS = 2000


class Application(python_library.Consumer):
    """Keeps its address, and notes when each order was accepted."""

    def set_up(self):
        port = self.drill.stack.enter_context(reserved_port())  # no parallel test may receive it during the outage
        self.drill.server.http, self.drill.url = f"127.0.0.1:{port}", f"http://127.0.0.1:{port}"
        self.drill.server.restart()
        super().set_up()
        self.accepted_at = {}

    def publish(self, orders, key):
        super().publish(orders, key)
        self.accepted_at.update(dict.fromkeys((order["id"] for order in orders), time.time() * 1000))


def lose_the_machine(drill, follower):
    """Returns the time of the last acceptance. A loaded test machine can stall any process, so this waits until the follower runs."""
    def send_and_check():
        drill.send(1)
        return time.time() * 1000 - follower.manifest()["at_ms"] < LOSS_MAX_MS / 2

    follower.wait(send_and_check)
    drill.server.kill()
    shutil.rmtree(drill.server.data)
    return max(drill.adapter.accepted_at.values())


@pytest.mark.quick
@pytest.mark.library("python")
def test_the_machine_is_lost(tmp_path):
    with contextlib.ExitStack() as stack:
        drill = Drill(Application, tmp_path, stack)
        ledger, accepted_at = drill.ledger, drill.adapter.accepted_at
        follower = stack.enter_context(Follower(drill.url, tmp_path / "backup"))
        drill.start_consumer("1")
        finished = drill.send(50)
        drill.expect_processed("worker-starts", finished)
        drill.require("the orders are settled", lambda: drill.status()["counts"]["succeeded"] == len(finished))
        follower.catch_up(drill.server)

        ledger.switch(lambda _order, _version: ledger.wait_for_switch() or OK)  # a backlog builds up
        for _ in range(30):
            drill.send(5)
            time.sleep(0.1)
        lost_at = lose_the_machine(drill, follower)
        follower.kill()
        backup_at = follower.manifest()["at_ms"]
        assert lost_at - backup_at <= LOSS_MAX_MS

        restore(follower.folder, drill.server.data)
        drill.server.start()
        for client in drill.client, drill.adapter.client:
            client.close()
        runbook.run("Resume the workers", {"NIXIE_SERVER": drill.url}, page="docs/operations/backup.md")
        ledger.switch(healthy)
        later = drill.send(20)
        drill.expect_processed("workers-continue", later | {order for order, at in accepted_at.items() if at < backup_at})
        drill.require("the queue is empty", lambda: (counts := drill.status()["counts"])["pending"] + counts["processing"] == 0)

        missing = accepted_at.keys() - ledger.applied()
        assert all(accepted_at[order] >= lost_at - LOSS_MAX_MS for order in missing)
        assert sum(attempt.id in finished for attempt in ledger.attempts) == len(finished), "finished orders do not run again"
        drill.publish(sorted(missing))  # as the page tells producers to
        drill.audit(set(), pages=0)
        assert drill.starts == 1
