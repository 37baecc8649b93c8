"""What a server takes on the disk that holds next to nothing; and that it keeps an eye on the disk while nobody asks it for anything."""
import errno
import os
import subprocess

import pytest

from lib.client import Client
from lib.server import Server

MIB = 1024 * 1024


def taken(data):
    while True:
        try:
            return sum(f.stat().st_blocks * 512 for f in data.iterdir())
        except FileNotFoundError:  # the server replaces its spares when it takes its reserve
            assert data.is_dir()


@pytest.fixture
def disk(tmp_path):
    """Makes a file system of that size: disk("64m") -> its folder."""
    made = []

    def make(size):
        if os.geteuid() != 0:
            pytest.skip("mounting needs root")
        where = tmp_path / "disk"
        where.mkdir()
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", str(where)], capture_output=True)
        if done.returncode != 0:
            pytest.skip(f"cannot mount here: {done.stderr.decode().strip()}")
        made.append(where)
        return where

    yield make
    for where in made:
        subprocess.run(["umount", "-l", str(where)], check=True)


def fill_up(path, leave=0):
    """A file that takes all the room but `leave` bytes."""
    with open(path, "wb") as f:
        while True:
            room = os.statvfs(path.parent)
            try:
                return os.posix_fallocate(f.fileno(), 0, room.f_bavail * room.f_frsize - leave)
            except OSError as error:  # ENOSPC: the server allocated a block after the measurement
                if error.errno != errno.ENOSPC:
                    raise


def test_an_empty_server_takes_little(tmp_path):
    server = Server(tmp_path / "data", "--segment-bytes", "64M").start()
    client = Client(server)
    assert taken(server.data) < 5 * MIB
    client.queue("q").enqueue("x")
    client.close()
    server.restart()
    assert taken(server.data) < 5 * MIB
    server.stop()


def test_its_reserve_is_there_when_the_disk_fills_up(disk):
    """Others take the room while nobody asks for anything: it can still be worked off, again and again."""
    where = disk("64m")
    with Server(where / "data", "--segment-bytes", "1M", "--payload-max", "100000", log=where.parent / "log", test_clock=False) as server:
        client = Client(server)
        q = client.queue("q")
        ids = [q.enqueue(str(i))["id"] for i in range(20)]
        assert taken(server.data) < MIB
        fill_up(where / "filler", leave=10 * MIB)
        while taken(server.data) < 4 * MIB:  # it looks every second
            client.get("/healthz")
        fill_up(where / "more")
        wait = client.post(q.path + "/messages", {"payload": "x" * 100000})
        while wait.status == 201:
            wait = client.post(q.path + "/messages", {"payload": "x" * 100000})
        assert wait.status == 507
        for _ in range(100):
            for m in q.claim_many(20):
                q.release(m)
        assert all(q.read(i)["status"] == "pending" for i in ids)

        (where / "filler").unlink()
        while client.get("/readyz").status != 200:  # by itself: nothing is written
            pass
        client.close()
