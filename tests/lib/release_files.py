"""The files of `make dist`, and an almost empty system to run their program in."""
import datetime
import os
import pathlib
import shlex
import shutil
import zoneinfo

from .client import Client
from .machine import output
from .rabbitmq import CACHE
from .server import ROOT, Server

DIST = ROOT / "build-dist"
TOOLS = CACHE / "nixie"  # from scripts/setup release
VERSION = output(ROOT / "scripts/version").strip()
DEB = DIST / f"nixie_{VERSION}_amd64.deb"
DBGSYM = DIST / f"nixie-dbgsym_{VERSION}_amd64.deb"
ARCHITECTURES = ["x86_64", "aarch64"]
UID = 54321  # has no passwd entry


def unpack(suffix: str, folder: pathlib.Path) -> pathlib.Path:
    output("tar", "--extract", "--strip-components=1", "--file", DIST / f"nixie-{VERSION}-{suffix}", "--directory", folder)
    return folder


def wheel(arch: str) -> pathlib.Path:
    return DIST / f"nixie_server-{VERSION}-py3-none-manylinux_2_17_{arch}.musllinux_1_1_{arch}.whl"


def write_launcher(path: pathlib.Path, *command: object) -> pathlib.Path:
    path.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
    path.chmod(0o755)
    return path


def assert_passes_contract(program: pathlib.Path) -> None:
    assert output(ROOT / "tests/contract/run", env={**os.environ, "NIXIE": str(program)}).endswith(" passed, 0 failed\n")


def nightly(zone: str) -> dict[str, object]:
    return {"schedules": [{"name": "n", "cron": "30 2 * * *", "time_zone": zone}]}


def assert_knows_zone(client: Client, zone: str) -> None:
    reply = client.put("/queues/nightly", nightly(zone))
    assert reply.status in (200, 201), reply
    [schedule] = client.get("/queues/nightly/schedules").json["schedules"]
    times = [datetime.datetime.fromisoformat(run["at"] + "Z").astimezone(zoneinfo.ZoneInfo(zone)) for run in schedule["next"]]
    assert {f"{time:%H:%M}" for time in times} - {"03:00"} == {"02:30"}  # one night in spring has no 02:30


class ProgramServer(Server):
    """A server of another program than the checkout's."""

    def __init__(self, program: list[object], *args, **options):
        super().__init__(*args, **options)
        self.program = program

    def command(self) -> list[object]:
        return [*self.program, *super().command()[1:]]


class Chroot:
    """Has only the program, BusyBox for the tests' scripts, /proc, /dev/null and /tmp."""

    def __init__(self, root: pathlib.Path, program: pathlib.Path):
        self.root = root
        self.write("dev/null", "")
        for name in "bin", "proc", "tmp":
            (root / name).mkdir()
        (root / "tmp").chmod(0o1777)
        shutil.copy(program, root / "bin")
        shutil.copy("/bin/busybox", root / "bin")
        output("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
        script = f'mount --bind /dev/null "$0/dev/null"; exec chroot --userspec={UID}:{UID} "$0" "$@"'
        self.prefix = ["unshare", f"--mount-proc={root}/proc", "sh", "-ec", script, root, "/bin/env", "-i", "PATH=/bin"]

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def run(self, script: str) -> str:
        return output(*self.prefix, "sh", "-ec", f"cd /tmp\n{script}")

    def server(self, *flags: str) -> Server:
        """On the default port, so the test needs its own network."""
        return ProgramServer([*self.prefix, "nixie"], "/tmp/data", *flags, test_clock=False, http=None, log=self.root.with_suffix(".log"))
