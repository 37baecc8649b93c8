"""Every connector survives a cut and a stalled connection in every phase of a redrive.

A request of the phase triggers the fault, which lasts until Nixie reports it for that phase. A stall therefore outlasts the
connector's timeout. The scenarios mostly wait, so all selected ones run at once, each with its own server.
"""
import collections
import concurrent.futures
import contextlib
import re
import time

import pytest

from lib.collector import Collector
from lib.network import Network
from lib.server import Server
from sources.outages.adapters import ADAPTERS

PHASES = ["test", "collect", "check", "send", "evidence"]
BODIES = [f"parcel{n:03}" for n in range(20)]
PAYLOAD = rb"parcel|cGFyY2Vs"  # also in Base64
SAMPLE = 10
OUTAGE_SECONDS_MIN = 13  # like a broker's restart
TIMEOUT = 240
NOT_TAKEN = re.compile(r"has not (committed|acknowledged|drained)|no consumer|still holds")
FAILURE = re.compile(r"test failed|(cannot|could not) be (checked|examined|listed|reached|read)")
FALSE_CLAIM = re.compile(r"does not exist|lacks|no longer|has no (subscription ship|committed)|No (topic|queue|subscription) matches")


def wait_for(read, accept=bool):
    deadline = time.monotonic() + TIMEOUT
    while not accept(found := read()):
        assert time.monotonic() < deadline, f"timed out; last result: {found}"
        time.sleep(1)
    return found


class Scenario:
    def __init__(self, nixie, network, phase, fault):
        self.nixie, self.app, self.network, self.phase, self.fault = nixie, nixie.broker, network, phase, fault
        self.consumed = []

    def run(self):
        self.app.dead_letter(BODIES)
        for phase in PHASES:
            getattr(self, phase)()
        self.check_ledger()

    def outage(self, action=lambda: None, report=None):
        """Starts the action, and restores the network when Nixie has reported the fault, by default in the action's result."""
        self.network.fail_after(self.app.TRAFFIC.get(self.phase, PAYLOAD), self.fault)
        result = action()
        assert self.network.has_failed.wait(TIMEOUT if report else 1), f"the phase made no matching request: {result}"
        ends_at = time.monotonic() + OUTAGE_SECONDS_MIN
        text = wait_for(report) if report else result
        assert not FALSE_CLAIM.search(text), text
        time.sleep(max(0, ends_at - time.monotonic()))
        self.network.restore()
        return text

    def compare_with_outage(self, findings):
        healthy = findings()
        assert not FAILURE.search(healthy), healthy
        assert FAILURE.search(text := self.outage(findings)), text
        wait_for(findings, lambda text: text == healthy)

    def job(self):
        return self.nixie.call("GET", f"/redrives/{self.job_id}")

    def test(self):
        def findings():
            reply = self.nixie.request("PUT", "/sources/orders?dry_run=true", self.nixie.definition(allow=[self.app.work]))
            return str(reply.json.get("notes", reply.json))
        if self.phase == "test":
            self.compare_with_outage(findings)

    def collect(self):
        def add():
            self.nixie.call("PUT", "/sources/orders?probe=false", self.nixie.definition())
        if self.phase == "collect":
            self.outage(add, lambda: (status := self.nixie.status())["error"] or status["warning"])
        else:
            add()
        wait_for(self.nixie.status, lambda status: status["collected"] >= len(BODIES) and not status["error"] and self.app.is_collected())
        letters = self.nixie.letters()
        assert sorted(m["payload"] for m in letters if not m["source"].get("possible_duplicate")) == BODIES

    def check(self):
        if self.phase == "check":
            self.compare_with_outage(lambda: str(self.nixie.redrive(dry_run=True)["warnings"]))

    def send(self):
        def start():
            job = self.nixie.call("POST", "/redrives", {"queue": "orders", "filter": "possible_duplicate:no", "sample": SAMPLE})
            self.job_id = job["id"]
        if self.phase == "send":
            self.outage(start, lambda: self.network.is_abandoned() and self.nixie.status()["error"])
        else:
            start()
        wait_for(self.nixie.status, lambda status: status["sent"] == SAMPLE and not status["error"])

    def evidence(self):
        def reason():
            job = self.job()
            assert job["state"] != "stopped", job
            assert self.consumed or self.app.TAKEN not in str(job["waiting_for"])
            return job["waiting_for"] or ""
        healthy = wait_for(reason, NOT_TAKEN.search)
        if self.phase == "evidence":
            self.outage(report=lambda: (text := reason()) != healthy and text)
            wait_for(reason, lambda text: text == healthy)
        wait_for(lambda: self.consumed.extend(self.app.consume()) or reason(), lambda text: self.app.TAKEN in text)

    def check_ledger(self):
        """Each letter was consumed or is still dead, and the job has announced every repeat."""
        consumed = collections.Counter(self.consumed + self.app.consume())
        dead = [m["payload"] for m in self.nixie.letters() if not m["source"].get("possible_duplicate")]
        assert len(consumed) == SAMPLE and sorted([*consumed, *dead]) == BODIES, (consumed, dead)
        announced = sum(int(w["message"].split()[0]) for w in self.job()["warnings"] if w["code"] == "resent")
        assert sum(count > 1 for count in consumed.values()) <= announced, consumed
        assert announced == 0 or self.phase == "send"


def run_scenario(broker, folder, connector, phase, fault):
    with contextlib.ExitStack() as stack:
        def start(*flags, **options):
            return stack.enter_context(Server(folder / "data", "--segment-bytes", "4M", *flags, **options))
        network = stack.enter_context(contextlib.closing(Network()))
        app = stack.enter_context(contextlib.closing(ADAPTERS[connector](broker, network)))
        nixie = Collector(start, folder, app)
        try:
            Scenario(nixie, network, phase, fault).run()
        finally:
            assert nixie.server.is_running(), nixie.server.stderr()
        assert "abandoned" not in nixie.server.stderr()


@pytest.fixture(scope="module")
def scenarios(request, tmp_path_factory):
    selected = [item for item in request.session.items if "scenarios" in item.fixturenames]
    brokers = [request.getfixturevalue(item.callspec.params["connector"]) for item in selected]
    with concurrent.futures.ThreadPoolExecutor(len(selected)) as pool:
        yield {item: pool.submit(run_scenario, broker, tmp_path_factory.mktemp(item.callspec.id), **item.callspec.params)
               for item, broker in zip(selected, brokers, strict=True)}


@pytest.mark.parametrize("fault", ["cut", "stall"])
@pytest.mark.parametrize("phase", PHASES)
@pytest.mark.parametrize("connector", ADAPTERS)
def test_outage(scenarios, request, connector, phase, fault):
    scenarios[request.node].result()
