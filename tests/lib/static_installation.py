"""A release archive of the program under test, and a system that is as strict with it as RHEL 8."""
import re
import shutil

import pytest

from lib import machine
from lib.server import NIXIE, ROOT

# RHEL's sudo does not search /usr/local/bin, and @system-service in its systemd 239 lacks these calls.
IMITATE_RHEL_8 = r"""
echo 'Defaults secure_path = /sbin:/bin:/usr/sbin:/usr/bin' >/etc/sudoers.d/path
for unit in nixie nixie@ nixie-backup@; do
    mkdir /etc/systemd/system/$unit.service.d
    printf '[Service]\nSystemCallFilter=~rseq clone3 io_uring_setup faccessat2 close_range openat2 epoll_pwait2 pidfd_open\n' \
        >/etc/systemd/system/$unit.service.d/rhel.conf
done
"""


@pytest.fixture
def archive(tmp_path_factory):
    """The program under test and its units, in the layout of a release archive. tests/dist installs the real one."""
    root = tmp_path_factory.mktemp("archive") / "nixie"
    for folder in "bin", "share/nixie", "lib/sysusers.d", "lib/systemd/system":
        (root / folder).mkdir(parents=True)
    shutil.copy(NIXIE, root / "bin/nixie")
    shutil.copy(ROOT / "dist/nixie.conf", root / "share/nixie")
    shutil.copy(ROOT / "dist/nixie.sysusers", root / "lib/sysusers.d/nixie.conf")
    values = {"bindir": "/usr/local/bin", "description": "Nixie message queue server", "options": "--config /etc/nixie/nixie.conf",
              "state": "nixie", "confdir": "/etc/nixie", "settings": "/etc/nixie/backups/%i.conf"}
    shutil.copy(ROOT / "dist/nixie-backup.timer", root / "lib/systemd/system")
    for template in ROOT.glob("dist/*.service.in"):
        (root / "lib/systemd/system" / template.stem).write_text(re.sub(r"@(\w+)@", lambda name: values[name[1]], template.read_text()))
    machine.output("tar", "--create", "--use-compress-program=gzip -1", "--file=nixie.tar.gz", "nixie", cwd=root.parent)
    return root.with_suffix(".tar.gz")
