"""GET /openapi.json says what docs/protocols/http-api/ says and what the server does."""
import itertools
import re
import socket

import pytest

from lib.access import administrator
from lib.client import Client, at
from lib.on_call import DIE
from lib.pager import Pager
from lib.routes import operations, resolve
from lib.server import ROOT
from lib.webhooks import Endpoint


@pytest.fixture
def api(client):
    reply = client.get("/openapi.json")
    assert reply.status == 200 and reply.type() == "application/json"
    return reply.json


def plain(path):
    return re.sub(r"\{[^}]*\}", "{}", path)


def documented():
    """(method, path) of every route that the pages in docs/protocols/http-api/ name."""
    text = "".join(page.read_text() for page in (ROOT / "docs/protocols/http-api").glob("*.md"))
    found = {(m.lower(), p.split("?")[0]) for m, p in re.findall(r"`(GET|PUT|POST|PATCH|DELETE) (/[^`\s]*)`", text)}
    return {(m, plain(p)) for m, p in found}


def test_its_own_form(api):
    assert re.fullmatch(r"3\.0\.\d+", api["openapi"])
    assert api["info"]["title"] and api["info"]["version"]
    ids = [op["operationId"] for _, _, op in operations(api) if "operationId" in op]
    assert len(ids) == len(set(ids))
    for method, path, op in operations(api):
        assert op["responses"], (method, path)
        item = api["paths"][path]
        params = {resolve(api, p)["name"] for p in item.get("parameters", []) + op.get("parameters", [])
                  if resolve(api, p)["in"] == "path"}
        assert params == set(re.findall(r"\{([^}]*)\}", path)), (method, path)
        for status, response in op["responses"].items():
            assert re.fullmatch(r"[1-5]\d\d|[1-5]XX|default", status), (method, path, status)
            assert resolve(api, response)["description"], (method, path, status)


def test_every_reference_leads_somewhere(api):
    def walk(value):
        if isinstance(value, dict):
            if isinstance(value.get("$ref"), str):
                resolve(api, value)
            for v in value.values():
                walk(v)
        elif isinstance(value, list):
            for v in value:
                walk(v)

    walk(api)


def test_the_same_routes_as_the_document(api):
    described = {(method, plain(path)) for method, path, _ in operations(api)}
    assert len(documented()) >= 42, documented()
    assert documented() <= described, documented() - described
    assert described <= documented(), described - documented()


def test_the_root_links_to_all_that_can_be_read_as_it_stands(api, client):
    links = client.get("/").json["links"]
    assert set(links.values()) == {path for method, path, _ in operations(api) if method == "get" and "{" not in path} - {"/"}


def test_every_route_answers_with_a_status_it_names(api, client, queue):
    for method, path, op in operations(api):
        where = path.replace("{queue}", queue.name).replace("{id}", "1").replace("{key}", "v1:0000000000000001")
        assert "{" not in where, path
        reply = client.call(method.upper(), where, **({"body": {}} if method in ("post", "put", "patch") else {}))
        assert reply.status != 405, (method, path)
        assert str(reply.status) in op["responses"] or "default" in op["responses"], (method, path, reply)


# How to get each status of each route. Those that concern the transport or the whole server (401, 403, 408, 411, 413, 414, 431,
# 503, 507) are provoked in their own test files.
ELSEWHERE = {"401", "403", "408", "411", "413", "414", "431", "503", "507", "400"}
# Under the test clock a discard has ended before anyone can change it.
TOO_QUICK = {("patch", "/discards/{}"): {"200"}, ("post", "/queues/{}/seek"): {"409"}}
# These need a cluster: tests/cluster.
OF_A_CLUSTER = {("get", "/cluster"): {"200"}, ("post", "/cluster/lead"): {"202", "409", "422"},
                ("post", "/cluster/remove"): {"200", "409", "422"}, ("get", "/queues/{}/uids/{}"): {"409"}}
# This needs a broker: tests/sources.
OF_A_BROKER = {("post", "/sources/{}/skip"): {"200", "409"}}


def requester(client, queue):
    """A function that makes a request and returns ((method, template, status), reply)."""

    def one(method, template, body=None, mid=None, query="", queue_name=None, key=None, **more):
        path = template.replace("{queue}", queue_name or queue.name).replace("{id}", str(mid)).replace("{key}", str(key)) + query
        if body is not None:
            more["body"] = body
        reply = client.call(method.upper(), path, **more)
        return (method, template, str(reply.status)), reply

    return one


def provoke(client, queue):
    """Runs one request after the other; yields (method, path, status)."""
    q = "/queues/{queue}"
    m = q + "/messages"
    one = requester(client, queue)
    yield one("get", "/")
    yield one("get", "/healthz")
    yield one("get", "/readyz")
    yield one("get", "/metrics")
    yield one("get", "/openapi.json")
    yield one("get", "/queues")
    yield one("get", "/queues", query="?limit=0")
    yield one("get", "/config")
    yield one("get", "/server")
    yield one("get", "/session")
    yield one("get", "/clock")
    yield one("post", "/alerts/test")
    yield one("post", "/alerts/test", {"hold_seconds": -1})
    for path in ("/clock/release", "/clock/reset"):
        yield one("post", path, {"reason": "a test"})
        yield one("post", path, {"colour": 1})
    yield one("get", "/cluster")
    yield one("post", "/cluster/lead", {"node": "b"})
    yield one("post", "/cluster/remove", {"node": "b"})
    yield one("post", "/session", {"token": "any"})
    yield one("post", "/session", {"colour": 1})
    yield one("delete", "/session")
    yield one("get", "/doctor")
    yield one("get", "/doctor", query="?limit=0")
    yield one("get", "/doctor", query="?queue=no-such-queue")
    yield one("get", "/stats")
    yield one("get", "/stats", query="?from=never")
    yield one("get", "/stats", query="?queue=no-such-queue")
    yield one("put", "/presence", {})
    yield one("put", "/presence", {}, headers={"Nixie-Process": "p"})
    yield one("delete", q + "/polls")
    yield one("delete", q + "/polls", headers={"Nixie-Process": "p"})
    yield one("get", "/events")
    yield one("get", "/events", query="?kind=any")
    yield one("get", q)
    yield one("put", q, {})
    yield one("put", q, {"max_messages": 8})
    yield one("put", q, {"nope": 1})
    yield one("get", q)
    yield one("post", m, {"payload": "x"})
    yield one("post", m, {"payload": "k", "idempotency_key": "k", "max_retries": 1})
    yield one("post", m, {"payload": "k", "idempotency_key": "k"})
    yield one("post", m, {})
    yield one("get", m)
    yield one("get", m, query="?limit=0")
    yield one("get", m, queue_name="no-such-queue")
    yield one("post", m, [{"payload": str(i)} for i in range(6)])
    yield one("post", m, {"payload": "full"})
    yield one("delete", q)
    yield one("post", q + "/claim", {"count": 0})
    _, reply = result = one("post", q + "/claim", {"count": 8})
    yield result
    ids = [x["id"] for x in reply.json["messages"]]
    for verb in ("succeed", "fail", "extend", "release", "replay"):
        yield one("post", m + "/{id}/" + verb, {"nope": 1}, mid=ids[0])
        yield one("post", m + "/{id}/" + verb, {}, mid=999999999)
    for receipt in (f"{ids[0]}-1", f"{ids[0]}-9", "999999999-1", "malformed"):
        yield one("post", q + "/errors", {"receipt": receipt, "error": "x"})
    yield one("post", q + "/errors", {"message_id": "not-collected-yet", "error": "x"})
    yield one("post", m + "/{id}/succeed", {}, mid=ids[0])
    yield one("post", m + "/{id}/succeed", {}, mid=ids[0])
    yield one("post", m + "/{id}/fail", {}, mid=ids[1])
    yield one("post", m + "/{id}/fail", {}, mid=ids[1])
    yield one("post", m + "/{id}/replay", {}, mid=ids[1])
    yield one("post", m + "/{id}/replay", {}, mid=ids[1])
    yield one("post", m + "/{id}/extend", {}, mid=ids[2])
    yield one("post", m + "/{id}/release", {}, mid=ids[2])
    yield one("post", m + "/{id}/extend", {}, mid=ids[2])
    yield one("post", m + "/{id}/release", {}, mid=ids[2])
    yield one("post", q + "/settle", {"items": []})
    yield one("post", q + "/settle", {"items": 7})
    for suffix in ("", "/payload", "/attempts"):
        yield one("get", m + "/{id}" + suffix, mid=ids[0])
        yield one("get", m + "/{id}" + suffix, mid=999999999)
    yield one("delete", q, query="?discard=true")
    yield one("delete", q)
    yield one("delete", q, query="?discard=maybe")
    yield one("post", q + "/settle", {"items": []}, queue_name="no-such-queue")
    yield one("post", q + "/claim", {}, queue_name="no-such-queue", now=at(0))


def provoke_letters(client, queue):
    """The same for what is done with dead letters."""
    q = "/queues/{queue}"
    m = q + "/messages/{id}"
    one = requester(client, queue)
    nobody = "no-such-queue"
    unknown_key = "v1:0000000000000001"

    queue.put(redrive_limit=1, max_messages=2)
    d = queue.dead("x")
    mid, key = d["id"], d["death"]["group"]
    yield one("get", "/messages/{id}", mid=mid)
    yield one("get", "/messages/{id}", mid=999999999)
    scheduled = client.queue(queue.name + "-scheduled")
    scheduled.put(max_messages=1, schedules=[{"name": name, "cron": "@yearly", "skip_if_unfinished": True} for name in "ab"])
    for verb in ("pause", "resume", "run"):
        for name, body in ("a", {}), ("a", {}), ("b", {}), ("c", {}), ("a", {"nope": 1}):
            yield one("post", q + "/schedules/{key}/" + verb, body, queue_name=scheduled.name, key=name)
    for name, query in (scheduled.name, ""), ("no-such-queue", "?nope=1"):
        yield one("get", q + "/schedules", queue_name=name)
        yield one("get", q + "/ambiguous", queue_name=name)
        yield one("get", "/schedules", query=query)
    for verb in ("park", "unpark"):
        yield one("post", q + "/" + verb, {"key": "A"}, queue_name="no-such-queue")
        yield one("post", q + "/" + verb, {})
    for i in range(101):
        yield one("post", q + "/park", {"key": str(i)})
    yield one("get", q + "/parked")
    yield one("get", q + "/parked", query="?nope=1")
    yield one("get", q + "/parked", queue_name="no-such-queue")
    for i in range(100):
        yield one("post", q + "/unpark", {"key": str(i)})
    for verb in ("pause", "resume"):
        yield one("post", f"{q}/{verb}", {"reason": "r"})
        yield one("post", q + "/claim", {})
        yield one("post", f"{q}/{verb}", {"nope": 1})
        yield one("post", f"{q}/{verb}", {}, queue_name=nobody)
    for verb in ("dismiss", "restore"):
        yield one("post", f"{q}/unseen-failures/{verb}", {"reason": "r"})
        yield one("post", f"{q}/unseen-failures/{verb}", {"nope": 1})
        yield one("post", f"{q}/unseen-failures/{verb}", {}, queue_name=nobody)
    pushing = queue.name + "-push"
    client.queue(pushing).put(push={"url": f"http://localhost:{client.server.port}/"})  # refused before it connects
    for name in (queue.name, nobody, pushing):
        yield one("post", f"{q}/push/test", queue_name=name)
    yield one("post", f"{q}/claim", queue_name=pushing)
    snooze = f"{q}/alerts/snooze"
    yield one("post", snooze, {"seconds": -1})
    yield one("post", snooze, {"seconds": 0}, queue_name=nobody)
    yield one("post", snooze, {"seconds": 0})
    refused = [{"kind": "rate", "url": f"http://localhost:{client.server.port}/"}]  # before it connects
    for name, body in ((queue.name, {}), (nobody, {}), (queue.name, {"index": -1}), (queue.name, {"alerts": refused})):
        yield one("post", f"{q}/alerts/test", body, queue_name=name)
    queue.put(redrive_limit=1, max_messages=2, alerts=[{"kind": "rate", "url": "https://example.org/"}])
    yield one("post", snooze, {"seconds": 0})
    for verb, body in (("edit", {"payload": "y"}), ("discard", {"why": "test"}), ("undiscard", {})):
        yield one("post", f"{m}/{verb}", {"nope": 1}, mid=mid)
        yield one("post", f"{m}/{verb}", body, mid=999999999)
        yield one("post", f"{m}/{verb}", body, mid=mid)
        yield one("post", f"{m}/{verb}", body, mid=mid)
    yield one("post", m + "/replay", {}, mid=mid)  # 409: an edited copy is on its way
    queue.enqueue("full")
    yield one("post", m + "/edit", {"payload": "z", "force": True}, mid=mid)
    yield one("post", m + "/replay", {"force": True}, mid=mid)
    queue.put(redrive_limit=1)

    yield one("get", "/dead", query=f"?queue={queue.name}")
    yield one("get", "/dead", query="?q=colour:red")
    letters = queue.letters(exact="yes", attempts="yes")
    yield one("post", "/dead", {"queue": queue.name, "letters": letters})
    yield one("post", "/dead", {"queue": queue.name, "letters": [{**letters[0], "created_at_ms": 1}]})
    yield one("post", "/dead", {"queue": queue.name})
    yield one("get", "/groups")
    yield one("get", "/groups", query="?q=colour:red")
    yield one("get", "/groups/{key}", key=key)
    yield one("get", "/groups/{key}", key=unknown_key)
    yield one("get", "/groups/{key}/differences", key=key)
    yield one("get", "/groups/{key}/differences", key=unknown_key)
    yield one("get", "/groups/{key}/differences", key=key, headers={"Nixie-Baseline": "earlier"})
    yield one("get", "/groups/{key}/differences", key=key, headers={"Nixie-Baseline": "x"})
    yield one("patch", "/groups/{key}", {"owner": "ann"}, key=key)
    yield one("patch", "/groups/{key}", {"owner": "ann"}, key=unknown_key)
    yield one("patch", "/groups/{key}", {}, key=key)
    yield one("patch", "/groups/{key}", {"note": "x", "expected": {"owner": None}}, key=key)
    yield one("patch", "/groups/{key}", {"merged_into": key}, key=key)
    yield one("post", "/queues/{queue}/regroup")
    yield one("post", "/queues/{queue}/regroup", {"reason": 1})
    yield one("post", "/queues/{queue}/regroup", queue_name=nobody)
    yield one("get", "/workers")
    yield one("get", "/workers", query="?limit=0")
    yield one("get", "/audit")
    yield one("get", "/audit", query="?limit=0")
    yield from provoke_jobs(queue, one)


def provoke_settings(client, queue):
    one = requester(client, queue)
    for _ in ("missing", "created"):
        yield one("get", "/queues/{queue}/effective")
        yield one("patch", "/queues/{queue}", {"protocols": {"sqs": {"receive_wait_seconds": 1}}})
        queue.put()
    yield one("patch", "/queues/{queue}", {"max_retries": 0})
    for method in ("put", "patch"):
        yield one(method, "/queues/{queue}", {}, headers={"If-Match": '"stale"'})


def provoke_breaker(client, queue):
    one = requester(client, queue)
    queue.put(breaker={"min_outcomes": 1})
    queue.enqueue("x")
    queue.fail(queue.claim(), error_class="Timeout")
    for route, body in (("claim", {}), ("claim", {"count": 1}), ("settle", {"items": [], "claim": {}})):
        _, reply = result = one("post", "/queues/{queue}/" + route, body)
        assert reply.json["breaker"]["state"] == "open"
        yield result


def provoke_receivers(start):
    with Endpoint(200) as pager, Endpoint(500) as chat:
        client = Client(start("--pager", f"json:{pager.url}", "--chat", f"json:{chat.url}"))
        yield ("post", "/alerts/test", "200"), client.post("/alerts/test")


def provoke_seek(client, queue):
    one = requester(client, queue)
    yield one("post", "/queues/{queue}/seek", {"time": "now"})
    queue.enqueue("x")
    for body in {"time": "now"}, {}:
        yield one("post", "/queues/{queue}/seek", body)


def provoke_uids(client, queue):
    one = requester(client, queue)
    for uid in "done", "waiting":
        queue.enqueue(uid=uid)
    queue.succeed(queue.claim(), result="x")
    for method in "get", "delete":
        for uid in "done", "waiting", "unknown", "x" * 129:
            yield one(method, "/queues/{queue}/uids/{key}", key=uid)


def provoke_tokens(start):
    client, body = administrator(start, now=at(0)), {"name": "described", "roles": ["read"]}
    for method, template, reply in [*(("post", "/tokens", client.post("/tokens", b)) for b in (body, body, {})),
                                    ("get", "/tokens", client.get("/tokens")),
                                    *(("delete", "/tokens/{key}", client.delete("/tokens/described")) for _ in range(2))]:
        yield (method, template, str(reply.status)), reply


def provoke_sources(client, queue):
    one, path = requester(client, queue), "/sources/{queue}"
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        body = {"url": f"kafka://127.0.0.1:{closed_port.getsockname()[1]}", "allow": ["a"]}
        yield one("put", path, {**body, "options": {"user": "u", "password": "missing", "sasl-mechanism": "PLAIN"}})
        for definition in (body, body, {**body, "allow": ["b"]}, {}):
            yield one("put", path, definition, query="?probe=false&replace=false")
        yield one("get", "/sources")
        yield one("post", f"{path}/return", {})
        yield one("delete", path)
        yield one("put", path, {**body, "url": body["url"].replace("kafka", "amqp")}, query="?probe=false")
        for route in (f"{path}/return", f"{path}/remap", "/queues/{queue}/recall"):
            yield from (one("post", route, members) for members in ({"dry_run": True}, {}, {"dry_run": 1}))
            yield one("post", route, {}, queue_name="missing")
        letter = queue.dead()
        yield from (one("post", f"/queues/{{queue}}/messages/{{id}}/{verb}", {"dry_run": True, **more}, letter["id"])
                    for verb, more in (("replay", {}), ("edit", {"payload": "new"})))
        for _ in range(2):
            yield from (one("post", f"{path}/{action}", {}) for action in ("pause", "resume", "withdraw", "skip"))
            yield from (one(method, path) for method in ("get", "delete"))


def provoke_backup(client, queue):
    one = requester(client, queue)
    _, about = result = one("get", "/backup")
    yield result
    for number, query in ((about.json["last_segment"], "?to=64"), (about.json["last_segment"], "?from=x"), (0, "")):
        yield one("get", "/backup/segments/{id}", mid=number, query=query)
    for body in ({}, {"first_segment": 0}):
        yield one("put", "/backup/pins/{key}", body, key="k")
    yield one("delete", "/backup/pins/{key}", key="k")
    yield one("post", "/backup", {"log_id": about.json["log_id"], "at_ms": 1, "follow": True, "follower": "k"})
    yield one("post", "/backup", {"log_id": about.json["log_id"], "at_ms": 0, "upload": "k"})
    yield one("delete", "/backup/followers/{key}", key="upload")
    yield one("get", "/backup")
    for _ in "retired", "unknown":
        yield one("delete", "/backup/followers/{key}", key="k")
    for log_id in (about.json["log_id"], "0" * 16, "x"):
        yield one("post", "/backup", {"log_id": log_id, "backup_id": "1" * 16, "at_ms": 0})
        yield one("post", "/repair", {"log_id": log_id, "record": "AAAAAAAAAAAAAAAAAAAAAMKU0zgFgAYtwpTTOAWABi0="})  # empty, of type 0
    yield one("get", "/repair")


def provoke_scans(client, queue):
    one = requester(client, queue)
    for _ in range(11):
        queue.batch([{"payload": "{}"}] * 1000)
    plan = {"filter": "payload.a:1", "dry_run": True}
    reply = client.post(queue.path + "/cancel", plan, headers={"Nixie-Progress": "yes"})
    scan = reply.json["scan"]
    while reply.status in (200, 202):
        _, reply = result = one("get", "/scans/{id}", mid=scan)
        yield result
    for query in ("", "?cursor=x"):
        yield one("get", "/queues/{queue}/export", query=query)
    queue.delete(discard=True)
    yield one("get", "/queues/{queue}/export")


def provoke_topics(client, queue):
    one = requester(client, queue)
    topic, subscription, messages = "/topics/{key}", "/topics/{key}/subscriptions/{queue}", "/topics/{key}/messages"
    keyed = {"payload": "x", "idempotency_key": "k"}
    queue.put(max_messages=1)
    client.post("/definitions", {"exchanges": [{"name": "api-internal", "vhost": "/", "type": "fanout", "internal": True}]})
    yield one("post", messages, keyed, key="api-internal")
    for query in ("", "?nope=1"):
        yield one("get", "/topics", query=query)
    for key in (queue.name, "%2F%2Fnowhere%2Ft", "t" * 256):
        for step in [("put", topic), ("put", topic), ("put", topic, {"type": "direct"}), ("get", topic),
                     ("put", subscription), ("put", subscription), ("get", "/topics/{key}/subscriptions"),
                     ("post", messages, keyed), ("post", messages, keyed), ("post", messages, [keyed]), ("post", messages, {"payload": "x"}),
                     ("delete", topic), ("delete", subscription), ("delete", topic)]:
            yield one(*step, key=key)


def provoke_topology(client, queue):
    """The same for policies by pattern, and definitions."""
    one = requester(client, queue)
    yield one("get", "/vhosts")
    yield one("get", "/vhosts", query="?nope=1")
    for body in (None, {}, {"client_x_death": "read"}, {"client_x_death": "x"}, {"nope": 1}):
        yield one("put", "/vhosts/{key}", body, key="api")
    yield one("put", "/vhosts/{key}", {}, key="a%2Fb")
    yield one("get", "/vhosts/{key}", key="api", query="?nope=1")
    yield one("put", "/vhosts/{key}", {"default_queue_type": "quorum"}, key="typed")
    for key in ("api", "nowhere"):
        yield one("get", "/vhosts/{key}", key=key)
    for key, query in (("typed", "?nope=1"), ("typed", ""), ("typed", ""), ("%2F", "")):
        yield one("delete", "/vhosts/{key}", key=key, query=query)
    policy = {"pattern": "^only-of-test_openapi", "definition": {"max-length": 5}}
    for method, body in (("get", None), ("put", policy), ("delete", None)):
        yield one(method, "/policies/{key}", body, key="api", query="?vhost=none")
        yield one(method, "/policies/{key}", body, key="api", query="?nope=1")
    for query in ("", "?nope=1"):
        yield one("get", "/policies", query=query)
    for _ in range(2):
        yield one("put", "/policies/{key}", policy, key="api")
    yield one("get", "/policies/{key}", key="api")
    yield one("get", "/policies")
    yield one("delete", "/policies/{key}", key="api")
    yield one("delete", "/policies/{key}", key="api")
    for query in ("", "?vhost=none", "?nope=1"):
        yield one("get", "/definitions", query=query)
    yield one("post", "/definitions", {})
    yield one("post", "/definitions", {"nope": 1})


def provoke_jobs(queue, one):
    ids = queue.batch([{"payload": "x"}] * 102)["ids"]
    queue.settle([{"id": m["id"], "action": "fail", "permanent": True} for m in queue.claim_many(1000)])
    bodies = (("/redrives", {"queue": queue.name}), ("/discards", {"queue": queue.name, "why": "test"}))
    for path, more in bodies:
        yield one("post", path, {**more, "all": True, "dry_run": True})
        yield one("post", path, {**more, "filter": "colour:red"})
        yield one("post", path, {**more, "all": True, "queue": "no-such-queue"})
        yield one("get", path)
        yield one("get", path, query="?limit=0")
        yield one("get", path + "/{id}", mid=4294967295)
        yield one("patch", path + "/{id}", {"state": "paused"}, mid=4294967295)
    queue.client.raw("PUT", "/v1/projects/openapi/topics/orders", b"{}")
    queue.client.raw("PUT", "/v1/projects/openapi/subscriptions/idle", b'{"topic": "projects/openapi/topics/orders", "detached": true}')
    yield one("post", "/redrives", {"queue": queue.name, "all": True, "to": "//openapi/idle"})
    discarded = queue.client.post("/discards", {"queue": queue.name, "filter": "id:1", "why": "test"}).json["id"]
    yield one("post", "/discards/{id}/undo", {"colour": 1}, mid=discarded)
    yield one("post", "/discards/{id}/undo", {}, mid=discarded)
    yield one("post", "/discards/{id}/undo", {}, mid=4294967295)
    redriven = queue.client.post("/redrives", {"queue": queue.name, "filter": "id:1"}).json["id"]
    yield one("post", "/discards/{id}/undo", {}, mid=redriven)
    yield one("get", "/queues/{queue}/classify", query="?class=Timeout")
    yield one("get", "/queues/{queue}/classify", query="?colour=red")
    yield one("get", "/queues/{queue}/classify", queue_name="no-such-queue")
    waits = queue.enqueue("w", delay_seconds=1000)["id"]
    for body in {"filter": f"id:{waits}", "rate": 5, "dry_run": True}, {}:
        yield one("post", "/queues/{queue}/hurry", body)
    for mid in (waits, 999999999):
        yield one("post", "/queues/{queue}/messages/{id}/hurry", {}, mid=mid)
        yield one("delete", "/queues/{queue}/messages/{id}", mid=mid)
    yield one("post", "/queues/{queue}/messages/{id}/hurry", {}, mid=waits)
    yield one("post", "/queues/{queue}/messages/{id}/hurry", {"colour": 1}, mid=waits)
    yield one("delete", "/queues/{queue}/messages/{id}", mid=waits)
    yield one("delete", "/queues/{queue}/messages/{id}", mid=waits, query="?why=x")
    yield one("post", "/queues/{queue}/cancel", {"all": True, "dry_run": True})
    yield one("post", "/queues/{queue}/cancel", {"filter": "id:1"})
    yield one("post", "/queues/{queue}/cancel", {"filter": "colour:red"})
    yield one("post", "/queues/{queue}/cancel", {"all": True}, queue_name="no-such-queue")
    yield one("post", "/queues/{queue}/hurry", {"filter": "id:1"}, queue_name="no-such-queue")
    queue.client.queue(queue.name + "-parked").put(error_queue=True)
    for name, query in (queue.name + "-parked", ""), (queue.name, ""), (queue.name, "?after=x"), ("no-such-queue", ""):
        yield one("post", "/queues/{queue}/adopt", queue_name=name, query=query)
    for name, body in (queue.name, {}), (queue.name, {"colour": 1}), ("no-such-queue", {}):
        yield one("post", "/queues/{queue}/undiscard", body, queue_name=name)
    yield one("post", "/queues/{queue}/purge", {"confirm": "another"})
    yield one("post", "/queues/{queue}/purge", {"dry_run": True})
    yield one("post", "/queues/{queue}/purge", {"confirm": "no-such-queue"}, queue_name="no-such-queue")

    # A job whose letter is on its way has not ended: until there are too many, those of other tests among them.
    for mid in ids[:100]:
        _, reply = result = one("post", "/redrives", {"queue": queue.name, "filter": f"id:{mid}"})
        yield result
        if reply.status == 429:
            break
        job = reply.json["id"]
    yield one("get", "/redrives/{id}", mid=job)
    yield one("patch", "/redrives/{id}", {"rate": 5}, mid=job)
    yield one("patch", "/redrives/{id}", {"rate": "x"}, mid=job)
    for path, more in bodies:
        yield one("post", path, {**more, "filter": f"id:{ids[100]}"})
    yield one("post", "/queues/{queue}/purge", {"confirm": queue.name})
    yield one("post", "/queues/{queue}/cancel", {"filter": "id:1"})
    for m in queue.claim_many(1000):
        queue.succeed(m)
    yield one("patch", "/redrives/{id}", {"state": "paused"}, mid=job)

    _, reply = result = one("post", "/discards", {"queue": queue.name, "filter": f"id:{ids[100]}", "why": "test"})
    yield result
    job = reply.json["id"]
    yield one("get", "/discards/{id}", mid=job)
    yield one("patch", "/discards/{id}", {"rate": "x"}, mid=job)
    yield one("patch", "/discards/{id}", {"state": "cancelled"}, mid=job)
    yield one("patch", "/discards/{id}", {"state": "paused"}, mid=job)
    yield one("post", "/queues/{queue}/purge", {"confirm": queue.name})


TYPES = {"object": dict, "array": list, "string": str, "boolean": bool, "integer": int, "number": (int, float)}


def problems(api, schema, value, where="reply"):
    """What of the value is not as the schema says; knows the few words of JSON Schema that are used here."""
    schema = resolve(api, schema)
    if value is None and schema.get("nullable") and "type" in schema:
        return  # OpenAPI 3.0 has it beside a type only
    for part in schema.get("allOf", []):
        yield from problems(api, part, value, where)
    if "oneOf" in schema and sum(not list(problems(api, one, value, where)) for one in schema["oneOf"]) != 1:
        yield f"{where}: not one of {len(schema['oneOf'])}"
    kind = schema.get("type")
    if kind and (not isinstance(value, TYPES[kind]) or (isinstance(value, bool) and kind != "boolean")):
        yield f"{where}: {value!r} is no {kind}"
        return
    if "enum" in schema and value not in schema["enum"]:
        yield f"{where}: {value!r} is not in {schema['enum']}"
    if kind in ("integer", "number") and not schema.get("minimum", value) <= value <= schema.get("maximum", value):
        yield f"{where}: {value!r} is out of range"
    if kind == "string" and not re.search(schema.get("pattern", ""), value):
        yield f"{where}: {value!r} has another form"
    if kind == "array":
        for i, item in enumerate(value):
            yield from problems(api, schema["items"], item, f"{where}[{i}]")
    if kind == "object":
        for name in set(schema.get("required", [])) - set(value):
            yield f"{where}: {name} is missing"
        for name, member in value.items():
            more = schema.get("additionalProperties", "properties" not in schema)
            if name in schema.get("properties", {}):
                yield from problems(api, schema["properties"][name], member, f"{where}.{name}")
            elif isinstance(more, dict):
                yield from problems(api, more, member, f"{where}.{name}")
            elif not more:
                yield f"{where}: {name} is not described"


def test_incidents_and_their_objectives_are_described(api, start):
    site = Pager(start, objectives={"finish_seconds": 900, "success_seconds": 60, "dead_per_hour": 0},
                 schedules=[{"name": "closing", "cron": "@yearly"}])
    site.wait(0)
    site.wait(60)
    site.post("schedules/closing/run", {})
    site.settle(site.claim(), [DIE])
    site.send()
    site.wait(900)
    assert sorted(site.kinds()) == ["dying", "late", "schedule", "silent"]
    assert list(problems(closed(api), {"$ref": "#/components/schemas/Queue"}, site.queue.info())) == []


def closed(api):
    """The same with what allOf joins as one object, so that a member nobody describes is found."""
    def join(value):
        if isinstance(value, list):
            return [join(v) for v in value]
        if not isinstance(value, dict):
            return value
        parts = [resolve(api, p) for p in value.get("allOf", [])]
        if len(parts) < 2:
            return {k: join(v) for k, v in value.items()}
        return {"type": "object", "properties": {k: join(v) for p in parts for k, v in p["properties"].items()},
                "required": [k for p in parts for k in p.get("required", [])]}

    return join(api)


def check_reply(api, method, template, reply):
    """The reply's body is what the description says of that status."""
    response = resolve(api, api["paths"][template][method]["responses"].get(str(reply.status), {"description": ""}))
    content = response.get("content", {})
    assert reply.body == b"" or reply.type() in content, (method, template, reply)
    if reply.body and reply.type().endswith(("/json", "+json")):
        found = list(problems(api, content[reply.type()]["schema"], reply.json))
        assert not found, (method, template, reply.status, found[:5], reply)


def test_null_is_allowed_where_it_says_so(api):
    schemas = [api]
    for schema in schemas:  # grows
        assert not (isinstance(schema, dict) and schema.get("nullable") is True and "type" not in schema), schema
        schemas += schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else []
    message = api["components"]["schemas"]["Message"]["properties"]
    assert not list(problems(api, message["retry_after"], None)) and list(problems(api, message["created_at"], None))


def test_every_status_it_names_really_happens(api, client, queue, start):
    """And none happens that it does not name; and what is replied is what it describes."""
    strict = closed(api)
    named = {}
    for method, path, op in operations(api):
        named[method, plain(path)] = set(op["responses"])
    happened = {}
    letters = client.queue(queue.name + "-letters")
    for (method, template, status), reply in itertools.chain(provoke(client, queue), provoke_letters(client, letters), provoke_topology(client, queue),
                                                             provoke_backup(client, queue), provoke_tokens(start), provoke_topics(client, client.queue(queue.name + "-topics")),
                                                             provoke_settings(client, client.queue(queue.name + "-settings")),
                                                             provoke_sources(client, client.queue(queue.name + "-sources")),
                                                             provoke_scans(client, client.queue(queue.name + "-scans")),
                                                             provoke_uids(client, client.queue(queue.name + "-uids")),
                                                             provoke_seek(client, client.queue(queue.name + "-seek")),
                                                             provoke_breaker(client, client.queue(queue.name + "-breaker")), provoke_receivers(start)):
        happened.setdefault((method, plain(template)), set()).add(status)
        assert status in named[method, plain(template)], (method, template, status, reply)
        check_reply(strict, method, template, reply)
    missing = {route: named[route] - happened.get(route, set()) - ELSEWHERE - TOO_QUICK.get(route, set()) - OF_A_CLUSTER.get(route, set())
               - OF_A_BROKER.get(route, set()) - {"default"}
               for route in named}
    assert not any(missing.values()), {route: sorted(s) for route, s in missing.items() if s}


def test_message_fields_are_the_documented_ones(api):
    from lib.client import ALWAYS, SOMETIMES
    schemas = api["components"]["schemas"]
    messages = [s for s in schemas.values() if {"retry_count", "retry_after"} <= set(s.get("properties", {}))]
    assert messages, list(schemas)
    assert set(messages[0]["properties"]) == ALWAYS | SOMETIMES
