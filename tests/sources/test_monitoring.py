"""Lag and errors of a source in the metrics, the alerts and the doctor."""
import contextlib
import json
import re

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client
from lib.collector import Collector, numbered
from lib.observe import eventually
from lib.server import ROOT
from lib.sqs_broker import SqsBroker
from lib.webhooks import Endpoint


@pytest.fixture
def nixie(start, tmp_path):
    server = start(test_clock=False)
    return Collector(start, tmp_path, SqsBroker(server, SqsBroker.connect(server)), "--alerts-private")


def metrics(nixie):
    text = nixie.request("GET", "/metrics").body.decode()
    return {name: int(value) for name, value in re.findall(r'^nixie_source_(\w+)\{source="orders",kind="sqs"\} (\d+)$', text, re.M)}


def findings(nixie):
    return [(f["code"], f["severity"]) for f in nixie.call("GET", "/doctor?queue=orders")["findings"] if "D60" <= f["code"] <= "D64"]


def next_alert(nixie, **alert):
    with Endpoint(200) as endpoint:
        nixie.call("PUT", "/queues/orders", {"order": "block", "alerts": [{"url": endpoint.url, "after_seconds": 0, **alert}]})
        return json.loads(endpoint.take().body)


def test_lag(nixie):
    broker = nixie.broker
    del broker.options["visibility-timeout"]  # a late deletion must not change the counts
    broker.put(broker.work, numbered(30))
    broker.put(broker.dlq, ["dead"])
    nixie.add(live=[broker.work], dead=[broker.dlq], backlog=5)
    eventually(lambda: {name: n for name, n in metrics(nixie).items() if n} == {"lag": 25, "full": 1, "consumed_total": 5, "collected_total": 1})
    assert next_alert(nixie, kind="source_lag", records=25)["source"] == {"kind": "sqs", "state": "full", "lag": 25, "lost": 0}
    assert set(re.findall(r"nixie_source_(\w+)", (ROOT / "dist/alerts.yml").read_text())) <= metrics(nixie).keys()
    assert set(re.findall(r"nixie_source_(\w+)", (ROOT / "docs/reference/metrics.md").read_text())) == {*metrics(nixie), "oldest_seconds"}


def test_an_outage_and_its_end(nixie):
    nixie.add()
    nixie.broker.server.kill()
    nixie.wait(state="failing")  # the first failed polls cause only a warning, which would trigger the alert too
    assert "orders: the source is failing: " in next_alert(nixie, kind="source_failing")["summary"]
    found = metrics(nixie)
    assert found["failing"] == 1 and found["errors_total"] > 0 and "lag" not in found
    assert findings(nixie) == [("D60", "critical")]
    nixie.broker.restart()
    nixie.wait(state="running")
    assert findings(nixie) == [] and metrics(nixie)["failing"] == 0


def test_a_warning_and_a_pause(nixie):
    nixie.add(dead=["misspelt"])
    assert "no queue matches misspelt" in next_alert(nixie, kind="source_failing")["summary"]
    nixie.call("POST", "/sources/orders/pause")
    assert findings(nixie) == [("D60", "warn"), ("D61", "warn")]
    assert metrics(nixie)["warning"] == metrics(nixie)["paused"] == 1


def test_a_token_sees_only_the_sources_of_its_queues(nixie):
    nixie.add()
    nixie.server.flags += ["--token", SERVER_TOKEN]
    admin = Client(nixie.server.restart(), token=SERVER_TOKEN)
    for queue in "orders", "other":
        with contextlib.closing(grant(admin, "monitor", queues=[queue])) as client:
            assert (b"nixie_source_" in client.get("/metrics").body) == (queue == "orders")
