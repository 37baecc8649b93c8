"""Incidents on a server that has exactly the configuration that `nixie init` writes. The queues shorten times, and set only what
their incident names."""
import contextlib
import json

import pytest

from incidents.cells import PAGES, adapter_class
from incidents.drill import Drill
from incidents.fleet import NamedFleetDrill
from incidents.scenarios import INCIDENTS, bad_worker, outage, stage_outage
from lib import server, webhooks

ATTEMPTS = 8  # default.max_retries
CAUSE_ALERTS = "new_group", "regressed"
# A run of bad messages looks like an outage, so `protect` holds it for an hour.
SHORT_TIMES = {5: {"outage_seconds": 5}}


class RecommendedDrill(Drill):
    """`pages` are the chat's `unhealthy` alerts, as in the other drills. `objective_pages` are the pager's."""
    attempts = ATTEMPTS

    def start_server(self, env):
        self.pager = self.stack.enter_context(webhooks.Endpoint(200))
        home = self.folder / "nixie"
        server.run("init", home, "--pager", f"json:{self.pager.url}", "--chat", f"json:{self.chat.url}").check_returncode()
        self.server = self.stack.enter_context(server.Server(home / "data", "--config", home / "nixie.conf", test_clock=False,
                                                             amqp="127.0.0.1:0", env=env))
        created = server.run("--server", f"127.0.0.1:{self.server.port}", "--token-file", home / "token", "token", "create", "shop",
                             "--role", "admin")
        self.token = json.loads(created.stdout)["token"]
        self.amqp_login = f"shop:{self.token}"

    def configure(self, queue=None, **policy):
        """The server provides the protection and the alert for new causes."""
        policy.pop("protect", None)
        if alerts := [alert for alert in policy.pop("alerts", []) if alert["kind"] not in CAUSE_ALERTS]:
            self.cli("queues", self.adapter.queue, "--set", "alerts=" + json.dumps([{**alert, "url": self.chat.url} for alert in alerts]))
        if policy:
            super().configure(queue, **policy)

    def alerts(self):
        return [alert for request in self.chat.received if (alert := json.loads(request.body))["kind"] != "unhealthy"]

    def objective_pages(self):
        return [alert["summary"] for request in self.pager.received if (alert := json.loads(request.body))["state"] != "healthy"]


class RecommendedFleetDrill(RecommendedDrill, NamedFleetDrill):
    pass


def outage_without_advice(drill):
    drill.deploy("1")
    drill.catch_up()
    advice = [finding for finding in drill.cli("doctor", drill.adapter.queue, check=False).rows if "set protect" in finding["fix"]]
    assert advice == []
    stage_outage(drill)


@pytest.mark.filterwarnings("ignore:SelectableGroups")  # from Debian's Celery
@pytest.mark.library("python")
@pytest.mark.parametrize("consumer", ["python", "celery", "boto3"])
@pytest.mark.parametrize("row", PAGES, ids="{:02}".format)
def test_drill(row, consumer, tmp_path):
    adapter, incident = adapter_class(consumer), INCIDENTS[row]
    adapter.install()
    with contextlib.ExitStack() as stack:
        drill = (RecommendedFleetDrill if incident is bad_worker else RecommendedDrill)(adapter, tmp_path, stack)
        if consumer != "boto3":  # whose waits are its visibility timeout
            drill.configure(**{"backoff.cap_seconds": 1})
        drill.configure(**SHORT_TIMES.get(row, {}))
        (outage_without_advice if incident is outage else incident)(drill)
        crashes_twice = (row, consumer) == (1, "celery")
        assert len(drill.objective_pages()) == PAGES[row] + crashes_twice, drill.objective_pages()
