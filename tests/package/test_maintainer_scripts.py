"""The package's first installation, upgrade and purge, with dpkg and systemd. The real debian/ folder packs the program under test,
so nothing is compiled."""
import re
import shutil

import pytest

from lib.machine import output
from lib.server import NIXIE, ROOT

# Stands in for Meson.
RULES = """
override_dh_auto_configure override_dh_auto_build override_dh_auto_test override_dh_auto_clean override_dh_dwz override_dh_strip:
override_dh_shlibdeps:
override_dh_auto_install:
\tmkdir -p debian/nixie && cp -a files/. debian/nixie
override_dh_builddeb:
\tdh_builddeb -- -Znone
"""
STATE = "cd /; find etc/nixie var/lib/nixie -type f -printf '%p %m %u %g ' -exec cksum {} ';' | sort"
CLIENT = "nixie --token-file /etc/nixie/token"
INSTALL = "dpkg --install /new.deb </dev/null\n"
REFUSAL = "! systemctl start nixie && systemctl stop nixie && journalctl --sync && journalctl -u nixie"


def build(folder, version, has_conffile=False):
    tree = folder / version / "nixie"
    shutil.copytree(ROOT / "debian", tree / "debian")
    shutil.copy(ROOT / "CHANGELOG.md", tree)
    files = tree / "files"
    sources = {"usr/bin/nixie": NIXIE, "etc/nixie/nixie.conf": ROOT / "dist/nixie.conf",
               "usr/share/nixie/alerts.yml": ROOT / "dist/alerts.yml", "usr/lib/sysusers.d/nixie.conf": ROOT / "dist/nixie.sysusers"}
    for name, source in sources.items():
        output("install", "-D", "-m", "755" if "/bin/" in name else "644", source, files / name)
    values = {"description": "Nixie", "bindir": "/usr/bin", "options": "--config /etc/nixie/nixie.conf", "state": "nixie"}
    (files / "lib/systemd/system").mkdir(parents=True)
    (files / "lib/systemd/system/nixie.service").write_text(
        re.sub(r"@(\w+)@", lambda found: values[found[1]], (ROOT / "dist/nixie.service.in").read_text()))
    rules = re.sub(r"^override_dh_auto_configure:\n.*\n", "", (tree / "debian/rules").read_text(), flags=re.MULTILINE)
    if has_conffile:
        rules = re.sub(r"^execute_after_dh_auto_install:\n.*\n", "", rules, flags=re.MULTILINE)
        (files / "etc/nixie/nixie.conf").write_text("data = /var/lib/nixie\n")
        (tree / "debian/nixie.postrm").unlink()
    (tree / "debian/rules").write_text(rules + RULES)
    changelog = tree / "debian/changelog"
    changelog.write_text(re.sub(r"\(.*?\)", f"({version})", changelog.read_text(), count=1))
    output("dpkg-buildpackage", "--build=binary", "--no-sign", "--no-check-builddeps", cwd=tree)
    return next(tree.parent.glob("nixie_*.deb"))


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """`old` ships its settings as a conffile without a token, as release 0.11 did."""
    folder = tmp_path_factory.mktemp("packages")
    return {"old": build(folder, "0.11", has_conffile=True), "new": build(folder, "1.0")}


@pytest.fixture
def system(packages, booted):
    booted("rm -f /usr/sbin/policy-rc.d")
    for name, package in packages.items():
        with open(package, "rb") as content:
            booted(f"cat >/{name}.deb", stdin=content)
    return lambda script: booted(f"export DEBIAN_FRONTEND=noninteractive\n{script}")


def test_a_first_installation_needs_its_token_and_its_data(system):
    system(INSTALL + "systemctl start nixie")
    assert system("stat --format '%a %U:%G' /etc/nixie/token; wc -c </etc/nixie/token").split() == ["640", "root:nixie", "49"]
    assert system("nixie queues 2>/dev/null || echo $?") == "6\n"
    system(f"{CLIENT} enqueue orders hello; systemctl stop nixie")

    before = system(STATE)
    system(INSTALL + "dpkg --remove nixie\n" + INSTALL)
    assert system(STATE) == before
    system("mv /var/lib/nixie /var/lib/volume\n" + INSTALL)
    assert "require-data is set" in system(REFUSAL)


def test_a_volume_that_is_mounted_after_the_installation_is_missed(system):
    system(INSTALL + "mount -t tmpfs none /var/lib/nixie")
    assert "Replaced the package's unedited" in system("nixie init --system")
    system(f"{CLIENT} enqueue orders hello; systemctl stop nixie; umount /var/lib/nixie; test -e /var/lib/nixie/initialized")
    assert "require-data is set" in system(REFUSAL)


def test_a_node_gets_the_token_of_its_cluster(system):
    system(INSTALL + """
        echo the-token-of-the-cluster >token
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key -out cert
        mkdir stubs; ln -s /bin/true stubs/systemctl  # there is no Kafka
        PATH=$PWD/stubs:$PATH nixie init --system --cluster kafka://127.0.0.1:9/nixie --node b --host localhost \\
            --token-file token --tls-cert cert --tls-key key""")
    assert system("cat /etc/nixie/token") == "the-token-of-the-cluster\n"


@pytest.mark.parametrize("is_edited", [False, True])
def test_upgrade_keeps_all(system, is_edited):
    """With its input closed, dpkg fails if it has a question."""
    edit = "echo 'log-level = debug' >>/etc/nixie/nixie.conf" if is_edited else ""
    system(f"dpkg --install /old.deb\n{edit}\nsystemctl start nixie; nixie enqueue orders hello")
    settings = STATE.replace(" var/lib/nixie", "")
    before = system(settings)
    for package in "new", "old", "new":
        system(f"dpkg --install /{package}.deb </dev/null; systemctl restart nixie")
        assert system(settings) == before and "token" not in before
        assert "hello" in system("nixie ls orders")


def test_a_purge_removes_the_token_and_the_next_installation_keeps_the_data(system):
    system(INSTALL + "dpkg --purge nixie; test ! -e /etc/nixie; test ! -e /var/lib/nixie")
    first = system(INSTALL + f"systemctl start nixie; {CLIENT} enqueue orders hello; cat /etc/nixie/token").split()[-1]
    assert "stay in /var/lib/nixie" in system("dpkg --purge nixie; test ! -e /etc/nixie")
    system(INSTALL + "test ! -e /var/lib/nixie/initialized; systemctl start nixie")
    assert "hello" in system(f"{CLIENT} claim orders") and system("cat /etc/nixie/token").strip() != first


def test_settings_from_before_the_installation_stay(system):
    system("mkdir /etc/nixie; echo 'data = /srv/nixie' >/etc/nixie/nixie.conf\n" + INSTALL)
    assert system("cat /etc/nixie/*; ls -A /var/lib/nixie") == "data = /srv/nixie\n"
