"""Runs the commands of docs/operations/high-availability.md under load.

A machine is a directory with its own ports. Paths, addresses and receivers in the commands are mapped to it, and the test plays the parts
of systemctl, apt and `--system`, which test_system_node.py runs for real. Everything else runs in bash as written."""
import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import threading
import time

import pytest
import requests

from lib import kafka, runbook
from lib.alert_receiver import Receiver
from lib.cluster import LONG_ELECTION_TIMEOUT, wait_until
from lib.recommended import written_settings
from lib.server import NIXIE, ROOT, Server, StartFailed, environment

PAGE = (ROOT / "docs/operations/high-availability.md").read_text()
BLOCKS = {section.partition("\n")[0]: re.findall(r"```sh\n(.*?)```", section, re.S) for section in re.split(r"^#+ ", PAGE, flags=re.M)}
TOKEN = "manual"
# The procedure of the releases up to 0.10, which users' scripts still follow.
SETTINGS_BY_HAND = """sudo tee -a /etc/nixie/nixie.conf <<'END'
cluster = kafka://b1:9092,b2:9092,b3:9092/nixie
node = NAME
END
sudo systemctl start nixie
"""
FOUND_BY_HAND = """sudo systemctl stop nixie
sudo -u nixie nixie cluster init kafka://b1:9092,b2:9092,b3:9092/nixie --data /var/lib/nixie
""" + SETTINGS_BY_HAND
JOIN_BY_HAND = """sudo systemctl stop nixie
sudo -u nixie mkdir /var/lib/nixie/standalone
sudo find /var/lib/nixie -maxdepth 1 -type f -exec mv -t /var/lib/nixie/standalone {} +
sudo -u nixie touch /var/lib/nixie/initialized
""" + SETTINGS_BY_HAND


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
    """A machine on which Nixie is not set up yet."""

    def __init__(self, site, name, program):
        self.site, self.name, self.root = site, name, site.home / f"{name}{next(site.serials)}"
        self.root.mkdir()
        super().__init__(self.root / "data")
        self.env.update(LONG_ELECTION_TIMEOUT)
        self.url, self.conf = f"https://127.0.0.1:{site.ports[name][8072]}", self.root / "nixie.conf"
        (self.root / "nixie").symlink_to(program)

    def set_up_for_production(self):
        """Starts a single server, as docs/operations/production.md does."""
        (self.root / "token").write_text(self.site.token.read_text())
        self.run(runbook.blocks("2. Start the service", "docs/operations/production.md")[0].removeprefix("/usr/local/bin/"))
        return self

    def set_up_by_hand(self):
        """Starts a single server with settings that every release accepts."""
        self.conf.write_text(f"data = {self.data}\nhttp = 0.0.0.0:8072\namqp = off\ntoken = {TOKEN}\n"
                             f"tls-cert = {self.site.certificate}\ntls-key = {self.site.home}/privkey.pem\n")
        return self.start()

    def command(self):
        """Moves the listeners that the file opens to this machine's ports on loopback."""
        listeners = {"amqp": "127.0.0.1:5672", **written_settings(self.conf)}
        options = [f"--{name}=127.0.0.1:{self.site.ports[self.name][int(address.partition(':')[2])]}"
                   for name, address in listeners.items() if name in ("http", "amqp", "amqps", "status-http") and address != "off"]
        return [self.root / "nixie", "serve", "--config", self.conf, *options]

    def install(self):
        (self.root / "nixie").unlink()
        (self.root / "nixie").symlink_to(os.path.abspath(NIXIE))

    def localize(self, script):
        for name, ports in self.site.ports.items():
            for documented, port in ports.items():
                script = script.replace(f"{name}.example.com:{documented}", f"127.0.0.1:{port}")
        receiver = self.site.receiver.url
        for documented, actual in {"b1:9092,b2:9092,b3:9092/nixie": self.site.topic, "/var/lib/nixie": self.data, "/etc/nixie": self.root,
                                   "pagerduty:KEY": f"json:{receiver}", "https://hooks.slack.com/services/PATH": receiver,
                                   "https://hc-ping.com/UUID": receiver}.items():
            script = script.replace(documented, str(actual))
        script = re.sub(r"init --system((?:.*\\\n)*.*\n)", rf"init {self.root}\1systemctl start nixie\n", script)
        return re.sub(r"sudo (-u nixie )?", "", script)

    def follow(self, section, without=""):
        """Runs a section's commands, with this machine in the place of the example node b."""
        script = "".join(BLOCKS[section]).replace(without, "")
        return self.run(script if section == "Connect clients" else re.sub(r"\bb\b", self.name, script))

    def run(self, script):
        system = {"systemctl start nixie": self.start, "systemctl stop nixie": self.stop,
                  "systemctl reload nixie": lambda: self.process.send_signal(signal.SIGHUP), "apt install ./nixie.deb": self.install}
        exports = self.localize("".join(re.findall(r"export .*\n", BLOCKS["Connect clients"][0])))
        env = environment({"PATH": f"{self.root}:{os.environ['PATH']}", "HOME": str(self.site.home), "no_proxy": "*",
                           "NIXIE_CACERT": self.site.certificate, "CURL_CA_BUNDLE": self.site.certificate})
        output = ""
        for step in filter(None, re.split(r"^((?:systemctl|apt) .*)\n", self.localize(script), flags=re.M)):
            if step.startswith(("systemctl", "apt")):
                system[step]()
            else:
                output += bash(exports + step, env=env, cwd=self.site.home)
        return output

    def ask(self, path, body=None):
        """The JSON of a successful reply, else an empty object."""
        with contextlib.suppress(requests.RequestException):
            reply = requests.request("POST" if body else "GET", self.url + path, json=body, timeout=15, verify=self.site.certificate,
                                     headers={"Authorization": f"Bearer {self.site.token.read_text().strip()}"})
            return reply.json() if reply.ok else {}
        return {}

    def read(self, path):
        """Repeats the request while the node or its leader restarts."""
        return wait_until(lambda: self.ask(path), f"{self.name} answers {path}")


class Site:
    """Three machines, and a producer for each that records which messages were acknowledged."""

    def __init__(self, home, bootstrap):
        self.home, self.topic, self.certificate = home, f"{bootstrap}/{home.name}", str(home / "fullchain.pem")
        self.ports = {name: dict(zip((8072, 8073, 5671, 5672), kafka.free_ports(4), strict=True)) for name in "abc"}
        self.token, self.receiver = home / "token", Receiver()
        self.serials, self.machines, self.producers, self.done = itertools.count(), {}, [], threading.Event()
        self.acknowledged = {name: [] for name in "abc"}
        (home / ".config" / "nixie").mkdir(parents=True)
        (home / ".config" / "nixie" / "token").symlink_to(self.token)
        self.token.write_text(TOKEN)
        names = "subjectAltName=IP:127.0.0.1,DNS:a.example.com,DNS:b.example.com,DNS:c.example.com"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-out", "fullchain.pem", "-keyout",
                        "privkey.pem", "-addext", names], cwd=home, check=True, capture_output=True)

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
        self.receiver.close()


@pytest.fixture
def site(tmp_path, bootstrap):
    with contextlib.closing(Site(tmp_path, bootstrap)) as s:
        yield s


def wait_for_all_nodes(machine):
    wait_until(lambda: sum(not (n["away"] or n.get("incomplete")) for n in machine.ask("/cluster").get("nodes", [])) == 3, "three nodes")


def differing(machine):
    return {n["name"] for n in machine.read("/cluster")["nodes"] if n["different_settings"]}


def assert_nodes_agree(machine):
    """The doctor finds no differing setting, and no missing listener."""
    wait_for_all_nodes(machine)
    time.sleep(3)  # a standby's first reports have no settings
    assert not re.findall(r"D5[45].*", str(machine.read("/doctor")))


def test_from_one_machine_to_a_cluster_and_back(site):
    a, b, c = map(site.new_machine, "abc")
    site.add_load(a.set_up_for_production())
    a.follow("Initialize the topic")
    site.check(a)
    for machine in b, c:
        machine.follow("Add or replace a node")
        site.add_load(machine)
    assert_nodes_agree(a)
    assert sorted(json.loads(line)["name"] for line in a.follow("Connect clients").splitlines()) == ["a", "b", "c"]

    site.lose(a)
    site.check(b, c)
    a = site.new_machine("a")
    a.follow("Add or replace a node")
    site.add_load(a)
    assert_nodes_agree(a)

    for machine in b, c, a:
        assert json.loads(machine.follow("Monitoring").splitlines()[-1])["node"] == machine.name
        site.check(a, b, c)
    metrics = requests.get(f"https://127.0.0.1:{site.ports['a'][8073]}/metrics", headers={"Authorization": f"Bearer {TOKEN}"},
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
        settings.write("preferred-leader = true\nkafka-properties = /nonexistent\n")
    a.follow("Back to one machine")
    site.check(a)
    assert not a.ask("/cluster")


def test_from_an_empty_cluster(site):
    a, b, c = map(site.new_machine, "abc")
    a.follow("Start with an empty cluster")
    assert "All nodes need the same token" in a.follow("Add or replace a node", without="--token-file token")
    site.token.write_text((a.root / "token").read_text())
    for machine in b, c:
        machine.follow("Add or replace a node")
    site.add_load(a, b, c)
    assert_nodes_agree(a)
    site.lose(c)
    site.check(a, b)
    assert sorted(json.loads(line)["name"] for line in a.follow("Remove a node").splitlines()) == ["a", "b"]


def test_adding_a_node_takes_three_commands():
    assert len("".join(BLOCKS["Add or replace a node"]).replace("\\\n", "").splitlines()) <= 3


def test_a_node_accepts_nothing_before_its_topic_exists(site):
    a = site.new_machine("a")
    a.run(BLOCKS["Add or replace a node"][0].partition("until")[0])
    assert not a.ask("/queues/work/messages", {"payload": "x"})
    assert a.wait(60) == 1 and "there is no topic" in a.stderr()
    a.follow("Start with an empty cluster")
    site.add_load(a.start())


def test_init_lists_the_lines_that_the_first_node_lacks(site):
    a = site.new_machine("a").set_up_for_production()
    a.run(FOUND_BY_HAND.partition("sudo tee")[0])
    printed = a.run("nixie init /etc/nixie --cluster kafka://b1:9092,b2:9092,b3:9092/nixie --node a --host a.example.com "
                    "--tls-cert fullchain.pem --tls-key privkey.pem")
    lines = re.compile(r"^\S+ = .*", re.M)
    assert lines.findall(printed) == lines.findall(a.localize(BLOCKS["Initialize the topic"][0]))
    with pytest.raises(StartFailed, match="it belongs to a node of a cluster"):
        a.start()


def test_the_procedure_of_earlier_releases(site):
    a, b = (site.new_machine(name).set_up_for_production() for name in "ab")
    site.add_load(a)
    a.run(FOUND_BY_HAND.replace("NAME", "a"))
    b.run(JOIN_BY_HAND.replace("NAME", "b"))
    site.add_load(b)
    site.lose(a)
    site.check(b)


def test_rolling_upgrade_from_5a42c74(site):
    tree = subprocess.run([ROOT / "scripts" / "released", "5a42c74"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    a, b, c = (site.new_machine(name, f"{tree}/build/nixie").set_up_by_hand() for name in "abc")
    assert a.ask("/queues/before/messages", {"payload": "x"})
    for machine in a, b, c:  # without load: a standby of that release needs a pause in the traffic to start relaying
        machine.run((FOUND_BY_HAND if machine is a else JOIN_BY_HAND).replace("NAME", machine.name))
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
