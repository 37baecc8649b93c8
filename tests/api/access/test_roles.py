"""Every HTTP route against every role, and tokens that are limited to some queues."""
import re
import urllib.request

import pytest

from lib.access import ALLOWED, ROLES, SERVER_TOKEN, grant
from lib.client import Client
from lib.routes import READS, ROUTES
from lib.server import Server

# Handlers by the access that they require. A new route fails until it is listed here.
HANDLERS = {
    "public": "session_begin session_end healthz readyz",
    "inspect": "topics topic subscriptions queue queue_effective queues classify openapi root session schedules queue_schedules queue_ambiguous",
    "monitor": """groups group redrives redrive_read discards discards_read workers doctor stats events metrics
                  vhosts vhost policies policy clock cluster server""",
    "read": "message any_message payload attempts list export parked dead group_differences scan audit",
    "track": "uid",
    "cancel": "uid_cancel",
    "produce": "enqueue publish",
    "declare": "topic_put",
    "consume": "claim succeed settle fail extend release presence polls_end subscription_put subscription_delete",
    "report": "error_report",
    "operate": """adopt replay cancel hurry hurry_many queue_pause queue_resume key_park key_unpark alerts_snooze purge cancels edit discard
                  undiscard dead_import group_change regroup redrive redrive_change discards_post discards_change discards_undo seek recall
                  queue_undiscard schedule_pause schedule_resume schedule_run unseen_dismiss unseen_restore""",
    "admin": """alerts_test push_test queue_put queue_patch queue_delete vhost_put vhost_delete policy_put policy_delete definitions definitions_post
                cluster_lead config backup backup_segment backup_record backup_pin backup_unpin token_create tokens token_revoke topic_delete
                backup_retire cluster_remove
                clock_release clock_reset receivers_test
                sources source source_put source_delete source_pause source_resume source_skip source_return
                source_withdraw source_remap repair repair_list""",
}
REQUIRED = {handler: access for access, handlers in HANDLERS.items() for handler in handlers.split()}


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("roles") / "data", "--token", SERVER_TOKEN, test_clock=False) as server:
        yield Client(server, token=SERVER_TOKEN)


@pytest.fixture(scope="module")
def clients(admin):
    return {role: grant(admin, role) for role in ROLES}


@pytest.fixture(scope="module")
def reporter(admin):
    return grant(admin, "report")


@pytest.fixture(scope="module")
def tracker(admin):
    return grant(admin, "track")


@pytest.fixture(scope="module")
def limited(admin):
    return grant(admin, "admin", queues=["own*", "exact"])


@pytest.fixture(scope="module")
def foreign(admin):
    """Path parameters of a queue with a dead letter, a cause group, a worker, jobs and audit entries."""
    for name in ("own", "foreign"):
        letter = admin.queue(name).dead(f"{name}-content", headers={"h": f"{name}-content"})
        jobs = [admin.post(path, {"queue": name, "filter": f"payload.a:{name}-content", **more}, headers={"Idempotency-Key": name})
                for path, more in (("/redrives", {}), ("/discards", {"why": "other"}))]
    return {"queue": "foreign", "id": letter["id"], "key": letter["death"]["group"], "job": jobs[0].json["id"],
            "discard": jobs[1].json["id"]}


def send(client, method, path):
    return client.call(method, re.sub(r"\{\w+\}", "999999", path), **({} if method in ("GET", "DELETE") else {"body": {}}))


@pytest.mark.parametrize("method, path, handler", ROUTES)
def test_a_route_admits_exactly_its_roles(admin, clients, reporter, tracker, limited, method, path, handler):
    access = REQUIRED[handler]
    statuses = {role: send(client, method, path).status for role, client in clients.items()}
    assert {role for role in ROLES if statuses[role] != 403} == ALLOWED.get(access, set(ROLES))
    assert (send(reporter, method, path).status != 403) == (access in ("report", "public"))
    assert (send(tracker, method, path).status != 403) == (access in ("track", "cancel", "public"))
    if access != "public":
        assert 401 not in statuses.values()
        assert send(Client(admin.server), method, path).status == 401
    if "{queue}" in path or access == "admin":
        assert send(limited, method, path).status == 403


@pytest.mark.parametrize("path", READS)
def test_no_route_reveals_another_queue(limited, foreign, path):
    reply = limited.get(path.format(**foreign))
    assert reply.status == 403 or b"foreign" not in reply.body


@pytest.mark.parametrize("path", READS)
def test_no_route_reveals_content_without_the_read_role(admin, foreign, path):
    assert b"-content" not in grant(admin, "monitor", "produce").get(path.format(**foreign)).body


@pytest.mark.parametrize("path", ["/queues", "/queues?sort=dead", "/dead", "/dead?q=id:1..999", "/groups", "/redrives", "/discards",
                                  "/audit", "/workers", "/doctor", "/metrics"])
def test_a_list_has_only_permitted_queues(admin, limited, foreign, path):
    assert b'"foreign"' in admin.get(path).body
    body = limited.get(path).body
    assert b'"own"' in body and b"foreign" not in body


def test_totals_count_only_permitted_queues(admin, foreign):
    client = grant(admin, "read", queues=["own"])
    for path in ("/dead?total=yes", "/groups", "/queues?sort=name"):
        assert client.get(path).json["total"] == 1
    assert client.dead(f"id:{foreign['id']}", total="yes")["total"] == 0
    assert [client.get(path).status for path in ("/stats", "/stats?queue=foreign", "/stats?queue=own")] == [403, 403, 200]


def test_events_have_only_permitted_queues(admin, limited):
    request = urllib.request.Request(f"http://{admin.server.host}:{admin.server.port}/events",
                                     headers={"Authorization": f"Bearer {limited.token}"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as stream:
        grant(admin, "read", name="foreign-token")
        for name in ("foreign-events", "own-events"):
            admin.queue(name).put()
        while b"own-events" not in (line := stream.readline()):
            assert line and b"foreign" not in line


def test_queues_named_in_a_body_are_authorized(admin, limited, foreign):
    (letter,) = admin.queue("foreign").letters(exact="yes", attempts="yes")
    for method, path, body in [
        ("POST", "/redrives", {"queue": "foreign", "all": True}),
        ("POST", "/redrives", {"queue": "foreign", "all": True, "to": "own", "dry_run": True}),
        ("POST", "/redrives", {"queue": "own", "all": True, "to": "foreign"}),
        ("POST", "/redrives", {"queue": "own", "all": True, "to": "missing"}),
        ("POST", "/discards", {"queue": "foreign", "filter": "id:>0", "why": "other"}),
        ("POST", "/discards", {"filter": "id:>0", "why": "other"}),
        ("POST", "/dead", {"queue": "foreign", "letters": [letter]}),
        ("POST", "/dead", {"queue": "own", "letters": [{**letter, "origin_queue": "foreign"}], "new_ids": True}),
        ("PUT", "/queues/own", {"dead_target": {"queue": "foreign"}}),
        ("PUT", "/queues/own", {"dead_letter_topic": "foreign"}),
        ("PUT", "/queues/own", {"forward_to": "foreign"}),
    ]:
        assert limited.call(method, path, body).status == 403, (path, body)
    assert limited.put("/queues/own-source", {"dead_target": {"queue": "exact"}}).status == 201


def test_jobs_and_groups_of_other_queues_cannot_be_changed(limited, foreign):
    assert limited.patch("/groups/{key}".format(**foreign), {"state": "resolved"}).status == 404
    assert limited.patch("/redrives/{job}".format(**foreign), {"state": "cancelled"}).status == 404
    assert limited.post("/discards/{discard}/undo".format(**foreign)).status == 404
    assert limited.post("/redrives", {"queue": "own", "all": True}, headers={"Idempotency-Key": "foreign"}).status == 409


def move_to_dlq(admin, source, dlq):
    admin.queue(dlq).put()
    queue = admin.queue(source)
    queue.put(dead_target={"queue": dlq})
    queue.enqueue(max_retries=1)
    return queue.fail(queue.claim())


def test_a_dead_letter_cannot_be_sent_back_to_a_forbidden_queue(admin):
    client = grant(admin, "operate", queues=["shared-dlq"])
    letter = move_to_dlq(admin, "forbidden", "shared-dlq")
    client.queue("shared-dlq").replay(letter, expect=403)
    client.queue("shared-dlq").edit(letter, payload="injected", expect=403)
    for more in ({}, {"home": True}):
        assert client.post("/redrives", {"queue": "shared-dlq", "all": True, **more}).status == 403


def test_a_producer_cannot_read_through_an_idempotency_key(admin, clients):
    first = admin.queue("keys").enqueue("content", http={"Idempotency-Key": "k"})
    for body in ({"payload": "x"}, {}):
        reply = clients["produce"].post("/queues/keys/messages", body, headers={"Idempotency-Key": "k"})
        assert (reply.status, reply.json) == (200, {"id": first["id"], "queue": "keys", "status": "pending"})


def test_a_redrive_checks_the_origin_of_every_letter(admin):
    move_to_dlq(admin, "rare", "big-dlq")
    move_to_dlq(admin, "big", "big-dlq")
    queue = admin.queue("big")
    queue.batch([{"payload": "x", "max_retries": 1}] * 250)
    queue.settle([{"id": m["id"], "action": "fail"} for m in queue.claim_many(250)])
    body = b'{"queue": "big-dlq", "all": true}' + b" " * 200_000
    assert grant(admin, "operate", queues=["big*"]).post("/redrives", data=body).status == 403
    assert grant(admin, "operate", queues=["big*", "rare"]).post("/redrives", data=body).json["selected"] == 252


def test_a_team_handles_only_its_letters_in_a_shared_dead_letter_queue(admin):
    own, other = (move_to_dlq(admin, team, "teams-dlq") for team in ("team-a", "team-b"))
    client = grant(admin, "operate", queues=["team-a"])
    assert [letter["id"] for letter in client.letters()] == [own["id"]]
    assert [client.get(f"/groups/{m['death']['group']}").status for m in (own, other)] == [200, 404]
    client.queue("team-a").replay(other, expect=404)
    assert client.post("/redrives", {"queue": "team-a", "all": True}).json["selected"] == 1
