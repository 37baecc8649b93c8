"""The facts that the web console shows: the caller, the server, previews, and queues that need attention."""
import urllib.parse

import pytest

from lib.access import ROLES, SERVER_TOKEN, grant
from lib.client import Client
from lib.guards import World, ids
from lib.server import run
from lib.sqs import Raw
from lib.storage import SMALL, compact_past


@pytest.fixture
def world(start):
    w = World(start("--alerts-private"))
    yield w
    w.close()


@pytest.fixture
def admin(start):
    return Client(start("--token", SERVER_TOKEN), token=SERVER_TOKEN)


def test_session_lists_implied_roles(world, admin):
    assert world.client.get("/session").json == {"authenticated": False, "name": None, "roles": ROLES, "all_queues": True}
    assert grant(admin, "operate", name="oncall", queues=["a"]).get("/session").json == {
        "authenticated": True, "name": "oncall", "roles": ["monitor", "read", "operate"], "all_queues": False}


def sign_in(browser):
    return {"Cookie": browser.post("/session", {"token": SERVER_TOKEN}).headers["Set-Cookie"].split(";")[0]}


def test_a_session_behind_a_misconfigured_proxy_gets_advice(start):
    browser = Client(start("--token", SERVER_TOKEN))
    reply = browser.get("/session", headers=sign_in(browser) | {"Origin": "http://localhost:1"})
    assert reply.status == 401 and "pass Host with its port" in reply.json["detail"]


def test_server_reports_its_usage(world):
    world.queue().enqueue("x" * 50_000)
    server = world.client.get("/server").json
    assert 50_000 < server["log_live_bytes"] <= server["log_bytes"] <= server["log_capacity_bytes"]
    assert server["http_connections"] > 0 and not server["clustered"]


def test_a_name_can_be_passed_in_the_query(admin):
    limited = grant(admin, "admin", queues=["-"])
    for name in ("..", "a/b c+d"):
        path = "/queues/-?" + urllib.parse.urlencode({"path_name": name})
        assert admin.put(path, {}).json["queue"] == name
        assert limited.get(path).status == 403
    assert admin.put("/topics/-?path_name=events", {}).status == 201 and admin.get("/topics/events").status == 200


@pytest.mark.parametrize("path, member", [("/dead?order=oldest&", "letters"), ("/queues/q/messages?", "messages")])
def test_previews(start, path, member):
    queue = Client(start("--payload-max", "2M"), now="2030-01-01 00:00:00").queue("q")
    queue.dead("short", headers={"a": 1})
    queue.dead("ä" * 100, header_list=[{"name": "a", "value": "x" * 100}])
    queue.dead("x" * 1_100_000)
    short, long, huge = queue.client.get(path + "preview=9").json[member]
    assert (short["payload"], short["headers"], "payload_truncated" in short) == ("short", {"a": 1}, False)
    assert (long["payload"], long["payload_truncated"], {"headers", "header_list"} & set(long)) == ("ä" * 4, True, set())
    assert (huge["payload"], huge["payload_truncated"]) == ("", True)
    queue.put(mask=["payload"])
    assert {m["payload"] for m in queue.client.get(path + "preview=9").json[member]} == {"[masked]"}


def test_pending_messages_by_kind(world):
    queue = world.queue(order="block")
    queue.enqueue(key="a")
    expected = {"retry": queue.fail(queue.claim()), "held": queue.enqueue(key="a"), "ready": queue.enqueue(key="b"),
                "scheduled": queue.enqueue(key="c", delay_seconds=60)}
    for kind, m in expected.items():
        path = f"{queue.path}/messages?status=pending&kind={kind}"
        page = world.client.get(path).json
        assert (ids(page["messages"]), page["next"]) == ([m["id"]], None)
        assert world.client.get(path + "&q=key:a").json["count"] == (m["key"] == "a")
    assert world.client.get(f"{queue.path}/messages?kind=ready").status == 422


def test_a_message_shows_its_sqs_id(world):
    sqs = Raw(world.server, "json")
    sqs("CreateQueue", QueueName="q")
    logged = sqs("SendMessage", QueueUrl="q", MessageBody="x")["MessageId"]
    assert world.client.get("/messages/1").json["sqs_message_id"] == logged


def test_queues_that_need_attention(world):
    world.queue("healthy").put()
    world.queue("no_workers").enqueue()
    world.queue("expiring", retention={"dead_seconds": 7200}).dead("x")
    world.queue("paused", max_retries=2).pause()
    world.wait(3600)
    broken = world.queue("breaker_open", rules=[{"error": "Down", "action": "pause"}])
    broken.enqueue()
    broken.fail(broken.claim(), error_class="Down")
    page = world.client.get("/queues?sort=trouble").json
    assert [q["attention"] for q in page["queues"]] == [["no_workers"], ["expiring"], ["breaker_open"], ["paused"]]
    assert world.client.get("/queues?sort=trouble&limit=1").json["attention_total"] == 4


def test_retry_waits(queue):
    queue.put(max_retries=9, max_deliveries=4, backoff={"kind": "exponential", "base_seconds": 5, "jitter": "full"})
    assert queue.client.get(queue.path + "/effective").json["retry_waits_seconds"] == [10, 20, 40]


def test_a_concurrent_change_of_a_note_is_detected(client, queue):
    path = "/groups/" + queue.dead("x")["death"]["group"]
    for note, expected, status in (("first", None, 200), ("second", None, 412), ("third", "first", 200)):
        assert client.call("PATCH", path, {"note": note, "expected": {"owner": None, "note": expected}}).status == status


def test_text_search(queue):
    found = [queue.dead("x" * 16381 + "NEEDLE"), queue.dead("x", key="a-Needle"), queue.dead("x", properties={"correlation_id": "needle"})]
    queue.enqueue()
    found.append(queue.fail(queue.claim(), error="lost the needle", permanent=True))
    other = queue.dead("needl")
    assert ids(queue.letters("text:needle", order="oldest")) == ids(found)
    assert ids(queue.letters("-text:needle")) == [other["id"]]
    waiting = queue.enqueue("haystack")
    assert ids(queue.client.get(queue.path + "/messages?q=text:stack").json["messages"]) == [waiting["id"]]
    queue.put(mask=["payload"])
    assert ids(queue.letters("text:needle", order="oldest")) == ids(found[1:]) and queue.letters("-text:needle") == []


def test_signing_out_revokes_the_cookie(start):
    server = start("--token", SERVER_TOKEN)
    browser = Client(server, now="2030-01-01 00:00:00")
    ended = sign_in(browser)
    assert browser.delete("/session", headers=ended).status == 204
    current = sign_in(browser)
    server.restart(kill=True)
    browser = Client(server, now="2030-01-01 00:00:01")
    assert browser.get("/session", headers=ended).status == 401
    assert browser.get("/tokens", headers=current).json["tokens"] == []
    browser.now = "2030-01-02 00:00:00"
    assert browser.delete("/session", headers=sign_in(browser)).status == 204  # also removes the expired record
    server.stop()
    assert run("log", "check", server.data).returncode == 0


def test_a_revoked_session_stays_revoked_after_compaction(start):
    server = start("--token", SERVER_TOKEN, *SMALL, test_clock=False)
    browser, admin = Client(server), Client(server, token=SERVER_TOKEN)
    ended = sign_in(browser)
    assert browser.delete("/session", headers=ended).status == 204
    current = sign_in(browser)
    compact_past(server, admin.get("/backup").json["first_segment"], token=SERVER_TOKEN)
    browser = Client(server.restart(kill=True))
    assert [browser.get("/session", headers=cookie).status for cookie in (ended, current)] == [401, 200]


def test_the_audit_log_names_changed_settings(world):
    queue = world.queue(mask=["payload"])
    queue.put(lease_seconds=60, alerts=[{"kind": "rate", "url": f"http://127.0.0.1:{world.server.port}/credential"}], mask=None)
    assert world.client.get("/audit").json["entries"][-1]["result"] == 'lease_seconds: 300 -> 60, alerts, mask: ["payload"] -> null'
