"""Three machines that follow the commands of the manual's page on high availability.

A machine is a directory with its own ports. Paths, addresses and receivers in the commands are mapped to it, and the test plays the parts
of systemctl, apt and `--system`, which tests/cluster/test_system_node.py runs for real. Everything else runs in bash as written."""
import contextlib
import itertools
import os
import re
import signal
import subprocess
import threading
import time
import uuid

import requests

from lib import kafka, runbook
from lib.alert_receiver import Receiver
from lib.cluster import LONG_ELECTION_TIMEOUT, wait_until
from lib.recommended import written_settings
from lib.server import NIXIE, ROOT, Server, environment

TOKEN = "manual"


def sections(tree=ROOT):
    """The page's sh blocks by heading."""
    page = (tree / "docs/operations/high-availability.md").read_text()
    return {section.partition("\n")[0]: re.findall(r"```sh\n(.*?)```", section, re.S) for section in re.split(r"^#+ ", page, flags=re.M)}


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
        for documented, actual in {"b1:9092,b2:9092,b3:9092/nixie": self.site.topic, "/var/lib/nixie": self.data, "/etc/nixie": self.root,
                                   "pagerduty:KEY": f"json:{self.site.pager.url}",
                                   "https://hooks.slack.com/services/PATH": self.site.chat.url,
                                   "https://hc-ping.com/UUID": self.site.heartbeat.url}.items():
            script = script.replace(documented, str(actual))
        script = re.sub(r"init --system((?:.*\\\n)*.*\n)", rf"init {self.root}\1systemctl start nixie\n", script)
        return re.sub(r"sudo (-u nixie )?", "", script)

    def follow(self, section, without="", tree=ROOT):
        """Runs the commands of a section in that tree's manual, with this machine in the place of the example node b."""
        script = "".join(sections(tree)[section]).replace(without, "")
        return self.run(script if section == "Connect clients" else re.sub(r"\bb\b", self.name, script))

    def run(self, script):
        system = {"systemctl start nixie": self.start, "systemctl stop nixie": self.stop,
                  "systemctl reload nixie": lambda: self.process.send_signal(signal.SIGHUP), "apt install ./nixie.deb": self.install}
        exports = self.localize("".join(re.findall(r"export .*\n", sections()["Connect clients"][0])))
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
        self.home, self.topic, self.certificate = home, f"{bootstrap}/{uuid.uuid4().hex}", str(home / "fullchain.pem")
        self.ports = {name: dict(zip((8072, 8073, 5671, 5672), kafka.free_ports(4), strict=True)) for name in "abc"}
        self.token, self.pager, self.chat, self.heartbeat = home / "token", Receiver(), Receiver(), Receiver()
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
        for receiver in self.pager, self.chat, self.heartbeat:
            receiver.close()


def wait_for_all_nodes(machine):
    wait_until(lambda: sum(not (n["away"] or n.get("incomplete")) for n in machine.ask("/cluster").get("nodes", [])) == 3, "three nodes")


def differing(machine):
    return {n["name"] for n in machine.read("/cluster")["nodes"] if n["different_settings"]}


def assert_nodes_agree(machine):
    """The doctor finds no differing setting, and no missing listener."""
    wait_for_all_nodes(machine)
    time.sleep(3)  # a standby's first reports have no settings
    findings = re.findall(r"D5[45].*", str(machine.read("/doctor")))
    assert not findings, findings
