"""The source builds beyond Debian. `make dist` itself builds on Debian 13, where it treats warnings as errors."""
import json
import os
import re
import shutil
import subprocess

import pytest

from lib.machine import output
from lib.release_files import TOOLS, ProgramServer, assert_passes_contract
from lib.server import ROOT

OLD_TOOLCHAIN = TOOLS / "sysroot_linux-64-2.34/bin/x86_64-conda-linux-gnu"
DEBIAN_TOOLS = ["meson", "ninja", "python3", "esbuild", "protoc", "protoc-c", "protoc-gen-c", "dpkg-query"]
# Hides Debian's tools and React from one command.
WITHOUT_DEBIAN = f"""
mount -t tmpfs none "$0"; mkdir "$0/upper" "$0/work"
mount -t overlay none -o "lowerdir=/usr/bin,upperdir=$0/upper,workdir=$0/work" /usr/bin
rm -f {" ".join(f"/usr/bin/{tool}" for tool in DEBIAN_TOOLS)}
mount -t tmpfs none /usr/share/nodejs
exec "$@"
"""


@pytest.fixture
def run(tmp_path):
    """Runs a command in a copy of the source, with the tools in tmp_path/bin and React in tmp_path/node_modules."""
    output("scripts/packaging/copy_source", tmp_path / "source", cwd=ROOT)
    for name in "bin", "overlay":
        (tmp_path / name).mkdir()
    for tool in "meson", "ninja", "python3", "esbuild", "protoc", "protoc-gen-c":
        shutil.copy(f"/usr/bin/{tool}", tmp_path / "bin")
    output("sed", "-i", "1s|.*|#!/usr/bin/env python3|", tmp_path / "bin/meson")
    for name in "react", "react-dom", "scheduler":
        shutil.copytree(f"/usr/share/nodejs/{name}", tmp_path / "node_modules" / name)
    base = {"HOME": os.environ["HOME"], "PATH": f"{tmp_path}/bin:/usr/bin", "NODE_PATH": tmp_path / "node_modules"}
    return lambda *command, **env: subprocess.run(
        ["unshare", "--mount", "sh", "-ec", WITHOUT_DEBIAN, tmp_path / "overlay", *command], cwd=tmp_path / "source", env=base | env,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1800)


def test_configuration_names_everything_that_is_missing(run, tmp_path):
    packages = tmp_path / "pkgconfig"
    shutil.copytree("/usr/lib/x86_64-linux-gnu/pkgconfig", packages, ignore=shutil.ignore_patterns("libuv.pc", "rdkafka.pc"),
                    ignore_dangling_symlinks=True)
    output("sed", "-i", "s/^Version:.*/Version: 7.81.0/", packages / "libcurl.pc")
    (tmp_path / "bin/esbuild").unlink()
    (tmp_path / "bin/protoc-gen-c").unlink()
    (tmp_path / "node_modules/react/package.json").write_text(json.dumps({"version": "17.0.2"}))
    shutil.rmtree(tmp_path / "node_modules/react-dom")

    done = run("make", "program", PKG_CONFIG_LIBDIR=f"{packages}:/usr/share/pkgconfig")
    assert done.returncode != 0
    listed = done.stdout.partition("missing or too old:\n")[2].partition("\n\n")[0]
    assert {line.strip() for line in listed.splitlines()} == {
        "libcurl 7.87 or newer (found 7.81.0)", "libuv", "rdkafka 2.0 or newer", "esbuild", "protoc-gen-c, of protobuf-c",
        "react 18 or newer (found 17.0.2)", "react-dom 18 or newer, in NODE_PATH"}, done.stdout


def link_libraries(folder):
    """Links this system's headers and libraries into the folder, except for those of its glibc."""
    for pattern in "/usr/include", "/usr/include/x86_64-linux-gnu":
        output("cp", "--recursive", "--symbolic-link", "--force", f"{pattern}/.", folder / "include")
    (folder / "lib").mkdir()
    output("sh", "-c", "ln -s /usr/lib/x86_64-linux-gnu/*.so .", cwd=folder / "lib")
    for path in output("dpkg-query", "--listfiles", "libc6-dev").splitlines():
        link = folder / path.replace("x86_64-linux-gnu/", "").removeprefix("/usr").lstrip("/")
        if link.is_symlink():
            link.unlink()


def test_a_build_with_glibc_2_34_and_tools_from_the_path(run, tmp_path):
    link_libraries(tmp_path)
    assert not (tmp_path / "include/sys/pidfd.h").exists()
    # The system's libraries need its newer glibc, but Nixie's own symbols must all resolve.
    ccache = "ccache " if shutil.which("ccache") else ""
    flags = f"-idirafter {tmp_path}/include"
    env = {"CC": f"{ccache}{OLD_TOOLCHAIN}-gcc", "CXX": f"{ccache}{OLD_TOOLCHAIN}-g++", "CFLAGS": flags, "CXXFLAGS": flags,
           "LDFLAGS": f"-L{tmp_path}/lib -Wl,--allow-shlib-undefined", "CCACHE_BASEDIR": tmp_path,
           "PKG_CONFIG_SYSTEM_INCLUDE_PATH": "/usr/include:/usr/include/x86_64-linux-gnu"}
    for command in ["meson", "setup", "--werror", "-Doptimization=0", "-Ddebug=false", "-Dtests=false", "build"], ["make"]:
        done = run(*command, **env)
        assert done.returncode == 0, done.stdout[-5000:]

    program = tmp_path / "source/build/nixie"
    assert max(map(int, re.findall(r"GLIBC_2\.(\d+)", output("readelf", "--version-info", program)))) == 34
    assert_passes_contract(program)
    with ProgramServer([program], tmp_path / "data", test_clock=False) as server:
        nixie = program, "--server", f"127.0.0.1:{server.port}"
        output(*nixie, "enqueue", "orders", "hello")
        assert "hello" in output(*nixie, "work", "orders", "--once", "--", "cat")
