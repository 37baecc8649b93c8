"""The Debian package, as somebody installs it: on a copy of this machine's system that is gone afterwards; and `make install`."""
import io
import re
import subprocess
import tarfile

from lib.machine import output
from lib.server import ROOT


def contents(package):
    packed = subprocess.run(["dpkg-deb", "--fsys-tarfile", package], check=True, stdout=subprocess.PIPE).stdout
    return tarfile.open(fileobj=io.BytesIO(packed))


def test_lintian_finds_no_error(package):
    said = subprocess.run(["lintian", "--allow-root", package], stdout=subprocess.PIPE, text=True).stdout
    assert not [line for line in said.splitlines() if line.startswith("E:")], said


def test_make_install_brings_the_same_files_and_uninstall_takes_them_away(package, tmp_path):
    where = [f"DESTDIR={tmp_path}", "PREFIX=/usr"]
    output("make", "install", *where, cwd=ROOT)
    installed = {"/" + str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()}
    with contents(package) as tar:
        packed = {entry.name[1:] for entry in tar if entry.isfile()}
    plain = {re.sub(r"^/lib/", "/usr/lib/", name.removesuffix(".gz")) for name in packed}
    assert plain - installed == {"/usr/share/doc/nixie/changelog", "/usr/share/doc/nixie/copyright",
                                 "/usr/share/lintian/overrides/nixie", "/usr/share/nixie/nixie.conf"}
    assert installed - plain == {"/etc/nixie/nixie.conf"}, "the package's postinst writes it"
    assert {"/usr/bin/nixie", "/etc/nixie/nixie.conf", "/usr/share/nixie/alerts.yml", "/usr/share/nixie/grafana.json",
            "/usr/share/man/man1/nixie.1", "/usr/share/bash-completion/completions/nixie"} <= installed

    settings = tmp_path / "etc/nixie/nixie.conf"
    settings.write_text("log-level = debug\n")
    output("make", "install", *where, cwd=ROOT)
    output("make", "uninstall", *where, cwd=ROOT)
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == [settings], "what somebody wrote is kept"


SERVE = """
mkfifo /said
setpriv --reuid nixie --regid nixie --init-groups \\
    nixie serve --config /etc/nixie/nixie.conf --http 127.0.0.1:0 --amqp off >/said 2>/log &
read -r listening http address </said
export NIXIE_TOKEN_FILE=/etc/nixie/token
nixie --server "http://$address" enqueue letters hello
nixie --server "http://$address" work letters --until-empty -- cat
kill $!
wait $!
"""


def test_install_use_remove_purge(package, machine):
    machine("cat >/nixie.deb", stdin=open(package, "rb"))
    machine("apt-get install --yes --no-install-recommends /nixie.deb")
    assert machine("stat --format '%U %a' /var/lib/nixie").split() == ["nixie", "750"]
    assert machine("stat --format '%G %a' /etc/nixie").split() == ["nixie", "750"], "passwords may stand there"
    assert "hello" in machine(SERVE)

    machine("apt-get remove --yes nixie")
    assert "segment-" in machine("ls /var/lib/nixie")
    assert "stay in /var/lib/nixie" in machine("apt-get purge --yes nixie")
    assert "segment-" in machine("ls /var/lib/nixie"), "without an answer the data are kept"

    machine("apt-get install --yes /nixie.deb")
    machine("echo 'nixie nixie/remove-data boolean true' | debconf-set-selections; apt-get purge --yes nixie")
    machine("test ! -e /var/lib/nixie && test ! -e /etc/nixie && ! command -v nixie")


def test_installing_starts_no_server(package, booted):
    """A machine that is to become a cluster node must not serve before `nixie init`."""
    with open(package, "rb") as content:
        booted("cat >/nixie.deb; rm -f /usr/sbin/policy-rc.d; apt-get install --yes --no-install-recommends /nixie.deb", stdin=content)
    assert booted("systemctl is-active nixie || systemctl is-enabled nixie || ls -A /var/lib/nixie").split() == [
        "inactive", "disabled", "initialized"]


def test_the_unit_is_hardened(package, tmp_path):
    with contents(package) as tar:
        unit = tar.extractfile("./lib/systemd/system/nixie.service").read()
    (tmp_path / "nixie.service").write_bytes(unit)
    said = output("systemd-analyze", "security", "--offline=true", "--no-pager", tmp_path / "nixie.service")
    assert float(re.search(r"exposure level for nixie.service: ([\d.]+)", said)[1]) < 2, said
