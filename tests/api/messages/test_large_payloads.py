"""Payloads of more than a MiB are put into their replies on another thread: what clients get is the same."""
import base64
import json

import pytest

from lib.client import Client
from lib.raw import Raw

MIB = 1024 * 1024
TEXT = "a \"quoted\" line\n\u00e4\U0001f4ee" * 80000
BYTES = bytes(range(256)) * 8192
KINDS = {"text": {"payload": TEXT}, "bytes": {"payload_base64": base64.b64encode(BYTES).decode()}}


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    from lib.server import Server
    with Server(tmp_path_factory.mktemp("large") / "data", "--payload-max", "4M", test_clock=False) as server:
        yield Client(server)


def shown(thing):
    return {name: thing[name] for name in ("payload", "payload_base64") if thing.get(name) is not None}


@pytest.mark.parametrize("kind", KINDS)
def test_every_reply_that_shows_it(client, kind):
    q = f"/queues/large-{kind}"
    sent = KINDS[kind]
    made = client.post(f"{q}/messages", sent).json
    raw = TEXT.encode() if kind == "text" else BYTES
    assert len(raw) > MIB and shown(made) == sent
    i = made["id"]
    assert shown(client.get(f"{q}/messages/{i}").json) == sent
    assert client.get(f"{q}/messages/{i}/payload").body == raw
    claimed = client.post(f"{q}/claim", {}).json["message"]
    assert shown(claimed) == sent and claimed["status"] == "processing"
    dead = client.post(f"{q}/messages/{i}/fail", {"lease": claimed["lease"], "error": "no", "permanent": True}).json
    assert shown(dead) == sent and dead["status"] == "dead"
    letter, = client.get(f"/dead?queue=large-{kind}&attempts=yes&exact=yes").json["letters"]
    assert shown(letter) == sent and letter["attempts"]
    letter, = client.get(f"/dead?queue=large-{kind}&payload=no").json["letters"]
    assert "payload" not in letter
    example, = client.post("/redrives", {"queue": f"large-{kind}", "all": True, "dry_run": True}).json["examples"]
    assert shown(example) == sent
    assert client.get(f"{q}/messages/{i}/attempts").json["attempts_total"] == 1


def test_a_page_of_several_in_their_order(client):
    sent = [{"payload": "small"}, KINDS["text"], KINDS["bytes"], {"payload": ""}, KINDS["text"]]
    for one in sent:
        client.post("/queues/mixed/messages", one)
    assert [shown(m) for m in client.get("/queues/mixed/messages").json["messages"]] == sent
    assert [shown(m) for m in client.post("/queues/mixed/claim", {"count": 10}).json["messages"]] == sent


def test_a_page_ends_early(client):
    for _ in range(14):
        client.post("/queues/many/messages", KINDS["bytes"])
    assert client.get("/queues/many/messages").json["count"] == 8  # 16 MiB
    while m := client.post("/queues/many/claim", {}).json["message"]:
        client.post(f"/queues/many/messages/{m['id']}/fail", {"lease": m["lease"], "error": "no", "permanent": True})
    page = client.get("/dead?queue=many").json
    assert 8 <= page["count"] < 14 and page["next"]
    rest = client.get(f"/dead?queue=many&cursor={page['next']}").json
    assert page["count"] + rest["count"] == 14 and rest["next"] is None


def test_a_worker_that_waits_gets_it(client):
    body = json.dumps({"wait_seconds": 10})
    waiting = Raw(client.server).send(f"POST /queues/awaited/claim HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}")
    while client.get("/queues/awaited").status != 200 or client.get("/queues/awaited").json["consumers"] == 0:
        pass
    client.post("/queues/awaited/messages", KINDS["text"])
    assert shown(waiting.reply().json["message"]) == KINDS["text"]


def test_clients_that_leave_before_it_comes(client):
    i = client.post("/queues/left/messages", KINDS["text"]).json["id"]
    for _ in range(20):
        Raw(client.server).send(f"GET /queues/left/messages/{i} HTTP/1.1\r\nHost: localhost\r\n\r\n").s.close()
    assert shown(client.get(f"/queues/left/messages/{i}").json) == KINDS["text"]


def test_letters_that_go_while_their_page_is_written(client):
    """It takes several turns. What is asked meanwhile need not wait for it, and what is sent again is left out."""
    n = 60
    client.post("/queues/going/messages", [{"payload": "\x01" * 40000} for _ in range(n)])
    claimed = client.post("/queues/going/claim", {"count": n}).json["messages"]
    client.post("/queues/going/settle", {"items": [{"id": m["id"], "lease": m["lease"], "action": "fail", "error": "no", "permanent": True}
                                                   for m in claimed]})
    reader = Raw(client.server)
    reader.send("GET /dead?queue=going&limit=1000&order=oldest HTTP/1.1\r\nHost: localhost\r\n\r\n")
    for m in reversed(claimed):
        assert client.post(f"/queues/going/messages/{m['id']}/replay").status == 200
    page = reader.reply().json
    ids = [letter["id"] for letter in page["letters"]]
    assert page["count"] == len(ids) <= n and page["next"] is None
    assert ids == [m["id"] for m in claimed][:len(ids)]
    assert all(letter["status"] == "dead" for letter in page["letters"])
