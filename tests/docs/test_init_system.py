"""`nixie init --system` under systemd, on copies of this system that have no network and imitate RHEL 8."""
import pathlib
from collections.abc import Callable, Iterator

import pytest

from lib import machine, runbook, static_installation

pytestmark = pytest.mark.heavy
archive = static_installation.archive

PREPARE = """
useradd --create-home --shell /bin/bash ann
echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
echo "127.0.0.1 $(hostname)" >>/etc/hosts
sudo -u ann tar -xzf - -C ~ann
"""
INIT = "umask 077; sudo nixie/bin/nixie init --system"
CLIENT = "sudo nixie --token-file /etc/nixie/token"
FILES = "sudo find /etc/nixie /etc/systemd/system /usr/local/bin /usr/local/lib/systemd -printf '%p %m %u %g %T@\\n' 2>&1 || true"
# As the Debian package leaves the system.
INSTALL_PACKAGE = """
sudo install -D nixie/bin/nixie /usr/bin/nixie
sed -i s,/usr/local/bin,/usr/bin, nixie/lib/systemd/system/*
sudo cp nixie/lib/systemd/system/* /lib/systemd/system
sudo systemd-sysusers "$PWD/nixie/lib/sysusers.d/nixie.conf"
sudo install -D -m 644 nixie/share/nixie/nixie.conf /etc/nixie/nixie.conf
"""

Shell = Callable[[str], str]


@pytest.fixture
def shell(archive: pathlib.Path, tmp_path: pathlib.Path) -> Iterator[Shell]:
    """Runs commands as an ordinary user, who has unpacked the archive at home."""
    with machine.booted(tmp_path) as run, open(archive, "rb") as content:
        run(static_installation.IMITATE_RHEL_8 + PREPARE, stdin=content)
        yield lambda script: run(script, "ann")


def test_the_program_alone_installs_a_service_with_a_backup(shell: Shell) -> None:
    printed = shell(INIT)
    assert "Nothing will page" in printed and "stay on this machine" in printed
    assert shell("ps -o user=,args= -C nixie").split()[:2] == ["nixie", "/usr/local/bin/nixie"]
    assert shell("systemctl is-enabled nixie nixie-backup.timer; systemctl is-active nixie-backup.timer") == "enabled\nenabled\nactive\n"
    modes = shell("sudo stat --format='%a %U:%G' /etc/nixie/{,nixie.conf,token,backup.conf} /var/lib/nixie").splitlines()
    assert modes == ["750 root:nixie", "640 root:nixie", "640 root:nixie", "600 root:root", "750 nixie:nixie"]
    shell("for unit in nixie.service nixie-backup{.service,@.service,.timer}; do\n"
          "cmp nixie/lib/systemd/system/$unit /usr/local/lib/systemd/system/$unit; done")
    assert "backup-interval = 1h" in shell("sudo cat /etc/nixie/nixie.conf").splitlines()
    assert '"value":"20"' in shell("".join(runbook.blocks("Settings", "docs/operations/installation.md")))

    before = shell(FILES + "; systemctl show --property=MainPID nixie")
    assert "No recommended line is missing" in shell(INIT)
    assert shell(FILES + "; systemctl show --property=MainPID nixie") == before

    shell(f"{CLIENT} enqueue welcome hello; sudo systemctl start nixie-backup; sudo systemctl stop nixie nixie-backup.timer")
    shell("sudo mv /var/lib/nixie /var/lib/volume")
    assert "volume may be missing" in shell(INIT)
    assert "require-data is set" in shell("sudo systemctl start nixie || sudo journalctl --sync && sudo journalctl -u nixie")
    restore = [runbook.blocks(heading, "docs/operations/backup.md")[0] for heading in ("From a folder or an archive", "Start the server")]
    assert "queue welcome: 1 accepted" in shell("".join(restore))
    assert "hello" in shell(f"{CLIENT} claim welcome")


def test_the_unedited_file_of_the_package_is_replaced(shell: Shell) -> None:
    assert "Replaced the package's unedited" in shell(INSTALL_PACKAGE + "sudo nixie init --system")
    assert shell("ps -o args= -C nixie").split()[0] == "/usr/bin/nixie"
    assert shell("ls /usr/local/bin/nixie /usr/local/lib/systemd/system/nixie{,-backup}.* 2>/dev/null || true") == ""
    assert shell(f"nixie queues 2>/dev/null || echo $?; {CLIENT} queues >/dev/null") == "6\n"


def test_a_server_of_the_package_that_has_run_gets_only_a_list(shell: Shell) -> None:
    shell(INSTALL_PACKAGE + "sudo systemctl daemon-reload; sudo systemctl start nixie; nixie enqueue welcome hello")
    printed = shell("sudo nixie init --system")
    assert "\ndefault.protect = true\n" in printed and "\nbackup-interval = 1h\n" in printed
    shell("sudo cmp nixie/share/nixie/nixie.conf /etc/nixie/nixie.conf; sudo systemctl start nixie-backup")
    assert "hello" in shell("nixie claim welcome")


def test_the_unit_of_make_install_chooses_the_directory(shell: Shell) -> None:
    shell("sed -i s,/etc/nixie,/usr/local/etc/nixie, nixie/lib/systemd/system/*; sudo cp -r nixie/{bin,lib} /usr/local")
    assert "Created /usr/local/etc/nixie/nixie.conf" in shell(INIT)
    shell("sudo systemctl start nixie-backup; test ! -e /etc/nixie")


def test_refusals_change_nothing(shell: Shell) -> None:
    def refusal(command: str) -> str:
        before = shell(FILES + "; cat /etc/passwd")
        printed = shell(f"{command} || test $? = 2")
        assert shell(FILES + "; cat /etc/passwd") == before
        return printed

    assert "needs root" in refusal("nixie/bin/nixie init --system")
    assert "omit the directory" in refusal(f"{INIT} /srv/nixie")
    assert "--pager: " in refusal(f"{INIT} --pager nonsense")
    shell("sudo cp /bin/true /usr/local/bin/nixie")
    assert "differs from this program" in refusal(INIT)


def test_a_service_that_does_not_start_is_reported(shell: Shell) -> None:
    shell("sudo systemd-run --property=Type=notify $PWD/nixie/bin/nixie serve --data /var/lib/other")
    assert "the service does not run" in shell(f"! ({INIT})")


def test_a_node_needs_a_certificate_and_replaces_no_single_server(shell: Shell) -> None:
    """tests/cluster/test_system_node.py runs such a node."""
    def refusal() -> str:
        state = FILES + "; systemctl show --property=MainPID nixie"
        before = shell(state)
        printed = shell("sudo nixie init --system --cluster kafka://127.0.0.1:9/nixie --node b || test $? = 2")
        assert shell(state) == before
        return printed

    shell(INSTALL_PACKAGE + "sudo systemctl daemon-reload")
    assert "needs --tls-cert" in refusal()
    shell("sudo systemctl start nixie; nixie enqueue welcome hello")
    assert "holds the log of a single server" in refusal()
    assert "hello" in shell("nixie claim welcome")
