"""The list of release files, the archives, the wheels, and what glibc's licence requires."""
import hashlib
import os
import pathlib
import re
import shutil
import sys
import tempfile
import zipfile

import pytest

from lib import guides, machine, runbook
from lib.machine import output
from lib.release_files import ARCHITECTURES, DEB, DIST, TOOLS, UID, VERSION, unpack, wheel
from lib.server import ROOT

LIBRARIES = """cctz curl expat gcc-14 glibc librabbitmq librdkafka libuv1 libyaml libzstd lz4 ncurses nghttp2 node-react node-undici openssl
    pcre2 postgresql-17 protobuf-c snappy utf8proc xxhash zlib""".split()


def library_versions(archive):
    return dict(line.split() for line in (archive / "share/doc/nixie/licenses/VERSIONS").read_text().splitlines())


def test_the_files_are_those_of_the_manual_and_have_checksums():
    names = re.findall(r"`(nixie\S*VERSION\S+)`", guides.read("README.md#files", "scripts"))
    expected = {name.replace("VERSION", VERSION).replace("ARCH", arch) for name in names for arch in ARCHITECTURES}
    assert set(os.listdir(DIST)) == expected | {"SHA256SUMS"}
    assert set(output("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()) == {f"{name}: OK" for name in expected}


def test_the_x86_archive_has_at_most_12_mb():
    assert (DIST / f"nixie-{VERSION}-linux-x86_64.tar.gz").stat().st_size <= 12_000_000


def test_the_debian_package_has_the_version():
    assert output("dpkg-deb", "--show", DEB).startswith(f"nixie\t{VERSION}+git")


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_program_is_static_and_hardened(archives, arch):
    headers = output("readelf", "--wide", "--program-headers", "--dynamic", archives[arch] / "bin/nixie")
    assert "INTERP" not in headers and "NEEDED" not in headers
    assert "NOW PIE" in headers and "GNU_RELRO" in headers and "RWE" not in headers


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_contents_of_an_archive(archives, arch):
    assert sorted(library_versions(archives[arch])) == LIBRARIES
    notices = ["LICENSE", "NOTICE", "common-licenses/LGPL-2.1", "librdkafka-embedded.txt", *(f"{name}.txt" for name in LIBRARIES)]
    for path in ["man/man1/nixie.1.gz", "man/man1/nixie-enqueue.1.gz", "bash-completion/completions/nixie", "zsh/site-functions/_nixie",
                 "fish/vendor_completions.d/nixie.fish", "../lib/systemd/system/nixie.service",
                 "../lib/systemd/system/nixie-backup.service", "../lib/systemd/system/nixie-backup.timer",
                 *(f"doc/nixie/licenses/{name}" for name in notices)]:
        assert (archives[arch] / "share" / path).stat().st_size > 100


def test_the_archive_installs_a_service_as_the_manual_says(tmp_path):
    name = f"nixie-{VERSION}-linux-x86_64.tar.gz"
    [commands] = runbook.blocks("1. Install", "docs/operations/production.md")
    with machine.booted(tmp_path) as run, open(DIST / name, "rb") as content:
        run(f"cat >{name}", stdin=content)
        run(commands + "/usr/local/bin/nixie init --system; systemctl start nixie-backup")
        assert "hello" in run("export NIXIE_TOKEN_FILE=/etc/nixie/token\n"
                              "nixie enqueue welcome hello; systemctl reload nixie; systemctl restart nixie; nixie claim welcome")
        assert run("ps -o user=,args= -C nixie").split()[:2] == ["nixie", "/usr/local/bin/nixie"]


def test_the_program_of_the_archive_passes_the_smoke_test_of_the_workflow(program):
    output(ROOT / "scripts/packaging/smoke_test", program, VERSION)


@pytest.mark.parametrize("arch", ARCHITECTURES)
@pytest.mark.parametrize("platform", ["manylinux_2_17", "musllinux_1_1"])
def test_pip_selects_the_wheel_with_the_same_program(archives, arch, platform, tmp_path):
    output(sys.executable, "-m", "pip", "install", "--no-index", "--find-links", DIST, "--only-binary=:all:",
           f"--platform={platform}_{arch}", "--target", tmp_path, "nixie-server")
    output("cmp", tmp_path / "bin/nixie", archives[arch] / "bin/nixie")
    assert f"nixie_server-{VERSION}.dist-info/licenses/glibc.txt" in zipfile.ZipFile(wheel(arch)).namelist()


@pytest.mark.parametrize("script", ["python3 -m venv env; env/bin/pip install --no-index ./*.whl; env/bin/nixie --version",
                                    "./uvx --offline --from ./*.whl nixie --version"], ids=["pip", "uvx"])
def test_the_wheel_needs_no_root(private_network, script):
    with tempfile.TemporaryDirectory() as home:  # only root can enter tmp_path
        for file in wheel("x86_64"), TOOLS / "uv-0.12/bin/uv", TOOLS / "uv-0.12/bin/uvx":
            shutil.copy(file, home)
        os.chown(home, UID, UID)
        printed = output("sh", "-ec", script, cwd=home, user=UID, group=UID, extra_groups=[], env={"HOME": home, "PATH": "/usr/bin"})
    assert printed.splitlines()[-1].split()[:2] == ["nixie", VERSION]


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_source_of_the_linked_glibc_is_complete(archives, arch, tmp_path):
    description = unpack("glibc-source.tar", tmp_path) / f"glibc_{library_versions(archives[arch])['glibc']}.dsc"
    files = re.findall(r"^ ([0-9a-f]{64}) \d+ (\S+)$", description.read_text(), re.MULTILINE)
    assert len(files) >= 2
    for checksum, name in files:
        assert hashlib.sha256((tmp_path / name).read_bytes()).hexdigest() == checksum


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_program_can_be_relinked_with_a_modified_glibc(arch):
    root = TOOLS / "dist" / arch
    with tempfile.TemporaryDirectory(dir=root / "tmp") as name:
        folder = unpack(f"relink-{arch}.tar.gz", pathlib.Path(name))
        (folder / "glibc").mkdir()
        glibc = (root / f"usr/lib/{arch}-linux-gnu/libc.a").read_bytes()
        (folder / "glibc/libc.a").write_bytes(glibc.replace(b"No such file", b"NO SUCH FILE"))
        output(ROOT / "scripts/packaging/chroot", root.parent, arch,
               "env", f"--chdir=/tmp/{folder.name}", f"CXX={arch}-linux-gnu-g++", "./link", "-Lglibc")
        assert "NO SUCH FILE" in output("sh", "-c", f"! qemu-{arch} ./nixie serve --check --config absent", cwd=folder)
