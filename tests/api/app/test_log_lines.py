"""The server's own log: one line for each request that failed, in text and in JSON; what users wrote stays text in it."""
import json
import os
import re
import socket
import subprocess
import time

import pytest

from lib.amqp_raw import AmqpRaw, queue_declare
from lib.client import Client
from lib.server import NIXIE, Server, environment


@pytest.fixture
def serve(tmp_path):
    started = []

    def factory(*flags, **options):
        started.append(Server(tmp_path / "data", *flags, **{"test_clock": False, **options}).start())
        return started[-1]

    yield factory
    for s in started:
        s.stop()


def failed(server, stops=True):
    """Its lines about failed requests; those of sums come when it stops."""
    if stops:
        server.stop()
    return [line for line in server.stderr().splitlines() if "request failed" in line]


def test_a_failed_request_is_a_line(serve):
    server = serve("--log-level", "info")
    client = Client(server)
    assert client.get("/queues/none").status == 404
    assert client.put("/queues/q", {"max_retries": 1000, "lease_seconds": -1}, headers={"Nixie-Actor": "Ann \"A\""}).status == 422
    assert client.get("/healthz").status == 200
    lines = failed(server)
    form = rf"\d{{4}}-\d\d-\d\d \d\d:\d\d:\d\d INFO request failed protocol=http peer=127\.0\.0\.1:\d+ "
    assert len(lines) == 2
    assert re.fullmatch(form + r'user=anonymous request="GET /queues/none" status=404 why="there is no queue of that name"', lines[0])
    assert re.match(form + r'user="Ann \\"A\\"" request="PUT /queues/q" status=422 why="some fields are invalid: max_retries: must be ',
                    lines[1]), lines[1]
    assert "lease_seconds" in lines[1]


def test_lines_of_json(serve):
    server = serve("--log-format", "json")
    client = Client(server)
    assert client.get("/queues/none").status == 404
    server.stop()
    lines = [json.loads(line) for line in server.stderr().splitlines()]
    assert all(re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line["time"]) for line in lines)
    assert lines[0]["level"] == "info" and lines[0]["message"] == "starting nixie"
    assert lines[1]["level"] == "info" and lines[1]["message"].startswith("recovered 0 queues")
    line = next(line for line in lines if line["message"] == "request failed")
    assert {k: line[k] for k in ("protocol", "user", "request", "status", "why")} == {
        "protocol": "http", "user": "anonymous", "request": "GET /queues/none", "status": 404, "why": "there is no queue of that name"}


def test_a_format_that_there_is_not(tmp_path):
    done = subprocess.run([NIXIE, "serve", "--data", tmp_path / "data", "--log-format", "xml"], capture_output=True, text=True,
                          env=environment())
    assert done.returncode == 2 and "must be text or json" in done.stderr


@pytest.mark.parametrize("form", ["text", "json"])
def test_what_users_wrote_stays_text(serve, form):
    server = serve("--log-format", form)
    forged = "2026-01-01 00:00:00 ERROR the disk failed"
    for sent in (f"GET /queues/x HTTP/1.1\r\nHost: localhost\r\nNixie-Actor: a\u202e\x9b31m\t\"{forged}\r\n\r\n",
                 f"GET /queues/\u202e HTTP/1.1\r\nHost: localhost\r\n\r\n", f"GET /\x1b[2J\n{forged}\n\n"):
        with socket.create_connection((server.host, server.port)) as s:
            s.sendall(sent.encode())
            s.recv(4096)
    client = Client(server)
    client.post("/queues/a/redrives", {"filter": f"x:\n{forged}\x1b[31m"})
    client.get("/queues/a%0a" + "%1b%5b2J")
    server.stop()
    lines = server.stderr().splitlines()
    assert not any(line.startswith(forged) for line in lines)
    assert len(lines) >= 5 and all(line.isprintable() for line in lines)
    if form == "json":
        assert any(forged[:25] in json.loads(line).get("user", "") for line in lines)


def test_a_client_that_fails_all_the_time(serve):
    server = serve()
    client = Client(server)
    for i in range(2000):
        assert client.get(f"/queues/none/messages/{i + 1}").status == 404
    lines = failed(server)
    assert len(lines) <= 3 and re.search(r" repeated=\d+ seconds=\d+$", lines[-1])
    assert sum(int(n) for n in re.findall(r"repeated=(\d+)", "\n".join(lines))) == 1999


def test_one_that_is_answered_later(serve):
    """A large body is read beside the loop; a claim waits for a message."""
    server = serve()
    client = Client(server)
    assert client.post("/queues/large/messages", {"payload": "x" * 300000, "max_retries": -7}).status == 422
    [line] = failed(server)
    assert 'request="POST /queues/large/messages" status=422' in line and "max_retries" in line


def test_who_may_not_come(serve):
    server = serve("--token", "secret-token")
    client = Client(server)
    assert client.get("/queues").status == 401
    [line] = failed(server)
    assert "status=401" in line and "secret-token" not in server.stderr()


def test_over_amqp(serve):
    server = serve(amqp="127.0.0.1:0")
    r = AmqpRaw(server).login().channel(1)
    r.send(queue_declare(1, "none\x1b", bits=1))  # passive
    r.s.close()
    refused = AmqpRaw(server)
    with pytest.raises(Exception):
        refused.login(response=b"\0bob\0wrong")
    refused.s.close()
    deadline = time.monotonic() + 10
    while len(failed(server, stops=False)) < 2:
        assert time.monotonic() < deadline, server.stderr()
        time.sleep(0.01)
    declared, login = failed(server)
    assert re.search(r" INFO request failed protocol=amqp peer=127\.0\.0\.1:\d+ user=guest request=queue\.declare status=404 why=", declared)
    assert "none\\u001b" in declared
    assert " WARN " in login and "user=bob" in login and "wrong" not in login


def test_the_journal_is_told_the_level(tmp_path):
    log = open(tmp_path / "log", "wb")
    st = os.fstat(log.fileno())
    done = subprocess.run([NIXIE, "serve", "--http", "192.0.2.1:1", "--amqp", "off", "--token", "t", "--data", tmp_path / "data"],
                          env=environment({"JOURNAL_STREAM": f"{st.st_dev}:{st.st_ino}", "NIXIE_SEGMENT_BYTES": "1M", "NIXIE_PAYLOAD_MAX": "100K"}),
                          stderr=log, timeout=20)
    assert done.returncode == 1
    first, second = (tmp_path / "log").read_text().splitlines()[1:3]  # after the version
    assert first.startswith("INFO recovered") and second.startswith("<3>ERROR cannot listen"), second
