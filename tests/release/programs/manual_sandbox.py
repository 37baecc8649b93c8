"""A copy of this machine in memory, with its own processes and only a loopback network. Nothing that runs there outlasts it."""
import contextlib
import os
import pathlib
import subprocess
import tempfile

import pytest

from lib.server import NIXIE, ROOT, environment

from .manual import TREE

HERE = pathlib.Path(__file__).parent
CURRENT, RELEASED = (pathlib.Path(NIXIE).resolve(), ROOT), (TREE / "build/nixie", TREE)  # a program and its source tree
SETUP = """
ip link set lo up
mount -t tmpfs none "$1"; cd "$1"; mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root
for folder in "${@:2}"; do mkdir -p "root$folder"; mount --rbind -o ro "$folder" "root$folder"; done
mount -t proc none root/proc
for folder in dev run home; do mount -t tmpfs none root/$folder; done
cp -a /dev/{null,zero,random,urandom,fd,stdin,stdout,stderr} root/dev
mkdir -p root/{dev/shm,run/bin,run/systemd/system,home/user}
rm -rf root/{etc,var/lib}/nixie* root/usr/{,local/}bin/nixie root/etc/{nsswitch.conf,hosts}
echo 'hosts: files' >root/etc/nsswitch.conf
echo '127.0.0.1 localhost db nixie' >root/etc/hosts
echo ready; read -r || true
"""
VARIABLES = {"PATH": "/run/bin:/usr/sbin:/usr/bin", "HOME": "/home/user", "LC_ALL": "C.UTF-8", "TZ": "UTC", "HERE": str(HERE),
             "AWS_EC2_METADATA_DISABLED": "true", "PYTHONDONTWRITEBYTECODE": "1",
             **{name: value for name, value in environment().items() if name.endswith("SAN_OPTIONS")}}


class Sandbox:
    def __init__(self, holder, root, variables):
        namespaces = f"/proc/{holder.pid}/ns"
        self.enter = ["nsenter", f"--mount={namespaces}/mnt", f"--net={namespaces}/net", f"--pid={namespaces}/pid_for_children",
                      f"--ipc={namespaces}/ipc", "chroot", root, "env", "--chdir=/home/user"]
        self.root = pathlib.Path(f"/proc/{holder.pid}/root{root}")
        self.variables = variables

    def run(self, script, *arguments, stdin=subprocess.DEVNULL):
        """Output goes to files, because a server that the script leaves running would keep a pipe open."""
        with tempfile.TemporaryFile("w+", errors="replace") as stdout, tempfile.TemporaryFile("w+", errors="replace") as stderr:
            done = subprocess.run([*self.enter, "bash", "-eo", "pipefail", "-c", script, "bash", *arguments], env=self.variables,
                                  stdin=stdin, stdout=stdout, stderr=stderr, timeout=180)
            stdout.seek(0)
            stderr.seek(0)
            done.stdout, done.stderr = stdout.read(), stderr.read()
        return done

    def check(self, script, *arguments):
        done = self.run(script, *arguments)
        assert done.returncode == 0, f"{script}\n{arguments}\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
        return done.stdout


@contextlib.contextmanager
def sandbox(client, server):
    """`nixie` is the program of `server` for the commands that open a data directory, and that of `client` for all others."""
    if os.geteuid() != 0:
        pytest.skip("only root can make a copy of the system")
    command = ["unshare", "--mount", "--net", "--ipc", "--pid", "--fork", "--kill-child", "bash", "-ec", SETUP, "bash"]
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen([*command, folder, ROOT, TREE, server[0].parent],
                                                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"ready\n"
        box = Sandbox(holder, f"{folder}/root", {**VARIABLES, "CLIENT": client[0], "CLIENT_TREE": client[1], "SERVER": server[0]})
        for name in ("nixie", "sudo", "systemctl", "start-postgres", "apt", "restic", "python", "convert"):
            (box.root / "run/bin" / name).symlink_to(HERE / "manual_stand_ins.sh")
        yield box
