"""Runs the commands of docs/operations/high-availability.md under load.

A machine is a directory with its own ports. Paths and addresses in the commands are mapped to it, and the test plays the parts of systemctl
and apt. Everything else runs in bash as written."""
import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import threading

import pytest
import requests

from lib import kafka
from lib.cluster import LONG_ELECTION_TIMEOUT, wait_until
from lib.server import NIXIE, ROOT, Server, environment

PAGE = (ROOT / "docs/operations/high-availability.md").read_text()
BLOCKS = {section.partition("\n")[0]: re.findall(r"```sh\n(.*?)```", section, re.S) for section in re.split(r"^#+ ", PAGE, flags=re.M)}
TOKEN = "manual"


@contextlib.contextmanager
def shell(script, **options):
    """Ends the script's background processes afterwards."""
    with subprocess.Popen(["bash", "-ec", script], stdout=subprocess.PIPE, text=True, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)


def bash(script, **options):
    with shell(script, **options) as process:
        assert process.wait(120) == 0, script
        return process.stdout.read()


@pytest.fixture(scope="module")
def bootstrap(kafka_cache):
    with shell("exec " + BLOCKS["Try it on one machine"][0].replace("~/.cache/nixie", str(kafka_cache)), cwd=ROOT) as broker:
        yield broker.stdout.readline().strip()


class Machine(Server):
    """A running single server, as docs/operations/production.md leaves it."""

    def __init__(self, site, name, program):
        self.site, self.name, self.root = site, name, site.home / f"{name}{next(site.serials)}"
        self.root.mkdir()
        super().__init__(self.root / "data")
        self.env.update(LONG_ELECTION_TIMEOUT)
        self.url = f"https://127.0.0.1:{site.ports[name][0]}"
        (self.root / "nixie").symlink_to(program)
        (self.root / "nixie.conf").write_text(
            f"data = {self.data}\nhttp = 127.0.0.1:{site.ports[name][0]}\namqp = off\ntoken = {TOKEN}\n"
            f"tls-cert = {site.certificate}\ntls-key = {site.home}/key.pem\n")
        self.start()

    def command(self):
        return [self.root / "nixie", "serve", "--config", self.root / "nixie.conf"]

    def install(self):
        (self.root / "nixie").unlink()
        (self.root / "nixie").symlink_to(os.path.abspath(NIXIE))

    def localize(self, script):
        for name, ports in self.site.ports.items():
            for documented, port in zip((8072, 8073), ports, strict=True):
                script = script.replace(f"{name}.example.com:{documented}", f"127.0.0.1:{port}")
        for documented, actual in {"b1:9092,b2:9092,b3:9092/nixie": self.site.topic, "/var/lib/nixie": self.data, "/etc/nixie": self.root,
                                   "0.0.0.0:8073": f"127.0.0.1:{self.site.ports[self.name][1]}"}.items():
            script = script.replace(documented, str(actual))
        return re.sub(r"sudo (-u nixie )?", "", script)

    def follow(self, section):
        """Runs a section's commands, with this machine in the place of the example node b."""
        system = {"systemctl start nixie": self.start, "systemctl stop nixie": self.stop, "systemctl restart nixie": self.restart,
                  "systemctl reload nixie": lambda: self.process.send_signal(signal.SIGHUP), "apt install ./nixie.deb": self.install}
        script = "".join(BLOCKS[section])
        if section != "Connect clients":
            script = re.sub(r"\bb\b", self.name, script)
        exports = self.localize("".join(re.findall(r"export .*\n", BLOCKS["Connect clients"][0])))
        env = environment({"PATH": f"{self.root}:{os.environ['PATH']}", "HOME": str(self.site.home), "no_proxy": "*",
                           "NIXIE_CACERT": self.site.certificate, "CURL_CA_BUNDLE": self.site.certificate})
        output = ""
        for step in filter(None, re.split(r"^((?:systemctl|apt) .*)\n", self.localize(script), flags=re.M)):
            if step.startswith(("systemctl", "apt")):
                system[step]()
            else:
                output += bash(exports + step, env=env, cwd=self.root)
        return output

    def ask(self, path, body=None):
        """The JSON of a successful reply, else an empty object."""
        with contextlib.suppress(requests.RequestException):
            reply = requests.request("POST" if body else "GET", self.url + path, json=body, timeout=15, verify=self.site.certificate,
                                     headers={"Authorization": f"Bearer {TOKEN}"})
            return reply.json() if reply.ok else {}
        return {}

    def read(self, path):
        """Repeats the request while the node or its leader restarts."""
        return wait_until(lambda: self.ask(path), f"{self.name} answers {path}")


class Site:
    """Three machines, and a producer for each that records which messages were acknowledged."""

    def __init__(self, home, bootstrap):
        self.home, self.topic, self.certificate = home, f"{bootstrap}/{home.name}", str(home / "cert.pem")
        ports = kafka.free_ports(6)
        self.ports = {name: ports[i::3] for i, name in enumerate("abc")}
        self.serials, self.machines, self.producers, self.done = itertools.count(), {}, [], threading.Event()
        self.acknowledged = {name: [] for name in "abc"}
        (home / ".config" / "nixie").mkdir(parents=True)
        (home / ".config" / "nixie" / "token").write_text(TOKEN)
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-out", "cert.pem", "-keyout",
                        "key.pem", "-addext", "subjectAltName=IP:127.0.0.1"], cwd=home, check=True, capture_output=True)

    def new_machine(self, name, program=NIXIE):
        self.machines[name] = Machine(self, name, os.path.abspath(program))
        return self.machines[name]

    def add_load(self, *machines):
        def produce(machine):
            while not self.done.wait(0.01) and not machine.is_lost:
                payload = str(next(self.serials))
                if machine.ask("/queues/work/messages", {"payload": payload}):
                    self.acknowledged[machine.name].append(payload)

        for machine in machines:
            machine.is_lost = False
            machine.producer = threading.Thread(target=produce, args=(machine,))
            machine.producer.start()
            self.producers.append(machine.producer)
        self.check(*machines)

    def lose(self, machine):
        machine.is_lost = True
        machine.kill()
        machine.producer.join()

    def check(self, *machines):
        """Each of the machines accepts writes, and no acknowledged message is missing."""
        goals = {m.name: len(self.acknowledged[m.name]) + 5 for m in machines}
        wait_until(lambda: all(len(self.acknowledged[name]) >= goal for name, goal in goals.items()), "writes through every node")
        missing, after = {payload for payloads in self.acknowledged.values() for payload in payloads}, ""
        while True:
            page = machines[0].read(f"/queues/work/messages?limit=1000{after}")["messages"]
            missing -= {message["payload"] for message in page}
            if len(page) < 1000:
                break
            after = f"&after={page[-1]['id']}"
        assert not missing

    def close(self):
        self.done.set()
        for machine in self.machines.values():
            machine.stop()
        for producer in self.producers:
            producer.join()


@pytest.fixture
def site(tmp_path, bootstrap):
    with contextlib.closing(Site(tmp_path, bootstrap)) as s:
        yield s


def wait_for_all_nodes(machine):
    wait_until(lambda: sum(not (n["away"] or n.get("incomplete")) for n in machine.ask("/cluster").get("nodes", [])) == 3, "three nodes")


def differing(machine):
    return {n["name"] for n in machine.read("/cluster")["nodes"] if n["different_settings"]}


def test_from_one_machine_to_a_cluster_and_back(site):
    a, b, c = map(site.new_machine, "abc")
    site.add_load(a)
    a.follow("Initialize the topic")
    site.check(a)
    for machine in b, c:
        machine.follow("Add or replace a node")
        site.add_load(machine)
    wait_for_all_nodes(a)
    assert sorted(json.loads(line)["name"] for line in a.follow("Connect clients").splitlines()) == ["a", "b", "c"]

    site.lose(a)
    site.check(b, c)
    a = site.new_machine("a")
    a.follow("Add or replace a node")
    site.add_load(a)

    for machine in b, c, a:
        assert json.loads(machine.follow("Monitoring").splitlines()[-1])["node"] == machine.name
        site.check(a, b, c)
    metrics = requests.get(f"https://127.0.0.1:{site.ports['a'][1]}/metrics", headers={"Authorization": f"Bearer {TOKEN}"},
                           verify=site.certificate, timeout=30).text
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    assert set(re.findall(r"nixie_node_\w+", metrics)) == set(re.findall(r"nixie_node_\w+", reference))

    wait_for_all_nodes(a)
    a.follow("Planned hand-over")
    site.check(a, b, c)
    assert b.read("/cluster")["leader"] == "a"

    for machine, forgotten in (a, {"b", "c"}), (b, {"c"}), (c, set()):
        machine.follow("Change settings")
        wait_until(lambda expected=forgotten: differing(a) == expected, f"the leader reports {forgotten}")

    b.stop()
    c.stop()
    with open(a.root / "nixie.conf", "a") as settings:  # with these, it has every setting of the page's table
        settings.write("node-host = 127.0.0.1\npreferred-leader = true\nkafka-properties = /nonexistent\n")
    a.follow("Back to one machine")
    site.check(a)
    assert not a.ask("/cluster")


def test_rolling_upgrade_from_5a42c74(site):
    tree = subprocess.run([ROOT / "scripts" / "released", "5a42c74"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    a, b, c = (site.new_machine(name, f"{tree}/build/nixie") for name in "abc")
    assert a.ask("/queues/before/messages", {"payload": "x"})
    for machine in a, b, c:  # without load: a standby of that release needs a pause in the traffic to start relaying
        machine.follow("Initialize the topic" if machine is a else "Add or replace a node")
        wait_until(lambda m=machine: m.ask("/queues/before"), "the node serves")
    site.add_load(a, b, c)
    wait_until(lambda: all((m.data / "replica").exists() for m in (a, b, c)), "every node has written its first checkpoint")

    b.follow("Upgrade")
    site.check(a, b, c)  # a new standby relays to an old leader
    wait_for_all_nodes(a)
    b.follow("Planned hand-over")  # stands for a failover in the middle of the upgrade
    site.check(b, c)  # an old standby relays to a new leader
    assert not differing(b)
    wait_until(lambda: "standby c runs version 0.1.0" in str(b.ask("/doctor")), "the doctor reports the old standby")
    wait_until(lambda: c.ask("/cluster").get("leader") == "c" or c.ask("/cluster/lead", {"node": "c"}), "an old node leads again")
    wait_until(lambda: c.ask("/cluster").get("leader") == "c", "the hand-over")
    for machine in a, c:
        machine.follow("Upgrade")
        site.check(a, b, c)


def test_trial(bootstrap, tmp_path):
    (tmp_path / "build").mkdir()
    (tmp_path / "build" / "nixie").symlink_to(os.path.abspath(NIXIE))
    ports = kafka.free_ports(3)
    script = re.sub(r":808(\d)", lambda m: f":{ports[int(m[1]) - 1]}", BLOCKS["Try it on one machine"][1]).replace("BROKER", bootstrap)
    output = bash(script, cwd=tmp_path, env=environment({"TMPDIR": str(tmp_path)}))
    result, = (json.loads(line) for line in output.splitlines() if "reconnections" in line)
    assert result["failures"] == 0 and result["reconnections"] >= 8


def test_every_procedure_is_run():
    source = pathlib.Path(__file__).read_text()
    assert not [section for section, blocks in BLOCKS.items() if blocks and f'"{section}"' not in source]


def test_test_brokers_use_the_recommended_timeouts():
    section = (ROOT / "docs/operations/kafka-for-clusters.md").read_text().partition("## Broker timeouts")[2]
    recommended = dict(line.split("=") for line in re.search(r"```properties\n(.*?)```", section, re.S)[1].splitlines())
    assert recommended == {name: str(kafka.SETTINGS[name]) for name in recommended}
