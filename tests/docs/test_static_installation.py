"""Runs docs/operations/installation.md with the archive instead of the Debian package, on a system that imitates RHEL 8."""
import re

import pytest

from lib import guides, machine, static_installation

pytestmark = pytest.mark.heavy
archive = static_installation.archive

FOLDER = "docs/operations"
PREPARE = r"""
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 $(hostname) nixie.example.com" >>/etc/hosts
mkdir -p /etc/cron.d
cd ~ann
cat >nixie-VERSION-linux-x86_64.tar.gz
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=nixie.example.com -addext subjectAltName=DNS:nixie.example.com \
    -keyout privkey.pem -out fullchain.pem
cat fullchain.pem >>/etc/ssl/certs/ca-certificates.crt
"""


@pytest.fixture
def installed(archive, tmp_path):
    """Runs commands as an ordinary user, who has installed the service with a strict umask."""
    commands = re.findall(r"^    (sudo .*)", guides.read("installation.md#install", FOLDER), re.MULTILINE)
    with machine.booted(tmp_path) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        run("\n".join(["umask 027", *commands]), "ann")
        yield lambda script: run(script, "ann")


def section(anchor):
    return "".join(guides.samples(f"installation.md#{anchor}", "sh", FOLDER))


def as_cron_runs_it(table):
    *variables, job = table.splitlines()
    *_, user, command = job.split(maxsplit=6)
    return f"sudo -u {user} env -i PATH=/usr/bin:/bin {' '.join(variables)} /bin/sh -c '{command}'"


def test_every_section_works_under_sudo_and_systemd(installed):
    installed("nixie enqueue welcome hello")
    assert '"value":"20"' in installed(section("settings"))
    installed(section("token-and-tls") + section("users"))
    assert "all writes acknowledged before" in installed(section("backup"))
    assert "queue welcome: 1 accepted" in installed(section("restore"))
    assert "hello" in installed("nixie claim welcome")
    assert installed("sudo -u nixie nixie --version").startswith("nixie ")


def test_the_cron_job_finds_the_program_without_the_link(installed):
    installed("nixie enqueue welcome hello\n" + section("token-and-tls") + guides.samples("installation.md#backup", "sh", FOLDER)[0])
    installed("sudo rm /usr/bin/nixie\n" + as_cron_runs_it(installed("sudo cat /etc/cron.d/nixie-backup")))
    assert "queue welcome: 1 accepted" in installed("sudo /usr/local/bin/nixie restore /var/backups/nixie")
