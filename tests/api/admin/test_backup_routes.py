"""The routes that nixie backup uses: what the log is made of, and its bytes."""
import socket

import pytest

from lib.client import Client, at
from lib.server import Server
from lib.storage import SMALL, compact_past, fill


@pytest.fixture
def full(tmp_path):
    """A server with some 6 MB in segments of 1 MiB."""
    with Server(tmp_path / "data", "--segment-bytes", "1M", "--payload-max", "100000") as server:
        client = Client(server)
        for _ in range(60):
            client.queue("q").enqueue("x" * 100000)
        yield server, client


def test_the_bytes_are_those_of_the_files(full):
    server, client = full
    about = client.get("/backup").json
    assert about["first_segment"] == 1 and about["last_segment"] >= 6
    for number in range(1, about["last_segment"] + 1):
        there = (server.data / f"segment-{number:016}").read_bytes()
        n = about["last_segment_bytes"] if number == about["last_segment"] else len(there)
        got = client.get(f"/backup/segments/{number}")
        assert got.body == there[:n] and got.type() == "application/octet-stream"
    assert client.get("/backup/segments/1?from=100&to=300000").body == (server.data / f"segment-{1:016}").read_bytes()[100:300000]
    assert client.get("/backup/segments/1?from=7&to=7").body == b""
    head = client.call("HEAD", "/backup/segments/1")
    assert head.status == 200 and head.body == b""


@pytest.mark.parametrize("path, status", [("0", 404), ("99", 404), ("x", 404), ("1e3", 404), ("18446744073709551615", 404), ("%31", 200),
                                          ("1?from=2&to=1", 422), ("1?from=-1", 422), ("1?to=1048577", 422), ("1?from=1&from=1", 422),
                                          ("1?until=1", 422)])
def test_what_is_asked_for_is_checked(full, path, status):
    server, client = full
    assert client.get(f"/backup/segments/{path}").status == status


def test_readers_that_stop_or_go(full):
    """One takes nothing, one leaves in the middle: nobody waits for them, and the server stops when it is told to."""
    server, client = full
    idle = []
    for i in range(10):
        s = socket.create_connection((server.host, server.port))
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        s.sendall(b"GET /backup/segments/%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % (i % 6 + 1))
        assert s.recv(12) == b"HTTP/1.1 200"
        idle.append(s) if i % 2 else s.close()
    client.queue("q").enqueue("meanwhile")
    assert client.get("/backup").status == 200
    client.close()
    server.stop()
    for s in idle:
        s.close()


def test_a_pin_keeps_compacted_segments_until_it_moves_or_expires(tmp_path):
    with Server(tmp_path / "data", *SMALL) as server:
        client = Client(server, now=at(0))

        def readable(now):
            client.get("/backup", now=now)
            return [number for number in (1, 2, 3, 4) if client.get(f"/backup/segments/{number}?to=1", now=now).status == 200]

        assert client.put("/backup/pins/a", {"last_segment": 3}).status == 204
        fill(server, "q", 600)
        second = client.get("/backup/segments/2").body
        compact_past(server, 4)
        assert readable(at(1)) == [1, 2, 3] and client.get("/backup/segments/2").body == second
        client.put("/backup/pins/a", {"first_segment": 2, "last_segment": 3}, now=at(2))
        assert readable(at(600)) == [2, 3]
        assert readable(at(1100)) == [2, 3], "a download renews the pin"
        assert readable(at(1701)) == []
