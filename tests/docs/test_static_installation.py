"""Runs the commands for settings, the cron job and its restore with the archive, on a system that imitates RHEL 8."""
import pytest

from lib import machine, runbook, static_installation

pytestmark = pytest.mark.heavy
archive = static_installation.archive

INSTALLATION, CHECKLIST, BACKUP = "docs/operations/installation.md", "docs/operations/production.md", "docs/operations/backup.md"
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


def commands(page, *headings):
    return "".join(block for heading in headings for block in runbook.blocks(heading, page))


@pytest.fixture
def installed(archive, tmp_path):
    """Runs commands as an ordinary user, who has installed the service with a strict umask."""
    with machine.booted(tmp_path) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        run("umask 027\n" + commands(CHECKLIST, "1. Install") + "sudo systemctl enable --now nixie", "ann")
        yield lambda script: run(script, "ann")


def as_cron_runs_it(table):
    *variables, job = table.splitlines()
    *_, user, command = job.split(maxsplit=6)
    return f"sudo -u {user} env -i PATH=/usr/bin:/bin {' '.join(variables)} /bin/sh -c '{command}'"


def test_a_setting_changes_under_sudo_and_systemd(installed):
    assert '"value":"20"' in installed(commands(INSTALLATION, "Settings"))
    assert installed("sudo -u nixie nixie --version").startswith("nixie ")


def test_the_cron_job_finds_the_program_without_the_link_and_its_backup_restores(installed):
    installed("nixie enqueue welcome hello\n" + commands(CHECKLIST, "2. Require a token and TLS"))
    installed(commands(INSTALLATION, "Backup by cron"))
    job = as_cron_runs_it(installed("sudo cat /etc/cron.d/nixie-backup"))
    installed(f"sudo mv /usr/bin/nixie link\n{job}\nsudo mv link /usr/bin/nixie")
    assert "queue welcome: 1 accepted" in installed(commands(BACKUP, "From a folder or an archive", "Start the server"))
    assert "hello" in installed("sudo nixie claim welcome --server https://nixie.example.com:8072 --token-file /etc/nixie/token")
