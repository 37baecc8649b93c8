"""Every route of the HTTP API and of the management API, with a valid request on a cold log."""
import base64
import contextlib
import http.client
import re
import string
from json import dumps, loads

import pika
import pytest

from lib.access import GUEST, SERVER_TOKEN
from lib.client import encode
from lib.cold import ColdServer, restart_cold
from lib.observe import eventually
from lib.server import ROOT
from lib.webhooks import Endpoint

PAYLOAD = dumps({"n": 7, "secret": "hidden", "text": "x" * 9000})
FAILURE = {"error": "down", "detail": "y" * 5000}
ALL = {"queue": "$queue", "all": True}
POLICY = {"pattern": "^none$$", "definition": {"max-length": 1}}
LARGE_BODY_BYTES = 128 * 1024  # LIMIT_BODY_AT_ONCE, which is also the limit of most management routes
EMPTY_RECORD = "AAAAAAAAAAAAAAAAAAAAAMKU0zgFgAYtwpTTOAWABi0="


def gets(text, prefix=""):
    return [(200, f"GET {prefix}{path}") for path in text.split()]


# Each row has the status, the request and its body. A row that names $queue gets a queue of its own, so that no other row warms it.
# The other variables are the results of `prepare` and `fill`. A string "#$name" in a body stands for the variable's JSON value.
REQUESTS = [
    *gets("""/messages?offset=1 /messages?q=payload.n:7 /messages?preview=10 /messages/$dead /messages/$dead/payload
             /messages/$dead/attempts /uids/0 /uids/3 /uids/5?wait=1 /export /effective /classify?class=E /parked /ambiguous ?""", "/queues/$queue"),
    *gets("/dead?queue=$queue&attempts=yes /dead?queue=$queue&q=payload.n:7&total=yes /dead?queue=$queue&q=worker:none"),
    (201, "POST /queues/$queue/messages", {"payload": "new"}),
    (200, "POST /queues/$queue/messages", {"payload": "new", "idempotency_key": "6"}),
    (200, "POST /queues/$queue/claim", {"count": 5}),
    (200, "POST /queues/$queue/settle", {"items": [{"id": "#$held", "action": "fail", "permanent": True}], "claim": {"count": 1}}),
    (204, "POST /queues/$queue/errors", {"sole_delivery": True, "error": "down"}),
    *((200, f"POST /queues/$queue/messages/$held/{verb}", {}) for verb in ("succeed", "fail", "extend", "release")),
    (200, "POST /queues/$queue/messages/$dead/replay", {}),
    (201, "POST /queues/$queue/messages/$dead/edit", {"payload": "{}"}),
    (200, "POST /queues/$queue/messages/$dead/discard", {"why": "other"}),
    (200, "POST /queues/$queue/messages/$discarded/undiscard", {}),
    (200, "POST /queues/$queue/messages/$retried/hurry", {}),
    (200, "POST /queues/parked/adopt"),
    *gets("/schedules /queues/scheduled/schedules"),
    *((200, f"POST /queues/scheduled/schedules/yearly/{verb}") for verb in ("run", "pause", "resume")),
    (200, "POST /queues/$queue/hurry", {"filter": "error:*"}),
    (200, "DELETE /queues/$queue/messages/$retried"),
    (200, "DELETE /queues/$queue/uids/2"),
    (200, "POST /queues/$queue/messages/$held/succeed", {"result": "done"}),
    *((200, f"POST /queues/$queue/{verb}", {}) for verb in ("regroup", "pause", "resume")),
    *((200, f"POST /queues/$queue/unseen-failures/{verb}") for verb in ("dismiss", "restore")),
    *((200, f"POST /queues/$queue/{verb}", {"key": "k"}) for verb in ("park", "unpark")),
    (200, "POST /queues/$queue/seek", {"time": "now"}),
    *((200 if dry_run else 202, f"POST {path}", {**body, "dry_run": dry_run}) for dry_run in (True, False) for path, body in (
        ("/redrives", ALL),
        ("/redrives", {**ALL, "patch": [{"op": "set", "path": "payload.n", "value": 8}]}),
        ("/discards", {**ALL, "why": "other"}),
        ("/queues/$queue/purge", {"confirm": "$queue"}),
        ("/queues/$queue/cancel", {"all": True}),
        ("/queues/$queue/cancel", {"filter": "payload.n:7"}))),
    (200, "POST /dead", {"queue": "$queue", "letters": "#$letters", "new_ids": True}),
    (200, "PUT /queues/$queue", {"ttl_seconds": 3600}),
    (200, "PATCH /queues/$queue", {"retention": {"dead_seconds": 3600}, "mask": ["payload.n"]}),
    (204, "DELETE /queues/$queue?discard=true"),
    (200, "POST /api/queues/%2F/$queue/get", {"count": 2, "ackmode": "reject_requeue_false"}),
    (204, "DELETE /api/queues/%2F/$queue/contents"),
    (204, "DELETE /api/queues/%2F/$queue"),

    *gets("""/ /openapi.json /server /config /healthz /readyz /metrics /stats /events /workers /clock /audit /doctor /queues /definitions
             /messages/$dead /groups /groups/$group /groups/$group/differences /redrives /redrives/$redrive /discards /discards/$discard
             /backup /backup/segments/1?to=100000 /repair /tokens /session"""),
    (200, "PATCH /groups/$group", {"split_by": "payload.n"}),
    (200, "PATCH /redrives/$redrive", {"state": "cancelled"}),
    (409, "PATCH /discards/$discard", {"state": "paused"}),  # a discard ends at once
    (200, "POST /queues/discards/undiscard", {}),
    (200, "POST /discards/$discard/undo", {}),
    (200, "POST /queues/hooks/push/test"),
    (200, "POST /queues/hooks/alerts/test", {}),
    (200, "POST /queues/hooks/alerts/snooze", {"seconds": 60}),
    (201, "PUT /topics/t", {}),
    (201, "PUT /topics/t/subscriptions/shared", {}),
    (201, "POST /topics/t/messages", {"payload": "new"}),
    (201, "PUT /vhosts/v", {}),
    (201, "PUT /policies/p", POLICY),
    (204, "PUT /backup/pins/p", {}),
    (404, "DELETE /backup/followers/f"),
    (201, "POST /tokens", {"name": "t", "roles": ["read"]}),
    (204, "POST /session", {"token": "$token"}),
    *gets("/topics /topics/t /topics/t/subscriptions /vhosts /vhosts/v /policies /policies/p"),
    *((204, f"DELETE /{path}") for path in "topics/t/subscriptions/shared topics/t vhosts/v policies/p backup/pins/p tokens/t session".split()),
    (200, "POST /definitions", {"queues": []}),
    (200, "POST /backup", {"log_id": "$log_id", "backup_id": "1" * 16, "at_ms": 0}),
    (200, "POST /repair", {"log_id": "$log_id", "record": "$record"}),
    (409, "POST /alerts/test", {}),
    (200, "POST /clock/release", {}),
    (200, "POST /clock/reset", {}),

    *gets("/sources /sources/orders /queues/orders/export?sent=yes"),
    (200, "PUT /sources/orders?probe=false", "#$source"),
    (200, "POST /queues/orders/recall", {}),
    (200, "POST /sources/orders/remap", {}),
    (200, "POST /redrives", {"queue": "orders", "all": True, "dry_run": True}),
    (200, "POST /sources/orders/pause"),
    (202, "POST /sources/orders/return", {"all": True}),
    (200, "POST /sources/orders/withdraw"),
    (200, "POST /sources/orders/resume"),
    (204, "DELETE /sources/orders"),

    *((201, f"PUT /api/{path}", {}) for path in ("vhosts/v", "queues/v/q")),
    *((201, f"PUT /api/exchanges/v/{name}", {"type": "direct"}) for name in "ab"),
    (201, "PUT /api/policies/v/p", POLICY),
    *((201, f"POST /api/bindings/v/e/a/{to}", {"routing_key": "k"}) for to in ("q/q", "e/b")),
    (200, "POST /api/exchanges/v/a/publish", {"routing_key": "k", "payload": "x", "payload_encoding": "string", "properties": {}}),
    *((200, f"POST /api/definitions{vhost}", {"queues": []}) for vhost in ("", "/v")),
    *gets("""overview whoami nodes nodes/$node cluster-name queues queues/detailed queues/%2F queues/%2F/shared queues/v/q/bindings
             exchanges exchanges/v exchanges/v/a exchanges/v/a/bindings/source exchanges/v/b/bindings/destination bindings bindings/v
             bindings/v/e/a/q/q bindings/v/e/a/q/q/k bindings/v/e/a/e/b bindings/v/e/a/e/b/k connections connections/$connection
             vhosts/v/connections consumers consumers/v vhosts vhosts/v policies policies/v policies/v/p definitions definitions/v
             aliveness-test/v healthchecks/node feature-flags""", "/api/"),
    *gets("""alarms local-alarms virtual-hosts is-in-service ready-to-serve-clients node-is-quorum-critical port-listener/$port
             protocol-listener/amqp certificate-expiration/1/days""", "/api/health/checks/"),
    *((204, f"DELETE /api/{path}") for path in "bindings/v/e/a/q/q/k bindings/v/e/a/e/b/k exchanges/v/a policies/v/p queues/v/q vhosts/v".split()),
    (202, "POST /queues/shared/errors", {"message_id": "#$dead", "error": "late"}),  # indexes the messages of all queues
]
# These need a setup of their own.
OTHER_TESTS = {"PUT /presence": "api/messages/test_presence.py", "DELETE /queues/{queue}/polls": "api/messages/test_presence.py",
               "GET /scans/{id}": "crash/test_cold_routes.py", "GET /cluster": "cluster/test_cold_cluster.py",
               "POST /cluster/lead": "cluster/test_cold_cluster.py", "POST /sources/{queue}/skip": "sources/kafka/test_cold_kafka.py",
               "POST /cluster/remove": "cluster/test_cold_cluster.py"}


def test_each_route_has_a_request():
    paths = loads((ROOT / "src/api/openapi.json").read_text())["paths"]
    management = re.findall(r'{METHOD_(\w+), "(.*?)"', (ROOT / "src/api/management/routes.c").read_text())
    assert management
    routes = [f"{method.upper()} {path}" for path in paths for method in paths[path] if method != "parameters"]
    routes += [f"{method} /api/{path}" for method, path in management]
    patterns = {route: re.compile(re.sub(r"{\w+}", "[^/]+", route)) for route in routes}
    covered = {next(route for route in routes if patterns[route].fullmatch(row[1].split("?")[0])) for row in REQUESTS}
    assert set(routes) - covered == set(OTHER_TESTS)
    assert all((ROOT / "tests" / file).exists() for file in OTHER_TESTS.values())


def fill(client, name):
    """A message in each state. The mask makes failures read the payload."""
    queue = client.queue(name)
    queue.put(mask=["payload.secret"])
    queue.batch([{"payload": PAYLOAD, "key": "k", "idempotency_key": str(n), "uid": str(n)} for n in range(7)])
    dead, discarded, retried, succeeded, held = (m["id"] for m in queue.claim_many(5, lease_seconds=3600))
    queue.settle([*({"id": i, "action": "fail", "permanent": True, **FAILURE} for i in (dead, discarded)),
                  {"id": retried, "action": "fail", "retry_after_seconds": 3600, **FAILURE},
                  {"id": succeeded, "action": "succeed", "result": PAYLOAD}])
    queue.act(discarded, "discard", why="other")
    letters = client.get(f"/dead?queue={name}&exact=yes&attempts=yes").json["letters"]
    return {"queue": name, "dead": dead, "discarded": discarded, "retried": retried, "held": held,
            "letters": [{k: v for k, v in m.items() if k != "masked"} for m in letters]}


def prepare(cold, broker, endpoint):
    client = cold.client
    client.queue("hooks").put(push={"url": endpoint.url}, alerts=[{"kind": "rate", "url": endpoint.url}])
    source = cold.collect(broker, 3)
    source.redrive()
    fill(client, "discards")
    discard = client.post("/discards", {"queue": "discards", "all": True, "why": "other"}).json["id"]
    held = fill(client, "redrives")["held"]
    redrive = client.post("/redrives", {"queue": "redrives", "filter": "payload.n:7"}).json["id"]
    client.queue("redrives").act(held, "fail", permanent=True)  # the job's view has to read it
    client.queue("parked").batch([{"payload": PAYLOAD}] * 3)
    client.queue("parked").put(error_queue=True, mask=["payload.secret"])
    client.queue("scheduled").put(schedules=[{"name": "yearly", "cron": "@yearly"}])
    shared = fill(client, "shared")
    return {**shared, "group": shared["letters"][0]["death"]["group"], "discard": discard, "redrive": redrive, "record": EMPTY_RECORD,
            "source": source.definition, "token": SERVER_TOKEN, "log_id": client.get("/backup").json["log_id"]}


def send(server, values, request, body=None, min_bytes=0):
    """Returns the status and the body, except that of the endless event stream."""
    method, path = string.Template(request).substitute(values).split()
    text = re.sub(r'"#\$(\w+)"', lambda m: dumps(values[m[1]]), dumps(body))
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {SERVER_TOKEN}"}
    if path.startswith("/api/"):
        headers["Authorization"] = "Basic " + base64.b64encode(b"guest:guest").decode()
    with contextlib.closing(http.client.HTTPConnection(server.host, server.port, timeout=60)) as connection:
        connection.request(method, path, None if body is None else string.Template(text).substitute(values).ljust(min_bytes), headers)
        reply = connection.getresponse()
        return reply.status, b"" if path == "/events" else reply.read()


def count_retrying(client):
    """The retrying messages that have a cause. A start reads them all in the background, which an eviction must not overtake."""
    return sum(group.get("retrying", {}).get("count", 0) for group in client.get("/groups?retrying=yes&limit=1000").json["groups"])


@pytest.mark.parametrize("min_bytes", [0, LARGE_BODY_BYTES])
def test_no_route_blocks(start, tmp_path, min_bytes):
    """A large body is parsed only once, on another thread, and must survive the postponement of its request."""
    cold = ColdServer(start, tmp_path, "--push-allow", "127.0.0.1", "--alerts-private", amqp="127.0.0.1:0")
    with Endpoint(200) as endpoint:
        values = prepare(cold, start(amqp="127.0.0.1:0", test_clock=False), endpoint)
        queues = [fill(cold.client, f"q{n}") if "$queue" in str(row) else {} for n, row in enumerate(REQUESTS)]
        eventually(lambda: cold.client.queue("orders").counts().get("not_returned") == 3, 60)
        retrying = sum(queue.get("retrying", 0) for queue in cold.client.get("/queues?limit=1000").json["queues"])
        cold.server.flags += ["--token", SERVER_TOKEN, *GUEST]  # POST /tokens requires a server token
        cold.client.token = SERVER_TOKEN
        restart_cold(cold)
        eventually(lambda: count_retrying(cold.client) == retrying > 0)
        cold.evict()
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", cold.server.amqp_port)):
            values["port"] = cold.server.amqp_port
            for name in ("node", "connection"):
                values[name] = encode(loads(send(cold.server, {}, f"GET /api/{name}s")[1])[0]["name"])
            faults = []
            for (expected, *request), own in zip(REQUESTS, queues, strict=True):
                if not own and cold.has_read():
                    cold.evict()
                status, body = send(cold.server, {**values, **own}, *request, min_bytes=min_bytes)
                if status == 202:
                    cold.await_reads()
                if status != expected or cold.blocking_reads():
                    faults.append(f"{request}: {status} {body[:300]}, blocking: {cold.log.read_text()}")
                    cold.evict()
    assert not faults, "\n".join(faults)


def test_a_scan_continues(start, tmp_path):
    cold = ColdServer(start, tmp_path)
    queue = cold.client.queue("q")
    for _ in range(8):
        queue.batch([{"payload": '{"n": 7}'}] * 1000)
        queue.settle([{"id": m["id"], "action": "fail", "permanent": True} for m in queue.claim_many(1000)])
    restart_cold(cold)
    reply = cold.client.get("/dead?q=payload.n:7&total=yes", headers={"Nixie-Progress": "yes"})
    assert reply.status == 202
    while reply.status == 202:
        reply = cold.client.get(f"/scans/{reply.json['scan']}")
    assert reply.json["total"] == 8000
    cold.assert_read_in_background()
