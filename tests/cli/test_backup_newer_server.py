"""nixie backup of a server that writes what this version cannot read."""
import dataclasses
import http.client
import http.server
import json
import pathlib
import re
import shutil
import subprocess
import threading

import pytest

from lib.client import Client
from lib.follower import Follower
from lib.observe import eventually
from lib.segments import with_records, with_version
from lib.server import NIXIE, environment, run
from lib.storage import backup, compact_past, contents, fill, flip, locate, restore, server_env, small_server

PARKED_KEY, NEW_TYPE = 23, 200


def for_type(record_type, change):
    return lambda segment: with_records(segment, lambda r: dataclasses.replace(r, **change(r)) if r.type == record_type else r)


@dataclasses.dataclass
class Format:
    """How an imagined later release stores a segment, how it reads it, and how the command describes the difference."""
    write: callable
    read: callable
    detail: str


FORMATS = {
    "type": Format(for_type(PARKED_KEY, lambda _: {"type": NEW_TYPE}), for_type(NEW_TYPE, lambda _: {"type": PARKED_KEY}),
                   "1 record of type 200"),
    "field": Format(for_type(PARKED_KEY, lambda r: {"meta": r.meta + b"\1"}), for_type(PARKED_KEY, lambda r: {"meta": r.meta[:-1]}),
                    "1 record of type 23"),
    "version": Format(lambda segment: segment if segment[16] <= 2 else with_version(segment, 3),
                      lambda segment: with_version(segment, 2), "log format 3"),
}


class Proxy(http.server.BaseHTTPRequestHandler):
    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        segment = re.fullmatch(r"(/backup/segments/\d+)\?from=(\d+)&to=(\d+)", self.path)
        origin = http.client.HTTPConnection(self.server.origin.host, self.server.origin.port)
        origin.request(self.command, segment[1] if segment else self.path, body, {"Content-Type": "application/json"})
        reply = origin.getresponse()
        data = reply.read()
        origin.close()
        if segment and reply.status == 200:
            data = self.server.write(data)[int(segment[2]):int(segment[3])]
        self.send_response(reply.status)
        self.send_header("Content-Type", reply.getheader("Content-Type", ""))
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def log_message(self, *_):
        pass


@pytest.fixture
def server(tmp_path):
    with small_server(tmp_path / "data") as server:
        fill(server, "early", 300)
        yield server


@pytest.fixture
def kind():
    return "type"


@pytest.fixture
def newer(server, kind):
    """The server as a later release. Its log differs once `use_new_feature` has been called."""
    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        (proxy.host, proxy.port), proxy.origin, proxy.write = proxy.server_address, server, FORMATS[kind].write
        threading.Thread(target=proxy.serve_forever, args=[0.01]).start()
        yield proxy
        proxy.shutdown()


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "backup"


def use_new_feature(server):
    client = Client(server)
    client.queue("late").put(order="park")
    assert client.post("/queues/late/park", {"key": "k", "reason": "an audit"}).status == 200
    fill(server, "late", 400)


def back_up(server, folder, keep):
    done = run("backup", folder, *(["--keep", keep] if keep else []), env=server_env(server))
    assert done.returncode == 0, done
    return done.stderr


def listed(folder):
    done = run("backup", folder, "--list", "--output", "json")
    items = {pathlib.Path(item["path"]): item["verified"] for item in json.loads(done.stdout)}
    assert done.returncode == 0 and done.stderr.count("is not verified") == list(items.values()).count(False), done
    return items


def as_read_by_its_release(folder, kind, copy):
    shutil.copytree(folder, copy)
    for file in copy.glob("segment-*"):
        file.write_bytes(FORMATS[kind].read(file.read_bytes()))
    manifest = json.loads((copy / "backup.json").read_text())
    del manifest["backup_id"]  # the checksum of a frame, which may have been rewritten
    (copy / "backup.json").write_text(json.dumps(manifest))
    return copy


def state(server):
    client = Client(server)
    return [client.get(f"/queues/{path}").json for path in ("early/messages?limit=1000", "late/messages?limit=1000", "late/parked")]


@pytest.mark.parametrize("kind", FORMATS)
def test_the_copy_is_whole_and_is_not_called_verified(server, newer, kind, folder, tmp_path):
    assert "verified" not in backup(newer, folder)
    use_new_feature(server)
    for _ in range(2):
        fill(server, "late", 50)
        output = backup(newer, folder)
        assert re.search(rf"not verified.* file segment-\d+, offset \d+, because this version cannot read {FORMATS[kind].detail}\. ", output)
        assert output.endswith(", not verified\n")
    assert "(0.0 MB copied" in output
    assert len(Client(server).get("/audit?action=backup").json["entries"]) == 1

    refusal = run("restore", folder, tmp_path / "refused")
    assert refusal.returncode == 1 and "needs that version" in refusal.stdout + refusal.stderr, refusal
    restore(as_read_by_its_release(folder, kind, tmp_path / "copy"), tmp_path / "restored")
    with small_server(tmp_path / "restored") as restored:
        assert state(restored) == state(server)


def test_an_archive(server, newer, kind, folder, tmp_path):
    use_new_feature(server)
    done = subprocess.run([NIXIE, "backup", "-"], env=environment(server_env(newer)), capture_output=True)
    assert done.returncode == 0 and b"not verified" in done.stderr
    folder.mkdir()
    subprocess.run(["tar", "-xC", folder], input=done.stdout, check=True)
    assert listed(folder) == {folder: False}
    assert "700 messages" in restore(as_read_by_its_release(folder, kind, tmp_path / "copy"))


@pytest.mark.parametrize("keep", [0, 1, 2])
def test_the_last_verified_backup_stays_until_there_is_another(server, newer, folder, keep):
    back_up(newer, folder, keep)
    fill(server, "early", 10)
    back_up(newer, folder, keep)
    use_new_feature(server)
    warnings = ""
    for _ in range(3):
        compact_past(server, Client(server).get("/backup").json["last_segment"])
        warnings += back_up(newer, folder, keep)
    assert "is kept as the last verified one" in warnings
    generations = listed(folder)
    assert list(generations.values()) == [True] + [False] * max(keep, 1)
    assert "310 messages" in restore(next(iter(generations)))

    newer.write = lambda segment: segment  # as if the command had been upgraded
    compact_past(server, Client(server).get("/backup").json["last_segment"])
    assert "warning" not in back_up(newer, folder, keep=1)
    assert list(listed(folder).values()) == [True]


@pytest.mark.parametrize("kind", FORMATS)
@pytest.mark.parametrize("place", ["segment header", "new record", "later record"])
def test_damage_is_still_refused(server, newer, kind, folder, place):
    backup(newer, folder)
    use_new_feature(server)

    def damaged(segment):
        result = bytearray(FORMATS[kind].write(segment))
        at = {"segment header": 9 if segment[16] == 3 else 0, "new record": result.find(b"an audit"),
              "later record": result.find(b"late-00399-") - 1}[place]
        if at > 0:
            result[at] ^= 1
        return bytes(result)

    newer.write = damaged
    assert "failed verification" in backup(newer, folder, expect=1)
    assert listed(folder) == {folder: True} and "300 messages" in restore(folder)


def test_another_log_is_still_refused(server, newer, folder, tmp_path):
    backup(newer, folder)
    before = contents(folder)
    with small_server(tmp_path / "other") as newer.origin:
        use_new_feature(newer.origin)
        compact_past(newer.origin, Client(server).get("/backup").json["last_segment"])
        assert "another log" in backup(newer, folder, expect=5)
    assert contents(folder) == before


def test_the_last_intact_copy_of_a_damaged_message_stays(server, newer, folder):
    use_new_feature(server)
    client = Client(server)
    q = client.queue("q")
    message = q.enqueue("INTACT" * 20)
    back_up(newer, folder, keep=1)
    flip(*locate(server.data, "INTACT"))
    compact_past(server, client.get("/backup").json["last_segment"])
    eventually(lambda: q.read(message)["status"] == "dead")
    for _ in range(2):
        assert "is kept for `nixie repair`" in back_up(newer, folder, keep=1)
    assert "1 of 1 messages repaired" in run("repair", folder, env=server_env(server)).stderr


def test_a_follower_continues_unverified_and_keeps_the_last_verified_backup(server, newer, folder):
    with Follower(f"http://127.0.0.1:{newer.port}", folder) as follower:
        follower.catch_up(server)
        use_new_feature(server)
        follower.catch_up(server)
        fill(server, "later", 10)
        follower.catch_up(server)
        assert follower.stderr().count("the copy is not verified") == 1
    (kept, is_verified), current = listed(folder).items()
    assert is_verified and current == (folder, False) and "queue early: 300 accepted" in restore(kept)
