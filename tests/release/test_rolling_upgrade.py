"""A cluster that the previous release's manual has set up is upgraded node by node, as today's manual says. Needs Kafka."""
import contextlib
import json
import pathlib
import subprocess
import threading

import pytest

from lib.alerting import Timeline, bodies, receiver
from lib.client import Client
from lib.cluster import wait_until
from lib.cluster_site import Site, assert_nodes_agree, differing
from lib.kafka_client import unique
from lib.observe import eventually
from lib.server import NIXIE, Server, environment
from lib.webhooks import Endpoint

from .cluster_data import flags, url, wait_until_leading
from .conftest import PREVIOUS, Released, build

CURRENT = pathlib.Path(NIXIE).resolve()
TOKEN = "secret"
# Each setting that src/app/shared_settings.c hashes in a way of its own, and a list. No request goes to the proxy.
SHARED_SETTINGS = {"amqp-user": "shop:secret", "amqp-permission": "shop / .* .* .*", "payload-max": "1M", "body-max": "8M",
                   "outbound": "off", "proxy": "http://127.0.0.1:1", "trust-loopback": "off",
                   "sso-proxy": "127.0.0.1", "sso-grant": "read * support", "sqs-key": "KEY:secret:shop", "default.max_retries": "3",
                   "default.lease_seconds": "10m", "default.objectives.triage_seconds": "2d"}
# The previous release's `nixie init` and Helm chart wrote these.
INIT_LINES = {"trust-loopback": "off", "default.objectives.finish_seconds": "1h", "default.objectives.dead_share": "5%",
              "default.objectives.triage_seconds": "1d", "default.final_rejections": "true"}
OTHER_VALUES = {"sqs-region": "elsewhere", "backup-interval": "2h"}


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


def program_of(machine):
    return pathlib.Path(f"/proc/{machine.process.pid}/exe").resolve()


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
    released = (previous / "build/nixie").resolve()
    a, b, c = machines = [site.new_machine(name, released) for name in "abc"]
    a.follow("Start with an empty cluster", tree=previous)
    for machine in machines:
        machine.follow("Add or replace a node", without="sudo apt install ./nixie.deb\n", tree=previous)  # that installs today's
    site.add_load(*machines)
    assert_nodes_agree(a)
    assert a.read("/cluster")["leader"] == "a"

    def take(step, upgraded):
        """Settings that differ would page only after ten minutes, so this asks for them."""
        held = hold_a_lease(a)
        step()
        site.check(*machines)
        assert_nodes_agree(a)
        assert differing(a) == set()
        assert [program_of(machine) for machine in machines] == [CURRENT if machine in upgraded else released for machine in machines]
        assert a.ask(f"/queues/long/messages/{held['id']}/succeed", {"lease": held["lease"]})["deliveries"] == 1

    with working(site) as processed:
        take(lambda: b.follow("Upgrade"), [b])
        if has_failover:
            take(lambda: hand_over(b), [b])  # old standbys follow a new leader
            take(lambda: hand_over(c), [b])  # an old node takes over from it
        standby, leader = (a, c) if has_failover else (c, a)
        take(lambda: standby.follow("Upgrade"), [b, standby])
        take(lambda: leader.follow("Upgrade"), machines)
        acknowledged = {payload for payloads in site.acknowledged.values() for payload in payloads}
        wait_until(lambda: acknowledged <= processed, "the workers have processed every acknowledged message")

    # A lost node pages after half a minute. That shows that the pager works, and gives a page about the upgrade time to arrive.
    assert site.pager.got == [] and site.chat.got == []
    site.lose(next(machine for machine in machines if machine.name != a.read("/cluster")["leader"]))
    [(_, page)] = site.pager.wait(1, timeout=120)
    assert json.loads(page)["problem"] == "node"


def options(settings):
    return [f"--{name}={value}" for name, value in settings.items()]


def find_differences(leader, standby):
    with leader:
        wait_until_leading(leader)
        client = Client(leader, token=TOKEN)
        with standby:
            return wait_until(lambda: [name for node in client.get("/cluster").json["nodes"] for name in node["different_settings"]],
                              "the leader has compared the settings")


@pytest.mark.parametrize("leader_is_new", [True, False], ids=["new leader", "old leader"])
@pytest.mark.parametrize("old, new, other", [
    ({}, {}, "sqs-region"), (SHARED_SETTINGS, SHARED_SETTINGS, "sqs-region"), (INIT_LINES, {}, "sqs-region"),
    (INIT_LINES, INIT_LINES, "backup-interval"),
], ids=["built-in values", "given values", "lines that are built in", "the former init's file"])
def test_both_releases_agree_on_equal_settings(old, new, other, leader_is_new, broker, tmp_path):
    """One other setting differs, which shows that the comparison has happened."""
    program, topic = build(PREVIOUS) / "build/nixie", unique()
    subprocess.run([program, "cluster", "init", url(broker, topic), "--segment-bytes", "32M"], env=environment(), check=True)
    (tmp_path / "secret").write_text("s" * 64)
    common = [f"--token={TOKEN}", *(["--alerts-private", f"--sso-secret-file={tmp_path}/secret"] if "sso-proxy" in old else [])]
    nodes = [Server(tmp_path / "a", *flags(broker, topic, "a"), *common, *options(new), f"--{other}={OTHER_VALUES[other]}"),
             Released(program, tmp_path / "b", *flags(broker, topic, "b"), *common, *options(old))]
    assert find_differences(*nodes if leader_is_new else reversed(nodes)) == [other]


@pytest.mark.parametrize("lines, expected", [(INIT_LINES, []), ({"default.objectives.triage_seconds": "2d"}, ["default.*"])])
def test_a_line_with_its_built_in_value_is_no_difference(lines, expected, broker, tmp_path):
    topic = unique()
    subprocess.run([NIXIE, "cluster", "init", url(broker, topic), "--segment-bytes", "32M"], env=environment(), check=True)
    nodes = [Server(tmp_path / name, *flags(broker, topic, name), f"--token={TOKEN}", *options(settings))
             for name, settings in (("a", lines), ("b", {"sqs-region": "elsewhere"}))]
    assert find_differences(*nodes) == ["sqs-region", *expected]


@pytest.mark.parametrize("value", [True, False])
def test_a_queue_with_final_rejections_can_still_be_changed(value, tmp_path):
    with Released(build(PREVIOUS) / "build/nixie", tmp_path / "data") as old:
        policy = {"protect": True, "final_rejections": value, "outage_seconds": 60}
        assert Client(old).raw("PUT", "/queues/orders", json.dumps(policy).encode(), {"Content-Type": "application/json"}).status == 201
    with Server(tmp_path / "data") as new:
        client = Client(new)
        for reply in client.get("/queues/orders"), client.patch("/queues/orders", {"owner": "ann"}):
            assert {name: reply.json["policy"].get(name) for name in policy} == policy | {"final_rejections": None}


@pytest.mark.parametrize("is_delivered", [True, False], ids=["delivered", "waiting"])
@pytest.mark.parametrize("kind", ["objective", "unhealthy", "waiting"])
def test_a_page_of_the_removed_settings_is_continued_or_replaced(kind, is_delivered, tmp_path):
    with Endpoint(202) as endpoint:
        pager = receiver(endpoint, "pagerduty")
        removed = ["--alerts-private", "--alerts-default", json.dumps([{**pager, "kind": kind}]), "--alerts-server", json.dumps([pager]),
                   "--objectives-default", '{"finish_seconds": 3600}', "--outbound", "on" if is_delivered else "off"]
        with Released(build(PREVIOUS) / "build/nixie", tmp_path / "data", *removed) as old:
            line = Timeline(old)
            line.client.queue("orders").enqueue()
            log = line.client.get("/backup").json
            line.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, "follower": "vault"})
            line.wait(*[600] * 7)
            eventually(lambda: [m["status"] for m in line.alerts()] == ["succeeded" if is_delivered else "pending"] * 2)
            keys = {m["headers"]["queue"]: "nixie-" + m["headers"]["incident"] for m in line.alerts()}

        with Server(tmp_path / "data", "--pager", json.dumps(pager)) as new:
            def open_keys():
                eventually(lambda: all(m["status"] in ("succeeded", "dead") for m in line.alerts()))
                last = {body["dedup_key"]: body["event_action"] for body in bodies(endpoint)}
                return {key for key, action in last.items() if action == "trigger"}

            line = Timeline(new, seconds=line.seconds)
            line.wait(1, 60, 60)
            if kind == "objective":
                assert open_keys() == set(keys.values()) and len(endpoint.received) == 2
            else:  # the objective's page takes over
                assert len(open_keys()) == 2 and open_keys() & set(keys.values()) == {keys[""]}
                assert f"its alert {kind} is gone: check the queue orders" in new.stderr()

            queue = line.client.queue("orders")
            queue.succeed(queue.claim())
            assert line.client.delete("/backup/followers/vault").status < 300
            line.wait(1, 60, 600)
            assert open_keys() == set()
