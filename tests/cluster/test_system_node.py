"""`nixie init --system --cluster` under systemd, on a copy of this system that has its own network and its own Kafka broker."""
import json
import pathlib
import re
from collections.abc import Callable, Iterator

import pytest

from lib import machine, runbook, static_installation
from lib.cluster import wait_until
from lib.server import ROOT

archive = static_installation.archive

PREPARE = """
tar -xzf -
echo '127.0.0.1 b.example.com c.example.com' >>/etc/hosts
openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -out fullchain.pem -keyout privkey.pem \
    -addext subjectAltName=DNS:lost.example.com,DNS:b.example.com,DNS:c.example.com
printf 'secret\\r\\n' >token
echo client.id=nixie >kafka.properties
"""
START_KAFKA = """
cat >kafka.py
systemd-run --quiet --property=StandardOutput=file:/root/broker /usr/bin/python3 /root/kafka.py {cache} 1
until test -s broker; do sleep 0.2; done
cat broker
"""
CLIENT = "export NIXIE_TOKEN_FILE=/etc/nixie/token NIXIE_CACERT=/etc/nixie/fullchain.pem NIXIE_SERVER=https://b.example.com:8072\n"
# On the same machine, it needs other ports.
SECOND_NODE = """
nixie serve --config c/nixie.conf --http 0.0.0.0:9072 --status-http 0.0.0.0:9073 --amqps 0.0.0.0:9671 &>c.log &
until curl -fs --cacert fullchain.pem https://c.example.com:9073/readyz; do sleep 0.2; done
"""


@pytest.fixture
def shell(archive: pathlib.Path, tmp_path: pathlib.Path) -> Iterator[Callable[..., str]]:
    with machine.booted(tmp_path) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        yield run


def test_the_manuals_command_starts_a_reachable_node_with_a_backup(shell: Callable[..., str], kafka_cache: pathlib.Path) -> None:
    with open(ROOT / "tests/lib/kafka.py", "rb") as program:
        broker = shell(START_KAFKA.format(cache=kafka_cache), stdin=program).strip()
    [commands] = runbook.blocks("Add or replace a node", "docs/operations/high-availability.md")
    _, init, wait = commands.replace("\\\n", "").replace("b1:9092,b2:9092,b3:9092", broker).splitlines()
    init = init.removeprefix("sudo ").partition("--pager")[0] + "--kafka-properties kafka.properties"

    assert "secret" not in shell(f"nixie/bin/{init}")
    modes = shell("stat --format='%a %U:%G' /etc/nixie/{token,kafka.properties}; cat /etc/nixie/token").splitlines()
    assert modes == ["640 root:nixie", "640 root:nixie", "secret"]
    shell(CLIENT + "! nixie enqueue early hello")

    shell(f"nixie cluster init kafka://{broker}/nixie; export CURL_CA_BUNDLE=fullchain.pem; {wait}")
    shell(init.replace("--system", "c").replace("--node b --host b.", "--node c --host c.") + SECOND_NODE)
    shell(CLIENT + "until nixie cluster lead c; do sleep 0.2; done; until grep -q 'node c leads' c.log; do sleep 0.2; done\n"
          "until nixie queues; do sleep 0.2; done; nixie enqueue welcome hello")
    assert {json.loads(line)["name"] for line in shell(CLIENT + "nixie cluster").splitlines()} == {"b", "c"}
    differences = wait_until(lambda: re.findall(r'"(D5[45])".*?"fact":"(.*?)"', shell(CLIENT + "nixie doctor || true")), "a comparison")
    assert differences == [("D54", "settings of node b differ from the leader's: backup-interval")], "only --system has a timer"

    shell("systemctl is-active nixie-backup.timer; systemctl start nixie-backup")
    assert "queue welcome: 1 accepted" in shell("nixie restore /var/lib/nixie-backups/hourly restored")

    before = shell("systemctl show --property=MainPID nixie")
    assert "No recommended line is missing" in shell(init)
    assert shell("systemctl show --property=MainPID nixie") == before
