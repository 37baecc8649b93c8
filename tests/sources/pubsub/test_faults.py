"""Replies and credentials of Google's service that the test servers lack, and invalid definitions."""
import base64
import json
import re
import ssl
import subprocess
import time
import urllib.parse

import pytest

from lib.collector import certificate, numbered
from lib.observe import eventually
from lib.pubsub_broker import DEAD_LETTER, PubSubProxy, data_of, error, first, pulled

# -- collecting -----------------------------------------------------------------------------------------------------------------


def test_a_crash_before_the_acknowledgement_creates_no_second_letter(nixie, broker, proxy):
    def kill(body, forward):
        proxy.hooks.clear()
        nixie.server.process.kill()
        return error(503, "UNAVAILABLE")

    nixie.add()
    proxy.hooks["acknowledge"] = kill
    broker.put(broker.dlq, numbered(5))
    eventually(lambda: not nixie.server.is_running())
    assert broker.depth(broker.dlq) == 5
    nixie.server.kill()
    proxy.hooks["pull"] = lambda *_: (200, {})
    nixie.server.start()
    assert len(nixie.letters()) == 5
    proxy.hooks.clear()
    nixie.assert_collected(numbered(5))


def test_unusual_replies_do_not_stop_the_reader(nixie, broker, proxy):
    message = {"messageId": str(2**64 - 1), "publishTime": "2026-08-24T10:36:00.123456789Z", "data": "eA==", "attributes": {
        DEAD_LETTER + "Subscription": "../work", DEAD_LETTER + "DeliveryErrorMessage": "no such table"}}
    proxy.hooks["pull"] = first((200, {}), error(504, "DEADLINE_EXCEEDED"), pulled(message, message), pulled({"data": "?"}), (200, b"{"))
    proxy.hooks["acknowledge"] = first(error(400, "INVALID_ARGUMENT"), (200, {}))
    broker.put(broker.dlq, ["last"])
    exported, unreadable, last = nixie.collect(3)
    assert (exported["last_error"], exported["source"]["offset"]) == ("no such table", message["messageId"])
    assert (exported["source"]["consumer"], exported["source"]["timestamp_ms"]) == (None, 1787567760123)
    assert (unreadable["error_class"], unreadable["payload"], last["payload"]) == ("UnreadableRecord", '{"data":"?"}', "last")
    assert proxy.bodies("pull")[5] == {"maxMessages": 1} and nixie.status()["errors"] == 0


def test_the_subscriber_role_suffices_to_collect(nixie, broker, proxy):
    for action in ("subscriptions", broker.work, broker.dlq):
        proxy.hooks[action] = lambda *_: error(403, "PERMISSION_DENIED")
    notes = nixie.notes()
    assert "pubsub.viewer" in notes and "policies were not checked" in notes
    assert "PERMISSION_DENIED" in nixie.refusal(dead=["*"])
    broker.put(broker.work, ["a"])
    broker.fail(1)
    assert nixie.collect(1)[0]["source"]["needs_topic"]
    assert "cannot be listed" in str(nixie.redrive(dry_run=True, topic=broker.work))


def test_one_rejected_subscription_does_not_stop_the_others(nixie, broker):
    broker.call("POST", f"subscriptions/{broker.declare('detached')}:detach", {})
    assert "detached cannot be pulled" in nixie.notes(dead=["detached"])
    nixie.add(dead=["detached", broker.dlq])
    eventually(lambda: "detached: Pull: FAILED_PRECONDITION" in str(nixie.status()["warning"]))
    broker.put(broker.dlq, ["a"])
    nixie.wait(collected=1, state="running")


def test_an_interrupted_copy_still_gets_the_backlog(nixie, broker, proxy):
    broker.put(broker.dlq, ["earlier"])
    proxy.hooks["seek"] = first(error(503, "UNAVAILABLE"))
    assert nixie.collect(1, copy=True)[0]["payload"] == "earlier"
    assert len(proxy.bodies("seek")) == 2 and broker.depth(broker.dlq) == 1


def test_a_copy_without_its_backlog_keeps_a_warning(nixie, broker, proxy):
    def warning():
        return nixie.status()["warning"] or ""

    notes = nixie.notes(copy=True)
    assert "about seven days old" in notes
    own = re.search(r"nixie-copy-\S+", notes)[0]
    proxy.hooks[own] = lambda body, forward: error(400, "FAILED_PRECONDITION") if "subscription" in (body or {}) else forward(body)
    broker.put(broker.dlq, ["earlier"])
    nixie.add(copy=True)
    eventually(lambda: "only new messages" in warning())
    proxy.hooks.clear()
    nixie.server.restart()
    eventually(lambda: "only new messages" in warning() and own in warning())
    assert "The copy is incomplete" in nixie.notes(copy=True) and nixie.letters() == []
    broker.call("DELETE", f"subscriptions/{own}")
    eventually(lambda: [m["payload"] for m in nixie.letters()] == ["earlier"] and not warning())


def test_a_deleted_copy_is_created_again(nixie, broker):
    nixie.add(copy=True, dead=[broker.dlq, broker.declare("other-dlq")])
    nixie.wait(state="running")
    own, = [s["name"] for s in broker.call("GET", "subscriptions")["subscriptions"] if "nixie-copy-work-dlq" in s["name"]]
    broker.call("DELETE", own.removeprefix(broker.path("")))
    broker.put(broker.dlq, ["meanwhile"])
    nixie.wait(collected=1)


def test_listing_follows_pages(nixie, broker, proxy):
    page = {"subscriptions": [{"name": broker.path("subscriptions/paged-dlq")}], "nextPageToken": "a&b="}
    proxy.hooks["subscriptions"] = first((200, page), (200, {"subscriptions": [{"name": broker.path("subscriptions/last-dlq")}]}))
    report = nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=["*-dlq"]))
    assert report["removes_records"] and [(t["name"], t["records"]) for t in report["topics"]] == [("paged-dlq", None), ("last-dlq", None)]
    assert proxy.requests[1].path.endswith("&pageToken=a%26b%3D")


# -- redriving ------------------------------------------------------------------------------------------------------------------


def test_keys_are_sent_apart_and_in_order_despite_failures(nixie, broker, proxy):
    def publish(body, forward):
        return error(400, "INVALID_ARGUMENT") if b"7:bad" in map(data_of, body["messages"]) else hook(body, forward)

    bodies = [f"{key}:{'bad' if (key, n) == (7, 1) else n}" for n in range(3) for key in range(20)]
    for body in bodies:
        broker.put(broker.dlq, [body], orderingKey=body.partition(":")[0])
    nixie.collect(60)
    hook, proxy.hooks["publish"] = first(error(503, "UNAVAILABLE"), (200, {}), (404, b"not Pub/Sub")), publish
    nixie.redrive(topic=broker.work)
    received = broker.take(broker.work, 59)
    for key in range(20):
        assert [b for b in received if b.startswith(f"{key}:")] == [b for b in bodies if b.startswith(f"{key}:") and "bad" not in b]
    assert all(len({m["orderingKey"] for m in body["messages"]}) == 1 for body in proxy.bodies("publish"))
    letter, = nixie.refused_letters()
    assert letter["payload"] == "7:bad" and "INVALID_ARGUMENT" in letter["refusal"]


def test_reserved_attributes_are_removed_and_the_mark_needs_room(nixie, broker, proxy):
    full = {f"a{i}": "x" for i in range(100)}
    stale = {"googclient_deliveryattempt": "5", "x-error-class": "Boom", "x-error": "boom",
             DEAD_LETTER + "DeliveryCount": "5", "nixie-redrive": "old"}
    proxy.hooks["pull"] = first(pulled({"attributes": {**full, **stale}}))
    proxy.hooks["acknowledge"] = first((200, {}))
    assert nixie.collect(1)[0]["last_error"] == "boom"
    nixie.redrive(topic=broker.work)
    assert broker.receive(broker.work, 1)[0]["attributes"] == full


def test_only_allowed_topics_with_valid_names_are_published_to(nixie, broker, proxy):
    broker.put(broker.work, ["a"])
    broker.fail(1)
    nixie.collect(1, allow=["work?*"])
    assert "unsendable" in str(nixie.redrive(dry_run=True))
    nixie.redrive(topic="work?x")
    assert "not valid" in nixie.refused_letters()[0]["refusal"] and proxy.bodies("publish") == []


# -- credentials ----------------------------------------------------------------------------------------------------------------


def decode(part):
    return base64.urlsafe_b64decode(part + "=" * (-len(part) % 4))


@pytest.fixture(scope="module")
def private_key(tmp_path_factory):
    path = tmp_path_factory.mktemp("account") / "key.pem"
    subprocess.run(["openssl", "genpkey", "-algorithm", "RSA", "-out", path], check=True, capture_output=True)
    return path


def key_file(pem, proxy, **members):
    return json.dumps({"type": "service_account", "client_email": "nixie@shop.example", "private_key_id": "k1",
                       "private_key": pem.read_text(), "token_uri": proxy.url + "/token", **members}, indent=2)


def test_a_service_account_key_is_exchanged_for_tokens(nixie, broker, proxy, private_key):
    proxy.hooks["token"] = lambda *_: (400, {"error": "invalid_grant", "error_description": "Invalid JWT Signature."})
    nixie.set_secret("gcp", "\ufeff" + key_file(private_key, proxy).replace("\n", "\r\n"))
    broker.options["credentials"] = "gcp"
    assert "Invalid JWT Signature" in nixie.refusal()
    form = dict(urllib.parse.parse_qsl(proxy.bodies("token")[0]))
    header, claims, signature = form["assertion"].split(".")
    signed = f"{header}.{claims}".encode()
    expected = subprocess.run(["openssl", "dgst", "-sha256", "-sign", private_key], input=signed, capture_output=True)
    assert form["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer" and decode(signature) == expected.stdout
    assert json.loads(decode(header)) == {"alg": "RS256", "typ": "JWT", "kid": "k1"}
    claims = json.loads(decode(claims))
    assert abs(claims["iat"] - time.time()) < 600
    assert claims == {"iss": "nixie@shop.example", "aud": proxy.url + "/token", "scope": "https://www.googleapis.com/auth/pubsub",
                      "iat": claims["iat"], "exp": claims["iat"] + 3600}

    tokens = [{"access_token": "expiring", "expires_in": 0}, {"access_token": "lasting", "expires_in": 3600}]
    proxy.hooks["token"] = lambda *_: (200, tokens.pop(0))
    proxy.requests.clear()
    broker.put(broker.dlq, ["a"])
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
    nixie.assert_collected(["a"])
    sent = [request.headers["Authorization"] for request in proxy.requests]
    assert sent[:4] == [None, "Bearer expiring", None, "Bearer lasting"] and set(sent[4:]) == {"Bearer lasting"}
    nixie.server.stop()
    stored = b"".join(path.read_bytes() for path in nixie.server.data.rglob("*") if path.is_file()) + nixie.server.stderr().encode()
    assert b"lasting" not in stored and b"PRIVATE KEY" not in stored


def test_a_token_over_tls_is_read_again(nixie, broker, tmp_path, private_key):
    cert, key = certificate(tmp_path, "pubsub")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cert, key)
    with PubSubProxy(broker.server.port, tls) as proxy:
        broker.options["endpoint"] = proxy.url
        assert "certificate" in nixie.refusal()
        nixie.set_secret("ca", cert.read_text())
        broker.options["tls-ca"] = "ca"
        nixie.set_secret("gcp", key_file(private_key, proxy, token_uri=f"http://127.0.0.1:{proxy.server_port}/token"))
        assert "must use HTTPS" in nixie.refusal(options={"credentials": "gcp"})

        def pull(body, forward):
            return forward(body) if proxy.requests[-1].headers["Authorization"] == "Bearer new" else error(401, "UNAUTHENTICATED")
        proxy.hooks["pull"] = pull
        nixie.set_secret("gcp", "old\n")
        nixie.add(options={"token": "gcp"})
        eventually(lambda: "UNAUTHENTICATED" in str(nixie.status()["error"]))
        nixie.set_secret("gcp", "new\n")
        broker.put(broker.dlq, ["a"])
        nixie.wait(collected=1)


def test_invalid_definitions_and_secrets_are_refused(nixie, broker, proxy, tmp_path):
    nixie.set_secret("user", json.dumps({"type": "authorized_user"}))
    nixie.set_secret("elliptic", key_file(certificate(tmp_path, "ec")[1], proxy))
    for members, text in [({"url": "pubsub://shop/subscriptions/a"}, "pubsub://PROJECT"),
                          ({"since_ms": 1}, "since requires copy"),
                          ({"options": {"monitoring-endpoint": "127.0.0.1"}}, "monitoring-endpoint must be"),
                          ({"options": {"endpoint": proxy.url.replace("http", "https"), "monitoring-endpoint": proxy.url}}, "must use HTTPS"),
                          ({"group": "g"}, "no consumer groups"),
                          ({"options": {"endpoint": proxy.url + "/v1"}}, "endpoint must be"),
                          ({"options": {"endpoint": proxy.url.removeprefix("http://")}}, "endpoint must be"),
                          ({"options": {"credentials": "user", "token": "user"}}, "only one of"),
                          ({"options": {"credentials": "user"}}, "service account's key file"),
                          ({"options": {"credentials": "elliptic"}}, "RSA key"),
                          ({"options": {"token": "elliptic"}}, "only an access token"),
                          ({"options": {"token": "absent"}}, "cannot read the secret")]:
        assert text in nixie.refusal(**members)
    assert proxy.requests == []
    for i in range(20):
        broker.subscribe(f"many-{i}", broker.dlq)
    assert "more than 20 subscriptions" in nixie.refusal(dead=["*"])
