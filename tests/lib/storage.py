"""Servers with small segments, and ways to damage their files: for the tests of backup, restore and salvage."""
import time

from .client import Client
from .server import Server, refused, run

SMALL = ("--segment-bytes", "256K", "--payload-max", "64K")


def small_server(data):
    return Server(data, *SMALL, test_clock=False)


def server_env(server):
    return {"NIXIE_SERVER": f"http://{server.host}:{server.port}"}


def backup(server, folder, expect=0):
    done = run("backup", folder, env=server_env(server))
    assert done.returncode == expect, done
    return done.stderr


def restore(*paths, expect=0):
    done = run("restore", *paths)
    assert done.returncode == expect, done
    return done.stdout


def fill(server, queue, count):
    """Enqueues messages of 1 KB that start with QUEUE-00000-, QUEUE-00001- and so on."""
    q = Client(server).queue(queue)
    for first in range(0, count, 50):
        q.batch([{"payload": f"{queue}-{i:05}-" + "x" * 1000} for i in range(first, min(first + 50, count))])


def compact_past(server, segment, token=None):
    """Generates traffic until the log starts after that segment."""
    client = Client(server, token=token)
    # raw() skips the check of the reply's members, some of which a released server lacks.
    client.raw("PUT", "/queues/churn", b'{"retention": {"succeeded_seconds": 0}}', token and {"Authorization": f"Bearer {token}"})
    q = client.queue("churn")
    deadline = time.monotonic() + 120
    while client.get("/backup").json["first_segment"] <= segment:
        assert time.monotonic() < deadline
        q.enqueue("x" * 60000)
        q.succeed(q.claim())


def assert_is_refused_and_holds_no_data(data):
    """What a failed restore or salvage must leave."""
    assert not any(contents(data).values())
    code, _, error = refused(data)
    assert code == 1 and "all segments are missing" in error and "repeat that command" in error, error


def contents(folder):
    return {f.name: f.read_bytes() for f in folder.iterdir()}


def locate(folder, text):
    """The first segment that contains the text, and its offset."""
    return next((f, at) for f in sorted(folder.glob("segment-*")) if (at := f.read_bytes().find(text.encode())) >= 0)


def overwrite(file, offset, data):
    with open(file, "r+b") as f:
        f.seek(offset)
        f.write(data)


def flip(file, offset, bit=0):
    overwrite(file, offset, bytes([file.read_bytes()[offset] ^ 1 << bit]))
