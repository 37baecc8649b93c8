"""Runs every command of the pages on installation, upgrading, capacity and monitoring, as an ordinary user of a machine with systemd."""
import re

import pytest

from lib import runbook
from lib.machine import output
from lib.recommended import printed_commands
from lib.server import ROOT

# What the page takes for granted: who reads it, a name, and a certificate that this machine trusts.
PREPARE = r"""
rm -f /usr/sbin/policy-rc.d  # in containers it keeps packages from starting services
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 $(hostname) nixie.example.com" >>/etc/hosts
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/ann  # what she answers
cd ~ann
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=nixie.example.com -addext subjectAltName=DNS:nixie.example.com \
    -keyout privkey.pem -out fullchain.pem
cat fullchain.pem >>/etc/ssl/certs/ca-certificates.crt
"""
CONFIGURE_CLIENT = r"""
mkdir -p ~/.config/nixie
sudo cat /etc/nixie/token >~/.config/nixie/token
printf '%s\n' 'server = home' '[home]' 'server = http://127.0.0.1:8072' 'token-file = token' >~/.config/nixie/client.conf
"""
COUNTS = r"""nixie queues --output ndjson | sed 's/^{"queue":"\([^"]*\)".*"accepted":\([0-9]*\),.*/\1 \2/'"""


def sections():
    """{heading: its commands}"""
    pages = ("installation", "upgrading", "capacity", "monitoring")
    text = "".join((ROOT / f"docs/operations/{page}.md").read_text() for page in pages)
    found = {part.partition("\n")[0]: re.findall(r"^```sh\n(.*?)^```$", part, re.MULTILINE | re.DOTALL) for part in text.split("\n## ")[1:]}
    return {heading: blocks for heading, blocks in found.items() if blocks}


class Reader:
    def __init__(self, run):
        self.run, self.left = run, sections()

    def follow(self, heading):
        """All commands below a heading."""
        return "".join(self.run(commands, "ann") for commands in self.left.pop(heading))

    def counts(self):
        """What each of the user's queues has accepted."""
        return dict(line.split() for line in self.run(COUNTS, "ann").splitlines() if not line.startswith("nixie.alerts "))

    def version(self):
        return self.run("dpkg-query --show --showformat '${Version}' nixie")


@pytest.fixture
def older(package, tmp_path):
    """The same package under a lower version, for an upgrade and the way back."""
    output("dpkg-deb", "--raw-extract", package, tmp_path / "tree")
    control = tmp_path / "tree/DEBIAN/control"
    control.write_text(re.sub(r"^Version: .*", "Version: 0.0.1", control.read_text(), flags=re.MULTILINE))
    output("dpkg-deb", "--root-owner-group", "--build", tmp_path / "tree", tmp_path / "older.deb")
    return tmp_path / "older.deb"


def bring(booted, file, name):
    """Puts a file into ann's home."""
    with open(file, "rb") as content:
        booted(f"cat >~ann/{name}", stdin=content)


def test_the_manual_is_true(package, older, booted):
    booted(PREPARE)
    bring(booted, older, "nixie.deb")
    ann = Reader(booted)

    ann.follow("Install")
    ann.run(CONFIGURE_CLIENT, "ann")
    assert ann.counts() == {"welcome": "1"}
    assert '"value":"20"' in ann.follow("Settings")
    printed = ann.run("sudo nixie init --system --tls-cert fullchain.pem --tls-key privkey.pem", "ann")
    booted("cat >>/etc/nixie/nixie.conf", stdin=None, input="".join(re.findall(r"^\S+ = .*\n", printed, re.MULTILINE)))
    booted("\n".join(printed_commands(printed)))
    booted(f"echo {re.search(r'NIXIE_SERVER=[^ ]+', printed)[0]} >>/etc/nixie/backup.conf")
    ann.run("sed -i s,http://127.0.0.1,https://nixie.example.com, ~/.config/nixie/client.conf", "ann")
    assert ann.run("echo $(curl --silent --output /dev/null --write-out '%{http_code}' https://nixie.example.com:8072/queues)") == "401\n"

    booted("systemctl stop nixie-backup.timer; systemctl start nixie-backup")
    ann.run("nixie enqueue later hello", "ann")
    restore = [runbook.blocks(heading, "docs/operations/backup.md")[0] for heading in ("From a folder or an archive", "Start the server")]
    assert "queue welcome: 1 accepted" in ann.run("".join(restore), "ann")
    assert ann.counts() == {"welcome": "1"}

    ann.run("mv nixie.deb nixie-before.deb", "ann")
    bring(booted, package, "nixie.deb")
    ann.follow("Upgrade")
    assert ann.version() != "0.0.1" and ann.counts() == {"welcome": "1"}
    ann.run("nixie enqueue later hello", "ann")
    ann.follow("Roll back")
    assert ann.version() == "0.0.1" and ann.counts() == {"welcome": "1"}
    ann.run("""nixie serve --http 127.0.0.1:0 --amqp off >said &
        until grep -s http said; do sleep 0.1; done
        nixie --server "$(sed 's/.* //' said)" enqueue here hello
        kill $!; wait $!""", "ann")
    ann.follow("Switch to the package")
    assert ann.counts() == {"here": "1"}

    assert "active (running)" in ann.follow("Troubleshooting")
    assert re.findall(r'"queue":"([^"]*)"', ann.follow("Shards").splitlines()[-1]) == ["invoices"]
    assert ann.run("sudo ls /var/lib/nixie-shards", "ann").split() == ["billing", "billing.used", "shop", "shop.used"]
    assert ann.counts() == {"here": "1"}
    del ann.left["Crashes"]  # test_symbols_package.py runs it
    assert not ann.left, "commands that nobody has tried"
