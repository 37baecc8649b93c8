"""The workflow's step that starts the published programs. The files are stand-ins around the program under test, and so is Docker."""
import os
import platform
import subprocess
import sys

import pytest
import yaml

from lib.machine import output
from lib.release_files import VERSION, write_launcher
from lib.server import NIXIE, ROOT

ARCH = platform.machine()
IMAGE = f"nixie-{VERSION}-image-{ARCH}.tar.gz"
# Logs its arguments, and fails if they contain $BROKEN.
DOCKER = """#!/bin/sh
echo "$*" >>"$0.log"
case "$*" in *"${BROKEN:-no such text}"*) exit 1 ;; esac
"""
FAULTY_PROGRAMS = {
    "crashes": "kill -ILL $$",
    "has another version": '[ "$1" != --version ] || exec echo nixie 0.0.1',
    "cannot serve": '[ "$1" != serve ] || exit 1',
    "cannot work": '[ "${3-}" != work ] || exit 0',
}


def write_program(path, fault):
    path.parent.mkdir(parents=True)
    write_launcher(path, "sh", "-c", f'{fault}\nexec "$0" "$@"', NIXIE)


def pack_stand_ins(folder, archive_fault, wheel_fault):
    name = f"nixie-{VERSION}-linux-{ARCH}"
    write_program(folder / name / "bin/nixie", archive_fault)
    output("tar", "--create", "--gzip", "--file", f"{name}.tar.gz", name, cwd=folder)

    write_program(folder / f"wheel/nixie_server-{VERSION}.data/scripts/nixie", wheel_fault)
    metadata = folder / f"wheel/nixie_server-{VERSION}.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: nixie-server\nVersion: {VERSION}\n")
    (metadata / "WHEEL").write_text(f"Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: py3-none-manylinux_2_17_{ARCH}\n")
    output(sys.executable, "-m", "wheel", "pack", "wheel", cwd=folder)


def start_programs(folder, archive_fault="", wheel_fault="", docker_fault=""):
    pack_stand_ins(folder, archive_fault, wheel_fault)
    (folder / "docker").write_text(DOCKER)
    (folder / "docker").chmod(0o755)
    return subprocess.run([ROOT / "scripts/packaging/start_programs", folder], capture_output=True, text=True, timeout=120,
                          env={**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "BROKEN": docker_fault})


def test_it_starts_each_program(tmp_path):
    done = start_programs(tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count(f"nixie {VERSION}") == 2
    calls = (tmp_path / "docker.log").read_text()
    assert IMAGE in calls and calls.count(f"/smoke_test nixie {VERSION}") == 2


@pytest.mark.parametrize("fault", FAULTY_PROGRAMS)
def test_a_faulty_archive_stops_the_release(tmp_path, fault):
    done = start_programs(tmp_path, archive_fault=FAULTY_PROGRAMS[fault])
    assert done.returncode != 0 and f"-linux-{ARCH}/bin/nixie does not" in done.stderr


def test_a_faulty_wheel_stops_the_release(tmp_path):
    done = start_programs(tmp_path, wheel_fault=FAULTY_PROGRAMS["crashes"])
    assert done.returncode != 0 and "wheel/bin/nixie does not" in done.stderr


@pytest.mark.parametrize("call", [IMAGE, f"nixie:{VERSION}", f"nixie_{VERSION}_amd64.deb"])
def test_a_failure_in_docker_stops_the_release(tmp_path, call):
    assert start_programs(tmp_path, docker_fault=call).returncode != 0
    assert call in (tmp_path / "docker.log").read_text()


def test_publishing_waits_for_the_start_on_both_architectures():
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
    assert "start" in jobs["publish"]["needs"] and jobs["start"]["needs"] == ["files", "image"]
    assert jobs["start"]["strategy"]["matrix"]["runner"] == ["ubuntu-24.04", "ubuntu-24.04-arm"]
    assert jobs["start"]["steps"][-1]["run"].startswith("scripts/packaging/start_programs ")
