"""The life cycle of named tokens: creation, storage, expiry and revocation."""
import json
import signal
import subprocess

import pytest

from lib.access import SERVER_TOKEN, administrator, grant, revoke
from lib.client import Client
from lib.full_disk import Backlog, eventually
from lib.server import NIXIE, environment, run

NOW, LATER = "2030-01-01 00:00:00", "2030-01-01 00:01:00"


@pytest.fixture
def token_file(tmp_path):
    (tmp_path / "token").write_text(SERVER_TOKEN)
    return tmp_path / "token"


@pytest.fixture
def admin(start, token_file):
    return Client(start("--token-file", str(token_file)), now=NOW, token=SERVER_TOKEN)


def status(server, client):
    return Client(server, token=client.token).get("/queues").status


def replace_server_token(admin, token_file):
    admin.token = "the-new-token"
    token_file.write_text(admin.token)
    admin.server.process.send_signal(signal.SIGHUP)
    eventually(lambda: admin.get("/").status == 200)


def begin(client, line, header=None, body=""):
    s = client.server.connect(60)
    header = header or f"Authorization: Bearer {client.token}"
    s.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    with s:
        return s.makefile("rb")


def test_the_command(admin):
    def token(*args, secret=SERVER_TOKEN):
        return run("token", *args, "--server", f"{admin.server.host}:{admin.server.port}", "--token", secret)

    admin.get("/")
    created = json.loads(token("create", "shop", "--role", "read,produce", "--role", "consume", "--queues", "a*,b", "--expires", "90d").stdout)
    secret = created.pop("token")
    assert (created["roles"], created["queues"]) == (["read", "produce", "consume"], ["a*", "b"])
    assert created["expires_at"] == "2030-04-01 00:00:00"
    assert json.loads(token("list").stdout) == created
    assert "read,produce,consume" in token("list", "-o", "table").stdout
    assert "token shop needs the role admin" in token("list", secret=secret).stderr
    assert "token exists" in token("create", "shop", "--role", "read").stderr
    assert token("create", "other").returncode == 2
    assert token("revoke", "shop").returncode == 0
    assert "no such token" in token("revoke", "shop").stderr


@pytest.mark.parametrize("field, value", [
    ("name", ""), ("name", "a b"), ("name", ".."), ("name", "a" * 65), ("roles", []), ("roles", ["root"]), ("roles", "read"),
    ("queues", []), ("queues", None), ("queues", [""]), ("queues", ["a\0*"]), ("queues", [1]), ("queues", ["a" * 1024]),
    ("queue", "a"), ("expires_seconds", 0)])
def test_invalid_fields(admin, field, value):
    reply = admin.post("/tokens", {"name": "a", "roles": ["read"], field: value})
    assert reply.status == 422 and reply.error()[0] == field


def test_a_server_without_a_server_token_creates_no_token(client):
    reply = client.post("/tokens", {"name": "a", "roles": ["read"]})
    assert (reply.status, reply.json["title"]) == (409, "no server token")
    assert client.get("/tokens").json["tokens"] == []


def test_the_command_saves_nothing_without_a_server_token(server, tmp_path):
    done = run("token", "create", "shop", "--role", "read", "--save", tmp_path / "shop", "--server", f"{server.host}:{server.port}")
    assert done.returncode != 0 and "no server token" in done.stderr
    assert list(tmp_path.iterdir()) == []


def test_a_stored_token_works_after_the_server_token_is_removed(admin):
    reader, server = grant(admin, "read"), admin.server
    server.flags = []
    server.restart()
    reader, anonymous = Client(server, token=reader.token), Client(server)
    assert [client.get(path).status for client in (reader, anonymous) for path in ("/queues", "/tokens")] == [200, 403, 200, 200]
    (stored,) = anonymous.get("/tokens").json["tokens"]
    assert anonymous.delete(f"/tokens/{stored['name']}").status == 204
    assert status(server, reader) == 401


def test_the_whole_secret_is_checked_and_never_stored(admin):
    client = grant(admin, "read", name="a" * 64, queues=["a" * 1023])
    assert status(admin.server, client) == 200
    assert not any(client.token[-32:].encode() in path.read_bytes() for path in admin.server.data.iterdir())
    client.token = client.token[:-1] + ("1" if client.token[-1] == "0" else "0")
    assert status(admin.server, client) == 401


def test_the_audit_has_the_authenticated_name(admin):
    client = grant(admin, "admin", name="ann", queues=["q*"])
    client.actor = "bob"
    client.queue("q").put()
    revoke(admin, client)
    entries = admin.audit()
    assert [(e["actor"], e["action"]) for e in entries] == [("token", "token_created"), ("ann", "queue_created"), ("token", "token_revoked")]
    assert (entries[0]["scope"], entries[0]["result"]) == ("ann", "admin on q*")


@pytest.mark.parametrize("cause", ["revocation", "expiry", "reload"])
def test_streams_polls_and_sessions_end(admin, token_file, cause):
    client = Client(admin.server, token=SERVER_TOKEN) if cause == "reload" else grant(admin, "read", "consume", expires_seconds=60)
    other, browser, queue = grant(admin, "consume"), Client(admin.server), admin.queue("q")
    queue.put()
    cookie = browser.post("/session", {"token": client.token}).headers["Set-Cookie"].split(";")[0]
    streams = [begin(client, "GET /events"), begin(client, "GET /events", f"Cookie: {cookie}")]
    assert all(b" 200 " in stream.readline() for stream in streams)
    ended, kept = (begin(c, "POST /queues/q/claim", body='{"wait_seconds": 20}') for c in (client, other))
    eventually(lambda: queue.info()["consumers"] == 2)

    if cause == "revocation":
        revoke(admin, client)
        grant(admin, "admin", name=client.name)
    elif cause == "expiry":
        admin.now = LATER
        assert [t["name"] for t in admin.get("/tokens").json["tokens"] if t["expired"]] == [client.name]
    else:
        replace_server_token(admin, token_file)

    assert b" 401 " in ended.readline()
    queue.enqueue()
    assert b" 200 " in kept.readline()
    admin.queue("afterwards").put()
    assert not any(b"afterwards" in line for stream in streams for line in stream)
    assert browser.get("/queues", headers={"Cookie": cookie}).status == status(admin.server, client) == 401


def test_a_session_has_the_roles_of_its_token(admin):
    browser = Client(admin.server)
    cookie = browser.post("/session", {"token": grant(admin, "read").token}).headers["Set-Cookie"].split(";")[0]
    assert [browser.get(path, headers={"Cookie": cookie}).status for path in ("/dead", "/tokens")] == [200, 403]
    start, _, signature = cookie.split(".")
    assert browser.get("/tokens", headers={"Cookie": f"{start}.{signature}"}).status == 401


def test_a_worker_rereads_its_token_file(admin, token_file, tmp_path):
    queue = admin.queue("q")
    queue.enqueue()
    command = [NIXIE, "work", "q", "--once", "--server", f"{admin.server.host}:{admin.server.port}", "--token-file", token_file, "--",
               "timeout", "60", "sh", "-c", "until test -e go; do sleep .05; done"]
    with subprocess.Popen(command, cwd=tmp_path, env=environment()) as worker:
        eventually(lambda: queue.counts()["processing"])
        replace_server_token(admin, token_file)
        (tmp_path / "go").touch()
        assert worker.wait(60) == 0
    assert queue.counts()["succeeded"] == 1


def test_revocation_on_a_full_disk_survives_compaction_and_a_crash(start):
    limits = ["--segment-bytes", "1M", "--data-max-bytes", "6M", "--payload-max", "64K"]
    admin = administrator(start, *limits, test_clock=False)
    server, kept, revoked = admin.server, grant(admin, "read"), grant(admin, "read")
    server.flags = limits  # the backlog's client has no token
    server.restart()
    admin, backlog = Client(server), Backlog(server)
    first_segment = admin.get("/backup").json["first_segment"]
    backlog.fill(size=4000, batch=20)
    revoke(admin, revoked)
    backlog.drain()
    eventually(lambda: admin.get("/backup").json["first_segment"] > first_segment)
    server.restart(kill=True)
    assert (status(server, kept), status(server, revoked)) == (200, 401)


def test_salvage_does_not_revive_a_revoked_token(admin, start, tmp_path):
    revoked = grant(admin, "read")
    assert admin.delete(f"/tokens/{revoked.name}?reason=damaged-here").status == 204
    admin.queue("padding").put()
    kept = grant(admin, "read")
    admin.server.stop()
    (segment,) = (path for path in admin.server.data.iterdir() if b"damaged-here" in path.read_bytes())
    with segment.open("r+b") as file:
        file.seek(file.read().index(b"damaged-here"))
        file.write(b"x" * 64)
    assert "revoked: tokens" in run("log", "salvage", admin.server.data, tmp_path / "salvaged").stdout
    server = start("--token", SERVER_TOKEN, data=tmp_path / "salvaged")
    assert (status(server, kept), status(server, revoked)) == (200, 401)


def test_a_scan_belongs_to_the_token_that_started_it(admin):
    for _ in range(11):
        admin.queue("q").batch([{"payload": "{}"}] * 1000)
    scan = admin.post("/queues/q/cancel", {"filter": "payload.a:1", "dry_run": True}, headers={"Nixie-Progress": "yes"}).json["scan"]
    assert grant(admin, "read", queues=["other"]).get(f"/scans/{scan}").status == 404
    assert admin.get(f"/scans/{scan}").status in (200, 202)
