"""Runs the commands of docs/operations/high-availability.md under load. tests/release/test_rolling_upgrade.py runs its upgrade."""
import contextlib
import json
import os
import pathlib
import re

import pytest
import requests

from lib import kafka
from lib.cluster import wait_until
from lib.cluster_site import TOKEN, Site, assert_nodes_agree, bash, differing, sections, shell, wait_for_all_nodes
from lib.server import NIXIE, ROOT, StartFailed, environment

BLOCKS = sections()


@pytest.fixture(scope="module")
def bootstrap(kafka_cache):
    with shell("exec " + BLOCKS["Try it on one machine"][0].replace("~/.cache/nixie", str(kafka_cache)), cwd=ROOT) as broker:
        yield broker.stdout.readline().strip()


@pytest.fixture
def site(tmp_path, bootstrap):
    with contextlib.closing(Site(tmp_path, bootstrap)) as s:
        yield s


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
    a.run(BLOCKS["Initialize the topic"][0].partition("sudo tee")[0])
    printed = a.run("nixie init /etc/nixie --cluster kafka://b1:9092,b2:9092,b3:9092/nixie --node a --host a.example.com "
                    "--tls-cert fullchain.pem --tls-key privkey.pem")
    lines = re.compile(r"^\S+ = .*", re.M)
    assert lines.findall(printed) == lines.findall(a.localize(BLOCKS["Initialize the topic"][0]))
    with pytest.raises(StartFailed, match="it belongs to a node of a cluster"):
        a.start()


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
    assert not [section for section, blocks in BLOCKS.items() if blocks and f'"{section}"' not in source and section != "Upgrade"]


def test_test_brokers_use_the_recommended_timeouts():
    section = (ROOT / "docs/operations/kafka-for-clusters.md").read_text().partition("## Broker timeouts")[2]
    recommended = dict(line.split("=") for line in re.search(r"```properties\n(.*?)```", section, re.S)[1].splitlines())
    assert recommended == {name: str(kafka.SETTINGS[name]) for name in recommended}
