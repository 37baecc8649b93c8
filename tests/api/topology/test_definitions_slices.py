"""A big file of definitions is taken in piece by piece: others are served between, and nothing of it is lost."""
import json
import select

import pytest

from lib.client import Client
from lib.collector import frozen
from lib.raw import Raw, request

QUEUES = 10000


@pytest.fixture(scope="module")
def big():
    return json.dumps({
        "vhosts": [{"name": "/"}],
        "exchanges": [{"name": "x", "type": "direct"}],
        "queues": [{"name": f"q{i}", "arguments": {"x-max-length": 7}} for i in range(QUEUES)],
        "bindings": [{"source": "x", "destination": f"q{i}", "destination_type": "queue", "routing_key": "k"} for i in range(QUEUES)],
    }).encode()


@pytest.fixture
def server(start):
    return start(test_clock=False)


def begun(server, client, big):
    """Its request is out, and some of it is done."""
    raw = Raw(server, timeout=60)
    raw.send(request("POST", "/definitions?reason=we+move", big))
    for _ in range(10000):
        if client.get("/queues?limit=1").json["queues"]:
            break
    return raw


def is_whole(client):
    counts = client.get("/definitions").json
    return len(counts["queues"]) == len(counts["bindings"]) == QUEUES


def test_others_are_served_between(server, big):
    client = Client(server)
    with begun(server, client, big) as raw:
        served = 0
        while client.get(f"/queues/q{QUEUES - 1}").status == 404:
            client.post("/queues/q0/messages", {"payload": "x"})
            served += 1
        reply = raw.reply()
        assert reply.status == 200 and reply.json["queues"]["made"] == reply.json["bindings"]["made"] == QUEUES
    assert served >= 2 and is_whole(client)  # each waits for the disk
    client.close()


def test_what_is_made_meanwhile_is_there(server, big):
    client = Client(server)
    with begun(server, client, big) as raw:
        mine = {"queues": [{"name": f"q{QUEUES - 1}", "arguments": {"x-max-length": 7}}],
                "bindings": [{"source": "x", "destination": f"q{QUEUES - 1}", "destination_type": "queue", "routing_key": "k"}]}
        assert client.post("/definitions", mine).json["bindings"]["made"] == 1
        reply = raw.reply()
        assert [reply.json[s]["there"] for s in ("queues", "bindings")] == [1, 1]
    assert is_whole(client)
    client.close()


def test_it_ends_without_its_client(server, big):
    client = Client(server)
    begun(server, client, big).s.close()
    for _ in range(10000):
        if is_whole(client):
            break
    assert is_whole(client)
    client.close()


def stop_during_import(start, data, big, count):
    """Imports the first `count` queues and bindings. Returns whether the signal arrived before the reply."""
    definitions = {section: items[:count] for section, items in json.loads(big).items()}
    server = start(test_clock=False, data=data)
    client = Client(server)
    with begun(server, client, json.dumps(definitions).encode()) as raw:
        with frozen(server.process):
            is_unanswered = not select.select([raw.s], [], [], 0)[0]
            server.terminate()
        assert raw.reply().json["queues"]["made"] == count
    client.close()
    assert server.wait() == 0
    client = Client(start(test_clock=False, data=data))
    stored = client.get("/definitions").json
    assert len(stored["queues"]) == len(stored["bindings"]) == count
    client.close()
    return is_unanswered


def test_a_stop_waits_for_it(start, big, tmp_path):
    """A stop waits for at most 25 s, so the import is only as large as this machine needs for the signal to arrive in time."""
    assert any(stop_during_import(start, tmp_path / str(count), big, count) for count in (1000, 3000, QUEUES))


def test_a_client_that_says_no_more_is_answered(server, big):
    client = Client(server)
    with begun(server, client, big) as raw:
        raw.half_close()
        assert raw.reply().json["queues"]["made"] == QUEUES
    client.close()


def test_only_so_many_at_once(server, big):
    client = Client(server)
    raws = [Raw(server, timeout=60) for _ in range(4)]
    whole = request("POST", "/definitions", big)
    for raw in raws:
        raw.send(whole[:-1])
    for raw in raws:
        raw.send(whole[-1:])
    seen = [client.post("/definitions", {})]
    while seen[-1].status == 200 and len(seen) < 500:
        seen.append(client.post("/definitions", {}))
    r = seen[-1]
    assert r.status == 503 and r.json["title"] == "too many imports" and r.headers.get("Retry-After") == "1"
    assert sum(raw.reply().json["queues"]["made"] for raw in raws) == QUEUES
    for raw in raws:
        raw.s.close()
    assert client.post("/definitions", {}).status == 200 and is_whole(client)
    client.close()
