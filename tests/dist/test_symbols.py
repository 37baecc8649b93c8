"""The release's programs have no symbols. The separate files turn their crash reports into functions."""
import os
import re
import resource
import shutil
import signal
import tempfile

import pytest

from lib.crash_reports import crash, failed_assertion, functions
from lib.machine import output
from lib.release_files import ARCHITECTURES, DBGSYM, DEB, DIST, TOOLS, VERSION, ProgramServer
from lib.server import ROOT


def symbols(arch):
    return DIST / f"nixie-{VERSION}-linux-{arch}.debug"


def build_id(file):
    return output("readelf", "--notes", file).partition("Build ID: ")[2].split()[0]


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_symbols_are_separate(archives, arch):
    sections = output("readelf", "--wide", "--sections", archives[arch] / "bin/nixie")
    assert ".symtab" not in sections and ".debug_" not in sections
    assert build_id(archives[arch] / "bin/nixie") == build_id(symbols(arch))


def test_the_debian_package_has_its_symbols(tmp_path):
    for package in DEB, DBGSYM:
        output("dpkg-deb", "--extract", package, tmp_path)
    [file] = tmp_path.glob("usr/lib/debug/.build-id/*/*.debug")
    assert file.parent.name + file.stem == build_id(tmp_path / "usr/bin/nixie")


@pytest.mark.parametrize(("thread", "function"), [("loop", ("serve_main", "serve.c")), ("log", ("run", "log_thread.c"))])
def test_a_crash_of_the_static_program_names_the_function(program, tmp_path, thread, function):
    with ProgramServer([program], tmp_path / "data") as server:
        resource.prlimit(server.process.pid, resource.RLIMIT_CORE, (0, 0))
        log = crash(server, signal.SIGSEGV, thread)
    assert function in functions(log, symbols("x86_64"), tmp_path, script=program.parents[1] / "share/nixie/symbolize")


def test_the_binutils_of_debian_13_find_the_same_functions(program, tmp_path):
    log = failed_assertion(program, tmp_path).stderr
    root = TOOLS / "dist/x86_64"
    with tempfile.TemporaryDirectory(dir=root / "tmp") as folder:
        shutil.copy(symbols("x86_64"), f"{folder}/nixie.debug")
        printed = output(ROOT / "scripts/packaging/chroot", root.parent, "x86_64", "dist/symbolize",
                         f"/tmp/{os.path.basename(folder)}/nixie.debug", stdin=None, input=log)
    assert re.search(r"loop_new at \S+/loop\.c:\d", printed), printed


def test_a_failed_assertion_of_the_static_program(program, tmp_path):
    done = failed_assertion(program, tmp_path)
    assert done.returncode == -signal.SIGABRT and " FATAL assertion failed " in done.stderr
    assert ("loop_new", "loop.c") in functions(done.stderr, symbols("x86_64"), tmp_path)
