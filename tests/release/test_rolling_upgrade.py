"""A cluster that the previous release's manual has set up is upgraded node by node, as today's manual says. Needs Kafka."""
import contextlib
import json
import os
import threading

import pytest

from lib.cluster import wait_until
from lib.cluster_site import Site, assert_nodes_agree, differing
from lib.server import NIXIE

from .conftest import PREVIOUS, build


@pytest.fixture
def site(broker, tmp_path):
    with contextlib.closing(Site(tmp_path, broker.bootstrap)) as site:
        yield site


@contextlib.contextmanager
def working(site):
    """Runs a worker on each machine. Yields the payloads that they have processed."""
    processed, done = set(), threading.Event()

    def work(machine):
        while not done.wait(0.01):
            for message in machine.ask("/queues/work/claim", {"count": 10, "lease_seconds": 10}).get("messages", []):
                processed.add(message["payload"])
                machine.ask(f"/queues/work/messages/{message['id']}/succeed", {"lease": message["lease"]})

    workers = [threading.Thread(target=work, args=(machine,)) for machine in site.machines.values()]
    for worker in workers:
        worker.start()
    try:
        yield processed
    finally:
        done.set()
        for worker in workers:
            worker.join()


def hold_a_lease(machine):
    assert machine.ask("/queues/long/messages", {"payload": "x"})
    return machine.ask("/queues/long/claim", {"lease_seconds": 3600})["message"]


def hand_over(machine):
    wait_until(lambda: machine.ask("/cluster").get("leader") == machine.name or machine.ask("/cluster/lead", {"node": machine.name}),
               "the hand-over begins")
    wait_until(lambda: machine.ask("/cluster").get("leader") == machine.name, "the hand-over ends")


@pytest.mark.parametrize("has_failover", [False, True], ids=["as planned", "with a failover"])
def test_a_rolling_upgrade_loses_nothing_and_pages_nobody(site, has_failover):
    previous = build(PREVIOUS)
    a, b, c = machines = [site.new_machine(name, previous / "build/nixie") for name in "abc"]
    a.follow("Start with an empty cluster", tree=previous)
    for machine in machines:
        machine.follow("Add or replace a node", tree=previous)
    site.add_load(*machines)
    assert_nodes_agree(a)
    assert a.read("/cluster")["leader"] == "a"

    def take(step):
        """Settings that differ would page only after ten minutes, so this asks for them."""
        held = hold_a_lease(a)
        step()
        site.check(*machines)
        assert_nodes_agree(a)
        assert differing(a) == set()
        assert a.ask(f"/queues/long/messages/{held['id']}/succeed", {"lease": held["lease"]})["deliveries"] == 1

    with working(site) as processed:
        take(lambda: b.follow("Upgrade"))
        if has_failover:
            take(lambda: hand_over(b))  # old standbys follow a new leader
            take(lambda: hand_over(c))  # an old node takes over from it
        for machine in [a, c] if has_failover else [c, a]:
            take(lambda machine=machine: machine.follow("Upgrade"))
        assert all(os.path.samefile(f"/proc/{machine.process.pid}/exe", NIXIE) for machine in machines)
        acknowledged = {payload for payloads in site.acknowledged.values() for payload in payloads}
        wait_until(lambda: acknowledged <= processed, "the workers have processed every acknowledged message")

    # A lost node pages after half a minute. That shows that the pager works, and gives a page about the upgrade time to arrive.
    assert site.pager.got == [] and site.chat.got == []
    site.lose(next(machine for machine in machines if machine.name != a.read("/cluster")["leader"]))
    [(_, page)] = site.pager.wait(1, timeout=120)
    assert json.loads(page)["problem"] == "node"
