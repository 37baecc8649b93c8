"""Webhook push. Calls go only to the test's own listeners; tests/unit/test_address_rules.c covers the address ranges."""
import base64
import email.utils
import hmac
import json
import socket
import ssl
import subprocess
import time

import pika
import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import T0, Client, at
from lib.server import refused, run
from lib.sqs import Raw
from lib.webhooks import Endpoint, eventually, reload

ALLOW = ("--push-allow", "127.0.0.1")
SECRET, OTHER = ("whsec_" + base64.b64encode(bytes([i]) * 32).decode() for i in (1, 2))
AT_ONCE = {"kind": "fixed", "base_seconds": 0}


@pytest.fixture
def endpoint():
    with Endpoint() as e:
        yield e


@pytest.fixture
def serve(start, endpoint):
    """The endpoint closes before the server stops, which would wait for unanswered calls."""
    return lambda *flags, token=None, **options: Client(start(*flags, **options), now=T0, token=token, timeout=90)


@pytest.fixture
def client(serve):
    return serve(*ALLOW)


def pushing(client, url, name="orders", push=None, **policy):
    q = client.queue(name)
    q.put(push={"url": url, "timeout_seconds": 600, **(push or {})}, **policy)
    return q


def wait_for(q, **counts):
    eventually(lambda: counts.items() <= q.counts().items())


def in_flight(q):
    """The first request lets the dispatcher act on everything before it."""
    q.counts()
    return q.counts()["processing"]


def dead_letter(q, m):
    eventually(lambda: q.read(m)["status"] == "dead")
    return q.read(m)


def is_signed(request, *secrets):
    text = f"{request.headers['webhook-id']}.{request.headers['webhook-timestamp']}.".encode() + request.body
    digests = [hmac.digest(base64.b64decode(secret[6:]), text, "sha256") for secret in secrets]
    return request.headers["webhook-signature"] == " ".join("v1," + base64.b64encode(d).decode() for d in digests)


# -- requests ----------------------------------------------------------------------------------------------------------------


def test_payloads_arrive_unchanged_and_signed_on_one_connection(serve, endpoint):
    q = pushing(serve(*ALLOW, "--payload-max", "4M"), endpoint.url, push={"secrets": [SECRET, OTHER]})
    for body, kind in [(b'{"b": 1.10,  "a":2}', "json"), (b"", "octet-stream"), (b"\0\xff" * 100000, "octet-stream"),
                       (b'"%s"' % (b"x" * 3000000), "json")]:
        q.batch([{"payload_base64": base64.b64encode(body).decode()}])
        request = endpoint.take().respond(204)
        assert request.body == body and is_signed(request, SECRET, OTHER)
        assert (request.headers["Content-Type"], request.headers["Expect"]) == ("application/" + kind, None)
        wait_for(q, processing=0)
    assert q.counts()["succeeded"] == 4 and len({r.connection for r in endpoint.received}) == 1


def test_headers(client, endpoint):
    q = pushing(client, endpoint.url + "?k=v", "ö x", push={"headers": {"Authorization": "Bearer t"}})
    began = int(time.time())
    m = q.enqueue(headers={"TraceParent": "00-1-2-01", "private": "x"}, properties={"content_type": "text/csv"})
    request = endpoint.take().respond()
    expected = {"Nixie-Queue": "%C3%B6%20x", "Nixie-Message": str(m["id"]), "Nixie-Attempt": "1", "traceparent": "00-1-2-01",
                "Authorization": "Bearer t", "Content-Type": "text/csv", "private": None, "webhook-signature": None}
    assert {name: request.headers[name] for name in expected} == expected
    assert request.path == "/hook?k=v" and began <= int(request.headers["webhook-timestamp"]) <= time.time()
    q = pushing(client, endpoint.url, push={"headers": {"content-type": "a/b"}})
    q.enqueue(headers={"traceparent": "x\r\nExtra: 1"}, properties={"content_type": "text/csv"})
    headers = endpoint.take().headers
    assert (headers.get_all("Content-Type"), headers["Extra"]) == (["a/b"], None)


def test_pubsub_formats(client, endpoint):
    attributes = {"n": 7, "Host": "h", "authorization": "a", "webhook-id": "w", "bad name": "x", "lines": "a\nb"}
    m = pushing(client, endpoint.url, push={"format": "pubsub", "secrets": [SECRET]}).enqueue("hi", headers=attributes, key="k")
    request = endpoint.take()
    message = json.loads(request.body)["message"]
    assert is_signed(request, SECRET) and message["attributes"] == attributes | {"n": "7"}
    assert [message[name] for name in ("data", "messageId", "orderingKey")] == ["aGk=", str(m["id"]), "k"]
    pushing(client, endpoint.url, push={"format": "pubsub_unwrapped"}).enqueue("hi", headers=attributes)
    request = endpoint.take()
    assert (request.body, request.headers["x-goog-pubsub-publish-time"]) == (b"hi", T0.replace(" ", "T") + ".000Z")
    assert [name for name, value in attributes.items() if str(value) in request.headers.get_all(name, [])] == ["n"]


def test_the_webhook_id_survives_retries_restarts_and_redrives_but_not_edits(serve, client, endpoint):
    client.queue("dlq").put()
    q = pushing(client, endpoint.url, max_retries=2, backoff=AT_ONCE, dead_target={"queue": "dlq"})
    q.enqueue()
    endpoint.take()
    client.close()
    client.server.restart(kill=True)

    def fail_twice():
        q.counts()
        for _ in range(2):
            endpoint.take().respond(500)
        return eventually(q.letters)[0]

    letter = fail_twice()
    client.patch(q.path, {"push": {"url": endpoint.url + "/fixed"}})
    client.now = at(5)
    q.replay(letter)
    q.edit(fail_twice(), payload="edited")
    assert endpoint.take().path == "/hook/fixed"
    pushing(serve(*ALLOW), endpoint.url).enqueue()
    endpoint.take()
    ids = [r.headers["webhook-id"] for r in endpoint.received]
    assert (len(set(ids[:5])), len(set(ids))) == (1, 3) and "." not in ids[0]


def test_a_failing_subscriber_causes_no_duplicate_for_another(client, endpoint):
    client.put("/topics/events", {"type": "fanout"})
    with Endpoint(500) as failing:
        queues = [pushing(client, e.url, f"q{e.port}", max_retries=3, backoff=AT_ONCE) for e in (failing, endpoint)]
        for q in queues:
            client.put(f"/topics/events/subscriptions/{q.name}", {})
        client.post("/topics/events/messages", {"payload": "x"})
        assert endpoint.take().respond().headers["webhook-id"] != failing.take().headers["webhook-id"]
        wait_for(queues[0], dead=1)
        wait_for(queues[1], succeeded=1)
    assert (len(failing.received), len(endpoint.received)) == (3, 1)


# -- responses ---------------------------------------------------------------------------------------------------------------


def test_a_success_counts_even_if_its_body_is_endless_or_cut_off(client, endpoint):
    q = pushing(client, endpoint.url)
    q.batch([{"payload": "x"}] * 2)
    endpoint.take().respond(200, b"x" * 70000, {"Content-Length": 10**12})
    endpoint.take().respond(200, b"x", {"Content-Length": 9}).disconnect()
    wait_for(q, succeeded=2)


def test_failures_record_the_status_and_the_start_of_the_body(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)

    def fail(*response):
        m = q.enqueue()
        endpoint.take().respond(*response)
        dead_letter(q, m)
        return next(a for a in client.get(f"{q.path}/messages/{m['id']}/attempts").json["attempts"] if a["event"] == "failed")

    attempt = fail(500, b"\xff" + b"x" * 9000, {"Content-Encoding": "gzip"})
    assert (attempt["error_class"], attempt["detail"]) == ("Http500", "\ufffd" + "x" * 4093)
    for name in (b"one", b"two"):
        fail(500, b'Traceback (most recent call last):\n  File "%s.py", line 1, in %s\nKeyError: 1' % (name, name))
    assert [group["count"] for group in q.groups()] == [3]
    attempt = fail(307, b"", {"Location": endpoint.url + "/moved?token=1"})
    assert attempt["error_class"] == "Http307" and attempt["error"].endswith("/hook/moved)") and len(endpoint.received) == 4


def test_response_framings(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)
    ok = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
    for response, error, is_reused in [
            (b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + ok, None, True),
            (b"HTTP/1.1 204\r\nContent-Length: 5\r\n\r\n", None, True),
            (b"HTTP/1.1 500 \r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n", "Http500", True),
            (ok.replace(b"1.1", b"1.0"), None, False),
            (ok.replace(b"OK", b"OK\r\nConnection: close"), None, False),
            (b"HTTP/1.0 200 OK\nContent-Length: 0\n\n", None, False),
            (ok.replace(b"200", b"404") + ok, "Http404", False),
            (b"HTTP/1.1 100 Continue\r\n\r\n" * 3000, "Transfer", False),
            (b"220 mail ready\r\n", "Transfer", False)]:
        m = q.enqueue()
        request = endpoint.take()
        request.send(response)
        wait_for(q, processing=0)
        assert q.read(m).get("error_class") == error, response
        q.enqueue()
        assert (endpoint.take().respond().connection is request.connection) == is_reused, response
        wait_for(q, processing=0)


def test_a_reused_connection_that_closes_is_replaced_once(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)
    q.enqueue()
    endpoint.take().respond()
    wait_for(q, succeeded=1)
    m = q.enqueue()
    for _ in range(2):
        endpoint.take().disconnect()
    assert dead_letter(q, m)["error_class"] == "Transfer"


@pytest.mark.parametrize("status", [200, 413])
def test_a_response_before_the_end_of_the_upload(serve, status):
    size = 8 * 2**20
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        q = pushing(serve(*ALLOW, "--payload-max", "8M"), f"http://127.0.0.1:{listener.getsockname()[1]}?a#b", max_retries=1)
        q.batch([{"payload": "x" * size}])
        with listener.accept()[0] as peer, peer.makefile("rb") as request:
            peer.settimeout(60)
            assert request.readline() == b"POST /?a HTTP/1.1\r\n"
            peer.sendall(b"HTTP/1.0 %d Early\r\nContent-Length: 0\r\n\r\n" % status)
            assert status != 200 or len(request.read()) > size
            wait_for(q, processing=0, dead=int(status != 200))


def test_only_a_rule_makes_a_status_final(client, endpoint):
    q = pushing(client, endpoint.url, backoff=AT_ONCE, rules=[{"error": "Http422", "action": "dead"}])
    m = q.enqueue()
    assert [endpoint.take().respond(status).headers["Nixie-Attempt"] for status in (401, 404, 422)] == ["1", "2", "3"]
    assert dead_letter(q, m)["reason"] == "permanent"


def test_failures_without_a_response(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)
    m = q.enqueue()
    endpoint.take().disconnect()
    assert dead_letter(q, m)["error_class"] == "Transfer"
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        pushing(client, f"http://localhost:{closed.getsockname()[1]}/?key=hidden", max_retries=1)
        letter = dead_letter(q, q.enqueue())
    assert letter["error_class"] == "Connect" and "hidden" not in str(letter), "also if the name's other address is refused"


@pytest.mark.parametrize("status, value, seconds", [(429, "100", 100), (503, "999999", 3600), (503, "date", 3600)])
def test_retry_after_holds_the_whole_queue(client, endpoint, status, value, seconds):
    q = pushing(client, endpoint.url)
    m = q.enqueue()
    value = email.utils.formatdate(time.time() + 86400, usegmt=True) if value == "date" else value
    endpoint.take().respond(status, headers={"Retry-After": value})
    wait_for(q, processing=0)
    client.now = at(seconds - 1)
    q.enqueue()
    assert in_flight(q) == 0 and q.read(m)["retry_after"] == at(seconds)
    client.now = at(seconds)
    assert in_flight(q) == 2


def metric(client, name, **labels):
    start = name + "{" + ",".join(f'{label}="{value}"' for label, value in {"queue": "orders", **labels}.items()) + "} "
    return next(float(line.removeprefix(start)) for line in client.get("/metrics").body.decode().splitlines() if line.startswith(start))


@pytest.mark.parametrize("status, headers", [(429, {"Retry-After": 1}), (503, {"Retry-After": 1}), (429, {}), (503, {"Retry-After": 0}),
                                             (503, {"Retry-After": "Sat, 01 Jan 2000 00:00:00 GMT"})])
def test_throttling_is_not_an_outage_and_costs_no_attempt(client, endpoint, status, headers):
    q = pushing(client, endpoint.url, max_retries=1, breaker={"min_outcomes": 1})
    m = q.enqueue()
    for second in (1, 2, 3):
        endpoint.take().respond(status, headers=headers)
        wait_for(q, processing=0, pending=1)
        assert (q.info()["throttled"]["cause"], q.info()["breaker"]) == (f"Http{status}", None)
        assert metric(client, "nixie_push_throttled") == 1 and b"D99" in client.get("/doctor").body
        client.now = at(second)
        assert in_flight(q) == 1
    endpoint.take().respond(204)
    wait_for(q, succeeded=1)
    assert "throttled" not in q.info() and b"D99" not in client.get("/doctor").body
    assert [metric(client, "nixie_push_calls_total", response=r) for r in ("2xx", f"{status // 100}xx", "none")] == [1, 3, 0]
    assert metric(client, "nixie_push_throttles_total") == 3 and metric(client, "nixie_push_call_seconds_total") > 0
    assert q.attempts(m)[1]["error_class"] == f"Http{status}"


def test_throttling_counts_as_failure_after_an_hour(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)
    m = q.enqueue()
    for seconds in (3000, 6000):
        endpoint.take().respond(429, headers={"Retry-After": 3000})
        wait_for(q, processing=0, pending=1)
        assert [f["severity"] for f in client.get("/doctor").json["findings"] if f["code"] == "D99"] == ["warn"]
        client.now = at(seconds)
        assert in_flight(q) == 1
    endpoint.take().respond(429)
    assert dead_letter(q, m)["error_class"] == "Http429"


@pytest.mark.parametrize("form, status", [("raw", 429), ("pubsub_payload", 400)])
def test_rejected_messages_do_not_starve_the_others(client, endpoint, form, status):
    q = pushing(client, endpoint.url, push={"format": form}, max_processing=1, max_retries=100, backoff=AT_ONCE, breaker=None)
    q.batch([{"payload": payload} for payload in ["bad"] * 10 + ["good"]])
    for second in (1, 2):
        assert endpoint.take().respond(status).body == b"bad"
        wait_for(q, processing=0)
        client.now = at(second)
        assert in_flight(q) == 1
    assert endpoint.take().respond().body == b"good"
    assert endpoint.take().body == b"bad"


@pytest.mark.parametrize("status", [410, 429, 500])
def test_a_failed_message_goes_behind_those_that_were_waiting(client, endpoint, status):
    q = pushing(client, endpoint.url, max_processing=1, backoff={"kind": "fixed", "base_seconds": 1})
    q.batch([{"payload": payload} for payload in ("bad", "first", "second")])
    endpoint.take().respond(status)
    eventually(lambda: q.counts()["processing"] == 0 if status != 500 else len(endpoint.received) == 2)
    client.now = at(1)
    q.enqueue("later")
    q.resume()
    assert [endpoint.take().respond().body for _ in range(4)] == [b"first", b"second", b"bad", b"later"]


@pytest.mark.parametrize("form, status", [("raw", 429), ("pubsub_payload", 400)])
def test_one_new_message_interrupts_the_backoff_after_repeated_failures(client, endpoint, form, status):
    q = pushing(client, endpoint.url, push={"format": form}, backoff=AT_ONCE)
    q.enqueue("bad")
    for second in (0, 1):
        client.now = at(second)
        assert in_flight(q) == 1
        endpoint.take().respond(status)
        wait_for(q, processing=0)
    q.batch([{"payload": "new"}] * 2)
    assert in_flight(q) == 1 and endpoint.take().respond(status).body == b"new"
    wait_for(q, processing=0)
    assert in_flight(q) == 0


@pytest.mark.parametrize("status, error, opens", [(413, None, False), (422, None, False), (422, "*", True), (400, None, True)])
def test_a_rejected_payload_is_not_an_outage(client, endpoint, status, error, opens):
    q = pushing(client, endpoint.url, breaker={"min_outcomes": 1, "error": error})
    m = q.enqueue()
    endpoint.take().respond(status)
    wait_for(q, processing=0)
    assert (q.info()["breaker"] is not None, q.read(m)["retry_count"]) == (opens, 1)


@pytest.mark.parametrize("status", [410, 429])
def test_a_rule_takes_precedence_over_a_status(client, endpoint, status):
    q = pushing(client, endpoint.url, rules=[{"error": f"Http{status}", "action": "dead"}])
    m = q.enqueue()
    endpoint.take().respond(status)
    assert dead_letter(q, m)["reason"] == "permanent" and not q.info()["paused"]


def test_gone_is_in_the_attempt_history(client, endpoint):
    q = pushing(client, endpoint.url)
    m = q.enqueue()
    endpoint.take().respond(410, b"unsubscribed")
    wait_for(q, processing=0)
    assert [q.attempts(m)[-1][name] for name in ("error_class", "detail")] == ["Http410", "unsubscribed"] and q.read(m)["retry_count"] == 0


def test_a_success_is_recorded_and_a_seek_sends_it_again(client, endpoint):
    q = pushing(client, endpoint.url)
    m = q.enqueue("delivered")
    first = endpoint.take().respond(202)
    wait_for(q, succeeded=1)
    client.close()
    client.server.restart(kill=True)
    attempt = q.attempts(m)[-1]
    assert (attempt["event"], attempt["detail"], attempt["duration_ms"]) == ("succeeded", "HTTP 202", 0)
    shown = run("show", first.headers["webhook-id"], "--payload", "--server", f"{client.server.host}:{client.server.port}", timeout=90)
    assert shown.stdout == "delivered"
    assert client.post(q.path + "/seek", {"time": T0}).status < 300
    assert endpoint.take().respond().body == first.body


def test_a_408_that_closes_a_reused_connection_is_repeated_once(client, endpoint):
    q = pushing(client, endpoint.url, max_retries=1)
    q.enqueue()
    endpoint.take().respond()
    wait_for(q, succeeded=1)
    m = q.enqueue()
    requests = [endpoint.take().respond(408, body, {"Connection": "close"}) for body in (b"idle", b"slow")]
    assert [r.headers["Nixie-Attempt"] for r in requests] == ["1", "1"] and dead_letter(q, m)["error_class"] == "Http408"
    assert q.attempts(m)[-1]["detail"] == "slow"


def test_listed_headers_are_forwarded(client, endpoint):
    names = ["X-Event", "Count", "Nested", "Lines", "X-Key"]
    q = pushing(client, endpoint.url, push={"forward_headers": names, "headers": {"X-Key": "policy"}})
    q.enqueue(headers={"x-event": "paid", "count": 7, "nested": {"a": 1}, "lines": "a\r\nb: c", "x-key": "message", "other": "x"})
    headers = endpoint.take().headers
    assert [headers.get_all(name) for name in [*names, "other"]] == [["paid"], ["7"], None, None, ["policy"], None]
    assert q.info()["policy"]["push"]["forward_headers"] == names
    for value in ("X-Event", ["Host"], ["webhook-id"], [1], ["a"] * 17):
        assert client.patch(q.path, {"push": {"forward_headers": value}}).error()[0] == "push.forward_headers"


def test_resume_ends_the_wait_for_retry_after(client, endpoint):
    q = pushing(client, endpoint.url)
    q.enqueue()
    endpoint.take().respond(429, headers={"Retry-After": 3000})
    eventually(lambda: "orders waits 3000 seconds" in client.server.stderr())
    q.enqueue("next")
    q.resume()
    assert endpoint.take().body == b"next"


@pytest.mark.parametrize("mask", ["payload.card", "header.card"])
def test_a_mask_hides_the_responses_that_are_already_stored(client, endpoint, mask):
    dlq, source = pushing(client, endpoint.url, max_retries=1), client.queue("source")
    source.put(dead_target={"queue": dlq.name})
    m = source.enqueue('{"card": 4111}', headers={"card": "4111"}, max_retries=1)
    source.fail(source.claim())
    endpoint.take().respond(422, b"echo")
    wait_for(dlq, processing=0)
    path = f"/queues/{dlq.name}/messages/{m['id']}"
    for masks, is_shown in (None, True), ([mask], False), (None, True):
        assert client.call("PATCH", "/queues/source", {"mask": masks}).status == 200
        assert dlq.attempts(m)[-1]["detail"] == ("echo" if is_shown else "[masked]")
        assert (b"echo" in client.get(path).body + client.get(f"/queues/{dlq.name}/export").body) == is_shown


def test_gone_pauses_the_queue_and_alerts(serve, endpoint):
    client = serve(*ALLOW, "--alerts-private")
    with Endpoint(200) as pager:
        q = pushing(client, endpoint.url, max_retries=1, alerts=[{"kind": "breaker_opened", "url": pager.url}])
        q.batch([{"payload": "x"}] * 2)
        for request in [endpoint.take(), endpoint.take()]:
            request.respond(410)
        assert "410" in json.loads(pager.take().body)["summary"]
    wait_for(q, pending=2, processing=0)
    assert "410" in q.info()["paused"]["reason"] and b"D72" in client.get("/doctor").body
    endpoint.status = 200
    q.resume()
    wait_for(q, succeeded=2)


# -- concurrency -------------------------------------------------------------------------------------------------------------


def test_hanging_endpoints_fill_only_their_own_windows(client, endpoint):
    queues = [pushing(client, endpoint.url, "default"), pushing(client, endpoint.url, "wide", max_processing=20)]
    for q in queues:
        q.batch([{"payload": "x"}] * 30)
    for _ in range(28):
        endpoint.take()
    with Endpoint(200) as healthy:
        q = pushing(client, healthy.url)
        q.batch([{"payload": "x"}] * 100)
        wait_for(q, succeeded=100)
    assert [in_flight(q) for q in queues] == [8, 20]


def test_a_timeout_leaves_one_slot_until_the_next_response(client, endpoint):
    q = pushing(client, endpoint.url, push={"timeout_seconds": 1}, max_retries=1)
    assert dead_letter(q, q.enqueue("late"))["error_class"] == "Timeout"
    pushing(client, endpoint.url).batch([{"payload": "x"}] * 5)
    assert in_flight(q) == 1
    next(r for r in iter(endpoint.take, None) if r.body == b"x").respond()
    wait_for(q, processing=4)


@pytest.mark.parametrize("order", ["block", "batch"])
def test_an_ordered_queue_has_one_call_per_key(client, endpoint, order):
    q = pushing(client, endpoint.url, order=order)
    q.batch([{"payload": str(i), "key": key} for key in "ab" for i in range(3)])
    for expected in (b"0", b"1", b"2"):
        requests = [endpoint.take(), endpoint.take()]
        assert in_flight(q) == 2 and [r.respond().body for r in requests] == [expected] * 2


def test_the_rate_limit_applies(client, endpoint):
    q = pushing(client, endpoint.url, max_rate=1)
    q.batch([{"payload": "x"}] * 5)
    assert in_flight(q) == 1
    client.now = at(1)
    assert in_flight(q) == 2


def test_other_consumers_are_refused(serve, endpoint):
    client = serve(*ALLOW, amqp="127.0.0.1:0")
    q = pushing(client, endpoint.url)
    assert client.post(q.path + "/claim").status == 409
    worker = run("work", q.name, "--server", f"{client.server.host}:{client.server.port}", "--", "true", timeout=90)
    assert worker.returncode == 5 and "webhook" in worker.stderr
    with pytest.raises(Exception, match="webhook"):
        Raw(client.server, "json")("ReceiveMessage", QueueUrl=q.name)
    with pika.BlockingConnection(pika.ConnectionParameters(client.server.host, client.server.amqp_port)) as connection:
        for receive in (lambda c: c.basic_get(q.name), lambda c: c.basic_consume(q.name, print)):
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="webhook"):
                receive(connection.channel())


@pytest.mark.parametrize("policy", [{}, {"mask": ["payload.card"]}])
def test_deleting_a_queue_with_dead_letters_removes_its_endpoint(serve, endpoint, policy):
    client = serve(*ALLOW, amqp="127.0.0.1:0")
    endpoint.status = 500
    q = pushing(client, endpoint.url, max_retries=1, **policy)
    dead_letter(q, q.enqueue())
    with pika.BlockingConnection(pika.ConnectionParameters(client.server.host, client.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_delete(q.name)
        channel.queue_declare(q.name, durable=True)
        q.enqueue("new")
        assert channel.basic_get(q.name, auto_ack=True)[2] == b"new"
    view = client.get(f"/queues/{q.name}").json
    assert (view["policy"].get("push"), view["policy"].get("mask"), view["counts"]["dead"]) == (None, policy.get("mask"), 1)


def test_a_queue_that_is_deleted_during_a_call_starts_afresh(client, endpoint):
    q = pushing(client, endpoint.url)
    q.enqueue()
    request = endpoint.take()
    q.delete(discard=True)
    q.enqueue("new")
    request.respond(410)
    client.close()
    client.server.restart()
    assert q.claim()["payload"] == "new" and len(endpoint.received) == 1


def test_a_shutdown_waits_for_calls_in_progress(client, endpoint):
    q = pushing(client, endpoint.url, max_processing=1)
    q.batch([{"payload": "first"}, {"payload": "second"}])
    request = endpoint.take()
    client.close()
    client.server.terminate()
    eventually(lambda: "SIGTERM" in client.server.stderr())
    request.respond()
    assert client.server.wait() == 0 and len(endpoint.received) == 1
    client.server.start()
    assert q.counts()["succeeded"] == 1 and endpoint.take().body == b"second"


# -- server settings ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("setting", ["push", "outbound"])
def test_switching_off(serve, endpoint, tmp_path, setting):
    (tmp_path / "conf").write_text(f"{setting} = off\n")
    client = serve(*ALLOW, "--config", tmp_path / "conf")
    q = pushing(client, endpoint.url)
    q.enqueue()
    assert in_flight(q) == 0 and client.post(q.path + "/push/test").status == 409
    reload(client.server, tmp_path / "conf", "")
    endpoint.take()


def test_addresses_are_checked_again_after_a_reload(serve, endpoint, tmp_path):
    (tmp_path / "conf").write_text(f"push-allow = 127.0.0.1/32:{endpoint.port}\n")
    client = serve("--alerts-private", "--config", tmp_path / "conf")
    q = pushing(client, endpoint.url.replace("127.0.0.1", "localhost"))
    q.enqueue()
    endpoint.take().respond()
    wait_for(q, succeeded=1)
    reload(client.server, tmp_path / "conf", "")
    m = q.enqueue()
    assert "push-allow" in eventually(lambda: q.read(m)["last_error"])
    assert (q.read(m)["error_class"], q.read(m)["status"], len(endpoint.received)) == ("AddressRefused", "pending", 1)
    assert client.put(q.path, {"push": {"url": endpoint.url}}).error() == ("push.url", "not_allowed")
    assert refused(tmp_path / "other", "--push-allow", "localhost")[0] == 2


def test_the_servers_own_port_is_refused(client):
    q = pushing(client, f"http://localhost:{client.server.port}/healthz", max_retries=1)
    assert "server's own" in dead_letter(q, q.enqueue())["last_error"]


def test_certificates_are_verified(serve, client, tmp_path):
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key -out cert "
                   "-addext subjectAltName=DNS:localhost".split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    trusting = serve(*ALLOW, "--push-ca-file", tmp_path / "cert")
    with Endpoint(200, context) as secure:
        for caller, host, error in [(client, "localhost", "Tls"), (trusting, "127.0.0.1", "Tls"), (trusting, "localhost", None)]:
            q = pushing(caller, f"https://{host}:{secure.port}/")
            assert caller.post(q.path + "/push/test").json["error_class"] == error
        q.batch([{"payload": "x" * 1000000}] * 10)
        wait_for(q, succeeded=10)
        assert [len(r.body) for r in secure.received[1:]] == [1000000] * 10
        assert secure.received[0].headers["Host"] == f"localhost:{secure.port}"


# -- the policy --------------------------------------------------------------------------------------------------------------


def test_defaults_and_the_doctor(client, endpoint):
    policy = pushing(client, endpoint.url).info()["policy"]
    assert policy["max_retries"] == 10 and policy["breaker"]
    assert policy["backoff"] == {"kind": "list", "jitter": "equal", "list_seconds": [5, 300, 1800, 7200, 18000, 36000, 50400, 72000, 86400]}
    assert b"D70" not in client.get("/doctor").body and b"D71" in client.get("/doctor").body
    client.queue("old").put(max_retries=2)
    assert client.patch("/queues/old", {"push": policy["push"]}).json["policy"] == policy | {"max_retries": 2}
    assert b"D70" in client.get("/doctor").body
    for patch in ({"breaker": None}, {"owner": "shop"}):
        assert client.patch("/queues/old", patch).json["policy"]["breaker"] is None


def test_invalid_policies(client, endpoint):
    url = endpoint.url
    for member, values in {
            "url": [7, "", "http://", url.replace("http", "ftp"), url + "\r\n", url.replace("//", "//u:p@"), url + "x" * 2048, "http://["],
            "timeout_seconds": [0, 601], "format": ["xml"], "unknown": [1],
            "secrets": [SECRET, [SECRET] * 4, ["plain"], ["whsec_AAAA"], ["whsec_" + "A" * 120], ["***"], [{"name": "a/b"}]],
            "headers": [[], {"Host": "h"}, {"Webhook-Id": "1"}, {"é" * 99: "x"}, {"A": "x\ny"}, {"A": 1}]}.items():
        for value in values:
            reply = client.put("/queues/q", {"push": {"url": url, member: value}})
            assert reply.status == 422 and reply.error()[0].startswith("push." + member), value
    assert client.put("/queues/nixie.alerts", {"push": {"url": url}}).status == 422


def test_inline_secrets_are_write_only_and_bound_to_the_origin(serve, endpoint):
    client = serve(*ALLOW, "--token", SERVER_TOKEN, token=SERVER_TOKEN)
    q = pushing(client, endpoint.url + "?key=in-query", push={"secrets": [SECRET], "headers": {"Authorization": "Bearer in-header"}})
    policy = q.info()["policy"]
    assert client.put(q.path + "?dry_run=true", policy).json["action"] == "none"
    elsewhere = {"url": endpoint.url.replace("127.0.0.1", "localhost")}
    assert client.put(q.path, {"push": policy["push"] | elsewhere}).status == client.patch(q.path, {"push": elsewhere}).status == 422
    q.put(**policy | {"max_retries": 1})
    m = q.enqueue()
    request = endpoint.take()
    assert is_signed(request, SECRET) and request.headers["Authorization"] == "Bearer in-header"
    request.respond(401, f"{request.path} {request.headers}".encode())
    dead_letter(q, m)
    reader = grant(client, "operate")
    for path in (q.path, q.path + "/effective", "/queues", "/audit", "/metrics", "/doctor", f"{q.path}/messages/{m['id']}/attempts"):
        text = client.get(path).body.decode() + client.server.stderr()
        assert SECRET not in text and "in-header" not in text and b"in-query" not in reader.get(path).body
    assert client.put(q.path, reader.get(q.path).json["policy"]).error()[0] == "push.url"


def test_named_secrets_are_read_for_each_attempt_and_never_stored(serve, endpoint, tmp_path):
    folder = tmp_path / "secrets"
    folder.mkdir()
    client = serve(*ALLOW, "--secrets-dir", folder, "--token", SERVER_TOKEN, token=SERVER_TOKEN)
    push = {"url": endpoint.url, "secrets": [{"name": "signing"}], "headers": {"X-Key": {"name": "key"}}}
    assert grant(client, "admin", queues=["orders"]).put("/queues/orders", {"push": push}).status == 403
    q = pushing(client, endpoint.url, push=push, max_retries=1)
    assert "no such file in secrets-dir" in dead_letter(q, q.enqueue())["last_error"]
    (folder / "key").write_text("in-header\n")
    for secret in (SECRET, OTHER):
        (folder / "signing").write_text(f"\ufeff{secret}\r\n", encoding="utf-8")
        m = q.enqueue()
        request = endpoint.take().respond(401, b"wrong key: in-header")
        assert is_signed(request, secret) and request.headers["X-Key"] == "in-header"
        dead_letter(q, m)
    env = {"NIXIE_SERVER": f"http://127.0.0.1:{client.server.port}", "NIXIE_TOKEN": SERVER_TOKEN}
    assert run("backup", tmp_path / "backup", env=env, timeout=120).returncode == 0
    stored = b"".join(p.read_bytes() for p in (tmp_path / "backup").rglob("*") if p.is_file()) + client.server.log.read_bytes()
    assert b"signing" in stored and b"whsec_" not in stored and b"in-header" not in stored
