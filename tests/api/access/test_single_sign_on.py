"""Single sign-on, with the test in the proxy's place. tests/desk/test_sign_on.py uses real proxies."""
import contextlib
import http.client
import json
import re

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import T0, Client, at
from lib.server import ROOT, Server, refused
from lib.sign_on import SECRET, Person, identity, settings
from lib.webhooks import eventually, reload

GRANTS = ["admin * root", "operate own* team", "monitor * All Engineers", "consume * workers", "read logs,own Zespół:a=b",
          "admin own* owners"]
READS = re.findall(r'\{METHOD_GET,\s+"([^"{]+)",\s+handle_(?!openapi|backup)', (ROOT / "src/api/route.c").read_text())


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sso")
    with Server(folder / "data", "--config", settings(folder, *GRANTS)) as server:
        admin = Client(server, token=SERVER_TOKEN, now=T0)
        for name in "own", "foreign":
            admin.queue(name).dead(f"{name}-payload")
        yield admin


def send(server, headers, path="/session", source="127.0.0.1"):
    """`headers` is a list of pairs. Returns the response, whose body is unread."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=60, source_address=(source, 0))
    connection.putrequest("GET", path)
    for name, value in [*headers, ("Connection", "close")]:
        connection.putheader(name, value)
    connection.endheaders()
    return connection.getresponse()


def refusal(server, headers, **options):
    with send(server, headers, **options) as response:
        return response.status, json.load(response)["detail"]


def test_one_connection_carries_several_people_and_tokens(admin):
    client, reader = Client(admin.server), grant(admin, "read")
    assert client.get("/session", headers=identity("x, Zespół:a=b ,", "Łucja Ż")).json == {
        "authenticated": True, "name": "Łucja Ż", "roles": ["monitor", "read"], "all_queues": False, "sso": True, "sign_out_url": None,
        "readable_queues": ["logs", "own"]}
    socket = client.connection.sock
    assert client.get("/tokens", headers=identity("root")).status == 200
    assert client.get("/tokens", headers=identity("team")).status == 403
    assert client.get("/tokens").status == 401
    assert client.get("/session", headers={**identity("root"), "Authorization": f"Bearer {reader.token}"}).json["name"] == reader.name
    assert client.get("/session", headers={**identity("root"), "Authorization": "Bearer wrong"}).status == 401
    assert client.connection.sock is socket


@pytest.mark.parametrize(("change", "status", "text"), [
    ({"Nixie-Proxy-Secret": SECRET[:-1]}, 403, "does not match sso-secret-file"),
    ({"Nixie-Proxy-Secret": SECRET[:-1] + "x"}, 403, "does not match sso-secret-file"),
    ({"Nixie-Proxy-Secret": ""}, 401, "needs the header Nixie-Proxy-Secret"),
    ({"X-Forwarded-Email": ""}, 401, "needs the header X-Forwarded-Email"),
    ({"X-Forwarded-Email": b"\xff"}, 403, "UTF-8"),
    ({"X-Forwarded-Email": "a" * 129}, 403, "128 bytes"),
    ({"X-Forwarded-Groups": ""}, 403, "ada@example.com has no access: the proxy sent no groups"),
    ({"X-Forwarded-Groups": "Root,roo,root2,All"}, 403, "none of the user's groups"),
    ({"x-forwarded-groups": "team"}, 400, "X-Forwarded-Groups is repeated"),
    ({"x-forwarded-email": "eve"}, 400, "X-Forwarded-Email is repeated"),
])
def test_invalid_headers_are_explained(admin, change, status, text):
    got, detail = refusal(admin.server, {**identity("root"), **change}.items())
    assert got == status and text in detail
    assert SECRET[:-1] not in detail + admin.server.stderr() + admin.get("/config").body.decode()


@pytest.mark.parametrize(("groups", "patterns"), [("All Engineers", []), ("All Engineers,team", ["own*"]), ("team,root", ["*"])])
def test_the_session_lists_the_readable_queues(admin, groups, patterns):
    assert Person(admin.server, groups).get("/session").json["readable_queues"] == patterns


def test_the_log_names_a_refused_person(start, tmp_path):
    server = start("--config", settings(tmp_path, '"read * Team #1"'))
    assert [Person(server, group).get("/queues").status for group in ("Team #1", "Team")] == [200, 403]
    eventually(lambda: 'user=ada@example.com request="GET /queues" status=403' in server.stderr())


def test_only_the_proxys_address_is_trusted(admin):
    headers = [*identity("root").items(), ("X-Forwarded-For", "127.0.0.1")]
    assert refusal(admin.server, headers, source="127.0.0.2") == (403, "single sign-on is refused from 127.0.0.2, which is not in sso-proxy")


def test_long_group_lists_and_large_bodies(admin):
    person = Person(admin.server, ",".join([f"{i:036}" for i in range(800)] + ["root"]), "n" * 128)
    person.queue("large").enqueue("x" * 500000)
    assert person.get("/session").json["name"] == "n" * 128


def test_the_audit_log_names_the_person(admin):
    person = Person(admin.server, "team", "zoë@example.com")
    admin.queue("own-audit").put()
    assert person.post("/queues/own-audit/pause", {}, headers={"Nixie-Actor": "boss"}).status == 200
    assert admin.get("/audit?queue=own-audit&order=newest").json["entries"][0]["actor"] == "zoë@example.com"


@pytest.mark.parametrize("path", [*READS, "/groups?q=payload:x"])
def test_a_role_on_other_queues_adds_nothing_to_a_list(admin, path):
    """`workers` has all queues, but may only list them and their topics."""
    if path != "/events":
        body = Person(admin.server, "team,workers").get(path).body
        assert (b"foreign" in body) == (path == "/queues")
    assert b"foreign-payload" not in Person(admin.server, "team,All Engineers").get(path).body


def test_a_role_applies_only_to_the_queues_of_its_grant(admin):
    person = Person(admin.server, "team,All Engineers")
    assert [m["queue"] for m in person.letters()] == ["own"]
    causes = {g["queue"]: g["key"] for g in person.get("/groups").json["groups"]}
    assert person.patch(f"/groups/{causes['own']}", {"note": "n"}).status == 200
    assert person.patch(f"/groups/{causes['foreign']}", {"note": "n"}).status == 404
    assert person.get(f"/groups/{causes['foreign']}/differences").status == 404
    assert "user ada@example.com has no role for this request on foreign" in person.post("/queues/foreign/pause", {}).json["detail"]
    assert person.post("/redrives", {"queue": "own", "all": True, "to": "foreign", "dry_run": True}).status == 403
    assert Person(admin.server, "team,workers").post("/redrives", {"queue": "own", "all": True, "to": "foreign", "dry_run": True}).status == 200

    admin.queue("other").dead()
    job = admin.post("/discards", {"queue": "other", "all": True, "why": "test"}).json["id"]
    assert person.get(f"/discards/{job}").status == 200
    assert person.patch(f"/discards/{job}", {"state": "paused"}).status == 404
    assert person.post(f"/discards/{job}/undo", {}).status == 404


def test_an_administrator_of_some_queues_stays_within_them(admin):
    person = Person(admin.server, "owners,All Engineers")
    assert person.post("/tokens", {"name": "x", "roles": ["admin"]}).status == 403
    assert admin.put("/topics/own-topic", {}).status == 201
    assert admin.put("/topics/own-topic/subscriptions/foreign", {}).status == 201
    assert person.delete("/topics/own-topic?force=true").status == 403


@pytest.mark.parametrize("site", [{"Origin": "https://evil.example"}, {"Origin": "null"}, {"Origin": "http://127.0.0.1:1"},
                                  {"Sec-Fetch-Site": "same-site"}, {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}])
def test_requests_from_other_sites_are_refused(admin, site):
    person = Person(admin.server, "root")
    for method, path in ("POST", "/queues/forged/messages"), ("PUT", "/api/queues/%2F/forged"):
        reply = person.raw(method, path, b'{"payload": "x"}', site)
        assert reply.status == 403 and b"another site" in reply.body
    assert admin.get("/queues/forged").status == 404
    assert person.get("/queues", headers={"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}).status == 200
    assert person.put("/queues/genuine", {}, headers={"Origin": f"http://127.0.0.1:{admin.server.port}"}).status in (200, 201)


@pytest.mark.parametrize(("method", "path", "body", "headers"), [
    ("POST", "/", b"Action=CreateQueue&QueueName=forged", {"Content-Type": "application/x-www-form-urlencoded"}),
    ("PUT", "/v1/projects/p/topics/forged", b"{}", {}),
    ("PUT", "/forged?api-version=2021-05", b"<entry/>", {"Content-Type": "application/atom+xml"}),
])
def test_other_protocols_ignore_the_headers(admin, method, path, body, headers):
    assert Person(admin.server, "root").raw(method, path, body, headers).status in (401, 403)


def test_streams_and_polls_end_with_their_grants_or_after_an_hour(start, tmp_path):
    config = settings(tmp_path, "admin * root", "read own team")
    server = start("--config", config)
    admin = Client(server, token=SERVER_TOKEN, now=T0)
    admin.queue("own").put()
    with send(server, identity("root").items(), "/events") as stream:
        reload(server, config, config.read_text())
        admin.queue("own").pause()
        assert any(b"own" in line for line in stream)
        poll = http.client.HTTPConnection(server.host, server.port, timeout=60)
        poll.request("POST", "/queues/own/claim", '{"wait_seconds": 20}', identity("root"))
        eventually(lambda: admin.queue("own").info()["consumers"])
        reload(server, config, settings(tmp_path, "admin * team").read_text())
        assert poll.getresponse().status == 401
        poll.close()
        with contextlib.suppress(http.client.IncompleteRead):
            stream.read()
    assert [Person(server, group).get("/tokens").status for group in ("root", "team")] == [403, 200]
    with send(server, identity("team").items(), "/events") as stream, contextlib.suppress(http.client.IncompleteRead):
        admin.get("/queues", now=at(3601))
        stream.read()
    reload(server, config, f"token = {SERVER_TOKEN}")
    assert Person(server, "team").get("/session").status == 401


def test_other_header_names_and_grants_in_a_variable(start, tmp_path):
    server = start("--config", settings(tmp_path, proxy="10.0.0.0/8, 127.0.0.0/30"), "--sso-user-header", "Remote-User",
                   "--sso-groups-header", "Remote-Groups", env={"NIXIE_SSO_GRANT": "produce a x; consume b y\nread c z\n"})
    session = Person(server, "z").get("/session", headers={"remote-user": "bob", "remote-groups": "x,y"}).json
    assert (session["name"], session["roles"]) == ("bob", ["produce", "consume"])


@pytest.mark.parametrize(("old", "new", "text"), [
    (f"token = {SERVER_TOKEN}", "insecure = true", "requires --token-file"),
    (SERVER_TOKEN, SECRET, "must differ from the server token"),
    ("sso-proxy", "#", "also requires --sso-proxy"),
    ("sso-secret-file", "#", "also requires --sso-secret-file"),
    ("sso-grant", "#", "also requires --sso-grant"),
    ("127.0.0.1", "proxy.example", "must be an address"),
    ("read * team", "read team", "ROLES QUEUES GROUP"),
    ("read * team", "read a, b team", "without spaces"),
    ("read * team", "team read *", "team is not a role"),
    ("read * team", 'read * "All Engineers"', "quotes around the whole grant"),
    ("read * team", "read '*' team", "quotes around the whole grant"),
    ("read * team", "read * a,b", "cannot contain a comma"),
])
def test_invalid_settings_are_explained(tmp_path, old, new, text):
    config = settings(tmp_path, "read * team")
    config.write_text(config.read_text().replace(old, new))
    assert text in refused(tmp_path / "data", "--config", config)[2]
